# An upgrade of the operating system brings another version of ICU to one node after the other.  Texts that a collation takes for equal are found to conflict
# all the same, whatever nodes they are written on.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use WaitingSession;
use Test::More;

chomp(my $server = `sh -c 'command -v postgres'`);
my ($icu) = `nm -D --undefined-only $server` =~ /ucol_getSortKey_(\d+)/ or plan(skip_all => 'the server is built without ICU');

my $cluster = QuorumCluster->new(nodes => 3);
my $first = $cluster->wait_for_leader;
my ($alike, $upgraded) = $cluster->followers;
$_->sql(q{CREATE COLLATION any_case (provider = icu, locale = 'und-u-ks-level2', deterministic = false)}) foreach $cluster->nodes;
$first->sql(q{CREATE TABLE words (w text COLLATE any_case PRIMARY KEY, n int); INSERT INTO words VALUES ('old', 0)});
$first->sql(q{SELECT quorum.replicate('words')}, timeout => 60);
$cluster->wait_applied;

$upgraded->stop('fast');
{
	local $ENV{LD_PRELOAD} = PowerLoss::build('other_collation', '-shared', '-fPIC', "-DICU=$icu", '-ldl');
	$upgraded->start;
}
$cluster->wait_applied;
my $version = q{SELECT pg_collation_actual_version('any_case'::regcollation)};
isnt($upgraded->sql($version), $first->sql($version), 'a node has another version of the collation');

# The second transaction is proposed before its node has seen the first one.  It begins before that, since a read waits for what was acknowledged.
sub race
{
	my ($loser, $first_sql, $second_sql) = @_;
	my $session = WaitingSession->new($loser);
	$session->run("BEGIN; $second_sql");
	$loser->without_apply(sub {
		$first->sql($first_sql);
		$session->send('COMMIT');
		QuorumCluster::wait_until('the verdict', sub { $session->is_done || $loser->query(
			q{SET quorum.read_consistency = 'local'; SELECT chosen_index - applied_index >= 2 FROM quorum.status})->{rows} eq 't' }, 30);
	});
	my $outcome = $session->outcome;
	$session->finish;
	return $outcome;
}

is(race($upgraded, q{INSERT INTO words VALUES ('abc', 1)}, q{INSERT INTO words VALUES ('ABC', 2)}), '40001', 'equal texts on nodes of two versions conflict');
is(race($upgraded, q{UPDATE words SET n = 1 WHERE w = 'old'}, q{UPDATE words SET n = 2 WHERE w = 'old'}), '40001', 'so do changes of one row');
is(race($alike, q{INSERT INTO words VALUES ('def', 1)}, q{INSERT INTO words VALUES ('DEF', 2)}), '40001', 'and equal texts on nodes of one version');
is(race($alike, q{INSERT INTO words VALUES ('ghi', 1)}, q{INSERT INTO words VALUES ('jkl', 2)}), '00000', 'where different ones do not');
$cluster->assert_same_digest('words');
is($first->sql('SELECT count(*) FROM words'), '5', 'and no node has stopped');

done_testing();
