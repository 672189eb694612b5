# Tier: long
# A change of a marked table's local parts gives a NOTICE.  Privileges, row security and domains that differ are
# reported as a problem, but not by quorum.verify_schema().
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables');
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$_->sql(q{CREATE ROLE clerk; CREATE DOMAIN cents AS int; CREATE TABLE own (id int);
	CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'}) foreach $cluster->nodes;
my $marking = $leader->query(q{CREATE TABLE price (id serial PRIMARY KEY, amounts cents[]); CREATE INDEX ON price (amounts);
	GRANT ALL ON price TO clerk; SELECT quorum.replicate('price')});
unlike($marking->{stderr}, qr/this node only/, 'marking gives no such notice');
$cluster->wait_applied;

my $notice = qr/NOTICE: .*statement changed replicated table "price" on this node only/;
like($leader->query($_)->{stderr}, $notice, "a notice for $_")
  foreach 'CREATE INDEX plain ON price (id)', 'ALTER INDEX plain SET (fillfactor = 50)', 'DROP INDEX CONCURRENTLY plain',
  'CREATE POLICY p ON price USING (true)', 'ALTER POLICY p ON price TO clerk', 'DROP POLICY p ON public.price',
  'CREATE TRIGGER t AFTER INSERT ON price EXECUTE FUNCTION nothing()', 'ALTER TABLE price SET (fillfactor = 90)',
  q{COMMENT ON COLUMN price.id IS 'key'}, 'ALTER SEQUENCE price_id_seq CACHE 1', 'GRANT SELECT ON own, price TO clerk',
  'GRANT SELECT ON ALL TABLES IN SCHEMA public TO clerk';
is($leader->query($_)->{stderr}, '', "none for $_")
  foreach 'ALTER TABLE price ADD n serial', 'CREATE UNIQUE INDEX shared ON price (n)', 'DROP INDEX shared',
  'CREATE INDEX ON own (id)', q{COMMENT ON ROLE clerk IS 'local'}, q{SET quorum.ddl = 'local'; CREATE INDEX ON price (n)};

my $reported = q{SELECT detail FROM quorum.problems WHERE problem IN ('access_differs', 'definitions_differ')};
$follower->sql($_) foreach q{ALTER SYSTEM SET quorum.check_interval = '1s'}, 'SELECT pg_reload_conf()';
foreach my $case (
	[ 'REVOKE UPDATE ON price FROM clerk', 'table public.price (privileges of clerk)' ],
	[ 'GRANT UPDATE (n) ON price TO clerk; ALTER TABLE price ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON price USING (id > 0)',
		'policy p on public.price (exists) and 2 more' ],
	[ 'ALTER DOMAIN cents SET DEFAULT 1', 'type public.cents (default)' ])
{
	my ($sql, $detail) = @$case;
	$leader->sql($sql);
	ok($leader->poll_query_until('postgres', $reported, $detail),
		"reported: $sql");
	is($leader->sql('SELECT outcome FROM quorum.verify_schema()'), 'equal', 'verify_schema() still finds nothing');
	$follower->sql($sql);
}
ok($leader->poll_query_until('postgres', "SELECT NOT EXISTS ($reported)"), 'the report ends with the difference');

done_testing();
