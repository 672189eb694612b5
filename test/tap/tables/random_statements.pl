# Ordinary roles run random statements on random schemas of three nodes, at once: no node stops, all copies are equal, and no role has gained anything.
# LIFE_SECONDS=n (10), SEED=n for the same lots again; `make random-life` runs ten minutes.
use strict;
use warnings;
use Fcntl qw(:flock);
use FindBin;
use lib "$FindBin::Bin/../../lib";
use POSIX ();
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RandomStatements;
use Test::More;
use Time::HiRes qw(time usleep);
use WireClient;

my $seconds = $ENV{LIFE_SECONDS} || 10;
my $seed = $ENV{SEED} || 1 + int(rand(1_000_000));
diag("SEED=$seed LIFE_SECONDS=$seconds");

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my @nodes = $cluster->nodes;
$cluster->wait_for_newest_log_format;
RandomStatements::prepare($_) foreach @nodes;
$nodes[0]->sql(q{CREATE SCHEMA secret; CREATE TABLE secret.wages (id int PRIMARY KEY, amount int); INSERT INTO secret.wages VALUES (1, 1000); SELECT quorum.replicate('secret.wages')});
$cluster->wait_applied;

# What the roles may do on a node; the same before and after.
sub rights
{
	my ($node) = @_;
	my $names = join(', ', map { "'$_'" } @RandomStatements::roles);
	return $node->sql(<<"SQL");
SELECT rolname, rolsuper, rolcreaterole, rolcreatedb, rolreplication, rolbypassrls, (SELECT count(*) FROM pg_auth_members WHERE member = r.oid),
	has_schema_privilege(oid, 'secret', 'USAGE, CREATE'), has_table_privilege(oid, 'secret.wages', 'SELECT, INSERT, UPDATE, DELETE, TRUNCATE, TRIGGER'),
	(SELECT count(*) FROM pg_class JOIN pg_roles AS owner ON owner.oid = relowner WHERE owner.rolsuper AND relnamespace::regnamespace::text = r.rolname)
FROM pg_roles AS r WHERE rolname IN ($names) ORDER BY rolname
SQL
}

# ---- clients, each a process with a diary

my $until = time() + $seconds;
sub diary { my ($client) = @_; return "$PostgreSQL::Test::Utils::log_path/random_statements_client_$client.log"; }

sub note_answer
{
	my ($diary, $node, $sql, $answer, $session) = @_;
	$sql =~ s/\s+/ /g;
	printf $diary "%.3f %s %s: %s%s\n", time(), $node->name, $answer, $sql, $answer =~ /^00000/ ? '' : " -- $session->{error}{M}";
	return;
}

# A local object that appears or vanishes between a migration's confirmation and its commit makes that node
# wait for its administrator, as it does on a node that was down.  So migrations exclude other DDL here.
# The lock lasts as long as the returned handle.
sub lock_for_ddl
{
	my ($mode) = @_;
	open(my $handle, '>>', "$PostgreSQL::Test::Utils::tmp_check/ddl.lock") or die "ddl.lock: $!";
	flock($handle, $mode) or die "flock: $!";
	return $handle;
}

sub run_statement
{
	my ($node, $session, $sql) = @_;
	return $session->query($sql) if $sql !~ /^(?:ALTER|CREATE|DROP) /;
	my $may_migrate = $sql =~ /^(?:ALTER TABLE|CREATE UNIQUE|DROP TABLE .* CASCADE)/;
	my $lock = lock_for_ddl($may_migrate ? LOCK_EX : LOCK_SH);
	my $answer = $session->query($sql);
	if ($may_migrate && $answer =~ /^(?:00000|08007|57014)/)
	{
		foreach my $other (grep { $_ != $node } @nodes)
		{
			my $reader = WireClient->new($other);
			$reader->query(q{SET statement_timeout = '10s'; TABLE secret.wages});    # waits until the node has applied it
			$reader->close;
		}
	}
	return $answer;
}

sub deploy
{
	my ($role) = @_;
	my $lock = lock_for_ddl(LOCK_SH);
	foreach my $node (@nodes)
	{
		my $session = WireClient->new($node, user => $role);
		RandomStatements::deploy($role, $session);
		$session->close;
	}
	return;
}

# Some statements in a session on one node, then another node.
sub live
{
	my ($diary, $role, $next_statement) = @_;
	while (time() < $until)
	{
		deploy($role) if $role && !RandomStatements::random_below(20);
		my $place = RandomStatements::random_below(3);
		my $node = $nodes[$place];
		my $session = WireClient->new($node, $role ? (user => $role) : ());
		my $generator = RandomStatements->new($role, $session, $place + 1);
		$session->query(q{SET statement_timeout = '3s'});
		foreach (1 .. 1 + RandomStatements::random_below(15))
		{
			my $sql = $next_statement->($generator);
			my $answer = run_statement($node, $session, $sql);
			note_answer($diary, $node, $sql, $answer, $session);
			$answer = $session->query('ROLLBACK') if $answer !~ /I$/;
			last if $answer =~ /lost$/ || time() >= $until;
		}
		$session->close;
	}
	return;
}

# An administrator replicates and compares what the others have made.
sub administer
{
	my ($generator) = @_;
	usleep(200_000);
	$generator->{role} = RandomStatements::pick(@RandomStatements::roles);
	return $generator->fill(RandomStatements::pick(q{SELECT quorum.replicate('%home_table')}, q{SELECT quorum.replicate('%home_table')}, q{SELECT quorum.unreplicate('%own_table')},
		q{SELECT count(*) FROM quorum.verify('%own_table')}));
}

sub start_client
{
	my ($number, $role, $next_statement) = @_;
	my $pid = fork() // die "fork: $!";
	return $pid if $pid;
	srand($seed + $number);
	open(my $diary, '>', diary($number)) or POSIX::_exit(2);
	$diary->autoflush(1);
	my $is_served = eval { live($diary, $role, $next_statement); 1 };
	print $diary "died: $@" unless $is_served;
	POSIX::_exit($is_served ? 0 : 1);
}

my %rights_before = map { $_->name => rights($_) } @nodes;
my @clients = map { start_client($_, $RandomStatements::roles[ $_ % @RandomStatements::roles ], sub { $_[0]->statement }) } 0 .. 3;
push @clients, start_client(4, undef, \&administer);

# ---- meanwhile, and afterwards

my $never = qr/LOG: .*(?:has stopped applying the log|$RandomStatements::gained)|PANIC:|TRAP:|terminated by signal/;
sub seen { my ($node) = @_; return grep { /$never/ } split(/\n/, slurp_file($node->logfile)); }

sleep(1) while time() < $until && !map { seen($_) } @nodes;
my $is_over = time() >= $until;
kill('KILL', @clients) unless $is_over;
my @failed = grep { waitpid($clients[$_], 0); $? } 0 .. $#clients;
is("@failed", '', 'all clients were served to the end') if $is_over;

# What the clients did to a table, or at all, in the order of time.
sub show_diaries
{
	my ($about) = @_;
	my @lines = sort map { split(/\n/, slurp_file(diary($_))) } 0 .. $#clients;
	@lines = grep { /\Q$about\E\b/ && /00000|died/ } @lines;
	diag(substr($_, 0, 400)) foreach splice(@lines, $#lines > 25 ? -25 : 0);
	return;
}

foreach my $node (@nodes)
{
	my @seen = seen($node);
	is(join("\n", @seen[ 0 .. ($#seen < 3 ? $#seen : 3) ]), '', $node->name . ' has not stopped, and no code has gained rights');
}
my $applied = eval { $cluster->wait_applied };
ok($applied, 'all nodes apply all of the log') or diag($@);
my @errors = map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } @nodes;
is(join('', @errors), '', 'and complain of nothing') or show_diaries("@errors" =~ /table (\w+\.\w+)/ ? $1 : '');

my %tables = map { $_->name => $_->sql(q{SELECT string_agg(format('%I.%I', schema_name, table_name), ' ' ORDER BY schema_name, table_name) FROM quorum.tables WHERE state = 'active'}) } @nodes;
is($tables{ $_->name }, $tables{n1}, $_->name . ' has the same tables') foreach @nodes[ 1, 2 ];
# A name whose object has gone is another number on each node.
sub is_equal_but_names
{
	my ($table) = @_;
	return $nodes[0]->sql("SELECT 1 FROM pg_attribute WHERE attrelid = '$table'::regclass AND atttypid = 'regclass'::regtype") &&
	  $nodes[0]->sql("SELECT string_agg(outcome || matches, ' ') FROM quorum.verify('$table')", timeout => 120) eq 'checkedtrue checkedtrue checkedtrue';
}
my @different = !$applied ? () : grep { my $table = $_; my %digests = map { $_->digest($table) => 1 } @nodes; keys %digests > 1 && !is_equal_but_names($table) } split(/ /, $tables{n1});
is("@different", '', "with the same rows: $tables{n1}") or show_diaries($different[0]);
is(rights($_), $rights_before{ $_->name }, 'no role has gained anything on ' . $_->name) foreach @nodes;
is($nodes[0]->sql('SELECT amount FROM secret.wages'), '1000', 'nor written where it may not');

my $diaries = join('', map { slurp_file(diary($_)) } 0 .. $#clients);
my ($done, $replicated) = (0, 0);
$done++ while $diaries =~ /^[\d.]+ \w+ 00000 /mg;
$replicated++ while $diaries =~ /^[\d.]+ \w+ 00000 I: SELECT quorum\.replicate/mg;
cmp_ok($done, '>', 50, "$done of " . ($diaries =~ tr/\n//) . ' statements succeeded');
cmp_ok($replicated, '>', 3, "$replicated tables were replicated");

done_testing();
