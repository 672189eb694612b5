# A leader loses its quorum while a COMMIT is under way. Nothing may claim that the transaction
# failed, and its sessions must not keep locks that a new leader gives to others.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

# The COMMIT below is proposed only if it comes within two heartbeat intervals of the follower's last answer.
my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader',
	conf => "quorum.heartbeat_interval = 400ms\nquorum.election_timeout = 1500ms");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
QuorumCluster::wait_until('a primary', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
$leader->sql(q{CREATE ROLE app LOGIN; CREATE TABLE t (id int PRIMARY KEY); GRANT ALL ON t TO app; SELECT quorum.replicate('t')});

my ($holder, $writer) = map { WireClient->new($leader, user => 'app') } 1 .. 2;
$holder->value('SELECT pg_advisory_lock(1)');
$writer->value(q{SET quorum.commit_timeout = '200ms'; BEGIN; INSERT INTO t VALUES (1)});
$follower->sigstop;
is($writer->query('COMMIT'), '08007 I', 'the outcome of the COMMIT is unknown');
my ($token) = $writer->{error}{D} =~ /Transaction token: (\S+)\./;

$holder->{timeout} = 30;
is(eval { $holder->answer }, '57P01 lost', 'a session with an advisory lock is closed all the same');

my $lookup = $leader->query("SELECT outcome FROM quorum.outcome('$token')");
is($lookup->{sqlstate}, '25006', 'quorum.outcome() needs a quorum');
like($lookup->{stderr}, qr/could not determine the outcome/, 'and does not say that the transaction failed');

$follower->sigcont;
$cluster->write_until_ok('INSERT INTO t VALUES (2) ON CONFLICT DO NOTHING');
is($cluster->wait_for_leader->sql("SELECT outcome FROM quorum.outcome('$token')"),
	$cluster->wait_for_leader->sql(q{SELECT coalesce((SELECT 'committed' FROM t WHERE id = 1), 'rejected')}),
	'with a quorum it reports what happened');

done_testing();
