# An old snapshot keeps a version of a position row for each commit.  Other transactions must not
# read those versions, and each snapshot must still get its exact log index.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

use constant COMMITS => 1500;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'any', database => 1,
	conf => "quorum.election_timeout = '10s'\nquorum.check_interval = 0\nautovacuum = off");
my $node = $cluster->wait_for_leader;
my ($other) = $cluster->followers;
$node->sql(q{
	CREATE TABLE item (id int PRIMARY KEY, n int);
	INSERT INTO item SELECT generate_series(1, 9), 0;
	CREATE TABLE event (id serial PRIMARY KEY);
	CREATE PROCEDURE commit_many(count int) LANGUAGE plpgsql AS $$
	BEGIN
		FOR i IN 1 .. count LOOP INSERT INTO event DEFAULT VALUES; COMMIT; END LOOP;
	END $$;

	-- The counts of a session are not reset within a call.
	CREATE PROCEDURE versions_read(statement text, INOUT count bigint) LANGUAGE plpgsql AS $$
	BEGIN
		EXECUTE statement;
		COMMIT;
		count := pg_stat_get_xact_tuples_returned('quorum.position'::regclass) +
			pg_stat_get_xact_tuples_returned('quorum.position_ring'::regclass);
	END $$}, timeout => 120);

sub commit_many { return $_[0]->sql("CALL commit_many($_[1])", timeout => 300); }

sub check_cost
{
	my ($name, $statement) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $read = $node->sql(
		"SET default_transaction_isolation = serializable; CALL versions_read('$statement', NULL)");
	return cmp_ok($read, '<', COMMITS / 3, $name);
}

# Reads a row that was changed just before the snapshot.
sub begin_reader
{
	my ($id, $writer) = @_;
	my $session = WaitingSession->new($node);
	$writer->sql("UPDATE item SET n = n + 1 WHERE id = $id");
	$session->run("BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT n FROM item WHERE id = $id");
	return $session;
}

sub outcome
{
	my ($session) = @_;
	$session->send('INSERT INTO event DEFAULT VALUES; COMMIT');
	return $session->outcome;
}

my $dump = WaitingSession->new($node);
$dump->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM item');
commit_many($node, 200);

# Too low an index rejects the first reader of a pair, and too high an index accepts the second.
# This node's commits move the ring, and those of the other node move the position row.
my %readers;
my $id = 0;
foreach my $writer ($node, $other)
{
	my $unaffected = begin_reader(++$id, $writer);
	my $affected = begin_reader(++$id, $writer);
	$writer->sql("UPDATE item SET n = n + 1 WHERE id = $id");
	$readers{ $writer == $node ? 'this node' : 'another node' } = [ $unaffected, $affected ];
}
commit_many($other, 300);
commit_many($node, COMMITS);

check_cost('a serializable write reads few versions', 'UPDATE item SET n = (SELECT n FROM item WHERE id = 8) WHERE id = 9');

foreach my $writer (sort keys %readers)
{
	my ($unaffected, $affected) = @{ $readers{$writer} };
	is(outcome($unaffected), '00000', "an old snapshot includes the last commit of $writer before it");
	is(outcome($affected), '40001', 'but not the first one after it');
}

$cluster->set_writes('leader');
check_cost('so does a serializable read in single-primary mode', 'SELECT * FROM item');
$dump->run('COMMIT');

done_testing();
