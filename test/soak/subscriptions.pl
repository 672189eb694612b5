# A subscription under load, through kills, switchovers and abandoned commits, also while tables are
# synced; then through a resync, joins, the loss of the majority, and the way back to a plain server.
# The tables have no key, so a row that is applied twice shows.  ROUNDS=n; SEED=n repeats the faults.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use List::Util qw(min);
use PhysicalCopies;
use PostgreSQL::Test::Utils;
use OlderBuild;
use Publisher;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);
use WaitingSession;

my $rounds = min($ENV{ROUNDS} || 20, 60);
my $seed = $ENV{SEED} || time();
diag("SEED=$seed");
srand($seed);

my $publisher = Publisher->new;
my $conninfo = $publisher->conninfo;
my $cluster = QuorumCluster->new(nodes => 3, conf => $Publisher::SUBSCRIBER_CONF . 'quorum.election_timeout = 3s');
my ($n1, $n2, $n3) = $cluster->nodes;
my $leader;

sub wait_for { return Publisher::wait_for(@_); }
sub lead { return $leader = $cluster->switch_over(@_); }
sub received { return $publisher->assert_received($leader, @_); }

sub find_leader
{
	QuorumCluster::wait_until('a writer',
		sub { ($leader = $cluster->wait_for_leader)->query('SELECT quorum.is_writer()')->{rows} eq 't' });
	return $leader;
}

sub on_leader
{
	my ($sql) = @_;
	my $result;
	QuorumCluster::wait_until($sql, sub { ($result = find_leader()->query($sql))->{ok} }, 120,
		sub { $result->{stderr} });
	return;
}

sub wait_for_more_rows
{
	find_leader();
	return wait_for($leader, 'SELECT count(*) > ' . $leader->sql('SELECT count(*) FROM feed') . ' FROM feed', 't');
}

my @late = map { "late_$_" } 1 .. 4;
my $tables = join('', map { "CREATE TABLE $_ (n bigint);" } 'feed', @late);
$publisher->sql("$tables CREATE PUBLICATION feed FOR TABLE feed");
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
lead($n1);
$n1->sql("$tables DROP TABLE feed; CREATE TABLE feed (n bigint) PARTITION BY RANGE (n);
	CREATE TABLE feed_all PARTITION OF feed DEFAULT");
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
my $streaming = $n1->sql('SHOW server_version_num') >= 160000 ? 'parallel' : 'on';
$publisher->start_load('feed', @late);
$n1->sql("CREATE SUBSCRIPTION s CONNECTION '$conninfo' PUBLICATION feed WITH (streaming = $streaming)");

# ---- faults

my @faults = (
	sub { my $old = $leader; $old->kill9(all => 1); $cluster->wait_for_leader(not => $old); $old->start },
	sub { lead((grep { $_ != $leader } $cluster->nodes)[ rand(2) ]) },
	sub { $leader->kill9(all => 1); $leader->start },

	# The worker waits for the quorum when it is terminated, so the apply worker commits in its place.
	sub {
		my @followers = grep { $_ != $leader } $cluster->nodes;
		$_->sigstop foreach @followers;
		usleep(300_000);
		$leader->query('SELECT pg_terminate_backend(pid) FROM pg_stat_subscription');
		$_->sigcont foreach @followers;
	});
my @waiting = @late;
foreach my $round (0 .. $rounds - 1)
{
	wait_for_more_rows();
	if (@waiting && $round % 3 == 0)
	{
		$publisher->sql('ALTER PUBLICATION feed ADD TABLE ' . shift(@waiting));
		on_leader('ALTER SUBSCRIPTION s REFRESH PUBLICATION');
	}
	usleep(rand(600_000));    # the moment of the fault
	$faults[ $round % @faults ]->();
}

# ---- the same in multi-primary mode, where the subscription stays on its node

wait_for_more_rows();
my $holder = $leader;
on_leader(q{SELECT quorum.set_writes('any')});
foreach my $fault (@faults[ 0, 3, 2 ])
{
	wait_for_more_rows();
	$leader = $holder;
	OlderBuild::make_leader($cluster, $holder);
	$fault->();
}
wait_for_more_rows();
on_leader(q{SELECT quorum.set_writes('leader')});
$publisher->stop_load;
find_leader();
foreach my $table ('feed', @late[ 0 .. $#late - @waiting ])
{
	received($table, "$table has each row once");
	$cluster->assert_same_digest($table);
}
QuorumCluster::wait_until('the slots of the syncs to go', sub { $publisher->slots eq 's' }, 60,
	sub { $publisher->slots });

# ---- a publisher that hangs delays neither the expiry of locks nor a switchover

lead($n1);
received('feed', 'the subscription runs on n1');
my $session = WaitingSession->new($n1);
$session->run(q{SELECT quorum.lock('of a session')});
my $postmaster = $publisher->{node}->{_pid};
kill('STOP', $postmaster);
my $refresh = WaitingSession->new($n1);
my $ok = eval {
	$refresh->send('ALTER SUBSCRIPTION s REFRESH PUBLICATION');
	wait_for($n1, q{SELECT count(*) FROM pg_stat_activity WHERE wait_event ~* '^LibPQWalReceiver'}, 1);
	$session->finish;
	wait_for($n1, 'SELECT count(*) FROM quorum.locks', 0);
	lead($n2);
	wait_for($n2, 'SELECT count(*) FROM pg_subscription', 1);
	1;
};
kill('CONT', $postmaster);
ok($ok, 'locks expire and the subscription moves while its publisher hangs') or diag($@);
$refresh->finish;

# ---- a resync, a dump and joins

$n3->sql('SELECT quorum.resync()', timeout => 120);
lead($n3);
received('feed', 'a resynchronized node takes over');
my ($dump) = run_command([ 'pg_dump', '--schema-only', $n3->connstr('postgres') ]);
like($dump, qr/CREATE SUBSCRIPTION s CONNECTION .* WITH \(connect = false/, "the leader's dump has the subscription");
($dump) = run_command([ 'pg_dump', '--no-subscriptions', $n3->connstr('postgres') ]);
unlike($dump, qr/$Publisher::PASSWORD/, 'and nothing else in a dump has its password');

my $clone = copy_of($cluster, $n3, 'clone');
$clone->start;
QuorumCluster::wait_until('the worker on the clone to stop',
	sub { slurp_file($clone->logfile) =~ /will stop because the subscription follows the leader/ });
my $joined = try_join($clone, $n3);
ok($joined->{ok}, 'a physical copy of the leader joins') or diag($joined->{stderr});
wait_for($clone, 'SELECT count(*) FROM pg_subscription', 0);
lead($clone);
received('feed', 'and takes over');

my $empty = $cluster->add_instance('empty', conf => $Publisher::SUBSCRIBER_CONF . 'quorum.election_timeout = 3s');
$cluster->join_node($empty, $clone);
lead($empty);
received('feed', 'so does a node that joined empty');

# ---- a new cluster may lack what the old one has confirmed to the publisher

$cluster->wait_applied;
$_->kill9(all => 1) foreach grep { $_ != $n1 } $cluster->nodes;
QuorumCluster::wait_until('a new cluster',
	sub { $n1->query('SELECT quorum.force_new_cluster(accept_data_loss => true)', timeout => 60)->{ok} });
$leader = $n1;
wait_for($n1, q{SELECT enabled, last_error ~ 'forced into a new one' FROM quorum.subscriptions}, 'f|t');
$n1->sql('ALTER SUBSCRIPTION s ENABLE');
received('feed', 'after force_new_cluster() the subscription waits for ENABLE');

# ---- back to a plain server

$n1->sql('SELECT quorum.leave_cluster()', timeout => 60);
$n1->sql('DROP EXTENSION pg_quorum CASCADE');
received('feed', 'the last member keeps the subscription');
$publisher->start_load('feed');
$n1->sql('DROP SUBSCRIPTION s');
$publisher->stop_load;
unlike(slurp_file($_->logfile), qr/$Publisher::PASSWORD/, 'no password in the log of ' . $_->name)
  foreach $cluster->nodes;

$cluster->cleanup;
done_testing();
