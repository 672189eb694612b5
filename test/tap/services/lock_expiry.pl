# Tier: extra
# Listeners hear of a lock that expires, on every node and across a failover, and never of one that
# was renewed in time.  Reporting it writes nothing to the log.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuietTime;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '2s'");
my ($n1, $n2, $n3) = $cluster->nodes;

sub listener
{
	my ($node) = @_;
	my $client = WireClient->new($node);
	$client->value('LISTEN "quorum.locks"');
	return $client;
}

# The payloads that arrive before $last, which is waited for.  The client sends nothing meanwhile.
sub heard_before    ## no critic (RequireFinalReturn)
{
	my ($client, $last) = @_;
	my @names;
	while (1)
	{
		my (undef, undef, $name) = unpack('N Z* Z*', $client->wait_for('A') // die 'connection lost');
		return "@names" if $name eq $last;
		push @names, $name;
	}
}

# Takes a lock that outlives the test, and consumes the notifications of that.
sub take
{
	my ($node, $name, @listeners) = @_;
	my $token = $node->sql("SELECT quorum.try_lock('$name', '1 hour')", timeout => 60);
	heard_before($_, $name) foreach @listeners;
	return $token;
}

sub renew
{
	my ($node, $name, $token, $ttl) = @_;
	return $node->sql("SELECT quorum.renew('$name', $token, '$ttl')");
}

sub is_held
{
	my ($node, $name) = @_;
	return $node->sql("SELECT count(*) FROM quorum.locks WHERE name = '$name'");
}

# All that was heard up to the expiry of a new lock: so each worker has looked at all locks since.
sub heard_until_now
{
	my ($node, @listeners) = @_;
	my $token = $node->sql(q{SELECT quorum.try_lock('probe', '1 hour')});
	my @heard = map { heard_before($_, 'probe') } @listeners;
	renew($node, 'probe', $token, '1 ms');
	push @heard, map { heard_before($_, 'probe') } @listeners;
	return join(' ', grep { length } @heard);
}

# ---- multi-primary mode; the listeners come before the first use of the services

my @listeners = map { listener($_) } $n1, $n2, $n3;
QuorumCluster::wait_until('the services worker', sub { $n3->worker_pid('keeper') });
is($n1->sql('SELECT count(*) FROM quorum.tables'), 0, 'LISTEN alone replicates no tables');

{
	my $token = take($n1, 'web/a', @listeners);
	my $began = time;
	renew($n1, 'web/a', $token, '1 s');
	is(heard_before($listeners[2], 'web/a'), '', 'a node that never used the services reports an expiry');
	cmp_ok(time - $began, '>=', 0.99, 'not before the ttl is over');
	is(heard_before($_, 'web/a'), '', 'and so does another node') foreach @listeners[ 0, 1 ];
	is(is_held($_, 'web/a'), 0, 'the lock has left the view on ' . $_->name) foreach $cluster->nodes;
	is(heard_until_now($n1, @listeners), '', 'it is reported once');

	my $late = listener($n3);
	is(heard_until_now($n1, @listeners, $late), '', 'and not to a later listener');
	$late->close;

	renew($n2, 'web/a', $token, '1 hour');
	is(heard_before($_, 'web/a'), '', 'a late renewal, which revives the lock, is reported') foreach @listeners;
	renew($n2, 'web/a', $token, '1 hour');
	is(heard_until_now($n1, @listeners), '', 'a timely renewal is not');
}

# A pause of the machine or an unrelated log entry can spoil one attempt, but a fault spoils all.
{
	my $log_end = q{SELECT chosen_index FROM quorum.status};
	my $renewal = WireClient->new($n1);
	my ($was_prompt, $was_quiet);
	foreach my $name (map { "quiet/$_" } 1 .. 10)
	{
		my $token = take($n1, $name, @listeners);
		my $began = quiet_time();
		$renewal->value("SELECT quorum.renew('$name', $token, '300 ms')");
		my $before = $renewal->value($log_end);
		heard_before($_, $name) foreach @listeners;
		$was_prompt ||= quiet_time() - $began < 1.3;
		$was_quiet ||= $renewal->value($log_end) == $before;
		last if $was_prompt && $was_quiet;
	}
	ok($was_prompt, 'all nodes report an expiry within a second');
	ok($was_quiet, 'an expiry adds nothing to the log');
}

# n3 knows a short ttl and lacks the renewal until that has run out.
{
	my $token = take($n1, 'renewed', @listeners);
	my $clock = take($n1, 'clock', @listeners);
	my $began = time;
	renew($n1, 'renewed', $token, '2 s');
	is_held($n3, 'renewed');
	my $was_in_time;
	$n3->without_apply(
		sub {
			renew($n1, 'renewed', $token, '1 hour');
			$was_in_time = time - $began < 2;
			renew($n1, 'clock', $clock, '2500 ms');
			heard_before($_, 'clock') foreach @listeners[ 0, 1 ];
		});
	my $heard = heard_before($listeners[2], 'clock') . heard_until_now($n1, @listeners);
  SKIP:
	{
		skip 'the machine was too busy to renew the lock in time', 1 unless $was_in_time;
		is($heard, '', 'a lagging node does not report a lock that was renewed in time');
	}
}

{
	$n1->sql(q{SELECT quorum.reserve_names('payroll/', 'quorum_admin')});
	my $token = $n1->sql(q{SELECT quorum.try_lock('payroll/run', '1 hour')});
	heard_before($_, '') foreach @listeners;
	renew($n1, 'payroll/run', $token, '1 ms');
	is(heard_before($_, ''), '', 'a reserved name expires with an empty payload') foreach @listeners;
}

# ---- a failover; the leader takes the lock of one of its sessions with it

{
	my $leader = $cluster->wait_for_leader;
	my @survivors = grep { $_ != $leader } $cluster->nodes;
	@listeners = @listeners[ grep { ($cluster->nodes)[$_] != $leader } 0 .. 2 ];
	my $holder = WireClient->new($leader);
	$holder->value(q{SELECT quorum.try_lock('of a session', NULL)});
	heard_before($_, 'of a session') foreach @listeners;
	$leader->kill9(all => 1);
	is(heard_before($_, 'of a session'), '', 'the lock of a session on a dead leader is reported') foreach @listeners;
	is(is_held($_, 'of a session'), 0, 'and gone on ' . $_->name) foreach @survivors;
	$_->close foreach @listeners;
	$leader->start;
}

# ---- single-primary mode; the listener follows the leader

{
	$cluster->write_until_ok(q{SELECT quorum.set_writes('leader')});
	my $leader = $cluster->wait_for_leader;
	$cluster->write_until_ok(q{SELECT quorum.try_lock('web/b', '1 hour')});
	my $token = $leader->sql(q{SELECT token FROM quorum.locks WHERE name = 'web/b'});
	renew($leader, 'web/b', $token, '5 s');
	$leader->kill9(all => 1);

	# The node that is elected first may pass the role on before it accepts writes.
	my $listener;
	QuorumCluster::wait_until('LISTEN on the new leader',
		sub { $leader = $cluster->wait_for_leader; $listener = eval { listener($leader) } }, 120);
  SKIP:
	{
		skip 'the lock expired before the listener had reconnected', 1 unless is_held($leader, 'web/b');

		# Others may come first: on the node that was restarted, locks last longer.
		heard_before($listener, 'web/b');
		is(is_held($leader, 'web/b'), 0, 'the new leader reports the expiry of a lock from before the failover');
	}

	# The worker is restarted for the listeners that it had.
	$leader->sql(q{SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE backend_type = 'quorum keeper'});
	$token = take($leader, 'web/c', $listener);
	renew($leader, 'web/c', $token, '1 ms');
	heard_before($listener, 'web/c');
	is(is_held($leader, 'web/c'), 0, 'expiry is reported after a restart of the services worker');
}

done_testing();
