# Tier: extra
# A resync keeps a node's local objects unless a definition that they depend on has changed, and
# logs the ones that it drops.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, database => 0, conf => "quorum.log_keep_size = '16MB'\nquorum.log_retention_size = '32MB'\n");
my $leader = $cluster->wait_for_leader;
my ($other, $away) = $cluster->followers;

$leader->sql(<<'SQL');
CREATE ROLE reader; CREATE TYPE state AS ENUM ('open', 'paid');
CREATE FUNCTION positive(int) RETURNS bool IMMUTABLE RETURN $1 > 0;
CREATE TABLE orders (id serial PRIMARY KEY, day int CHECK (positive(day)), state state);
INSERT INTO orders (day, state) VALUES (1, 'paid'), (1, 'open');
CREATE INDEX obsolete ON orders (state); GRANT SELECT, INSERT ON orders TO reader; COMMENT ON TABLE orders IS 'old';
CREATE TABLE events (day int) PARTITION BY LIST (day); CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1);
CREATE TABLE changing (id int, v int); CREATE ROLE boss SUPERUSER; ALTER TABLE changing OWNER TO boss;
CREATE TABLE parent (id int); CREATE TABLE child (own text) INHERITS (parent); ALTER TABLE parent ADD late text;
INSERT INTO child VALUES (1, 'own', 'late');
CREATE SCHEMA spare; CREATE TABLE spare.filler (t text); ALTER TABLE spare.filler ALTER t SET STORAGE EXTERNAL;
SQL
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->wait_applied;
$away->sql(<<'SQL');
SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE SCHEMA reports;
CREATE VIEW reports.by_day AS SELECT day, count(*) FROM orders GROUP BY 1;
CREATE MATERIALIZED VIEW reports.frozen AS TABLE orders;
CREATE TABLE audit (id int REFERENCES orders, state state); INSERT INTO audit VALUES (1, 'paid');
CREATE INDEX own_index ON orders (day);
CREATE VIEW reports.copies AS TABLE quorum.tables;
CREATE VIEW all_events AS TABLE events; CREATE VIEW reports.doomed AS TABLE changing;
SQL
$_->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE INDEX index_of_donor ON orders (day, id)}) foreach $leader, $other;

# Keeps the node down until it needs a resync, and runs the statements.  Returns what it then logs.
sub resync_after
{
	my ($statements, $unblock) = @_;
	$cluster->wait_applied;
	my $applied = $away->status('applied_index');
	$away->stop;
	QuorumCluster::wait_until('the log to be compacted', sub {
		$leader->sql(q{INSERT INTO spare.filler SELECT repeat('x', 1000000) FROM generate_series(1, 4); DELETE FROM spare.filler}, timeout => 60);
		return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $applied + 1 } $leader, $other;
	}, 120);

	# They could still send the entries that they have in memory.
	$_->restart foreach $leader, $other;
	$cluster->wait_for_leader;
	$cluster->switch_over($leader) if $leader->status('writes') eq 'leader';
	QuorumCluster::wait_until('writes', sub { $leader->query('DELETE FROM spare.filler')->{ok} });
	$leader->sql($statements);
	$cluster->wait_applied($leader, $other);
	my $offset = -s $away->logfile;
	$away->start;
	$unblock->() if $unblock;
	QuorumCluster::wait_until('the resync', sub { slurp_file($away->logfile, $offset) =~ /copied \d+ replicated tables/ },
		60, sub { $away->status('last_error') });
	$cluster->wait_applied;
	return slurp_file($away->logfile, $offset);
}

sub assert_kept
{
	my ($name, $day) = @_;
	is($away->query(q{SELECT (SELECT count(*) FROM reports.frozen), (SELECT state FROM audit),
		(SELECT sum(count) FROM reports.by_day), (SELECT sum(day) FROM all_events), to_regclass('own_index'),
		(SELECT count(*) FROM pg_constraint WHERE conrelid = 'audit'::regclass), to_regclass('index_of_donor'),
		own, late FROM child})->{rows}, "2|paid|2|$day|own_index|1||own|late", "$name: the local objects and their rows are kept");
	return;
}

my $log = resync_after(q{DROP TABLE events_1; CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1);
	INSERT INTO events VALUES (1); ALTER ROLE boss NOSUPERUSER});
assert_kept('a partition was created again', 1);
unlike($log, qr/resync dropped/, 'nothing is reported as dropped');
is($away->sql(q{SELECT rolname, rolsuper FROM pg_class JOIN pg_roles r ON r.oid = relowner WHERE relname = 'changing'}),
	'boss|f', 'a role that was demoted meanwhile still owns its table');

$log = resync_after(<<'SQL');
ALTER TABLE changing ALTER v TYPE bigint; CREATE TABLE unrelated (id int);
DROP INDEX obsolete; UPDATE orders SET day = id; CREATE UNIQUE INDEX ON orders (day);
REVOKE INSERT ON orders FROM reader; COMMENT ON TABLE orders IS NULL;
DROP TABLE events_1; CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2); INSERT INTO events VALUES (2);
ALTER TABLE child DROP own, ADD own text; UPDATE child SET own = 'own';
SQL
assert_kept('other definitions changed', 2);
is(join(', ', $log =~ /resync dropped local (.*)/g), 'view reports.doomed', 'the view of a changed table is dropped and logged');
my $indexes = q{SELECT count(*) FROM pg_indexes WHERE schemaname = 'quorum'};
is($away->sql($indexes), $leader->sql($indexes), 'the tables of an extension keep their indexes');
is($away->sql('TABLE child'), '1|late|own', 'the columns are in their new order');

resync_after(q{ALTER TYPE state ADD VALUE 'void'}, sub {
	my $blocker = q{SELECT detail FROM quorum.problems WHERE problem = 'local_object_blocks'};
	QuorumCluster::wait_until('the problem', sub { $away->sql($blocker) });
	like($away->sql($blocker), qr/objects: column state of table (public\.)?audit\z/, 'the node waits if local data would be lost');
	is($away->sql(q{SET quorum.read_consistency = 'local'; SELECT state FROM audit}), 'paid', 'and keeps it');
	$away->sql('SELECT quorum.resync(drop_local_objects => true)', timeout => 120);
});
is($away->sql('TABLE audit'), 1, 'until the loss is asked for');

$away->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; DROP SCHEMA IF EXISTS reports CASCADE; DROP VIEW IF EXISTS all_events;
	DROP INDEX IF EXISTS own_index; DROP TABLE IF EXISTS audit});
$leader->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; DROP INDEX index_of_donor});
SameDatabase::assert_same_schemas('after the resync', $leader, $away);
SameDatabase::assert_same_rows('after the resync', $leader, $away);

$leader->sql('ALTER SCHEMA public RENAME TO main');
$cluster->wait_applied;
$away->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE SCHEMA public; CREATE TABLE public.notes AS SELECT 'kept' AS note});
resync_after('SELECT 1');
is($away->query('TABLE public.notes')->{rows}, 'kept', 'a local schema public is kept where the cluster has none');

done_testing();
