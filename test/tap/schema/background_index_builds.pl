# Tier: extra; also pg17, pg18
# Indexes of large tables are built beside the log on the nodes that do not write: rows, reads and other statements go on, and what needs such an index finds it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

# The cases need one leader throughout, also while an overloaded machine loads the large tables.
my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.lock_grace_period = '1s'\nquorum.election_timeout = '2s'\n");
my ($n1) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
my $leader = $cluster->wait_for_leader;
my ($follower, $third) = $cluster->followers;
$cluster->replicate_database;
my $fill = q{SELECT i, i, repeat('x', 1000) FROM generate_series(1, 10000) i};
$leader->sql("CREATE TABLE large (i int PRIMARY KEY, v int, x text); INSERT INTO large $fill; CREATE TABLE other (i int); CREATE TABLE parts (i int, v int, x text) PARTITION BY RANGE (i);"
	  . "CREATE TABLE part PARTITION OF parts DEFAULT; INSERT INTO parts $fill", timeout => 60);
$cluster->wait_applied;

sub on_each { my ($sql) = @_; return join(' ', map { $_->sql($sql, timeout => 60) } $cluster->nodes); }
sub standing_still { return join('; ', grep { $_ ne '' } map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } $cluster->nodes); }

# ---- statements that need the index, right behind it or in its transaction
$leader->sql('CREATE INDEX parts_v ON ONLY parts (v); CREATE INDEX part_v ON part (v); ALTER INDEX parts_v ATTACH PARTITION part_v', timeout => 60);
$cluster->wait_applied;
is(on_each(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'parts_v'::regclass}), 't t t', 'an index that is attached at once is valid, and so is that of the partitioned table');
$leader->sql('BEGIN; CREATE INDEX clustered ON large (v); ALTER TABLE large CLUSTER ON clustered; COMMIT', timeout => 60);
$cluster->wait_applied;
is(standing_still(), '', 'it can be named in its own transaction');

$leader->sql('CREATE UNIQUE INDEX referred ON large (i, v); CREATE TABLE refers (i int, v int, FOREIGN KEY (i, v) REFERENCES large (i, v))', timeout => 60);
$leader->sql('BEGIN; CREATE UNIQUE INDEX named ON large (x, i); ALTER TABLE large ADD CONSTRAINT named UNIQUE USING INDEX named; COMMIT', timeout => 60);
$cluster->wait_applied;
is(standing_still(), '', 'a foreign key can refer to it, and a constraint take it');
QuorumCluster::wait_until('all to be built', sub { on_each('SELECT count(*) FROM pg_index WHERE NOT indisvalid') eq '0 0 0' });

# ---- the owner's function cannot write on a replica, whether the builder or apply builds the index
$leader->sql(sprintf(q{CREATE ROLE author; GRANT CREATE ON SCHEMA public TO author; ALTER TABLE part OWNER TO author;
	SET ROLE author; CREATE TABLE trace (i int); CREATE TABLE small AS SELECT 1 AS i;
	CREATE FUNCTION leave_trace() RETURNS void LANGUAGE plpgsql
		AS 'BEGIN INSERT INTO public.trace VALUES (1); EXCEPTION WHEN read_only_sql_transaction THEN END';
	CREATE FUNCTION tracing(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
		AS 'BEGIN PERFORM public.leave_trace() WHERE current_setting(''port'') = ''%d''; RETURN $1; END'},
	$follower->port), timeout => 60);
foreach my $table ('part', 'small')
{
	$leader->sql("SET ROLE author; CREATE INDEX ON $table (tracing(i)) WHERE i = 1", timeout => 60);
	$cluster->wait_applied;
	QuorumCluster::wait_until('it to be built', sub { on_each('SELECT count(*) FROM pg_index WHERE NOT indisvalid') eq '0 0 0' });
	is(on_each('SELECT count(*) FROM trace'), '0 0 0', "an index of table $table is built read-only");
}

# ---- a build fails, and a client that has waited for the table builds the index before the builder has reacted
$leader->sql(sprintf(q{CREATE FUNCTION fails_in_builder(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN
	IF current_setting(''port'') = ''%d'' AND current_setting(''test.is_client'', true) IS NULL THEN
		PERFORM pg_advisory_xact_lock(7); RAISE ''not in the builder'';
	END IF; RETURN $1; END'}, $follower->port));
my ($gate, $mender) = map { WaitingSession->new($follower) } 1 .. 2;
my $blocked_by = sub { $follower->sql("SELECT pid FROM pg_stat_activity WHERE $_[0] = ANY (pg_blocking_pids(pid))") };
my $builder;
$gate->run('SELECT pg_advisory_lock(7)');
$leader->sql('CREATE INDEX contested ON part (fails_in_builder(i))', timeout => 60);
QuorumCluster::wait_until('the build to begin', sub { $builder = $blocked_by->($gate->backend_pid) });
$mender->send('BEGIN; SET LOCAL test.is_client = on; LOCK TABLE part; REINDEX INDEX contested; COMMIT');
QuorumCluster::wait_until('the client to wait', sub { $blocked_by->($builder) });
$gate->finish;
$mender->outcome(60);
$mender->finish;
QuorumCluster::wait_until('the builder to end', sub { $follower->sql("SELECT count(*) FROM pg_stat_activity WHERE pid = $builder") == 0 });
$cluster->wait_for_index_builder($follower);
is($follower->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'contested'::regclass}), 't',
	'an index that a client has built stays valid after the failure of the builder');
$leader->sql('DROP INDEX contested', timeout => 60);

# ---- a session that has forgotten its transaction holds up the build: a change of the table waits for neither
my $reader = WaitingSession->new($follower);
my $unbuilt = q{SELECT count(*) FROM pg_index WHERE NOT indisvalid AND indexrelid::regclass::text !~ '_cc(new|old)'};

sub forget_transaction
{
	QuorumCluster::wait_until('earlier ones to be built', sub { on_each($unbuilt) eq '0 0 0' });
	$reader->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM other');
	return;
}

# Not just any lock wait: a build can first wait for autovacuum, before its index exists.
sub wait_for_held_up_build
{
	my ($who, $node) = @_;
	my $query = "SELECT count(*) FROM pg_stat_activity WHERE $who AND " . $reader->backend_pid . ' = ANY (pg_blocking_pids(pid))';
	QuorumCluster::wait_until('the build to wait', sub { ($node // $follower)->sql($query) == 1 });
	return;
}
sub building { return q{backend_type = 'quorum index builder' AND query LIKE '%.} . $_[0] . q{'}; }
forget_transaction();
$leader->sql('CREATE INDEX held_up ON large (v, i)', timeout => 60);
wait_for_held_up_build(building('held_up'));
$leader->sql('ALTER TABLE large ADD later int; INSERT INTO large VALUES (0, 0, NULL, 1)', timeout => 60);
is($follower->query('SELECT * FROM large WHERE i = 0', timeout => 60)->{rows}, '0|0||1', 'the log goes on behind a change of the table');

# ---- the same where somebody rebuilds an index by hand: that is waited for, but not for the forgotten transaction
my $keeper = WaitingSession->new($follower);
$keeper->send('REINDEX INDEX CONCURRENTLY clustered');
wait_for_held_up_build('pid = ' . $keeper->backend_pid);
$leader->sql('ALTER TABLE large DROP later; ALTER TABLE large ADD latest int; INSERT INTO large VALUES (10001, 10001)', timeout => 60);
is($follower->query('SELECT * FROM large WHERE i = 10001', timeout => 60)->{rows}, '10001|10001||', 'the log goes on');
is($keeper->outcome, '00000', 'when the index is built');
$reader->send('SELECT 1');
is($reader->outcome, '40001', 'the transaction is told so');
$reader->run('ROLLBACK');
$keeper->finish;

# ---- a unique index that is dropped before it is built refuses nothing afterwards
forget_transaction();
$leader->sql('CREATE UNIQUE INDEX soon_gone ON large (v)', timeout => 60);
wait_for_held_up_build(building('soon_gone'));
$leader->sql('DROP INDEX soon_gone; INSERT INTO large VALUES (20000, 1); DELETE FROM large WHERE i = 20000', timeout => 60);
$cluster->wait_applied;
is(standing_still(), '', 'a unique index that was dropped before it was built refuses no row');
$reader->run('ROLLBACK');
QuorumCluster::wait_until('the remains to go', sub { on_each(q{SELECT count(*) FROM pg_class WHERE relname ~ '_cc(new|old)'}) eq '0 0 0' });

# ---- a builder that was ended is not mistaken for those who come after it
forget_transaction();
$leader->sql('CREATE INDEX ended ON large (i, v)', timeout => 60);
wait_for_held_up_build(building('ended'));
$follower->sql('SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE ' . building('ended'));
my @next = map { WaitingSession->new($follower) } 1 .. 8;
$_->run('BEGIN; SELECT FROM large LIMIT 1') foreach @next;
$leader->sql('ALTER TABLE large ADD shortly int; ALTER TABLE large DROP shortly', timeout => 60);
my $log_index = $leader->sql('SELECT chosen_index FROM quorum.status');
ok($follower->query("SELECT quorum.wait_for($log_index)", timeout => 10)->{ok}, 'the log goes on where they stand in its way');
$_->finish foreach @next;
$reader->run('ROLLBACK');
$leader->sql('DROP INDEX ended', timeout => 60);

# ---- a table is made anew while an index of it is being built, with all the indexes that it has, and those of the attempt among them
forget_transaction();
$leader->sql('CREATE UNIQUE INDEX in_between ON large (v)', timeout => 60);
wait_for_held_up_build(building('in_between'));
$leader->sql('ALTER TABLE large ALTER v TYPE bigint; DROP INDEX in_between; INSERT INTO large VALUES (20000, 1); DELETE FROM large WHERE i = 20000', timeout => 60);
$cluster->wait_applied;
is(standing_still() . on_each(q{SELECT count(*) FROM pg_class WHERE relname ~ '_cc(new|old)'}), '0 0 0', 'nothing is left of an index that was being built');
$reader->run('ROLLBACK');

# ---- the same of an attempt by hand, which only one node knows of: on the one that writes, and on another, where VACUUM or TRUNCATE makes it a valid one
foreach my $renewal ('ALTER TABLE large ALTER v TYPE int', 'VACUUM FULL large', 'BEGIN; CREATE TEMPORARY TABLE saved AS SELECT * FROM large; TRUNCATE large, refers; INSERT INTO large SELECT * FROM saved; COMMIT')
{
	my $node = $renewal =~ /^ALTER/ ? $leader : $third;
	$reader = WaitingSession->new($node);
	$keeper = WaitingSession->new($node);
	$leader->sql('CREATE UNIQUE INDEX in_between ON large (v)', timeout => 60);
	$cluster->wait_applied;
	forget_transaction();
	$keeper->send('REINDEX INDEX CONCURRENTLY in_between');
	wait_for_held_up_build('pid = ' . $keeper->backend_pid, $node);
	$node->sql('SELECT pg_cancel_backend(' . $keeper->backend_pid . ')');
	is($keeper->outcome, '57014', 'an attempt is cancelled');
	$reader->run('ROLLBACK');
	($renewal =~ /^VACUUM/ ? $node : $leader)->sql($renewal, timeout => 60);
	$leader->sql('DROP INDEX in_between', timeout => 60);
	$leader->sql('DROP INDEX IF EXISTS in_between_ccnew', timeout => 60) if $node == $leader;
	$leader->sql('INSERT INTO large VALUES (20000, 1), (20001, 1); DELETE FROM large WHERE i >= 20000', timeout => 60);
	$cluster->wait_applied;
	is(standing_still(), '', 'what it has left keeps no node from going on');
	$_->finish foreach $reader, $keeper;
}

# ---- and of CREATE INDEX CONCURRENTLY, whose index is invalid on all nodes
$reader = WaitingSession->new($leader);
$keeper = WaitingSession->new($leader);
forget_transaction();
$keeper->send('CREATE INDEX CONCURRENTLY only_here ON large (v)');
wait_for_held_up_build('pid = ' . $keeper->backend_pid, $leader);
$leader->sql('SELECT pg_cancel_backend(' . $keeper->backend_pid . ')');
is($keeper->outcome, '57014', 'an attempt is cancelled');
$reader->run('ROLLBACK');
$leader->sql('ALTER TABLE large ALTER v TYPE bigint; DROP INDEX only_here', timeout => 60);
$cluster->wait_applied;
is(standing_still(), '', 'nor does that keep a node from going on');
$_->finish foreach $reader, $keeper;
$reader = WaitingSession->new($follower);

# ---- a unique index: rows and reads go on meanwhile; this node can become the writer, and then the index decides
forget_transaction();
$leader->sql('CREATE UNIQUE INDEX of_v ON large (v); INSERT INTO large VALUES (-1, -1)', timeout => 60);
wait_for_held_up_build(building('of_v'));
is($follower->sql(q{SELECT (SELECT count(*) FROM large), (SELECT indisvalid FROM pg_index WHERE indexrelid = 'of_v'::regclass)}), '10003|f', 'reads on another node go on while it builds a unique index');
$leader->sql(q{SELECT quorum.transfer_leadership('} . $follower->name . q{')}, timeout => 60);
QuorumCluster::wait_until('another writer', sub { $follower->sql('SELECT quorum.is_writer()') eq 't' });
my $answer = $follower->query('INSERT INTO large VALUES (-2, -2)');
is($answer->{sqlstate}, '40001', 'the next writer takes none of that table before');
like($answer->{stderr}, qr/unique index "of_v" is being built here/, 'and says why');
ok($follower->query('INSERT INTO other VALUES (1)')->{ok}, 'others it does');
QuorumCluster::wait_until('an answer', sub { ($answer = $follower->query('INSERT INTO large VALUES (-2, -2)'))->{sqlstate} ne '40001' });
ok($answer->{ok}, 'a forgotten transaction does not hold that up');
is($follower->query('INSERT INTO large VALUES (-3, -2)')->{sqlstate}, '23505', 'then the index decides');
$cluster->wait_applied;
is(on_each('SELECT count(*) FROM large') . '; ' . standing_still(), '10004 10004 10004; ', 'rows are the same');

$cluster->cleanup;
done_testing();
