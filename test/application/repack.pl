# pg_repack reorganizes a table or its indexes on one node, and never loses a replicated change.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use QuorumCluster;
use SameDatabase;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(q{SELECT quorum.set_writes('leader')});
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql(q{CREATE EXTENSION pg_repack; CREATE ROLE app;
	CREATE TABLE item (id serial PRIMARY KEY, gone int, code text UNIQUE, body text);
	ALTER TABLE item OWNER TO app, DROP COLUMN gone, ALTER body SET STORAGE EXTERNAL;
	CREATE INDEX ON item (length(body));
	INSERT INTO item (code, body) SELECT i, repeat('x', CASE WHEN i % 100 = 0 THEN 5000 ELSE 100 END) FROM generate_series(1, 5000) AS i;
	DELETE FROM item WHERE id % 4 <> 0});
$cluster->wait_applied;

# Returns what pg_repack printed if it failed.  It waits for older transactions before the swap, so an
# open one holds it there while $meanwhile runs.
sub repack
{
	my ($node, $meanwhile, @options) = @_;
	local $ENV{PGOPTIONS} = '-c default_transaction_read_only=off';
	my $older = WaitingSession->new($node);
	$older->run('BEGIN') if $meanwhile;
	my $output = '';
	my $run = IPC::Run::start([ 'pg_repack', '-h', $node->host, '-p', $node->port, '-d', 'postgres', '-t', 'item', @options ],
		'<', '/dev/null', '>&', \$output, IPC::Run::timeout(60));
	if ($meanwhile)
	{
		QuorumCluster::wait_until('the copy of the table',
			sub { $node->sql(q{SELECT to_regclass('repack.table_' || 'item'::regclass::oid)}) }, 60, sub { $run->pump_nb; $output });
		$meanwhile->();
		$older->run('COMMIT');
	}
	$older->finish;
	return $run->finish && $output !~ /WARNING|ERROR/ ? '' : "failed: $output";
}

sub file_of { return $_[0]->sql("SELECT pg_relation_filenode('$_[1]')"); }
sub size_of { return $_[0]->sql(q{SELECT pg_relation_size('item')}); }

my $round = 0;

sub write_rows
{
	$round++;
	$leader->sql(qq{INSERT INTO item (code) VALUES ('new $round'); UPDATE item SET body = 'round $round' WHERE id = 4;
		DELETE FROM item WHERE id = 40 * $round});
	$cluster->wait_applied;
	return;
}

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	write_rows();
	is( $_->sql(q{SELECT (SELECT count(*) FROM pg_class WHERE relname ~ '^(pk|log|table|index)_\d')
			+ (SELECT count(*) FROM pg_trigger WHERE tgname = 'repack_trigger')}),
		0, "$name: " . $_->name . ' has no working objects') foreach $cluster->nodes;
	return SameDatabase::assert_same_database($name, $cluster->nodes);
}

my $bloated = size_of($leader);
is(repack($leader, \&write_rows), '', 'a table on the leader, with concurrent writes');
cmp_ok(size_of($leader), '<', $bloated / 2, 'has shrunk');
assert_same('on the leader');

my $file = file_of($follower, 'item');
like(repack($follower, \&write_rows), qr/received changes from another node/, 'a follower refuses a copy that misses changes');
like(repack($follower, sub { $leader->sql(q{BEGIN; CREATE TEMP TABLE kept AS TABLE item; TRUNCATE item; INSERT INTO item TABLE kept; COMMIT}); $cluster->wait_applied }),
	qr/received changes from another node/, 'also a truncation');
is(file_of($follower, 'item'), $file, 'and keeps its table');
assert_same('after the refusal');

$file = file_of($follower, 'item');
is(repack($follower, undef), '', 'a table without writes on a follower');
isnt(file_of($follower, 'item'), $file, 'has a new file');
assert_same('on a follower');

foreach my $node ($leader, $follower)
{
	$file = file_of($node, 'item_code_key');
	is(repack($node, undef, '--only-indexes'), '', 'the indexes on ' . $node->name);
	isnt(file_of($node, 'item_code_key'), $file, 'have new files');
	assert_same('after the indexes');
}

my $name = 'index_' . $leader->sql(q{SELECT 'item_pkey'::regclass::oid});
$leader->sql("GRANT CREATE ON SCHEMA public TO app; SET ROLE app; CREATE INDEX CONCURRENTLY $name ON item (id)");
$cluster->wait_applied;
is($follower->sql("SELECT to_regclass('$name')"), $name,
	'an index with such a name is replicated if its owner cannot use pg_repack');
$leader->sql("DROP INDEX $name");

is(repack($leader, sub { $cluster->join_node($cluster->add_instance('n3'), $leader); write_rows() }), '',
	'a node joins meanwhile');
assert_same('with the new node');

done_testing();
