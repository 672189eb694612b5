# Tier: extra; also pg18
# While a COMMIT waits for replicas to confirm its DDL, other work goes on, and a cancel, a failover
# or the loss of a worker either ends it without a trace or lets it commit everywhere.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

# With this grace period, an open transaction holds up a replica for as long as a case needs.
my $cluster = QuorumCluster->new(all_databases => 0, nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.lock_grace_period = 1h\nquorum.election_timeout = 1s");
my $writer = $cluster->wait_for_leader;
my ($one, $other) = $cluster->followers;
$writer->sql('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE beside (id int PRIMARY KEY)');
$writer->sql('CREATE ROLE renamed; CREATE TABLE numbered (id serial PRIMARY KEY); CREATE SEQUENCE free_standing');

my $streaming = q{backend_type = 'quorum ahead'};
my $applying = q{backend_type = 'quorum apply'};

sub on_each
{
	my ($query) = @_;
	$cluster->wait_applied;
	return join(' ', map { $_->sql($query) } $cluster->awake_nodes);
}

sub has_column { return on_each("SELECT count(*) FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = '$_[0]'"); }

sub wait_for_blocked
{
	my ($node, $process, $count) = @_;
	return QuorumCluster::wait_until("$count blocked with $process on " . $node->name,
		sub { $node->sql("SELECT count(*) FROM pg_stat_activity WHERE $process AND wait_event_type = 'Lock'") == $count });
}

# Starts a migration that these replicas cannot confirm yet.  Returns its session and their blockers.
sub held_up
{
	my ($sql, @replicas) = @_;
	$cluster->wait_applied;
	my @blockers = map { WaitingSession->new($_) } @replicas;
	$_->run('BEGIN READ WRITE; LOCK t IN ROW EXCLUSIVE MODE') foreach @blockers;
	my $migration = WaitingSession->new($writer);
	$migration->send($sql);
	wait_for_blocked($_, $streaming, 1) foreach @replicas;
	return ($migration, @blockers);
}

sub force_dry_run
{
	my (@replicas) = @_;
	$_->sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE $streaming") foreach @replicas;
	wait_for_blocked($_, $applying, 1) foreach @replicas;
	return;
}

sub cancel { return $writer->sql('SELECT pg_cancel_backend(' . $_[0]->backend_pid . ')'); }

# ---- streaming apply
{
	my ($migration, @blockers) = held_up('ALTER TABLE t ADD streamed int', $one, $other);
	$writer->sql('INSERT INTO beside VALUES (1)');
	is(on_each('SELECT count(*) FROM beside'), '1 1 1', 'rows commit and are applied while DDL waits');
	my $second = WaitingSession->new($writer);
	$second->send('CREATE TABLE second ()');
	ok(wait_for_blocked($writer, 'pid = ' . $second->backend_pid, 1), 'other DDL queues behind it');
	ok(!$migration->is_done, 'DDL does not commit before a replica has applied it');
	my $worker = $one->sql("SELECT pid FROM pg_stat_activity WHERE $streaming AND wait_event_type = 'Lock'");
	$_->finish foreach @blockers;
	is($migration->outcome . ' ' . $second->outcome . ' ' . has_column('streamed'), '00000 00000 1 1 1', 'then both commit');
	is($one->sql("SELECT count(*) FROM pg_stat_activity WHERE pid = $worker"), 1, 'the streaming worker stays for the next one');
	is($one->sql('SELECT count(*) FROM quorum.replicated_table WHERE activated_index = 0'), 0, 'tables have a log index');
}

# ---- cancel
foreach my $way ('streaming apply', 'a dry run')
{
	my ($migration, @blockers) = held_up('ALTER TABLE t ADD canceled int', $one, $other);
	force_dry_run($one, $other) if $way eq 'a dry run';
	cancel($migration);
	is($migration->outcome, '57014', "a cancel ends the wait for $way");
	wait_for_blocked($_, "($streaming OR $applying)", 0) foreach $one, $other;
	is(has_column('canceled'), '0 0 0', 'the replicas stop inside the statement, and nothing is committed');
	$_->finish foreach @blockers;
}

# ---- statement_timeout, and sequences beside DDL that could have renamed their owner
{
	my ($migration, @blockers) = held_up('DO $$ BEGIN ALTER ROLE renamed RENAME TO other_name; ALTER TABLE t ADD renaming int; END $$', $one, $other);
	is($writer->query(q{SET statement_timeout = '20s'; INSERT INTO numbered DEFAULT VALUES; SELECT nextval('free_standing')})->{stderr},
		'', 'sequences are used while a change of a role waits');
	is($writer->query(q{SET statement_timeout = '300ms'; CREATE TABLE timed ()})->{sqlstate}, '57014', 'statement_timeout ends the wait behind other DDL');
	cancel($migration);
	is($migration->outcome, '57014', 'which is then canceled');
	is($writer->query(q{SET statement_timeout = '300ms'; ALTER TABLE t ADD timed int})->{sqlstate}, '57014', 'and it ends the wait for replicas');
	$_->finish foreach @blockers;
	is(has_column('timed'), '0 0 0', 'with nothing committed');
}

# ---- the fallback
{
	my ($migration, @blockers) = held_up('ALTER TABLE t ADD after_dry_run int', $one, $other);
	force_dry_run($one, $other);
	$_->finish foreach @blockers;
	is($migration->outcome . ' ' . has_column('after_dry_run'), '00000 1 1 1', 'a dry run replaces a streaming worker that was ended');
}

# Here a replica locks more than the writer, so its streaming worker is in the way of rows.
{
	my ($migration, $blocker) = held_up('CREATE INDEX CONCURRENTLY built ON t (streamed)', $other);
	QuorumCluster::wait_until('one replica to confirm',
		sub { $one->sql("SELECT count(*) FROM pg_stat_activity WHERE $streaming AND state = 'idle in transaction'") });
	$writer->sql('INSERT INTO t VALUES (1)');
	is($one->sql('SELECT count(*) FROM t'), 1, 'a streaming worker that blocks the log is aborted at once');
	$blocker->finish;
	is($migration->outcome . ' ' . on_each(q{SELECT to_regclass('built')}), '00000 built built built', 'and the DDL still commits');
}

# ---- errors that ordinary apply works around
$writer->sql('CREATE ROLE needed');
$other->sql('CREATE TABLE kept (); ALTER TABLE kept OWNER TO needed', dbname => 'template1');
like($writer->query('DROP ROLE needed')->{stderr}, qr/2BP01: node "${\ $other->name}" cannot apply/, 'a role statement that fails on a replica');
is(on_each(q{SELECT to_regrole('needed')}), 'needed needed needed', 'leaves the role on all nodes');

# ---- a slow replica, and one that restarts
$writer->sql(q{ALTER SYSTEM SET quorum.lock_grace_period = 0});
$writer->reload;
{
	my ($migration, $blocker) = held_up('ALTER TABLE t ADD late int', $other);
	is($migration->outcome, '00000', 'after the first confirmation, a slow replica is awaited only for a while');
	$blocker->finish;
	is(has_column('late'), '1 1 1', 'it applies the DDL later');
}
{
	my ($migration, @blockers) = held_up('ALTER TABLE t ADD repeated int', $one, $other);
	$one->stop('immediate');
	$one->start;
	is($migration->outcome, '00000', 'a replica that restarts is asked again');
	$_->finish foreach @blockers;
	is(has_column('repeated'), '1 1 1', 'and all nodes have the result');
}

# ---- failover, with one replica in streaming apply and one in a dry run
{
	my ($migration, @blockers) = held_up('ALTER TABLE t ADD lost int', $one, $other);
	force_dry_run($other);
	my $former = $writer;
	$former->kill9(all => 1);
	$cluster->write_until_ok('INSERT INTO t VALUES (2) ON CONFLICT DO NOTHING');
	wait_for_blocked($_, "($streaming OR $applying)", 0) foreach $one, $other;
	is(on_each('SELECT count(*) FROM t'), '2 2', 'after a failover, the table takes writes');
	is(has_column('lost'), '0 0', 'and the DDL is not committed');
	$_->finish foreach $migration, @blockers;

	$writer = $cluster->wait_for_leader;
	($one) = $cluster->followers;
	$writer->sql("SELECT quorum.remove_node('" . $former->name . "')", timeout => 60);
}

# ---- a witness votes, but cannot confirm
my $witness = $cluster->add_instance('w');
$witness->sql("SELECT quorum.join_as_witness('w', '" . $witness->peer_conninfo . "', '" . $writer->peer_conninfo(user => 'quorum_operator') . "')",
	timeout => 60);
is($writer->query('BEGIN; CREATE TABLE with_witness (); COMMIT')->{stderr}, '', 'beside a witness, the other data node confirms');

# ---- the only replica is copying the database, which has to wait for the open DDL
{
	my ($migration, $resync) = map { WaitingSession->new($_) } $writer, $one;
	$migration->run('BEGIN; ALTER TABLE t ADD beside_copy int');
	$resync->send('SELECT quorum.resync()');
	QuorumCluster::wait_until('the copy to begin', sub { $one->sql('SELECT phase FROM quorum.snapshot_progress') ne '' });
	$migration->send('COMMIT');
	is($migration->outcome, '55000', 'COMMIT does not wait for a replica that is copying');
	is($resync->outcome, '00000', 'and the copy goes on');
	$cluster->wait_applied($one);
	QuorumCluster::wait_until('DDL to commit', sub { $writer->query('ALTER TABLE t ADD beside_copy int')->{ok} });
}

# ---- only the witness is left
$one->stop('fast');
like($writer->query('BEGIN; CREATE TABLE alone (); COMMIT')->{stderr}, qr/^[^\n]*WARNING:  01000: DDL is committed without confirmation/,
	'with only a witness left, DDL commits with a warning');
$one->append_conf('postgresql.conf', 'max_worker_processes = 7');
$one->start;
$cluster->wait_applied($one);
is($one->sql(q{SELECT to_regclass('alone')}), 'alone', 'and the data node catches up');

# ---- one free worker slot, and then none
$writer->sql(q{CREATE TABLE large (n int, filler text); INSERT INTO large SELECT n, repeat('x', 1000) FROM generate_series(1, 10000) AS n},
	timeout => 60);
$writer->sql('CREATE INDEX of_large ON large (n)');
ok(QuorumCluster::wait_until('the index', sub { $one->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('of_large')}) eq 't' }),
	'the index builder gets the slot of the streaming worker that committed the index');

my $building = q{backend_type = 'quorum index builder'};
my $old_snapshot = WaitingSession->new($one);
$old_snapshot->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
$writer->sql('CREATE INDEX held_up ON large (n DESC)');
wait_for_blocked($one, $building, 1);
ok($writer->query('BEGIN; CREATE TABLE beside_build (); SELECT pg_sleep(0.3); COMMIT', timeout => 50)->{ok},
	'long DDL gets a dry run while an index build has the last slot');
$old_snapshot->finish;
QuorumCluster::wait_until('the build to end', sub {
	$one->sql("SELECT bool_and(indisvalid) AND NOT EXISTS (SELECT FROM pg_stat_activity WHERE $building) FROM pg_index") eq 't' });

if (QuorumCluster::is_long_run())    # the writer waits for ten seconds
{
	my ($postmaster) = $one->processes;
	kill('STOP', $postmaster);
	my $load = $writer->query('INSERT INTO large SELECT * FROM large', timeout => 50);
	kill('CONT', $postmaster);
	ok($load->{ok}, 'a load commits although the postmaster of the replica starts no worker');
}
$one->append_conf('postgresql.conf', 'max_worker_processes = 6');
$one->restart;
QuorumCluster::wait_until('contact', sub { $writer->sql('SELECT bool_and(reachable) FROM quorum.nodes') eq 't' });
$writer->sql('CREATE ROLE needed_too');
$cluster->wait_applied($one);
$one->sql('CREATE TABLE kept_too (); ALTER TABLE kept_too OWNER TO needed_too', dbname => 'template1');
is($writer->query('DROP ROLE needed_too')->{sqlstate}, '2BP01', 'without a worker slot, a dry run refuses');
is($writer->query('BEGIN; DROP TABLE large; COMMIT')->{stderr}, '', 'or confirms');

done_testing();
