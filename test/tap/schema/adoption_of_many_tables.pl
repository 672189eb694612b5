# Tier: long
# A database with 5,000 tables is adopted with the default size of the lock table, in linear time.  With
# 1,000 tables, steady writes and a migration, no write fails or waits for a second.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use List::Util qw(max sum);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes ();
use WireClient;

sub node_with_tables
{
	my ($name, $count, $writes) = @_;
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => [$name], form => 0,
		conf => "max_connections = 100\nshared_buffers = 128MB\nquorum.election_timeout = 10s");
	my ($node) = $cluster->nodes;
	$node->sql(qq{
		DO \$\$ BEGIN FOR i IN 1 .. $count LOOP
			EXECUTE format('CREATE TABLE t%s (id serial PRIMARY KEY, n int)', i);
			IF i % 100 = 0 THEN COMMIT; END IF;
		END LOOP; END \$\$}, timeout => 900);
	$node->sql("SELECT quorum.create_cluster('$name', '" . $node->peer_conninfo . "', '$writes')");
	return ($cluster, $node);
}

# Returns the processor time of the backend in clock ticks, which other work on the machine hardly changes.
sub adopt
{
	my ($node, $statement, $count) = @_;
	my $client = WireClient->new($node);
	my $began = Time::HiRes::time();
	$client->{timeout} = 900;
	is($client->query($statement), '00000 I', "$statement succeeds with $count tables") or diag($client->{error}{M});
	my $ticks = sum((split(' ', slurp_file("/proc/$client->{pid}/stat") =~ s/.*\)//r))[ 11, 12 ]);
	note(sprintf('%.2f s, %d ticks', Time::HiRes::time() - $began, $ticks));
	$client->close;
	return $ticks;
}

# ---- Each transaction writes two tables, in any order.

foreach my $writes (qw(leader any))
{
	my ($cluster, $node) = node_with_tables("busy_$writes", 1000, $writes);
	my $directory = PostgreSQL::Test::Utils::tempdir();
	append_to_file("$directory/write.sql", <<'SQL');
\set a random(1, 1000)
\set b random(1, 1000)
BEGIN;
INSERT INTO t:a (n) VALUES (1);
INSERT INTO t:b (n) VALUES (-1);
COMMIT;
SQL
	append_to_file("$directory/migrate.sql", <<'SQL');
\set t random(1, 1000)
\set c random(1, 1000000000)
ALTER TABLE t:t ADD c:c int;
GRANT SELECT ON t:t TO PUBLIC;
CREATE INDEX CONCURRENTLY ON t:t (c:c);
CREATE TABLE added:c (id int PRIMARY KEY);
SQL
	my ($output, $errors) = ('', '');
	my @pgbench = ('pgbench', '-n', '-T', 30, '--random-seed=1', $node->connstr('postgres') . ' application_name=pgbench');
	my $migration = IPC::Run::start([ @pgbench, '-R', 2, '-f', "$directory/migrate.sql" ], '>', \$output, '2>', \$errors);
	my $load = IPC::Run::start(
		[ @pgbench, '-c', 4, '-R', 200, '-l', "--log-prefix=$directory/latency", '-f', "$directory/write.sql" ],
		'>', \$output, '2>', \$errors);
	QuorumCluster::wait_until('the load', sub { $node->sql(q{SELECT count(*) FROM pg_class WHERE relname ~ '^added'}) });
	adopt($node, 'CALL quorum.adopt_database()', 1000);
	is($node->sql(q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'pgbench'}), 5, 'while the load runs');
	ok($load->finish & $migration->finish, "$writes: the writers and the migration end without an error") or diag($errors);
	unlike($output, qr/number of failed transactions: [1-9]/, 'or a serialization failure');

	# The third field is the latency, and the last the time by which the transaction began late.
	my $longest = max(map { my @field = split; $field[2] - $field[-1] }
		  map { split(/\n/, slurp_file($_)) } glob("$directory/latency*")) / 1e6;
	cmp_ok($longest, '<', 1, "the longest transaction took $longest s");

	my $other = $cluster->add_instance("other_$writes", conf => "max_connections = 100");
	$cluster->join_node($other, $node);
	$cluster->wait_applied;
	my $rows = 'SELECT count(*), sum(n) FROM (' . join(' UNION ALL ', map { "SELECT n FROM t$_" } 1 .. 1000) . ') AS t';
	like($node->sql($rows), qr/^[1-9]\d+\|0$/, 'all transactions are whole');
	is($other->sql($rows), $node->sql($rows), 'and on a node that joins');
	$cluster->cleanup;
}

# ---- Five times the tables take about five times as long.

my %ticks;
foreach my $count (1000, 5000)
{
	my ($cluster, $node) = node_with_tables("quiet_$count", $count, 'leader');
	$ticks{function}{$count} = adopt($node, 'BEGIN; SELECT quorum.replicate_database(); ROLLBACK', $count);
	$ticks{procedure}{$count} = adopt($node, 'CALL quorum.adopt_database()', $count);
	is($node->sql(q{SELECT count(*) FROM quorum.replicated_table WHERE schema_name = 'public'}), $count, 'all are replicated');
	$cluster->cleanup;
}
cmp_ok($ticks{$_}{5000}, '<', 16 * $ticks{$_}{1000}, "the $_ does not take quadratic time") foreach sort keys %ticks;

done_testing();
