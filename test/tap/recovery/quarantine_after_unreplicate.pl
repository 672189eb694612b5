# A node can take over again once its quarantined table is no longer replicated, and not before.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1, conf => 'quorum.election_timeout = 10s');
my $leader = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

my @tables = qw(dropped made_local unlogged);
$leader->sql("CREATE TABLE $_ AS SELECT text 'a sound row' AS v") foreach @tables;
$leader->sql(q{CREATE TABLE own (id int); SELECT quorum.keep_rows_local('own')});
$cluster->wait_applied;
$replica->sql('SET default_transaction_read_only = off; INSERT INTO own VALUES (1), (1)');
foreach my $table (@tables)
{
	$replica->damage_table($table, { 'a sound row' => 'a wrong row' });
	$replica->start;
}

sub quarantined
{
	$cluster->wait_applied;
	return join(' ', sort $replica->sql('SELECT last_error FROM quorum.status') =~ /table public\.(\w+): its rows differ/g);
}

QuorumCluster::wait_until('the quarantine', sub {
	$leader->sql("SELECT quorum.verify('$_')") foreach @tables;
	return quarantined() eq "@tables";
});

like($leader->query('BEGIN; DROP TABLE dropped; ALTER TABLE own ADD UNIQUE (id); COMMIT')->{stderr},
	qr/cannot apply this transaction/, 'the replica tries a DROP TABLE, and refuses its transaction');
is(quarantined(), "@tables", 'which lifts no quarantine');

$leader->sql('DROP TABLE dropped');
is(quarantined(), 'made_local unlogged', 'DROP TABLE ends a quarantine');
$leader->sql(q{SELECT quorum.keep_rows_local('made_local')});
is(quarantined(), 'unlogged', 'so does quorum.keep_rows_local()');
$leader->sql('ALTER TABLE unlogged SET UNLOGGED');
is(quarantined(), '', 'and SET UNLOGGED');

$leader->sql(sprintf(q{SELECT quorum.transfer_leadership('%s')}, $replica->name));
ok($replica->query('CREATE TABLE later (id int)')->{ok}, 'the node leads, and takes writes');

done_testing();
