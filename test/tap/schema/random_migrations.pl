# Random migrations run beside writers and through failovers, in both write modes.  No node stops or
# differs, no replica has to refuse a migration, and exactly the acknowledged migrations are there.
# MIGRATION_ROUNDS=n (2) of MIGRATION_SECONDS=n (6) each; SEED=n repeats the draws.  Clients keep diaries in the
# log directory.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RandomMigrations;
use SameDatabase;
use Test::More;
use Time::HiRes qw(time usleep);
use WireClient;

my $rounds = $ENV{MIGRATION_ROUNDS} || 2;
my $seconds = $ENV{MIGRATION_SECONDS} || 6;
my $seed = $ENV{SEED} || 1 + int(rand(1_000_000));
diag("SEED=$seed MIGRATION_ROUNDS=$rounds MIGRATION_SECONDS=$seconds");
srand($seed);

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\ndeadlock_timeout = 100ms\nquorum.lock_grace_period = 300ms\n");
my @nodes = $cluster->nodes;
$cluster->replicate_database;
RandomMigrations::prepare($nodes[0]);
$nodes[0]->sql('CREATE TABLE public.history (version text PRIMARY KEY); GRANT ALL ON public.history TO PUBLIC');
$cluster->wait_applied;

# ---- clients

my $files = "$PostgreSQL::Test::Utils::log_path/random_migrations_$$";
my ($diary, $session, $node_name);    # in a client's process

sub note_line { my ($text) = @_; printf $diary "%.3f %s %s\n", time(), $node_name, $text =~ s/\s+/ /gr; return; }

# Returns the SQLSTATE, and dies if the connection is lost.
sub run
{
	my ($sql) = @_;
	delete $session->{error};
	my ($sqlstate, $state) = split(/ /, $session->query($sql));
	note_line("$sqlstate $state: $sql" . ($session->{error} ? " -- $session->{error}{M}" : ''));
	die "connection lost\n" if $state eq 'lost';
	return $sqlstate;
}

# As a migration tool does, it records a version in the same transaction.
sub migrate
{
	my ($generator) = @_;
	return run($generator->standalone_statement) unless RandomStatements::random_below(8);
	my $version = $generator->name . $generator->name;
	run('BEGIN');
	foreach (0 .. RandomStatements::random_below(4))
	{
		my $has_savepoint = RandomStatements::random_below(3) > 0;
		run('SAVEPOINT step') if $has_savepoint;
		my $has_failed = run($generator->migration_statement) ne '00000';
		return run('ROLLBACK') if $has_failed && !$has_savepoint;
		next unless $has_savepoint;
		my $ending = $has_failed || !RandomStatements::random_below(5) ? 'ROLLBACK TO step' : RandomStatements::pick('RELEASE step', 'SELECT 1');
		return run('ROLLBACK') if run($ending) ne '00000';
	}
	return run('ROLLBACK') if run("INSERT INTO public.history VALUES ('$version')") ne '00000';
	return run("COMMIT /* version $version */");
}

# Some transactions stay open for a moment, so that migrations meet them.
sub write_rows
{
	my ($generator) = @_;
	usleep(20_000);
	return run($generator->write_statement) if RandomStatements::random_below(3);
	run('BEGIN ISOLATION LEVEL ' . $generator->fill('%level'));
	foreach (1 .. 2)
	{
		return run('ROLLBACK') if run($generator->write_statement) ne '00000';
		usleep(RandomStatements::random_below(40_000));
	}
	return run('COMMIT');
}

# Works on a node that takes writes, and goes to another now and then, or when that node fails.
sub serve
{
	my ($role, $work, $must_stop) = @_;
	until ($must_stop->())
	{
		my $node = RandomStatements::pick(@nodes);
		$node_name = $node->name;
		my $is_served = eval {
			$session = WireClient->new($node, user => $role);
			my $generator = RandomMigrations->new($role, $session);
			foreach (1 .. 20)
			{
				last if $must_stop->() || $session->value('SELECT quorum.is_writer()') ne 't';
				$work->($generator);
			}
			1;
		};
		note_line("interrupted: $@") unless $is_served;
		die $@ if !$is_served && $@ =~ /^no answer within|RandomMigrations\.pm|RandomStatements\.pm/;
		$session->close if $session;
		undef $session;
		usleep(20_000);
	}
	return;
}

sub start_client
{
	my ($round, $number, $role, $work) = @_;
	my $parent = $$;
	my $pid = fork() // die "fork: $!";
	return $pid if $pid;
	$SIG{PIPE} = 'IGNORE';
	srand($seed + 10 * $round + $number);
	open($diary, '>', "${files}_${round}_$number.log") or POSIX::_exit(2);
	$diary->autoflush(1);
	POSIX::_exit(eval { serve($role, $work, sub { -e "$files.stop$round" || getppid() != $parent }); 1 } ? 0 : 1);
}

sub diaries
{
	my ($round) = @_;
	my @lines = sort map { split(/\n/, slurp_file($_)) } glob("${files}_${round}_*.log");
	return @lines;
}
sub committed { my (@lines) = @_; return map { /^\S+ \S+ 00000 I: COMMIT \/\* version (\w+)/ } @lines; }

# ---- rounds

my $never = qr/LOG: .*(?:has stopped applying the log|$RandomStatements::gained)|PANIC:|TRAP:|terminated by signal/;
sub accidents { return map { grep { /$never/ } split(/\n/, slurp_file($_->logfile)) } @nodes; }

# Lets the clients work for half of the round, and until some migrations have committed in it.
sub let_clients_work
{
	my ($round) = @_;
	my $until = time() + $seconds / 2;
	my $goal = committed(diaries($round)) + 5;
	QuorumCluster::wait_until('migrations', sub { time() > $until && (accidents() || committed(diaries($round)) >= $goal) },
		$seconds + 120, sub { join("\n", (diaries($round))[ -5 .. -1 ]) });
	return;
}

my %failovers = (
	crash => sub { my ($leader) = @_; $leader->kill9(all => 1); },
	shutdown => sub { my ($leader) = @_; $leader->stop('fast'); },
	pause => sub { my ($leader) = @_; $leader->sigstop; });

sub check_outcomes
{
	my ($name, @lines) = @_;
	my %stored = map { $_ => 1 } split(/\n/, $nodes[0]->sql('TABLE public.history'));
	my @committed = committed(@lines);
	my @failed = map { /^\S+ \S+ (?!00000|08007)\w+ I: COMMIT \/\* version (\w+)/ } @lines;
	is(join(' ', grep { !$stored{$_} } @committed), '', "$name: all " . @committed . ' acknowledged migrations are there');
	is(join(' ', grep { $stored{$_} } @failed), '', "$name: none of the " . @failed . ' whose COMMIT failed is');

	# Whether a change of a table reaches a partition that is being detached depends on timing, also on one server.
	my @detached = map { /DETACH PARTITION (?:\w+\.)?(\w+) CONCURRENTLY/ } @lines;
	my @refused = grep { my ($error) = / -- node "\w+" cannot apply(.*)/; $error && !grep { $error =~ /\b$_\b.* differs/ } @detached } @lines;
	is(join("\n", @refused), '', "$name: no replica has refused one");

	# One server gives these too, when two sessions change the catalogs at once.
	my $race = qr/tuple concurrently|cache lookup failed|could not open relation with OID|could not find tuple for/;
	is(join("\n", grep { /^\S+ \S+ XX/ && !/$race/ } @lines), '', "$name: no client has met an internal error");
	return;
}

foreach my $round (1 .. $rounds)
{
	my $mode = $round % 2 && !$cluster->is_whole_server ? 'any' : 'leader';
	my $failover = $round <= 2 ? 'crash' : RandomStatements::pick(sort keys %failovers);
	my $name = "round $round, writes = $mode, $failover";
	$cluster->wait_for_leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	my @clients = (
		start_client($round, 1, 'anna', \&migrate), start_client($round, 2, RandomStatements::pick('anna', 'anna', 'ben'), \&migrate),
		start_client($round, 3, 'anna', \&write_rows), start_client($round, 4, 'anna', \&write_rows));

	let_clients_work($round);
	my $leader = $cluster->wait_for_leader;
	$failovers{$failover}->($leader);
	eval { $cluster->wait_for_leader(not => $leader) } unless accidents();
	$leader->is_running ? $leader->sigcont : $leader->start;
	let_clients_work($round);
	append_to_file("$files.stop$round", '');
	is(join(' ', grep { waitpid($clients[ $_ - 1 ], 0); $? } 1 .. @clients), '', "$name: all clients were served");

	if (!is(join("\n", accidents()), '', "$name: no node has stopped or crashed"))
	{
		diag(join("\n", map { $_->status('last_error') } @nodes));
		last;
	}
	$cluster->wait_applied;

	# Replicas build some indexes in the background, and pg_dump leaves out those that are not valid yet.
	eval {
		QuorumCluster::wait_until('indexes', sub {
			my %counts = map { $_->sql('SELECT count(*) FROM pg_index WHERE indisvalid') => 1 } @nodes;
			return keys %counts == 1;
		}, 30);
	};
	SameDatabase::assert_same_schemas($name, @nodes);
	SameDatabase::assert_same_rows($name, @nodes);
	check_outcomes($name, diaries($round));
	last unless Test::More->builder->is_passing;
}

done_testing();
