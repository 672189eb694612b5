# Tier: long
# Entries of several databases in one log: rows, DDL and streamed transactions reach all nodes, each exactly once, also
# through crashes.  Workers that are missing or terminated only delay them, and an entry that fails stops the node.
#
# CRASHES: how often a node is killed under load.
use strict;
use warnings;
use lib 'test/lib';
use Instance;
use PostgreSQL::Test::Utils;
use Test::More;

my $cluster = Instance->new(conf => "quorum.election_timeout = 3s\nquorum.lock_grace_period = 200ms\n" .
	"quorum.log_keep_size = 16MB");
my @databases = qw(postgres a b);
$cluster->add_database_by_hand($_) foreach qw(a b);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub in { my ($node, $database, $sql) = @_; return $node->sql($sql, dbname => $database, timeout => 120); }
sub worker_of { my ($node, $database) = @_; return $node->worker_pid("database worker $database"); }
sub large_insert { my ($client) = @_; return "INSERT INTO event SELECT $client, g, repeat(md5(g::text), 30) FROM generate_series(1, 4000) AS g"; }
sub wait_until { return QuorumCluster::wait_until(@_); }

# ---- ordinary work ----

in($leader, $_, 'CREATE TABLE event (client int, n int, filler text); CREATE TABLE item (id int PRIMARY KEY, v text)') foreach @databases;
foreach my $database (@databases)
{
	in($leader, $database, "INSERT INTO item VALUES (1, '$database')");
	in($leader, $database, large_insert(0));
	$cluster->all_show_in($database, 'SELECT v, (SELECT count(*) FROM event) FROM item', "$database|4000", "$database has its own rows on all nodes");
}
ok(worker_of($follower, 'a'), 'a follower has a worker for a tagged database');

in($leader, 'a', 'SET quorum.confirm_ddl = off; CREATE TABLE unconfirmed AS SELECT 1 AS n');
$cluster->all_show_in('a', 'TABLE unconfirmed', 1, 'DDL without confirmation is applied');

my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};
$leader->sql("$local SET allow_in_place_tablespaces = on; CREATE TABLESPACE here LOCATION ''");
like($leader->query('CREATE TABLE refused () TABLESPACE here', dbname => 'b')->{stderr}, qr/cannot apply this transaction.*"here"/,
	'replicas confirm DDL in a tagged database');
$leader->sql("$local DROP TABLESPACE here");

my $reader = Instance::session($follower, 'a');
$reader->query('BEGIN; SELECT count(*) FROM unconfirmed');
in($leader, 'a', 'SET quorum.confirm_ddl = off; DROP TABLE unconfirmed');
$cluster->all_show_in('a', q{SELECT to_regclass('unconfirmed')}, '', 'the lock watcher aborts a reader that blocks a database worker');
$reader->quit;

# ---- the position of an idle database ----

$leader = $cluster->switch_over($follower);
($follower) = $cluster->followers;
my $serializable = 'BEGIN ISOLATION LEVEL SERIALIZABLE;';
foreach my $node ($leader, $follower)
{
	is(in($node, $_, "$serializable SELECT v FROM item; COMMIT"), $_, "a serializable read in $_ after a switchover") foreach @databases;
}
my $old = Instance::session($leader, 'b');
$old->query("$serializable SELECT v FROM item WHERE id = 1");
in($leader, 'a', 'INSERT INTO event VALUES (-1, 1)');
in($leader, 'b', 'INSERT INTO event VALUES (-1, 1)');
$old->query(q{INSERT INTO item VALUES (2, 'old'); COMMIT});
$old->quit;
$cluster->all_show_in('b', 'SELECT v FROM item WHERE id = 2', 'old', 'a serializable transaction commits after others have');

# ---- refusals ----

$leader->refuses('multi-primary mode is refused', q{SELECT quorum.set_writes('any')}, '0A000', qr/whole instance/);

# ---- a worker that is terminated ----

in($leader, 'a', 'INSERT INTO event VALUES (-2, 1)');
$cluster->wait_applied;
my $pid = worker_of($follower, 'a');
kill('STOP', $pid);
in($leader, 'a', 'INSERT INTO event VALUES (-2, 2)');
my $chosen = $leader->status('chosen_index');
wait_until('the entry to arrive', sub { $follower->status('chosen_index') >= $chosen });
kill('TERM', $pid);
kill('CONT', $pid);
$cluster->all_show_in('a', 'SELECT count(*) FROM event WHERE client = -2', 2, 'another worker takes the place of one that is terminated');

# The worker of the earlier apply worker has the turn, and has applied nothing yet.
$pid = worker_of($follower, 'a');
kill('STOP', $pid);
in($leader, 'a', 'INSERT INTO event VALUES (-2, 3)');
$chosen = $leader->status('chosen_index');
wait_until('the entry to arrive', sub { $follower->status('chosen_index') >= $chosen });
my $apply_pid = $follower->worker_pid('apply');
kill('TERM', $apply_pid);
wait_until('a new apply worker', sub { ($follower->worker_pid('apply') // $apply_pid) != $apply_pid });
kill('CONT', $pid);
$cluster->all_show_in('a', 'SELECT count(*) FROM event WHERE client = -2', 3, 'a worker that outlives the apply worker applies nothing twice');

# ---- an entry that fails ----

in($leader, 'a', 'CREATE TABLE checked (n int)');
$cluster->wait_applied;
in($follower, 'a', "$local CREATE INDEX ON checked ((1 / n))");
in($leader, 'a', 'INSERT INTO checked VALUES (1), (0)');
$cluster->all_show_in('a', 'SELECT count(*) FROM checked', 2, 'a local index does not stop a database worker');

sub stop_follower
{
	my ($id) = @_;
	$follower->without_apply(sub {
		in($leader, 'b', "INSERT INTO event VALUES (-3, $id)");
		in($leader, 'a', "INSERT INTO item VALUES ($id, 'lost')");
		in($leader, 'b', "INSERT INTO event VALUES (-3, $id)");
	});
	wait_until('apply to stop', sub { $follower->status('quorum.is_ready()') eq 'f' && $follower->status('last_error IS NULL') eq 'f' });
	return $follower->status('last_error');
}

# Hides the table from the apply workers, as damage to a node would.
my $change_catalog = "$local SET quorum.read_consistency = 'local'; UPDATE pg_attribute SET";
my $column = q{WHERE attrelid = 'item'::regclass AND attname = 'v'};
$cluster->wait_applied;
in($follower, 'a', "$change_catalog atttypid = 'varbit'::regtype, attcollation = 0 $column");
like(stop_follower(10), qr/^database "a", entry \d+ of node \d+, table public\.item: /, 'last_error names the database');
in($follower, 'a', "$change_catalog atttypid = 'text'::regtype, attcollation = 100 $column");
$follower->reload;
$cluster->all_show_in('a', 'SELECT v FROM item WHERE id = 10', 'lost', 'the node goes on when the cause is fixed');

my $file = in($follower, 'a', q{SELECT pg_relation_filenode('item')});
my $set_file = "$local SET quorum.read_consistency = 'local'; UPDATE pg_class SET relfilenode = %d WHERE oid = 'item'::regclass";
in($follower, 'a', sprintf($set_file, 999_999_999));
my $reason = stop_follower(9);
like($reason, qr/could not open file "base/, 'last_error names the missing file of a table');
unlike($reason, qr/package/, 'and does not advise a package for it');
in($follower, 'a', sprintf($set_file, $file));
$follower->reload;
$cluster->all_show_in('a', 'SELECT v FROM item WHERE id = 9', 'lost', 'the node goes on when the file is back');

in($follower, 'a', "$change_catalog atttypid = 'varbit'::regtype, attcollation = 0 $column");
stop_follower(11);
my $index;
wait_until('the node to stop at the entry', sub {
	$index = $follower->status('applied_index') + 1;
	return $follower->query("SELECT quorum.skip_entry($index)")->{stderr} =~ /In database "a", .*1 rows inserted/ });
$follower->sql("SELECT quorum.skip_entry($index, accept_data_loss => true)", timeout => 90);
in($follower, 'a', "$change_catalog atttypid = 'text'::regtype, attcollation = 100 $column");
$cluster->all_show_in('b', 'SELECT count(*) FROM event WHERE client = -3', 6, 'the other entries of a round that failed are applied once');
is(in($follower, 'a', 'SELECT count(*) FROM item WHERE id = 11'), 0, 'quorum.skip_entry() has skipped the entry');
in($leader, 'a', 'TRUNCATE item');

# ---- too few worker slots ----

my $permanent = $follower->sql(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type ~ 'launcher$' AND backend_type !~ 'vacuum'}) +
  grep { QuorumNode::process_title($_) =~ /: quorum (?:consensus|compactor|apply|lock watcher|check)/ } $follower->processes;
$follower->append_conf('postgresql.conf', 'max_worker_processes = ' . ($permanent + 1));
$follower->restart;
foreach my $n (1 .. 3)
{
	in($leader, $_, "INSERT INTO event VALUES (-4, $n); ALTER TABLE item ADD c$n int") foreach qw(a b);
}
in($leader, $_, large_insert(-5)) foreach qw(a b);
$cluster->assert_same_databases('one worker slot serves all databases');

# A small transaction needs a database worker.  As soon as that is idle, periodic work may take its slot.
my $served;
wait_until('a database worker to keep the slot', sub {
	in($leader, 'b', 'INSERT INTO event VALUES (-4, 4)');
	$cluster->wait_applied;
	return $served = join(' ', grep { worker_of($follower, $_) } qw(a b)) });
is($served, 'b', 'with one worker at a time');

# A database worker would leave by itself only after a minute.
$cluster->switch_over($follower);
in($follower, 'postgres', q{SELECT quorum.try_lock('slot')});
ok(wait_until('the keeper to start', sub { $follower->worker_pid('keeper') }, 40), 'an idle database worker makes room for another worker');
$cluster->switch_over($leader);
$follower->append_conf('postgresql.conf', 'max_worker_processes = 16');
$follower->restart;

# ---- compaction, while only one database is written ----

in($leader, 'a', 'CREATE TABLE bulk (filler text); ALTER TABLE bulk ALTER filler SET STORAGE EXTERNAL');
my $before = $leader->status('chosen_index');
wait_until('the log to be compacted', sub {
	in($leader, 'a', q{TRUNCATE bulk; INSERT INTO bulk SELECT repeat(md5(g::text), 10000) FROM generate_series(1, 40) AS g});
	return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $before } $cluster->nodes }, 180);
$follower->kill9(all => 1);
$follower->start;
in($leader, $_, "$serializable INSERT INTO event SELECT -5, count(*) FROM item; COMMIT") foreach @databases;
is(in($follower, 'b', "$serializable SELECT v FROM item WHERE id = 1; COMMIT"), 'b', 'a database whose last entry was compacted is current');
$cluster->assert_same_databases('a node recovers from a compacted log');

# ---- crashes under load ----

my $directory = PostgreSQL::Test::Utils::tempdir();

# Each client notes what was acknowledged.  Now and then it sends DDL, or a transaction that is streamed.
sub run_client
{
	my ($client) = @_;
	my $database = $databases[ $client % @databases ];
	my @nodes = $cluster->nodes;
	open(my $acknowledged, '>', "$directory/$client") or die $!;
	for (my $n = 1; !-e "$directory/stop"; $n++)
	{
		my $sql = "INSERT INTO event VALUES ($client, $n)";
		$sql = "WITH e AS ($sql) INSERT INTO event SELECT -100 * $client, $n * 10000 + g, repeat(md5(g::text), 30) FROM generate_series(1, 2000) AS g" if $n % 40 == 0;
		$sql = "DO 'BEGIN CREATE TABLE t_${client}_$n AS SELECT 1 AS n; $sql; END'" if $n % 40 == 20;
		if ($nodes[0]->query($sql, dbname => $database, timeout => 60)->{ok}) { print $acknowledged "$n\n"; next; }
		push @nodes, shift @nodes;
		Time::HiRes::sleep(0.1);
	}
	close($acknowledged);
	return;
}

my @clients = map {
	my $child = fork() // die $!;
	if (!$child) { eval { run_client($_); }; POSIX::_exit($@ ? 1 : 0); }
	$child;
} 1 .. 6;
END { kill('KILL', @clients); }

sub let_clients_work
{
	my $from = $cluster->wait_for_leader->status('chosen_index');
	return wait_until('commits', sub { ($cluster->wait_for_leader->status('chosen_index') // 0) > $from + 200 }, 120);
}

foreach my $round (1 .. ($ENV{CRASHES} || 6))
{
	let_clients_work();
	my $victim = $round % 2 ? $cluster->wait_for_leader : ($cluster->followers)[0];
	$victim->kill9(all => 1);
	let_clients_work();
	$victim->start;
}

# ---- joins, while the clients go on ----

$leader = $cluster->wait_for_leader;
$leader->sql(q{SELECT quorum.hold_log('copy')});
$leader->backup('base');
my $copy = QuorumNode->new('copy');
$copy->init_from_backup($leader, 'base');
$copy->{peer_address} = '127.0.0.1';
$copy->append_conf('postgresql.conf', q{listen_addresses = '127.0.0.1'});
my $unfinished = $copy->data_dir . '/base/4000000001';    # as if CREATE DATABASE had begun during the backup
mkdir($unfinished) or die "mkdir: $!";
$copy->start;
push @{ $cluster->{nodes} }, $copy;
$cluster->join_node($copy, $leader);
ok(wait_until('the upkeep of the copy', sub { !-e $unfinished }), 'a base backup does not keep the files of an unfinished database');

PostgreSQL::Test::Utils::append_to_file("$directory/stop", '');
is_deeply([ map { waitpid($_, 0); $? } splice(@clients) ], [ (0) x 6 ], 'the clients have ended');
$cluster->assert_same_databases('all nodes are equal after crashes, and a base backup has joined');
foreach my $client (1 .. 6)
{
	my @acknowledged = split(/\n/, slurp_file("$directory/$client"));
	my %stored = map { $_ => 1 } split(/\n/, in($copy, $databases[ $client % @databases ], "SELECT n FROM event WHERE client = $client"));
	ok(@acknowledged && !grep({ !$stored{$_} } @acknowledged), "client $client has lost none of " . @acknowledged . ' commits');
}
$cluster->all_show_in($_, 'SELECT count(*) - count(DISTINCT (client, n)) FROM event WHERE client NOT BETWEEN -5 AND 0', 0, "$_ has no row twice")
  foreach @databases;

my $empty = $cluster->add_instance('empty');
my $arguments = "'empty', '" . $empty->peer_conninfo . "', via => '" . $leader->peer_conninfo(user => 'quorum_operator') . "'";
$empty->sql("SELECT quorum.join_as_witness($arguments)", timeout => 120);
in($cluster->wait_for_leader, 'a', 'INSERT INTO event VALUES (-6, 1)');
$cluster->wait_applied;
is($empty->status('last_error IS NULL'), 't', 'a witness passes the entries of all databases');

# ---- what its owner may do to a database does not keep its position from being read ----

in($cluster->wait_for_leader, 'postgres', q{ALTER DATABASE a ALLOW_CONNECTIONS false CONNECTION LIMIT 0;
	ALTER DATABASE a SET statement_timeout = 1; ALTER DATABASE a SET default_transaction_isolation = 'serializable';
	ALTER DATABASE a SET default_transaction_read_only = on; ALTER DATABASE a SET role = 'pg_monitor'});
$cluster->wait_applied;
my $log_start = -s $copy->logfile;
$copy->restart;
in($cluster->wait_for_leader, 'b', 'INSERT INTO event VALUES (-6, 2)');
$cluster->wait_applied;
unlike(slurp_file($copy->logfile, $log_start), qr/could not read the position/, 'a node starts with a closed database');
in($cluster->wait_for_leader, 'postgres', 'ALTER DATABASE a ALLOW_CONNECTIONS true CONNECTION LIMIT -1; ALTER DATABASE a RESET ALL');
$cluster->wait_applied;

# ---- a database that is ahead of the journal, and cannot be opened at first ----

my $version_file = $copy->data_dir . '/base/' . $copy->sql(q{SELECT oid FROM pg_database WHERE datname = 'b'}) . '/PG_VERSION';
$copy->stop;
my $position = 'UPDATE quorum.position SET applied_index = applied_index + 1000000';
IPC::Run::run([ 'postgres', '--single', '-D', $copy->data_dir, '-c', 'shared_preload_libraries=', 'b' ], '<', \"$position\n", '>', \my $output, '2>&1')
  or die 'could not change the position';
$copy->{outside} = 1;
rename($version_file, "$version_file.away") or die "$version_file: $!";
$copy->start;
ok(eval { wait_until('the node to report it', sub { ($copy->status('last_error') // '') =~ /could not read the position of database "b"/ }, 30) },
	'a node reports a database whose position it cannot read');
rename("$version_file.away", $version_file) or die "$version_file: $!";
ok(wait_until('the node to notice', sub { ($copy->status('last_error') // '') =~ /journal has lost entries/ }),
	'a node takes no part if any database has entries that its journal lacks');

done_testing();
