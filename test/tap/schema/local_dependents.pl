# A local object can refuse a migration only while its node is asked.  Once the migration has committed, the
# object gives way, and apply goes on.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

$leader->sql(q{CREATE SCHEMA app; CREATE TABLE app.t (id int, n int, old int) PARTITION BY LIST (id);
	CREATE TABLE app.t1 PARTITION OF app.t DEFAULT; CREATE VIEW shared AS SELECT n, old FROM app.t});
$cluster->wait_applied;
$follower->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE SCHEMA own;
	CREATE VIEW direct AS SELECT n FROM app.t;
	CREATE VIEW own.indirect AS SELECT direct.n AS a, t.n AS b FROM direct, app.t;
	CREATE MATERIALIZED VIEW own.of_partition AS SELECT n FROM app.t1;
	CREATE FUNCTION own.total() RETURNS bigint RETURN (SELECT sum(n) FROM app.t);
	CREATE TABLE own.notes (n int); CREATE POLICY known ON own.notes USING (n IN (SELECT n FROM app.t));
	CREATE VIEW own.unaffected AS SELECT id FROM app.t;
	CREATE INDEX own_index ON app.t1 (n)});

my $migration = 'SET search_path = app; ALTER TABLE t DROP old CASCADE, ALTER n TYPE bigint';
my $objects = q{SELECT string_agg(name, ' ' ORDER BY name COLLATE "C") FROM (
	SELECT relname FROM pg_class WHERE relnamespace IN ('own'::regnamespace, 'public'::regnamespace) OR relname = 'own_index'
	UNION ALL SELECT proname FROM pg_proc WHERE pronamespace = 'own'::regnamespace
	UNION ALL SELECT polname FROM pg_policy WHERE polname = 'known') AS found (name)};

is($leader->sqlstate($migration), '0A000', 'a running replica refuses a new type for a column that its view uses');
is($follower->sql($objects), 'direct indirect known notes of_partition own_index shared total unaffected', 'and keeps everything');

$follower->stop;
$leader->sql($migration);
my $offset = -s $follower->logfile;
$follower->start;
$cluster->wait_applied;
is($follower->sql($objects), 'notes own_index unaffected', 'one that was down drops what prevents the change');
like(slurp_file($follower->logfile, $offset), qr/WARNING: .*dropped local view (public\.)?direct/, 'with a warning');
is($follower->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');

done_testing();
