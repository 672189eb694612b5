# The consensus worker reads the connections of its peers itself, where they are not encrypted: their backends hand them over.  Whatever comes on one of them, and
# however it ends, no other suffers, nobody takes it for alive, and no file stays open.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PeerLink;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes ();

use constant { STRANGER => 9, LONGEST_FRAME => 80 * 1024 * 1024, UNREAD_PROBES => 200_000 };

my $cluster = QuorumCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
$node->sql('CREATE TABLE t (id int PRIMARY KEY)');
$node->sql("SELECT quorum.replicate('t')");
my $written = 0;

sub write_row { return $cluster->write_until_ok('INSERT INTO t VALUES (' . ++$written . ') ON CONFLICT DO NOTHING'); }

# ---- who has a connection open ----

sub open_files { my ($pid) = @_; return scalar(() = glob("/proc/$pid/fd/*")); }

# The server's end of the connection from that port, as /proc names it.
sub socket_of
{
	my ($server, $client_port) = @_;
	my $ends = sprintf(':%04X [0-9A-F]{8}:%04X', $server->port, $client_port);
	return slurp_file('/proc/net/tcp') =~ /$ends \S+ \S+ \S+ \S+\s+\d+\s+\d+ (\d+)/ ? "socket:[$1]" : '';
}

sub worker_reads
{
	my ($server, $client_port) = @_;
	my $socket = socket_of($server, $client_port);
	return scalar(grep { (readlink($_) // '') eq $socket } glob('/proc/' . $server->worker_pid('consensus') . '/fd/*')) > 0;
}

sub is_handed_over
{
	my ($link) = @_;
	return eval { QuorumCluster::wait_until('the worker to have the socket', sub { worker_reads($node, $link->{socket}->sockport) }, 10); 1 };
}

sub open_link
{
	my $link = PeerLink->open($node, from => STRANGER);
	is_handed_over($link) or die 'the link was not handed over';
	return $link;
}

# ---- what comes ----

my $probe;

sub read_ballot
{
	$cluster->wait_for_leader(agreed_by => [$node]);
	$probe = PeerLink::message('d', PeerLink::frame(PeerLink::READ_PROBE, pack('Q>NQ>', split(/\./, $node->status('ballot')), 7)));
	return;
}

sub is_answered
{
	my ($link, $name) = @_;
	my ($type, $body) = $link->read_message;
	is($type // 'nothing', 'd', $name);
	return;
}

# What the server says before it ends the connection, with its SQLSTATE.
sub last_words
{
	my ($link) = @_;
	my $words = '';
	while (my ($type, $body) = $link->read_message)
	{
		$words = join(' ', $body =~ /\0C(\w{5})\0/, $body =~ /\0M([^\0]*)\0/) if $type eq 'E';
	}
	return $words;
}

read_ballot();
my $worker = $node->worker_pid('consensus');
my $link = open_link();
pass('the worker has the connection of a peer');
my $files_of_worker = open_files($worker);
my $files_of_postmaster = open_files($node->{_pid});

$link->write($probe);
is_answered($link, 'a question is answered');
$link->write(substr($probe, 0, 3));
$link->write(substr($probe, 3, 30));
$link->write(substr($probe, 33) . PeerLink::message('S', '') . PeerLink::message('H', '') . $probe . substr($probe, 0, 7));
is_answered($link, 'one that comes in pieces is answered');
is_answered($link, 'and one right behind it');
$link->write(substr($probe, 7));
is_answered($link, 'and the next');

my $at_once = PeerLink->open($node, from => STRANGER, at_once => $probe . substr($probe, 0, 20));
is_answered($at_once, 'a question that comes together with the CALL is answered');
is(last_words($link), '57P01 this peer stream was replaced by a newer one, or ended by the consensus worker', 'a newer link of that node ends the older one');
$at_once->write(substr($probe, 20) . $probe);
is_answered($at_once, 'and one of which half came so');
is_answered($at_once, 'and one that came behind it');
ok(is_handed_over($at_once), 'then the worker has that connection, too');

# ---- rubbish ----

my @rubbish = (
	[ 'a message of another type', 'Q' . pack('N', 9) . "SELE\0", '08P01 unexpected message type 0x51 in a peer stream' ],
	[ 'a type that is none', "\0" x 100, '08P01 unexpected message type 0x00 in a peer stream' ],
	[ 'an empty frame', PeerLink::message('d', ''), '08P01 a message of a peer stream has an invalid length' ],
	[ 'a length that is less than its own', 'd' . pack('N', 3) . 'x' x 100, '08P01 a message of a peer stream has an invalid length' ],
	[ 'a frame that is too long', 'd' . pack('N', LONGEST_FRAME + 5), '08P01 a message of a peer stream has an invalid length' ],
	[ 'a length beyond all numbers', 'd' . pack('N', 0xFFFFFFFF), '08P01 a message of a peer stream has an invalid length' ],
	[ 'a Flush that is too long', 'H' . pack('N', 20_000), '08P01 a message of a peer stream has an invalid length' ],
	[ 'a frame that is none', PeerLink::message('d', 'x' x 300), '57P01 this peer stream was replaced by a newer one, or ended by the consensus worker' ]);
foreach my $case (@rubbish)
{
	my ($name, $bytes, $expected) = @$case;
	$link = open_link();
	$link->write($probe . $bytes);
	is_answered($link, "before $name a question is answered");
	is(last_words($link), $expected, "$name ends the link");
}
$link = open_link();
$link->write('d' . pack('N', LONGEST_FRAME + 4) . 'x' x 100);
$link->{socket}->close;
$link = open_link();
$link->write(PeerLink::message('X', ''));
is(last_words($link), '', 'Terminate ends the connection');

# ---- the end of a stream that is not the end of the connection ----

foreach my $case ([ 'CopyDone', PeerLink::message('c', ''), '' ], [ 'CopyFail', PeerLink::message('f', "enough\0"), '57014' ])
{
	my ($name, $bytes, $sqlstate) = @$case;
	$link = open_link();
	$link->write($bytes);
	$link->await('Z');
	like($link->{refusal}, $sqlstate ? qr/\0C$sqlstate\0/ : qr/^$/, "$name ends the CALL as it should");
	$link->write(PeerLink::message('Q', "SELECT 'still here'\0"));
	$link->await('D');
	$link->await('Z');
	pass("the session goes on after $name");
	$link->{socket}->close;
}

# ---- who does not listen ----

$link = open_link();
my $unread = $probe x 100;
my $sent = 0;
$link->{socket}->blocking(0);

# Gives up after 30 seconds without progress.
for (my $silent = 0; $sent < UNREAD_PROBES * length($probe) && $silent < 3000;)
{
	my $taken = syswrite($link->{socket}, substr($unread, $sent % length($probe)));
	$sent += $taken // 0;
	$silent = $taken ? 0 : $silent + 1;
	Time::HiRes::sleep(0.01) unless $taken;
}
cmp_ok($sent, '>=', UNREAD_PROBES * length($probe), 'who reads no answers is listened to all the same');
write_row();

# The rest of an answer that was taken in part comes, too, before the next one.
$link->{socket}->blocking(1);
$link->write(substr($probe, $sent % length($probe))) if $sent % length($probe);
my $answer_bytes = length(PeerLink::message('d', PeerLink::frame(PeerLink::READ_ANSWER, pack('Q>NQ>Q>C', 1, 1, 7, 1, 1))));
my $received = '';
QuorumCluster::wait_until('an answer behind all others', sub
{
	my $before = length($received);
	1 while IO::Select->new($link->{socket})->can_read(0.05) && sysread($link->{socket}, $received, 1_000_000, length($received));
	$link->write($probe);
	return $before > 0 && length($received) == $before + $answer_bytes;
});
my $answers = length($received) / $answer_bytes;
cmp_ok($answers, '>', 1000, "it gets many answers when it reads ($answers)");
my $heads = join('', map { substr($received, $_ * $answer_bytes, 5) } 0 .. $answers - 1);
is($heads, substr($received, 0, 5) x $answers, 'and all are whole');
$link->{socket}->close;

# ---- who ends a link from this side ----

$link = open_link();
$node->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'peer stream from test'});
is(last_words($link), '57P01 terminating connection due to administrator command', 'a link whose backend is terminated ends');
$link = open_link();
$node->sql(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query = 'peer stream from test'});
is(last_words($link), '57014 canceling statement due to user request', 'and one whose CALL is cancelled');

$link = open_link();
is($node->worker_pid('consensus'), $worker, 'the worker has lived through all that');
my $files;    # the postmaster has one more while it accepts the connection of the node's own check
QuorumCluster::wait_until('the files to be closed',
	sub { ($files = open_files($node->{_pid})) <= $files_of_postmaster && open_files($worker) <= $files_of_worker }, 10);
cmp_ok(open_files($worker), '<=', $files_of_worker, 'and has no more files open than before');
cmp_ok($files, '<=', $files_of_postmaster, 'nor has the postmaster');

kill 'TERM', $worker;
is(last_words($link), '55000 the consensus worker of this node let go of the peer stream', 'when the worker ends, so does the link');
QuorumCluster::wait_until('another worker', sub { ($node->worker_pid('consensus') || $worker) != $worker }, 30);
read_ballot();
$link = open_link();
$link->write($probe);
is_answered($link, 'the next worker has the next link');

kill 'KILL', $node->process_pid(qr/peer stream from test/);
last_words($link);
pass('a backend that is killed takes its connection with it');
QuorumCluster::wait_until('the server to come back', sub { $node->query('SELECT 1')->{ok} && $node->worker_pid('consensus') });
write_row();

# ---- encrypted ----

$cluster->join_node($cluster->add_instance('n2'), $node);

my $folder = $node->data_dir;
system_or_bail('openssl', 'req', '-x509', '-newkey', 'rsa:2048', '-nodes', '-days', '2', '-subj', '/CN=n1', '-keyout', "$folder/server.key", '-out', "$folder/server.crt");
chmod(0600, "$folder/server.key");
$node->sql('ALTER SYSTEM SET ssl = on');
$node->sql('SELECT pg_reload_conf()');

# Ports from which the other node is connected here, and whether that is encrypted.
sub links { return split(/\|/, $node->sql(q{SELECT client_port, ssl FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE query = 'peer stream from n2'}) || '0|f'); }

my ($port, $is_encrypted) = links();
ok(!$is_encrypted || $is_encrypted eq 'f', 'the link is not encrypted yet');
QuorumCluster::wait_until('the worker to read it', sub { worker_reads($node, (links())[0]) }, 10);
$node->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'peer stream from n2'});
QuorumCluster::wait_until('an encrypted link', sub { (links())[1] eq 't' }, 30);
write_row() for 1 .. 3;
ok(!worker_reads($node, (links())[0]), 'what is encrypted the backend reads');
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
