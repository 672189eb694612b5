# Clients create, write, truncate, grant and unlink a few large objects at random, in both write
# modes and while leaders are killed.  Afterwards all nodes have the same objects.  One large object
# is then replicated without its size showing in any process's memory.
# SEED=n repeats a run's choices; SOAK_SECONDS=n makes it longer.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my $seed = $ENV{SEED} || 1 + int(rand(1_000_000_000));
my $seconds = int(($ENV{SOAK_SECONDS} || 60) / 4) || 1;
diag("SEED=$seed");

my $cluster = QuorumCluster->new(nodes => 3, conf => "deadlock_timeout = '50ms'");
my $leader = $cluster->wait_for_leader;
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);

# Errors such as a missing object roll the step back, as a savepoint does.
$leader->sql(q{CREATE ROLE reader; CREATE TABLE committed (n int);
	CREATE FUNCTION step(kind int, object oid, place int) RETURNS void LANGUAGE plpgsql AS $$
	BEGIN
		CASE WHEN kind < 15 THEN PERFORM lo_from_bytea(object, repeat(md5(place::text), place % 200)::bytea);
			 WHEN kind < 25 THEN PERFORM lo_unlink(object);
			 WHEN kind < 35 THEN PERFORM lo_unlink(object), lo_create(object);
			 WHEN kind < 45 THEN PERFORM lo_truncate(lo_open(object, x'20000'::int), place);
			 WHEN kind < 46 THEN EXECUTE format('GRANT SELECT ON LARGE OBJECT %s TO reader', object);
			 ELSE PERFORM lo_put(object, place, repeat(md5(kind::text), place % 100)::bytea);
		END CASE;
		IF place % 7 = 0 THEN RAISE 'taken back'; END IF;
	EXCEPTION WHEN raise_exception OR undefined_object OR unique_violation OR internal_error THEN NULL;
	END$$});

my $script = $leader->basedir . '/steps.sql';
append_to_file($script, "BEGIN;\n" . <<'STEP' x 3 . "INSERT INTO committed VALUES (1);\nCOMMIT;\n");
\set kind random(0, 99)
\set object random(1, 30)
\set place random(0, 60000)
SELECT step(:kind, :object, :place);
STEP

sub start_clients
{
	my ($node, $clients) = @_;
	return IPC::Run::start([ 'pgbench', '-n', '-c', $clients, '-T', $seconds, '--max-tries', 10, '--random-seed', $seed++,
			'-f', $script, $node->connstr('postgres') ], '<', '/dev/null', '>>', "$PostgreSQL::Test::Utils::log_path/clients.log", '2>&1');
}

sub commits { return $leader->sql('SELECT count(*) FROM committed'); }

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	is($leader->sql(q{SELECT count(*) FROM quorum.verify('pg_largeobject') WHERE matches}, timeout => 300), 3, $name);
	return;
}

sub set_writes
{
	my ($mode) = @_;
	$leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	$cluster->wait_applied;
	return;
}

foreach my $mode ('any', 'leader')
{
	set_writes($mode);
	my $before = commits();
	my @runs = $mode eq 'any' ? map { start_clients($_, 2) } $cluster->nodes : start_clients($leader, 6);
	is(scalar(grep { !$_->finish } @runs), 0, "$mode: no client gets an unexpected error");
	cmp_ok(commits(), '>', $before + 20, "$mode: transactions commit");
	note(commits() - $before . ' commits');
	assert_same("$mode: all nodes have the same objects");
}

foreach my $round (1 .. 2)
{
	my ($run, $goal, $old) = (start_clients($leader, 6), commits() + 20, $leader);
	QuorumCluster::wait_until('commits', sub { commits() > $goal });
	$old->kill9(all => 1);
	$run->finish;
	$leader = $cluster->wait_for_leader(not => $old);
	$old->start;
	QuorumCluster::wait_until('a writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
	assert_same("after failover $round");
}

sub private_kb { return (eval { slurp_file("/proc/$_[0]/status") } // '') =~ /^RssAnon:\s*(\d+)/m ? $1 : 0; }

my $client = WireClient->new($leader);
$client->{timeout} = 600;
$client->value(q{BEGIN; SELECT lo_create(100);
	SELECT count(lo_put(100, i * 1000000, part)) FROM generate_series(0, 199) AS i,
		(SELECT string_agg(sha512(int4send(j)), '') FROM generate_series(1, 15625) AS j) AS p(part)});
my @watched = ($client->{pid}, map { $_->worker_pid('apply') } $cluster->followers);
my %before = map { $_ => private_kb($_) } @watched;
my $growth = 0;
$client->ask('COMMIT');
QuorumCluster::wait_until('the object to be on all nodes', sub {
	foreach my $pid (@watched, map { $_->worker_pid('ahead') // () } $cluster->followers)
	{
		my $kb = private_kb($pid) - ($before{$pid} // 0);
		$growth = $kb if $kb > $growth;
	}
	return !grep { $_->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM pg_largeobject_metadata WHERE oid = 100}) == 0 } $cluster->nodes;
}, 600);
is($client->answer, '00000 I', 'an object of 200 MB commits');
cmp_ok($growth, '<', 50_000, 'in bounded memory');
note("$growth kB");
assert_same('and is the same on all nodes');

done_testing();
