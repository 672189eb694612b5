# Where one node writes, each driver finds it by its own list of hosts, and writes on after a kill -9 of the leader, after
# transfer_leadership(), and after the network was cut: what a program has to do is to connect again and repeat.  The
# pauses are printed.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use List::Util qw(max);
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime CLOCK_MONOTONIC);

my $namespaces = ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
my $build = "$FindBin::Bin/../../build/clients";
my $cluster = QuorumCluster->new(nodes => 3, namespaces => $namespaces);
my ($n1, $n2, $n3) = $cluster->nodes;
$n1->sql(q{CREATE TABLE written (client text, number int, PRIMARY KEY (client, number)); SELECT quorum.replicate('written')});
$_->sql('CREATE ROLE app LOGIN; CREATE ROLE app_writer LOGIN IN ROLE quorum_writer') foreach $cluster->nodes;
$cluster->wait_applied;
$_->sql('GRANT ALL ON written TO app, app_writer') foreach $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);

my $conninfo = $n1->sql('SELECT quorum.connection_string()');
my ($hosts, $ports) = $conninfo =~ /host=(\S+) port=(\S+)/;
my @clients = (
	[ 'psycopg2', '/usr/bin/python3', "$FindBin::Bin/write.py", "$conninfo user=app" ],
	[ 'Ruby', 'ruby', "$FindBin::Bin/write.rb", "$conninfo user=app" ],
	[ 'node-postgres', 'node', "$build/write.js", $hosts, $ports, 'app_writer' ],
	[ 'JDBC', 'java', '-cp', "$build:/usr/share/java/postgresql.jar", 'Write', $n1->sql(q{SELECT quorum.connection_string('jdbc')}) . '&user=app&socketTimeout=4' ]);

# They live beside the third node, so that they can be cut off from the others, and that one does not lead.
my %run;
foreach my $client (@clients)
{
	my ($name, @command) = @$client;
	my %one = (output => '', errors => '');
	$one{run} = IPC::Run::start([ $n3->in_namespace, @command ], '<', '/dev/null', '>', \$one{output}, '2>', \$one{errors});
	$run{$name} = \%one;
}

my %all = %run;
END { my $status = $?; eval { $_->{run}->kill_kill(grace => 2) } foreach values %all; $? = $status; }

# When it was told that a row is there.
sub successes { my ($one) = @_; return $one->{output} =~ /^([\d.]+) \d+$/mg; }

sub all_write_since
{
	my ($moment) = @_;
	QuorumCluster::wait_until('all clients to write', sub {
		foreach my $one (values %run)
		{
			$one->{run}->pump_nb;
			return 0 if max(0, successes($one)) < $moment;
		}
		return 1;
	}, 90, sub { join('', map { "$_: " . substr($run{$_}{output}, -300) . $run{$_}{errors} . "\n" } sort keys %run) });
	return;
}

sub now { return clock_gettime(CLOCK_MONOTONIC); }

sub leader_elsewhere
{
	my $leader = $cluster->wait_for_leader;
	return $leader if $leader != $n3;
	$n3->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 30);
	return $cluster->wait_for_leader(not => $n3);
}

all_write_since(now());
my $leader;
foreach my $change (
	[ 'kill -9', sub { $leader->kill9 }, sub { $leader->start } ],
	[ 'transfer_leadership()', sub { $leader->sql(q{SELECT quorum.transfer_leadership('} . ($leader == $n1 ? 'n2' : 'n1') . q{')}, timeout => 30) }, sub { } ],
	[ 'silent cut', sub { $cluster->isolate($leader) }, sub { $cluster->heal } ])
{
	my ($name, $break, $repair) = @$change;
	SKIP:
	{
		skip('links can be cut by those only who may make network namespaces', 1) if $name eq 'silent cut' && !$namespaces;
		$leader = leader_elsewhere();
		all_write_since(now() + 1);
		my $began = now();
		$break->();
		$cluster->wait_for_leader(not => $leader) if $name ne 'silent cut';
		ok(eval { all_write_since($began + 8); 1 }, "$name: all clients write on") or diag($@);
		my $ended = now();
		foreach my $client (sort keys %run)
		{
			my @times = grep { $_ > $began - 0.5 && $_ < $ended } successes($run{$client});
			my $pause = max(map { $times[$_] - $times[ $_ - 1 ] } 1 .. $#times);
			my @errors = grep { /^([\d.]+) (?!\d+$)/ && $1 > $began && $1 < $ended } split(/\n/, $run{$client}{output});
			diag(sprintf('%-22s %-14s %5.2f s, %d errors, the first: %s', $name, $client, $pause, scalar(@errors), substr($errors[0] || '-', 0, 120)));
		}
		$repair->();
		$cluster->wait_for_leader;
	}
}
$_->{run}->kill_kill(grace => 2) foreach values %run;

$cluster->wait_applied;
$leader = $cluster->wait_for_leader;
foreach my $client (sort keys %run)
{
	my $told = max(0, $run{$client}{output} =~ /^[\d.]+ (\d+)$/mg);
	is($leader->sql("SELECT count(*) FROM written WHERE client = '$client' AND number <= $told"), $told, "$client: each row that it was told of is there");
}
$cluster->assert_same_digest('written');
done_testing();
