# Tier: extra
# When a database becomes replicated, a node sets its own large objects and the rows of its extensions' tables aside:
# whether it is running, catches up from the log, needs a resync, or joins.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 5,
	conf => "quorum.log_keep_size = 16MB\nquorum.log_retention_size = 32MB\n");
my $origin = $cluster->wait_for_leader;
my ($running, $other, $late, $absent) = $cluster->followers;
my $new = $cluster->add_instance('n6');
$new->{outside} = 1;

# Returns the table in which the node is to save the rows of "job".
sub fill
{
	my ($node) = @_;
	my $name = $node->name;
	$node->sql(qq{CREATE ROLE reader; CREATE EXTENSION tcn; CREATE TABLE job AS SELECT '$name' AS name; CREATE TABLE seed AS SELECT 1 AS n;
		ALTER EXTENSION tcn ADD TABLE job; ALTER EXTENSION tcn ADD TABLE seed;
		SELECT lo_from_bytea(100, '$name'), lo_put(100, 4096, 'far'), lo_create(101)});
	return $node->sql(q{SELECT format('set_aside_%s.job', 'job'::regclass::oid)});
}
my %saved_jobs = map { $_->name => fill($_) } $origin, $running, $other, $late, $absent, $new;

sub has_saved
{
	my ($node, $case) = @_;
	my $name = $node->name;
	my $objects = 'set_aside_2613.pg_largeobject';
	is($node->sql(q{SELECT name, encode(lo_get(100, 0, 2), 'escape') FROM job}), join('|', ($origin->name) x 2), "$case has the cluster's data");
	is($node->query("TABLE $saved_jobs{$name}")->{rows}, $name, 'and has saved its rows');
	is($node->query("SELECT loid, pageno, encode(data, 'escape') FROM $objects ORDER BY 1, 2")->{rows},
		"100|0|$name\n100|2|far\n101||", 'and its large objects');
	return is($node->sqlstate("SET ROLE reader; TABLE $objects"), '42501', 'which other roles cannot read');
}

$_->stop foreach $late, $absent;
$origin->refuses('a node that is down is not assumed to be empty', 'SELECT quorum.replicate_database()', '55000', qr/cannot compare/);
$origin->sql('SELECT quorum.replicate_database(overwrite => true)', timeout => 120);
$late->start;
my $index = $cluster->wait_applied;
has_saved($running, 'a running node');
has_saved($late, 'a node that catches up');
is($running->sql(q{SELECT count(*) FROM pg_class WHERE relname = 'seed'}), 1, "rows that equal the cluster's are not kept twice");
ok($origin->poll_query_until('postgres', qq{SELECT count(*) = 1 FROM quorum.problems
	WHERE node_name = '@{[ $running->name ]}' AND problem = 'table_set_aside' AND detail ~ 'set_aside_2613'}), 'quorum.problems shows the copy');

my @up = ($origin, $running, $other, $late);
$origin->sql('CREATE TABLE ballast AS SELECT \'\' AS filler; ALTER TABLE ballast ALTER filler SET STORAGE EXTERNAL');
QuorumCluster::wait_until('the log to be compacted', sub {
	$origin->sql('UPDATE ballast SET filler = repeat(md5(random()::text), 60000)', timeout => 60);
	return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $index } @up;
}, 180);
$_->restart foreach @up;    # they could still send the entries that they have in memory
my $leader = $cluster->wait_for_leader;
$absent->start;
$cluster->wait_applied;
like(slurp_file($absent->logfile), qr/The log is held from index/, 'the log is gone');
has_saved($absent, 'a node that resyncs');

$new->sql(sprintf(q{SELECT quorum.join_cluster('n6', '%s', via => '%s', overwrite => true)}, $new->peer_conninfo,
		$leader->peer_conninfo(user => 'quorum_operator')), timeout => 120);
has_saved($new, 'a server that joins');

done_testing();
