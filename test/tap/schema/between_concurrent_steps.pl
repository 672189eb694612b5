# Tier: extra
# Other sessions can change names, owners and files while a CONCURRENTLY statement waits between its transactions.
# PostgreSQL continues with the same objects, and so must every replica.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, database => 1, conf => "quorum.confirm_ddl = on\nquorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;

sub create_tables
{
	$leader->sql(q{BEGIN; DROP SCHEMA IF EXISTS app, "Other" CASCADE; DROP ROLE IF EXISTS migrator, renamed;
		CREATE ROLE migrator; CREATE SCHEMA app AUTHORIZATION migrator; SET LOCAL ROLE migrator; SET LOCAL search_path = app;
		CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 2 * $1; END';
		CREATE TABLE p (k int PRIMARY KEY) PARTITION BY LIST (k);
		CREATE TABLE p1 PARTITION OF p FOR VALUES IN (1); CREATE TABLE p2 PARTITION OF p FOR VALUES IN (2);
		CREATE INDEX doubled ON p2 (twice(k)); INSERT INTO p VALUES (1), (2); COMMIT});
	return;
}

# The statement waits for a transaction that uses $table, and that transaction then makes the change.
sub check_change
{
	my ($statement, $table, $change, $name) = @_;
	create_tables();
	my ($older, $migration) = map { WaitingSession->new($leader) } 1, 2;
	$older->run("BEGIN; SET search_path = app; SELECT FROM $table");
	$migration->run('SET ROLE migrator; SET search_path = app');
	$migration->send($statement);
	QuorumCluster::wait_until("$statement to wait", sub {
		die "$statement did not wait: " . $migration->error if $migration->is_done;
		return $leader->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'virtualxid' AND pid = } . $migration->backend_pid);
	});
	$older->run("$change; COMMIT");
	is($migration->outcome, '00000', "$name: the statement succeeds") or diag($migration->error);
	$_->finish foreach $older, $migration;
	$cluster->wait_applied;
	return;
}

sub check_detach
{
	my ($name, $change, $attached) = @_;
	check_change('ALTER TABLE p DETACH PARTITION p1 CONCURRENTLY', 'p', $change, $name);
	return $cluster->all_show(q{SELECT relname FROM pg_class WHERE relispartition AND relkind = 'r'}, $attached, "$name: all nodes detach the same table");
}

sub with_event_trigger
{
	my ($tag, $action) = @_;
	return qq{CREATE FUNCTION app.react() RETURNS event_trigger LANGUAGE plpgsql AS \$\$ BEGIN $action; END \$\$;
		CREATE EVENT TRIGGER react ON ddl_command_end WHEN TAG IN ('$tag') EXECUTE FUNCTION app.react()};
}

foreach my $mode ($cluster->write_modes)
{
	$leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	$leader = $cluster->wait_for_leader;
	QuorumCluster::wait_until('the leader to take writes', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });

	check_detach("$mode, renamed tables", 'ALTER TABLE p1 RENAME TO "P 1"; ALTER TABLE p RENAME TO q', 'p2');
	check_detach("$mode, another partition takes the name", 'ALTER TABLE p1 RENAME TO p0; ALTER TABLE p2 RENAME TO p1', 'p1');
	check_detach("$mode, moved to a private schema", 'CREATE SCHEMA "Other"; ALTER TABLE p1 SET SCHEMA "Other"', 'p2');
	check_detach("$mode, renamed schema", 'ALTER SCHEMA app RENAME TO "Other"', 'p2');
	check_detach("$mode, new owner", 'ALTER TABLE p OWNER TO CURRENT_USER; ALTER TABLE p1 OWNER TO CURRENT_USER', 'p2');
	check_detach("$mode, renamed role", 'ALTER ROLE migrator RENAME TO renamed', 'p2');
	check_detach("$mode, another partition is dropped", 'DROP TABLE p2', '');

	check_change('DROP INDEX CONCURRENTLY doubled', 'p2', 'ALTER ROLE migrator RENAME TO renamed', "$mode, DROP INDEX by a renamed role");
	$cluster->all_show(q{SELECT to_regclass('app.doubled')}, '', "$mode: all nodes drop the index");

	# Replicas apply what an event trigger did after the last step.
	create_tables();
	$leader->sql(with_event_trigger('ALTER TABLE', q{IF to_regclass('app.p1') IS NOT NULL THEN ALTER TABLE app.p1 RENAME TO archived; END IF}));
	is($leader->query('ALTER TABLE app.p DETACH PARTITION app.p1 CONCURRENTLY')->{stderr}, '', "$mode: an event trigger renames the detached table");
	$cluster->all_show(q{SELECT relispartition FROM pg_class WHERE relname = 'archived'}, 'f', "$mode: it is detached on all nodes");

	create_tables();
	$leader->sql(with_event_trigger('CREATE INDEX', 'ALTER INDEX app.fresh RENAME TO conventional'));
	is($leader->query('CREATE UNIQUE INDEX CONCURRENTLY fresh ON app.p1 (k)')->{stderr}, '', "$mode: an event trigger renames the new index");
	$cluster->wait_applied;
	$cluster->all_show(q{SELECT indisvalid FROM pg_index WHERE indexrelid = to_regclass('app.conventional')}, 't', "$mode: it is valid on all nodes");
}

$cluster->cleanup;
done_testing();
