# A local relation in a replicated schema can be rewritten, although PostgreSQL does that through a
# transient table in the same schema.  From PostgreSQL 17 on, it also fills a new materialized view so.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $writable = 'SET default_transaction_read_only = off;';
my $local = "$writable SET quorum.ddl = 'local';";
my $labels = q{SELECT string_agg(objoid::regclass::text, ' ' ORDER BY objoid::regclass::text) FROM pg_seclabel
	WHERE label = 'local' AND classoid = 'pg_class'::regclass};

$leader->sql('CREATE TABLE shared (id int PRIMARY KEY); INSERT INTO shared VALUES (1)');
$cluster->wait_applied;

sub succeeds
{
	my ($node, $settings, $statement) = @_;
	my $result = $node->query("$settings $statement");
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return ok($result->{ok}, $statement) || diag($result->{stderr});
}

foreach my $node ($leader, $follower)
{
	my $other = $node == $leader ? $follower : $leader;

	foreach my $settings ($local, $writable)
	{
		succeeds($node, $local, $_) foreach
		  'CREATE TABLE mine (id int PRIMARY KEY, v int CHECK (v > 0), t text); INSERT INTO mine VALUES (1, 1)',
		  'CREATE MATERIALIZED VIEW sums AS SELECT sum(id) AS n FROM shared; CREATE UNIQUE INDEX ON sums (n)';
		my $before = $node->sql($labels);
		succeeds($node, $settings, $_) foreach
		  'ALTER TABLE mine ALTER v TYPE bigint', 'ALTER TABLE mine ALTER id TYPE bigint',
		  'ALTER TABLE mine ADD r float DEFAULT random()', 'ALTER TABLE mine SET UNLOGGED',
		  'CLUSTER mine USING mine_pkey', 'VACUUM FULL mine', 'REFRESH MATERIALIZED VIEW sums',
		  'REFRESH MATERIALIZED VIEW CONCURRENTLY sums';
		is($node->sql('SELECT id + v + n FROM mine, sums'), 3, 'the rows are kept');
		is($node->sql($labels), $before, 'the same relations are local');
		$cluster->wait_applied;
		is($other->sql(q{SELECT count(*) FROM pg_class WHERE relname IN ('mine', 'sums')}), 0, 'and only here');
		$node->sql("$local DROP TABLE mine; DROP MATERIALIZED VIEW sums");
		is($node->sql($labels), '', 'no label is left');
	}
}

foreach my $statement ('ALTER TABLE shared ALTER id TYPE bigint', 'DROP TABLE shared')
{
	is($leader->query("$local $statement")->{sqlstate}, '0A000', "refused as local: $statement");
}
is($leader->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');

done_testing();
