# Tier: extra
# quorumctl probe --listen answers Patroni's health URLs: only the writer answers 200 to /primary, a full server is not
# taken for dead, and neither a server that hangs nor a client that misbehaves keeps it from answering.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use HealthEndpoint;
use IO::Socket::INET;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# The long timeout keeps the leader in place on a busy machine.
my $cluster = QuorumCluster->new(nodes => 3, setup => 'server', conf => "max_connections = 25\nquorum.election_timeout = 5s");
my %endpoint = map { $_->name => HealthEndpoint->start($_) } $cluster->nodes;
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;
my $SESSIONS = q{SELECT pid FROM pg_stat_activity WHERE application_name = 'quorumctl health endpoint'};

my @PRIMARY = qw(/ /primary /master /leader /read-write /primary/ /primary?tag_zone=a);
my @READS = qw(/read-only /readiness /read-only?lag=1GB);
my @REPLICA = qw(/replica /replica?lag=1GB /replica?lag=unreadable /replica?replication_state=streaming);
my @SYNC = qw(/sync /synchronous /quorum);
my @SYNC_OR_PRIMARY = qw(/read-only-sync /read-only-synchronous /read-only-quorum);
my @ASYNC = qw(/async /asynchronous /async?lag=10MB);
my @ALWAYS = qw(/liveness /patroni);
my @NEVER = qw(/standby-leader /standby_leader /replica?tag_zone=a /read-only?tag_zone=a /replica?replication_state=other);

sub endpoint { my ($node) = @_; return $endpoint{ $node->name }; }

# A busy machine may cause a 503 at any time, so this waits for the answers.
sub answers
{
	my ($name, $endpoint, @well) = @_;
	my %expected = ((map { $_ => 503 } @PRIMARY, @READS, @REPLICA, @SYNC, @SYNC_OR_PRIMARY, @ASYNC, @NEVER, '/health'),
		map { $_ => 200 } @well, @ALWAYS);
	my %found;
	my $have_come = eval {
		QuorumCluster::wait_until($name, sub {
			%found = map { $_ => $endpoint->status($_) } keys %expected;
			return !grep { $found{$_} != $expected{$_} } keys %expected;
		});
	};
	return ok($have_come, $name) || diag(explain(\%found));
}

sub await_200
{
	my ($node, @request) = @_;
	my $response;
	QuorumCluster::wait_until("200 for @request", sub { ($response = endpoint($node)->request(@request))->{status} == 200 });
	return $response;
}

sub send_bytes
{
	my ($bytes) = @_;
	my $socket = IO::Socket::INET->new(endpoint($leader)->{address}) or die "connect: $!";
	print $socket $bytes;
	return $socket;
}

sub status_of { my ($socket) = @_; return (readline($socket) // '') =~ m{^HTTP/1\.0 (\d+) } ? $1 : 'closed'; }

# ---- the URLs ----

answers('the writer', endpoint($leader), @PRIMARY, @READS, @SYNC_OR_PRIMARY, '/health');
answers('a voter', endpoint($follower), @REPLICA, @READS, @SYNC, @SYNC_OR_PRIMARY, '/health');
foreach my $method (qw(HEAD OPTIONS))
{
	is(await_200($leader, '/', $method)->{content} // '', '', "$method has no body");
	is(endpoint($follower)->status('/', $method), 503, "$method on a follower");
}
foreach my $case ([ $leader, '/primary', 'primary' ], [ $follower, '/replica', 'replica' ])
{
	my ($node, $url, $role) = @$case;
	my $document = decode_json(await_200($node, $url)->{content});
	is_deeply([ @$document{qw(state role server_version)}, $document->{patroni}{name} ],
		[ 'running', $role, $node->sql('SHOW server_version_num'), $node->name ], "the document of the $role");
}

# A follower counts as ready for three seconds without apply.  If those pass too soon, try again.
$leader->sql('CREATE TABLE t (v text); ALTER TABLE t ALTER v SET STORAGE external');
ok(QuorumCluster::wait_until('a lag between the limits', sub {
	my $found;
	$cluster->wait_applied;
	$follower->without_apply(sub {
		$leader->sql(q{INSERT INTO t SELECT string_agg(md5(g::text), '') FROM generate_series(1, 3000) AS g});
		my $index = $leader->status('chosen_index');
		QuorumCluster::wait_until('the entry', sub { ($follower->status('chosen_index') // 0) >= $index });
		$found = join(' ', map { endpoint($follower)->status("/replica?lag=$_") } qw(20000 20kB 0.01MB 1048576 1024kB 1MB));
	});
	return $found eq '503 503 503 200 200 200';
}), 'lag counts the bytes that are not applied');

# ---- clients that misbehave ----

{
	local $SIG{PIPE} = 'IGNORE';
	is(endpoint($leader)->status('/config'), 404, 'the rest of the API is absent');
	is(endpoint($leader)->status('/switchover', 'POST'), 501, 'nothing can be changed');
	is(status_of(send_bytes("\xff\0 nonsense\r\n\r\n")), 400, 'a request that is not HTTP');
	is(status_of(send_bytes('GET /' . 'x' x 9000)), 431, 'a long line');
	is(status_of(send_bytes("GET / HTTP/1.1\r\n" . "A: b\r\n" x 1500)), 431, 'many headers');

	my $began = time();
	my @idle = map { send_bytes('') } 1 .. 300;
	ok(await_200($leader, '/primary'), 'idle connections do not lock out a check');
	my $may_have_timed_out = time() - $began >= 5;
	like(status_of($idle[0]), $may_have_timed_out ? qr/^(?:closed|408)$/ : qr/^closed$/, 'the oldest of them is closed');
}
my $slow = send_bytes("GET / HTTP/1.1\r\n");

# ---- an administrator who ends idle sessions ----

ok(QuorumCluster::wait_until('three ended sessions without a 503', sub {
	foreach my $round (1 .. 3)
	{
		$leader->sql("SELECT pg_terminate_backend(pid, 60000) FROM ($SESSIONS) AS own");
		return 0 if endpoint($leader)->status('/primary') != 200;
	}
	return 1;
}), 'the endpoint reconnects before it answers');

# ---- a full server ----

my $session = $leader->sql($SESSIONS);
like($session, qr/\A\d+\z/, 'there is one connection');
my ($input, $output) = ('', '');
my $crowd = IPC::Run::start([ '/usr/bin/python3', '-c', <<'PYTHON', $leader->connstr('postgres') ], '<', \$input, '>', \$output);
import sys, psycopg2
sessions = []
try:
    while True:
        sessions.append(psycopg2.connect(sys.argv[1]))
except psycopg2.Error as error:
    print(error, flush=True)
sys.stdin.read()
PYTHON
$crowd->pump until $output =~ /\n/;
like($output, qr/too many clients/, 'even the reserved connections are in use');
ok(await_200($leader, '/primary'), 'a full server is still the primary');
my $late = HealthEndpoint->start($leader);
ok(QuorumCluster::wait_until('a new endpoint', sub { $late->status('/primary') == 200 }), 'also for a new endpoint');
$late->stop;
$crowd->finish;
QuorumCluster::wait_until('a free connection', sub { $leader->query('SELECT 1')->{ok} });
like($leader->sql($SESSIONS), qr/^$session$/m, 'the connection was kept');

# ---- a set-up by "quorumctl run" that is not finished ----

$leader->append_conf('postgresql.conf', "quorumctl.unfinished = 'form'");
$leader->reload;
answers('a writer that is being set up', endpoint($leader), '/health');
$leader->append_conf('postgresql.conf', "quorumctl.unfinished = ''");
$leader->reload;

# ---- a switchover, and a server that hangs ----

$cluster->switch_over($follower);
is(endpoint($leader)->status('/primary'), 503, 'once there is a new writer, the former one answers 503');
ok(await_200($follower, '/primary'), 'and the new one 200');
is(status_of($slow), 408, 'a request that is never finished times out');

$follower->sigstop;
is(endpoint($follower)->status('/primary'), 503, 'a writer that hangs answers 503 to the very next request');
is(endpoint($follower)->status('/liveness'), 200, 'while the endpoint is alive');
is(endpoint($follower)->stop, 0, 'and ends on SIGTERM');
$follower->sigcont;

# ---- a learner, a shutdown, and servers that are no members ----

$cluster->switch_over($leader);
$leader->sql(q{SELECT quorum.demote_node('} . $other->name . q{')}, timeout => 60);
answers('a learner', endpoint($other), @REPLICA, @READS, @ASYNC, '/health');
ok($other->stop('smart'), 'the connection does not hold up a smart shutdown');
answers('a stopped server', endpoint($other));
$other->start;
ok(await_200($other, '/replica'), 'the endpoint connects again');

my $plain = $cluster->add_instance('plain');
$plain->{outside} = 1;
answers('a server that is no member', HealthEndpoint->start($plain));
is($plain->sql($SESSIONS), '', 'has no connection that could block DROP DATABASE');
$plain->stop;

my $absent = PostgreSQL::Test::Utils::tempdir() . '/absent';
answers('a missing data directory', HealthEndpoint->start($absent));
ok(!-e $absent, 'is not created');

command_checks_all([ 'quorumctl', 'probe', '-D', $absent, '--listen', $_ ], 2, [qr/^$/], [qr/not a valid value/], "--listen $_")
  foreach qw(8008 :70000);
command_checks_all([ 'quorumctl', 'probe', '-D', $absent, '--listen', endpoint($leader)->{address} ],
	1, [qr/^$/], [qr/could not listen/], 'a port that is in use');
done_testing();
