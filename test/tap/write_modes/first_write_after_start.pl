# A server accepts connections before it has reached the other nodes.  Clients that reconnect at
# once must not get "no quorum" from a healthy cluster.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);

# A node may give up after this time, which an overloaded machine can exceed.  So an attempt that
# is refused later than this is repeated; one that is refused earlier fails the test.
my $patience_seconds = 1;

my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
$cluster->wait_applied;
my ($node) = $cluster->followers;

# Runs the statement in the first session that the server accepts after a crash.  Returns the result
# and the seconds since the crash.  It does not pause between attempts, or the links would be up.
sub first_after_crash
{
	my ($sql) = @_;
	my $pid = $node->process_pid(qr/checkpointer/);
	my $offset = -s $node->logfile;
	my $crashed = time();
	my $result;

	kill('KILL', $pid);
	until (slurp_file($node->logfile, $offset) =~ /terminating any other active server processes/)
	{
		die 'the server did not notice the crash' if time() > $crashed + 60;
	}
	do { $result = $node->query($sql) }
		while $result->{sqlstate} =~ /^(08006|57P03)$/ && time() < $crashed + 60;
	return ($result, time() - $crashed);
}

my %statements = (
	INSERT => 'INSERT INTO t VALUES (%d)',
	UPDATE => 'UPDATE t SET id = id + 100 WHERE id = %d',
	NOTIFY => q{NOTIFY news, '%d'});
foreach my $kind (sort keys %statements)
{
	my @outcomes;
	foreach my $attempt (1 .. 20)
	{
		my ($result, $seconds) = first_after_crash(sprintf($statements{$kind}, $attempt));
		my $is_clean = $result->{ok} && $result->{stderr} !~ /this node only/;
		push @outcomes, $is_clean ? 'ok' : $result->{stderr} if $is_clean || $seconds < $patience_seconds;
		$cluster->wait_applied;
		last if @outcomes == 3;
	}
	is_deeply(\@outcomes, [ ('ok') x 3 ], "$kind works in the first session after a crash");
}
$cluster->assert_same_digest('t');

$_->stop('fast') foreach grep { $_ != $node } $cluster->nodes;
my ($refused, $seconds) = first_after_crash('INSERT INTO t VALUES (0)');
is($refused->{sqlstate}, '25006', 'a node that starts without a majority refuses writes');
like($refused->{stderr}, qr/no quorum/, 'and says why');
cmp_ok($seconds, '>=', $patience_seconds, 'but only after it has waited for the other nodes');
ok(QuorumCluster::wait_until('a prompt login', sub { $node->query('SELECT 1')->{seconds} < $patience_seconds }),
	'later logins do not wait');
is($node->query('TABLE t')->{sqlstate}, '25006', 'a linearizable read is refused too');
ok($node->query(q{SET quorum.read_consistency = 'local'; TABLE t})->{ok}, 'a local read works');
is_deeply([ @{ $node->query('NOTIFY news') }{qw(sqlstate stderr)} ], [ '', '' ], 'NOTIFY is local work');

done_testing();
