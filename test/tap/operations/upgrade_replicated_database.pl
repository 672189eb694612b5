# Tier: upgrade
# A rolling upgrade of a cluster that uses what release 1.1 added: single-primary mode, a replicated
# database, migrations, sequences, locks, queues and settings.  At each stage, under load, a node of
# each version becomes leader and runs a migration.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use OlderBuild;
use QuorumCluster;
use SameDatabase;
use ServiceLoad;
use Test::More;

my $released = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;

# ---- what 1.1 stores

$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$cluster->switch_over($n1);
$n1->sql(<<'SQL');
CREATE ROLE shop_owner LOGIN PASSWORD 'before the upgrade';
CREATE SCHEMA shop AUTHORIZATION shop_owner;
CREATE TYPE shop.state AS ENUM ('new');
CREATE SEQUENCE shop.invoice_number;
CREATE TABLE shop.orders (
	id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	invoice bigint NOT NULL UNIQUE DEFAULT nextval('shop.invoice_number'),
	obsolete text,
	state shop.state NOT NULL DEFAULT 'new');
ALTER TABLE shop.orders DROP COLUMN obsolete;
CREATE TABLE shop.events (stage int, note text) PARTITION BY LIST (stage);
INSERT INTO shop.orders SELECT FROM generate_series(1, 100);
SQL
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
my $lock = $n1->sql(q{SELECT quorum.try_lock('held', ttl => '1 hour')}, timeout => 60);
$n1->sql(q{SELECT quorum.send('mails', '"sent by 1.1"', id => 'old')});

my $load = FaultLoad->new($cluster, clients => 2, watch => 0, pause_us => 10_000);
my $services = ServiceLoad->new($cluster);

# ---- the work of one stage

my $stage = 0;
my $orders = 100;

sub migrate
{
	my ($leader) = @_;
	$leader->sql(<<"SQL", timeout => 60);
ALTER TYPE shop.state ADD VALUE 'state_$stage';
BEGIN;
CREATE ROLE reader_$stage LOGIN PASSWORD 'password $stage';
ALTER TABLE shop.orders ADD COLUMN constant_$stage int DEFAULT $stage;
ALTER TABLE shop.orders ADD COLUMN random_$stage float8 DEFAULT random();
CREATE INDEX ON shop.orders (random_$stage);
CREATE TABLE shop.events_$stage PARTITION OF shop.events FOR VALUES IN ($stage);
INSERT INTO shop.events VALUES ($stage, 'migrated');
CREATE TABLE shop.items_$stage (id serial PRIMARY KEY, order_id bigint REFERENCES shop.orders);
INSERT INTO shop.items_$stage (order_id) VALUES (1);
CREATE INDEX ON shop.items_$stage (order_id);
CREATE STATISTICS shop.pair_$stage ON id, order_id FROM shop.items_$stage;
COMMENT ON COLUMN shop.items_$stage.id IS 'copied';
CREATE TABLE shop.copy_$stage (LIKE shop.items_$stage INCLUDING ALL);
GRANT SELECT ON shop.orders TO reader_$stage;
COMMIT;
ALTER TABLE load_churn ADD COLUMN extra int;
ALTER TABLE load_churn DROP COLUMN extra;
SQL
	return;
}

sub work_on
{
	my ($leader, $name) = @_;
	$stage++;
	$cluster->switch_over($leader);
	$services->start(seconds => 3, guarded => 2, send => 1, consume => 2);
	migrate($leader);

	is( $leader->sql(q{
			WITH added AS (INSERT INTO shop.orders DEFAULT VALUES RETURNING id, invoice)
			SELECT bool_and(added.id > o.id AND added.invoice > o.invoice) FROM added, shop.orders AS o}),
		't', "$name: sequences continue above all used values");
	$orders++;
	is($leader->sql(q{SELECT quorum.try_lock('held') IS NULL}), 't', "$name: the lock is still held");
	$leader->sql("SELECT quorum.set('stage', '$stage')");
	$load->wait_for_writes(20);
	$services->finish;

	$cluster->wait_applied;
	my $state = "SELECT quorum.get('stage'), count(*), min(constant_$stage) FROM shop.orders";
	is_deeply([ map { $_->sql($state) } $cluster->nodes ], [ ("$stage|$orders|$stage") x 3 ],
		"$name: all nodes have the setting, the rows and the new column");
	my $copies = "SELECT (SELECT count(*) FROM pg_index WHERE indrelid = c.oid),
		(SELECT count(*) FROM pg_statistic_ext WHERE stxrelid = c.oid), col_description(c.oid, 1)
		FROM pg_class AS c WHERE relname = 'copy_$stage'";
	is_deeply([ map { $_->sql($copies) } $cluster->nodes ], [ ('2|1|copied') x 3 ],
		"$name: LIKE has copied the indexes, the statistics and the comment on all nodes");
	return;
}

# A fourth server, of the given release or else of this build, gets the whole database and leaves again.
sub join_and_leave
{
	my ($name, $build, $via) = @_;
	my $node = $cluster->add_instance($name, $build ? (extension => $build->extension) : ());
	$build->install($node) if $build;
	$cluster->join_node($node, $via);
	$cluster->wait_applied;
	is($node->digest('shop.orders'), $via->digest('shop.orders'), "$name has copied the rows");
	$via->sql("SELECT quorum.remove_node('$name')", timeout => 90);
	$node->stop('immediate');
	@{ $cluster->{nodes} } = ($n1, $n2, $n3);
	return;
}

sub upgrade
{
	my ($node) = @_;
	$released->remove($node);
	$cluster->wait_for_leader;
	$load->wait_for_writes(20);
	return;
}

# ---- node by node

$load->start;
work_on($n1, 'all on 1.1');

upgrade($n2);
work_on($n1, 'leader on 1.1, one follower upgraded');
join_and_leave('upgraded_joiner', undef, $n1);
work_on($n2, 'leader upgraded, followers on 1.1');
join_and_leave('released_joiner', $released, $n2);

upgrade($n3);
$_->sql('SET default_transaction_read_only = off; ALTER EXTENSION pg_quorum UPDATE') foreach $n2, $n3;
work_on($n3, 'leader with the updated extension, one follower on 1.1');
work_on($n1, 'leader is the last node on 1.1');
is($n2->status('log_format'), 3, 'the log format has not changed so far');

upgrade($n1);
$cluster->wait_for_newest_log_format;
work_on($n1, 'the newest log format, extension of the leader still at 1.1');
$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
work_on($n2, 'all upgraded');

# ---- everything is there

$load->stop;
$load->check;
is($n2->sql("SELECT quorum.unlock('held', $lock)"), 't', 'the fencing token from 1.1 releases the lock');
my ($token, $body) = split(/\|/, $n2->sql(q{SELECT token, body FROM quorum.receive('mails')}));
is($body, '"sent by 1.1"', 'the message from 1.1 is delivered');
$n2->sql("SELECT quorum.done('mails', 'old', $token)");
$services->check;
$cluster->wait_applied;
SameDatabase::assert_same_schemas('after the upgrade', $cluster->nodes);
SameDatabase::assert_same_rows('after the upgrade', $cluster->nodes);
is($n2->sql(q{SELECT bool_and(matches) FROM quorum.verify('shop.orders')}, timeout => 120), 't',
	'verify() finds no difference');
is($_->sql('SELECT last_error FROM quorum.status'), '', $_->name . ' reports no error')
  foreach $cluster->nodes;
done_testing();
