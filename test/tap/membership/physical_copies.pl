# Tier: long
# Physical copies that are taken under load and during migrations, of the leader and of followers, by
# pg_basebackup and by pgBackRest, join from the log alone.  So does a database with many tables, in
# seconds.  And the log is held for logical copies, which writes would otherwise outrun.
#
# REBUILDS: how often a node is rebuilt.  TABLES: of the large database.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use Time::HiRes 'time';

my $rounds = $ENV{REBUILDS} || 6;
my $tables = $ENV{TABLES} || 5000;
my $folder = PostgreSQL::Test::Utils::tempdir;
my $short_log = q{
	quorum.election_timeout = 10s
	quorum.commit_timeout = 120s
	quorum.log_keep_size = 16MB
	quorum.log_retention_size = 32MB};

sub write_megabytes
{
	my ($node, $megabytes) = @_;
	$node->sql(q{UPDATE filler SET body = repeat(md5(random()::text), 65536);} x ($megabytes / 2), timeout => 300);
	return;
}

sub new_cluster
{
	my @names = @_;
	my $cluster = QuorumCluster->new(nodes => \@names, conf => $short_log);
	$cluster->wait_for_leader->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	$cluster->wait_for_leader->sql(q{SELECT quorum.replicate_database();
		CREATE TABLE filler (id int PRIMARY KEY, body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
		INSERT INTO filler VALUES (1, '')}, timeout => 120);
	return ($cluster, $cluster->wait_for_leader);
}

sub joins_from_log
{
	my ($node, $via, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = try_join($node, $via);
	$result->{ok} or die "$what: $result->{stderr}";
	ok(!compared_rows($node), "$what joins without comparing rows");
	return;
}

subtest 'rebuilds under load' => sub {
	my ($cluster, $leader) = new_cluster('a1', 'a2', 'a3');
	$leader->sql(q{
		CREATE TABLE account (id int PRIMARY KEY, balance int NOT NULL DEFAULT 0);
		CREATE TABLE history (id bigserial, account int);
		CREATE TABLE bulk (id int, body text); ALTER TABLE bulk ALTER body SET STORAGE EXTERNAL;
		INSERT INTO account SELECT generate_series(1, 1000)});
	my %scripts = (
		small => "\\set id random(1, 1000)\nBEGIN; UPDATE account SET balance = balance + 1 WHERE id = :id;"
		  . " INSERT INTO history (account) VALUES (:id); COMMIT;\n",
		streamed => "BEGIN;\nDELETE FROM bulk;\n"
		  . "INSERT INTO bulk SELECT i, repeat('x', 10000) FROM generate_series(1, 200) AS i;\n\\sleep 200 ms\n" x 3 . "COMMIT;\n",
		migration => "CREATE INDEX CONCURRENTLY by_account ON history (account);\nCREATE TABLE extra (id serial PRIMARY KEY);\n"
		  . "INSERT INTO extra DEFAULT VALUES;\nREINDEX INDEX CONCURRENTLY by_account;\nDROP TABLE extra;\nDROP INDEX CONCURRENTLY by_account;\n");
	my $errors = '';
	my @load = map {
		PostgreSQL::Test::Utils::append_to_file("$folder/$_", $scripts{$_});
		IPC::Run::start([ 'pgbench', '-n', '-T', 36000, '-f', "$folder/$_", ($_ eq 'small' ? ('-c', 8, '-R', 300) : ()),
				$leader->load_connstr('postgres') ], '>', '/dev/null', '2>', \$errors)
	} sort keys %scripts;

	foreach my $round (1 .. $rounds)
	{
		my ($node, $other) = $cluster->followers;
		($node, $other) = ($other, $node) if $round % 4 > 1;
		my $source = $round % 2 ? $leader : $other;
		$node->kill9;
		$node->wait_for_remains;

		# The first node has been away for longer than the log reaches back.
		my $index = $leader->status('chosen_index');
		QuorumCluster::wait_until('the log to be compacted', sub {
			$leader->sql('SELECT first_held_index FROM quorum.stats') > $index + 1 or write_megabytes($leader, 16) }, 300)
		  if $round == 1;
		$leader->sql("SELECT quorum.hold_log('" . $node->name . "')");

		# The source may have joined in the last round, and still be applying what the leader has compacted.
		$cluster->wait_applied($source);
		rebuild($node, $source);
		write_megabytes($leader, 20 * ($round % 3)) if $round % 3;
		$node->start;
		joins_from_log($node, $leader, "round $round: a copy of the " . ($source == $leader ? 'leader' : 'other follower'));
	}
	$_->pump_nb foreach @load;
	is($errors, '', 'no client has seen an error');
	$cluster->kill_load(@load);
	$cluster->assert_same_digest($_) foreach 'account', 'history', 'bulk';
	is($leader->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()', timeout => 120), 'equal', 'and so are the definitions');

	# The survivor's copies are of the new generation, and the earlier ones are not.
	my $before = copy_of($cluster, $leader, 'before');
	$_->stop('immediate') foreach $cluster->followers;
	QuorumCluster::wait_until('the quorum to be lost', sub { $leader->status('has_quorum') eq 'f' });
	QuorumCluster::wait_until('a new generation',
		sub { $leader->query('SELECT quorum.force_new_cluster(true)', timeout => 120)->{ok} }, 180);
	$cluster->write_until_ok(q{INSERT INTO history (account) VALUES (0)});
	my $after = copy_of($cluster, $leader, 'after');
	$_->start foreach $before, $after;
	like(try_join($before, $leader)->{stderr}, qr/55000.*another generation/, 'a copy from before force_new_cluster() is refused');
	joins_from_log($after, $leader, 'a copy from after it');
	$cluster->cleanup;
};

subtest 'pgBackRest' => sub {
	plan(skip_all => 'needs pgBackRest') if system('command -v pgbackrest >/dev/null') != 0;
	my ($cluster, $n1) = new_cluster('archiving');
	my $copy = QuorumNode->new('restored');
	my $pgbackrest = sub {
		my ($node, @arguments) = @_;
		PostgreSQL::Test::Utils::system_or_bail('pgbackrest', "--config=$folder/pgbackrest.conf", '--stanza=app',
			'--pg1-path=' . $node->data_dir, @arguments);
	};
	PostgreSQL::Test::Utils::append_to_file("$folder/pgbackrest.conf", join("\n", '[global]', "repo1-path=$folder/repository",
		"lock-path=$folder/lock", 'log-level-file=off', 'compress-type=lz4', 'start-fast=y',
		'[app]', 'pg1-path=' . $n1->data_dir, 'pg1-port=' . $n1->port, 'pg1-socket-path=' . $n1->host, ''));
	$n1->append_conf('postgresql.conf',
		"archive_mode = on\narchive_command = 'pgbackrest --config=$folder/pgbackrest.conf --stanza=app archive-push %p'");
	$n1->restart;
	$pgbackrest->($n1, 'stanza-create');
	$pgbackrest->($n1, '--type=full', 'backup');

	# The backup is older than the log.  The WAL archive leads from it to the hold.
	$cluster->write_until_ok('CREATE TABLE IF NOT EXISTS t (id int)');
	write_megabytes($n1, 80);
	$n1->sql(q{SELECT quorum.hold_log('restored'); INSERT INTO t VALUES (1)});
	$pgbackrest->($n1, 'check');
	mkdir($copy->data_dir, 0700) or die $!;
	$pgbackrest->($copy, '--archive-mode=off', 'restore');
	$copy->append_conf('postgresql.conf', 'port = ' . $copy->port);
	$copy->{peer_address} = '127.0.0.1';
	$copy->start;
	QuorumCluster::wait_until('recovery to end', sub { $copy->sql('SELECT pg_is_in_recovery()') eq 'f' });
	$n1->sql('INSERT INTO t VALUES (2)');
	write_megabytes($n1, 80);
	push @{ $cluster->{nodes} }, $copy;
	joins_from_log($copy, $n1, 'a restored backup');
	is($copy->sql('SELECT sum(id) FROM t'), 3, 'and has the rows of the archive and of the log');
	$cluster->cleanup;
};

subtest "$tables tables" => sub {
	my $cluster = QuorumCluster->new(nodes => 1, conf => 'quorum.election_timeout = 10s');
	my ($n1) = $cluster->nodes;
	$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	$n1->sql(qq{DO \$\$ BEGIN FOR i IN 1 .. $tables LOOP
		EXECUTE format('CREATE TABLE t%s (id serial PRIMARY KEY, v text)', i);
		IF i % 100 = 0 THEN COMMIT; END IF; END LOOP; END \$\$}, timeout => 900);
	$n1->sql('CALL quorum.adopt_database()', timeout => 900);
	$n1->sql(q{SELECT quorum.hold_log('n2')});
	my $began = time();
	my $n2 = copy_of($cluster, $n1, 'n2');
	my $backup_seconds = time() - $began;
	$n2->start;
	$n1->sql("INSERT INTO t$tables (v) VALUES ('after the backup')");
	$began = time();
	joins_from_log($n2, $n1, 'the database');
	my $join_seconds = time() - $began;
	diag(sprintf('base backup: %.1f s, join: %.1f s', $backup_seconds, $join_seconds));
	cmp_ok($join_seconds, '<', 0.3 * $backup_seconds + 10, 'within 0.3 times the base backup plus 10 s');
	is($n2->sql("SELECT v FROM t$tables"), 'after the backup', 'and follows the log');

	# A copy begins with its source's part of each interleaved sequence.
	my $part = q{SELECT string_agg(DISTINCT seqstart % seqincrement || ' of ' || seqincrement, ', ') FROM pg_sequence};
	$n1->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
	QuorumCluster::wait_until('the sequences to be interleaved', sub { $n1->sql($part) eq '1 of 2' }, 300);
	my $n3 = copy_of($cluster, $n1, 'third');
	$n3->start;
	joins_from_log($n3, $n1, 'in multi-primary mode, the database');
	is($n3->sql($part), '3 of 4', 'and by then no sequence returns the values of its source');
	$cluster->cleanup;
};

subtest 'logical copies' => sub {
	my ($cluster, $leader) = new_cluster('b1', 'b2');
	$leader->sql('CREATE TABLE big AS SELECT i AS id, md5(i::text) FROM generate_series(1, 500000) AS i', timeout => 300);
	my $n3 = $cluster->add_instance('n3', conf => $short_log);
	$n3->{outside} = 1;

	# The copy pauses, once it has its snapshot, for more writes than quorum.log_retention_size.
	my $outrun = sub {
		my ($what, $log_offset) = @_;
		QuorumCluster::wait_until('the copy to begin', sub {
			$n3->query('SELECT count(snapshot_index) FROM quorum.snapshot_progress')->{rows} eq '1' });
		$n3->without_apply(sub {
			QuorumCluster::wait_until('a hold', sub { $leader->sql('SELECT node_name, state, is_member FROM quorum.log_holds') eq 'n3|active|t' });
			write_megabytes($leader, 120);
		});
		$cluster->wait_applied($n3);
		my $copies = () = substr(PostgreSQL::Test::Utils::slurp_file($n3->logfile), $log_offset) =~ /copied \d+ replicated tables/g;
		is($copies, 1, "$what copies the tables once");
		QuorumCluster::wait_until('the hold to end', sub { $leader->sql('SELECT count(*) FROM quorum.log_holds') == 0 });
	};
	my $join = IPC::Run::start([ 'psql', '-Xq', '-d', $n3->connstr('postgres'), '-c',
			sprintf(q{SELECT quorum.join_cluster('n3', '%s', via => '%s')}, $n3->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')) ],
		'>&', '/dev/null');
	$outrun->('a new node', 0);
	ok($join->finish, 'and joins');

	my $index = $n3->status('applied_index');
	$n3->stop('fast');
	$leader->sql(q{UPDATE big SET md5 = ''}, timeout => 300);
	QuorumCluster::wait_until('the log to be compacted', sub {
		!grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $index + 100 } $cluster->awake_nodes
		  or write_megabytes($leader, 16) }, 300);
	my $log_offset = -s $n3->logfile;
	$n3->start;
	$outrun->('a member that was away for too long', $log_offset);
	$cluster->cleanup;
};

done_testing();
