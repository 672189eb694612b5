# On the link that a node has opened to another, that one may say nothing but answers to read probes. Whoever listens at its address has shown no password, and
# no right to speak for it: what it says otherwise reaches no core.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PeerLink;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub log_has
{
	my ($node, $position, $pattern) = @_;
	return substr(PostgreSQL::Test::Utils::slurp_file($node->logfile), $position) =~ $pattern;
}

my $cluster = QuorumCluster->new(nodes => 2);
my ($first, $second) = $cluster->nodes;
$second->stop;

my $position = -s $first->logfile;
my $impostor = PeerLink::listen_at($second->port,
	PeerLink::taken_up() . PeerLink::message('d', PeerLink::frame(PeerLink::PREPARE, pack('Q>NQ>Q>', 1_000_000, 2, 1_000, 1_000))));
QuorumCluster::wait_until('the impostor to be heard, or refused',
	sub { log_has($first, $position, qr/invalid frame/) || $first->status('ballot') =~ /^1000000\./ }, 30);
PeerLink::stop_listening($impostor);
unlike($first->status('ballot'), qr/^1000000\./, 'who was connected to cannot ask for a promise');
ok(log_has($first, $position, qr/closing the link with node "n2" because of an invalid frame/), 'the link is closed, and the log says why');

$position = -s $first->logfile;
$impostor = PeerLink::listen_at($second->port,
	PeerLink::taken_up() . PeerLink::message('d', PeerLink::frame(PeerLink::READ_ANSWER, pack('Q>NQ>Q>C', 1_000_000, 2, 7, 9, 1))));
QuorumCluster::wait_until('a link to the impostor', sub { log_has($first, $position, qr/link to node "n2" is up/) }, 30);
my $result = $first->query('SELECT 1', timeout => 10);
ok($result->{ok} && !log_has($first, $position, qr/invalid frame/), 'an answer that nobody asked for is not taken amiss');
PeerLink::stop_listening($impostor);

# ---- reports on how a node is are shown, whatever stands in them, and believed until the node speaks for itself
my $said = PeerLink::report_frame(node_id => 2, incarnation => 2**60, trouble => 200, priority => 100, last_error => "\xFF\xFE made up");
$impostor = PeerLink::listen_at($second->port, PeerLink::taken_up() . PeerLink::message('d', $said) . PeerLink::message('d', PeerLink::report_frame(node_id => 77)));
QuorumCluster::wait_until('what it says to be shown', sub { ($first->sql(q{SELECT last_error FROM quorum.nodes WHERE node_name = 'n2'}) // '') =~ /made up/ }, 30);
like($first->sql(q{SELECT count(*), max(trouble) FILTER (WHERE node_name = 'n2') FROM quorum.nodes}), qr/^2\|(?:impaired|link down|unreachable)$/,
	'nobody is shown who is no member, and no trouble that is not known');
PeerLink::stop_listening($impostor);

$position = -s $first->logfile;
$impostor = PeerLink::listen_at($second->port, PeerLink::taken_up() . PeerLink::message('d', substr($said, 0, -1) . '!'));
QuorumCluster::wait_until('the damaged report to be noticed', sub { log_has($first, $position, qr/closing the link with node "n2" because of an invalid frame/) }, 30);
pass('a damaged report closes the link');
PeerLink::stop_listening($impostor);

$second->start;
$cluster->wait_for_leader;
QuorumCluster::wait_until('the truth', sub { $first->sql(q{SELECT role, trouble IS NULL, last_error IS NULL FROM quorum.nodes WHERE node_name = 'n2'}) =~ /^\w+\|t\|t$/ }, 30);
$position = -s $first->logfile;
my $link = PeerLink->open($first, from => 9);
$link->write(PeerLink::message('d', substr($said, 0, -1) . '!'));
QuorumCluster::wait_until('the damaged report to be noticed', sub { log_has($first, $position, qr/closing the link with node 9 because of an invalid frame/) }, 30);
pass('so does one that somebody sends who has logged in');
$first->sql('CREATE TABLE t (id int PRIMARY KEY)');
$first->sql("SELECT quorum.replicate('t')");
$cluster->write_until_ok('INSERT INTO t VALUES (1) ON CONFLICT DO NOTHING');
$cluster->assert_same_digest('t');
$cluster->cleanup;
done_testing();
