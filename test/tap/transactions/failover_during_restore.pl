# Tier: long
# The leader is killed during pg_restore -j 8, with two free worker slots and with twenty.  No load may
# have been left to the apply worker.  The failover time is only printed; it should be under 3 s on a
# quiet machine.  ROWS=n sets the size of each table.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use ReplicaGate;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

my $TABLES = 16;
my $ROWS = $ENV{ROWS} // 100_000;
my $PERMANENT_WORKERS = 6;
my $folder = PostgreSQL::Test::Utils::tempdir();

my $source = PostgreSQL::Test::Cluster->new('source');
$source->init;
$source->start;
$source->safe_psql('postgres', qq{
	CREATE TABLE t$_ AS SELECT g AS id, md5(g::text) AS code, repeat('x', 40) AS v FROM generate_series(1, $ROWS) AS g;
	ALTER TABLE t$_ ADD PRIMARY KEY (id); CREATE INDEX ON t$_ (code)}) foreach 1 .. $TABLES;
PostgreSQL::Test::Utils::system_or_bail(qw(pg_dump -Fc -Z0 -f), "$folder/dump", '-d', $source->connstr('postgres'));
$source->stop;

my $cluster = QuorumCluster->new(setup => 'server', nodes => 3,
	conf => "quorum.log_level = log\nquorum.check_interval = 0\n");
$cluster->wait_for_leader->sql('CREATE ROLE tenant LOGIN; CREATE TABLE beside (n int)');

sub set_free_slots
{
	my ($count) = @_;
	foreach my $node ($cluster->nodes)
	{
		$node->append_conf('postgresql.conf', 'max_worker_processes = ' . ($PERMANENT_WORKERS + $count));
		$node->restart;
	}
	$cluster->write_until_ok('INSERT INTO beside VALUES (0)');
	$cluster->wait_applied;
	return;
}

# Kills the leader once pg_restore has finished so many items of that kind.
sub fail_over
{
	my ($name, $kind, $count) = @_;
	my $leader = $cluster->wait_for_leader;
	my @followers = $cluster->followers;
	$leader->sql('CREATE DATABASE restored OWNER tenant', timeout => 120);
	my @offsets = map { -s $_->logfile } @followers;
	my $restore = IPC::Run::start(
		[ qw(pg_restore -j 8 -v --no-owner -U tenant -d), $leader->connstr('restored'), "$folder/dump" ],
		'2>', "$folder/progress");
	my $finished = sub { my @names = slurp_file("$folder/progress") =~ /finished item \d+ $_[0] (\w+)/g; return @names };
	QuorumCluster::wait_until("$count items", sub { $finished->($kind) >= $count }, 600);
	my @loaded = $finished->('TABLE DATA');
	unlike(slurp_file("$folder/progress"), qr/error/, "$name: the restore runs without errors");

	$leader->kill9(all => 1);
	my $killed_at = time;
	QuorumCluster::wait_until('a write',
		sub { grep { $_->query('INSERT INTO beside VALUES (1)', timeout => 300)->{ok} } @followers }, 300);
	note(sprintf('%s: writes resumed %.2f s after the leader was killed', $name, time - $killed_at));
	$restore->finish;

	$leader->start;
	$cluster->wait_applied;
	my $logs = join('', map { slurp_file($followers[$_]->logfile, $offsets[$_]) } 0, 1);
	my %streamed = map { $_ => 1 } $logs =~ /large transaction from node \d+ finished at log index (\d+)/g;
	cmp_ok(scalar(keys %streamed), '>=', scalar(@loaded), "$name: a replica has streamed each load that committed");
	my $sum = 'SELECT ' . join(' + ', map { "(SELECT count(*) FROM $_)" } @loaded);
	is($_->sql($sum, dbname => 'restored', timeout => 300), @loaded * $ROWS, "$name: " . $_->name . ' has their rows')
	  foreach $cluster->nodes;
	$cluster->wait_for_leader->sql('DROP DATABASE restored WITH (FORCE)', timeout => 300);
	$cluster->wait_applied;
	return;
}

foreach my $free (20, 2)
{
	set_free_slots($free);
	fail_over("$free free slots, while rows are loaded", 'TABLE DATA', $TABLES / 2);
	fail_over("$free free slots, while indexes are built", 'CONSTRAINT', $TABLES / 4);
}

# ---- The writer that has the only slot falls silent, as if it waited for a lock of the next one.
my $leader = $cluster->wait_for_leader;
my @followers = $cluster->followers;
my $load = q{INSERT INTO gated SELECT g, repeat('x', 1000) FROM generate_series(1, 5000) AS g};
$leader->sql("$ReplicaGate::FUNCTION; CREATE TABLE gated (n int, v text); CREATE INDEX ON gated (gate('load', n))");
ReplicaGate::shut('load', @followers);
my ($first, $second) = map { WaitingSession->new($leader) } 1, 2;
$first->send($load);
ReplicaGate::wait_for_sleepers(1, @followers);
my $offset = -s $followers[0]->logfile;
$second->send($load);
$followers[0]->wait_for_log(qr/is waiting for a worker slot/, $offset);
kill('STOP', $first->backend_pid);
ReplicaGate::lift('load', @followers);
is($second->outcome(120), '00000', 'a transaction gets the slot of one that is silent');
ok((grep { $_->log_contains(qr/abandoned: its origin is silent/) } @followers), 'whose worker has given way');
kill('CONT', $first->backend_pid);
is($first->outcome(120), '00000', 'the silent one can still commit');
$cluster->all_show('SELECT count(*) FROM gated', 10_000, 'and all nodes have the rows of both');
$_->finish foreach $first, $second;

done_testing();
