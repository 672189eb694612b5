# Tier: extra
# Machines leave their cluster and join another one, or the same again, by lot: all clusters stay healthy, and keep their rows.  Both replicate a table of the
# same name, so that whatever a machine brings along would be in the way.  ROUNDS=n (6), SEED=n for the same lots again; `make rejoins` runs a hundred.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $rounds = $ENV{ROUNDS} || 6;
my $seed = $ENV{SEED} || 1 + int(rand(1_000_000));
my $state = $seed;
diag("SEED=$seed ROUNDS=$rounds");

# Perl's own lots are drawn by others, too.
sub lot
{
	my ($count) = @_;
	$state = ($state * 1_103_515_245 + 12_345) & 0x7fffffff;
	return int($state / 65_536) % $count;
}

sub pick { my (@from) = @_; return $from[ lot(scalar @from) ]; }

my $machines = QuorumCluster->new(nodes => [ map { "m$_" } 1 .. ($rounds > 20 ? 6 : 4) ], form => 0);
my @all = $machines->nodes;
my %clusters = (red => [], blue => []);
my %acknowledged = (red => 0, blue => 0);
my (%home, %votes);    # of a machine's name

# Runs code as if there were this cluster only.
sub within
{
	my ($colour, $code) = @_;
	local $machines->{nodes} = $clusters{$colour};
	return $code->();
}

sub create
{
	my ($colour, $node) = @_;
	$node->sql("SELECT quorum.create_cluster('" . $node->name . "', '" . $node->peer_conninfo . "')", timeout => 90);
	$clusters{$colour} = [$node];
	$home{ $node->name } = $colour;
	$votes{ $node->name } = 1;
	within($colour, sub { $machines->wait_for_leader });
	$node->sql(q{CREATE TABLE t (id int PRIMARY KEY, colour text); SELECT quorum.replicate('t')}, timeout => 90);
	return;
}

sub write_row
{
	my ($colour) = @_;
	my $id = ++$acknowledged{$colour};
	within($colour, sub { $machines->write_until_ok("INSERT INTO t VALUES ($id, '$colour') ON CONFLICT DO NOTHING", timeout => 120) });
	return;
}

# Each way by which a machine gets out of a cluster that goes on.
my %way_out = (
	'leaves' => sub { my ($node) = @_; $node->sql('SELECT quorum.leave_cluster()', timeout => 120); },
	'is removed' => sub {
		my ($node, $other) = @_;
		$other->sql("SELECT quorum.remove_node('" . $node->name . "')", timeout => 120);
		QuorumCluster::wait_until('it to know', sub { ($node->status('role') // '') eq 'removed' }, 60);
		$node->sql('SELECT quorum.leave_cluster()', timeout => 120);
	},
	'is removed while it is down' => sub {
		my ($node, $other) = @_;
		$node->kill9(all => 1);
		$other->sql("SELECT quorum.remove_node('" . $node->name . "')", timeout => 120);
		$node->start;
		QuorumCluster::wait_until('its worker to start', sub { ($node->status('role') // 'stopped') ne 'stopped' }, 60);
		$node->sql('SELECT quorum.leave_cluster(force => true)', timeout => 120);
	});

# The voters that would be left without a machine.
sub voters_besides
{
	my ($node) = @_;
	return scalar(grep { $_ != $node && $votes{ $_->name } } @{ $clusters{ $home{ $node->name } } });
}

sub move_out
{
	my ($node) = @_;
	my $can_be_missed = !$votes{ $node->name } || voters_besides($node) > 1;
	my $way = pick(grep { $can_be_missed || !/down/ } sort keys %way_out);
	my $colour = delete $home{ $node->name };
	my ($other) = grep { $_ != $node } @{ $clusters{$colour} };
	within($colour, sub { $machines->wait_for_leader });
	$way_out{$way}->($node, $other);
	$clusters{$colour} = [ grep { $_ != $node } @{ $clusters{$colour} } ];
	return $node->name . " $way ($colour)";
}

# With the rows of the cluster that it was in, or without; to one that was formed before it came.
sub move_in
{
	my ($node) = @_;
	my $colour = pick(sort keys %clusters);
	my $keeps = lot(2);
	my $votes = lot(4);
	my $via = pick(@{ $clusters{$colour} });
	$node->sql('DROP TABLE IF EXISTS t') unless $keeps;
	$node->restart if lot(3) == 0;
	$node->sql("SELECT quorum.join_cluster('" . $node->name . "', '" . $node->peer_conninfo . "', via => '" . $via->peer_conninfo(user => 'quorum_operator')
		. "', as_voter => " . ($votes ? 'true' : 'false') . ', overwrite => ' . ($keeps ? 'true' : 'false') . ')', timeout => 180);
	push @{ $clusters{$colour} }, $node;
	$home{ $node->name } = $colour;
	$votes{ $node->name } = $votes;
	return $node->name . " joins $colour" . ($votes ? '' : ' as a learner') . ($keeps ? ' with its rows' : '');
}

# Nobody stands still, all have all rows of their own cluster, and none of the other.
sub check_health
{
	my ($what) = @_;
	my @sick;
	foreach my $colour (sort keys %clusters)
	{
		write_row($colour);
		within($colour, sub { $machines->wait_applied });
		foreach my $node (@{ $clusters{$colour} })
		{
			my $error = $node->sql(q{SELECT coalesce(last_error, '') FROM quorum.status});
			my $rows = $node->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) || ' ' || string_agg(DISTINCT colour, ',') FROM t});
			push @sick, $node->name . ": $error" if $error ne '';
			push @sick, $node->name . " has $rows, not $acknowledged{$colour} $colour" if $rows ne "$acknowledged{$colour} $colour";
		}
	}
	return is(join('; ', @sick), '', $what);
}

create('red', $all[0]);
create('blue', $all[1]);
foreach my $round (1 .. $rounds)
{
	# Whoever is in a cluster that goes on without him; a machine that is in none joins first.
	my ($idle) = grep { !$home{ $_->name } } @all;
	my @movable = grep { $home{ $_->name } && voters_besides($_) > 0 } @all;
	my $node = $idle || pick(@movable);
	my @steps = $idle ? () : (move_out($node));
	push @steps, move_in($node);
	check_health("round $round: " . join(', then ', @steps)) or last;
}

done_testing();
