# More clients than the queue of proposals holds: they wait for their turn, and none is told to come back later.  Who waits can be cancelled, gives up after
# quorum.commit_timeout, and is aborted if he stands in the way of an agreed entry: else he and those whom he waits for would wait for each other.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my $slots = 16;
my $crowd = 400;
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3,
	conf => "quorum.max_pending_transactions = $slots\nquorum.commit_timeout = '60s'\nmax_connections = " . ($crowd + 50) . "\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(qq{
	CREATE TABLE t (id int PRIMARY KEY, v int);
	INSERT INTO t SELECT i, 0 FROM generate_series(1, $crowd) AS i});
$cluster->mark('t');

# ---- many at once
{
	my $script = "$PostgreSQL::Test::Utils::tmp_check/increment.sql";
	append_to_file($script, "UPDATE t SET v = v + 1 WHERE id = :client_id + 1;\n");
	my $load = IPC::Run::run([ 'pgbench', '-n', '-c', $crowd, '-j', 2, '-t', 2, '-f', $script, $node->connstr('postgres') ], '>&', \my $output);
	ok($load, "$crowd clients at once are served, all of them") or diag($output);
	is($node->sql('SELECT sum(v) FROM t'), 2 * $crowd, 'and what each has done is there');
}

# ---- all slots taken, by transactions that wait for an entry of the leader's, which waits for one that comes after them
sub wait_for_waiting
{
	my ($count) = @_;
	$node->poll_query_until('postgres',
		"SELECT count(*) = $count FROM pg_stat_activity WHERE wait_event_type = 'Extension' AND backend_type = 'client backend' AND query ~ '^(UPDATE|COMMIT)'")
	  or die "there are not $count that wait";
	return;
}

# Its statements don't wait for what the node has still to apply.
sub client
{
	my $client = WireClient->new($node);
	$client->query(q{SET quorum.read_consistency = 'local'});
	return $client;
}
my $holder = client();
is($holder->query('BEGIN; SELECT * FROM t WHERE id = 1 FOR UPDATE; UPDATE t SET v = -1 WHERE id = 2'), '00000 T', 'one holds a row');
my $watcher = $node->process_pid(qr/: quorum lock watcher\b/);
kill('STOP', $watcher);
$leader->sql('UPDATE t SET v = 1000 WHERE id = 1');
my @first = map { client() } 1 .. $slots;
$first[$_]->ask('UPDATE t SET v = 2000 WHERE id = 10 + ' . $_) foreach 0 .. $#first;
wait_for_waiting($slots);

$holder->ask('COMMIT');
my ($patient, $impatient, $cancelled) = map { client() } 1 .. 3;
$patient->ask('UPDATE t SET v = 3000 WHERE id = 40');
$cancelled->ask('UPDATE t SET v = -1 WHERE id = 41');
wait_for_waiting($slots + 3);
$impatient->query(q{SET quorum.commit_timeout = '200ms'});
is($impatient->query('UPDATE t SET v = -1 WHERE id = 42'), '53400 I', 'who waits for longer than quorum.commit_timeout gives up');
$node->sql("SELECT pg_cancel_backend($cancelled->{pid})");
is($cancelled->answer, '57014 I', 'who waits can be cancelled');
wait_for_waiting($slots + 2);

kill('CONT', $watcher);
is($holder->answer, '40001 I', 'who waits and stands in the way is aborted');
is($_->answer, '00000 I', 'who had a slot commits') foreach @first;
is($patient->answer, '00000 I', 'who waited has his turn');
is($node->sql('SELECT sum(v) FROM t WHERE v >= 1000') . ' ' . $node->sql('SELECT count(*) FROM t WHERE v < 0'), (1000 + 2000 * $slots + 3000) . ' 0',
	'what was acknowledged is there, and nothing else');

is($node->sql('UPDATE t SET v = 0 WHERE id <= 100 RETURNING 1') =~ tr/1//, 100, 'the queue is as before');
$cluster->assert_same_digest('t', 'all nodes are the same');

done_testing();
