
=head1 NAME

SequenceLoad - clients that only call nextval(), and the check that no value was given twice

=head1 SYNOPSIS

  my $load = SequenceLoad->new($cluster);    # a replicated database in single-primary mode
  $load->round($_) foreach SequenceLoad::faults();
  is_deeply([ $load->repeats ], []);

=head1 DESCRIPTION

In each round several sessions call nextval() on the leader at the same time, each call in a transaction
that writes nothing.  The fault strikes while calls are in flight.  The history holds every value whose
transaction was acknowledged, and is correct if no sequence gave a value twice.  Gaps are allowed.

The cluster needs C<< power_loss => 1 >>.  Random choices come from Perl's rand().

=cut

package SequenceLoad;

use strict;
use warnings;

use QuorumCluster;
use WireClient;

my $SESSIONS = 3;

my %definitions = (
	ascending => 'CREATE SEQUENCE ascending',
	descending => 'CREATE SEQUENCE descending INCREMENT BY -3',
	cached => 'CREATE SEQUENCE cached CACHE 50',
	keyed_id_seq => 'CREATE TABLE keyed (id serial PRIMARY KEY)');
my @sequences = sort keys %definitions;

my %faults = (
	'switchover' => sub {
		my ($cluster, $leader) = @_;
		my @others = grep { $_ != $leader } $cluster->nodes;
		transfer($cluster, $others[ rand @others ]);
	},
	'power cut of the leader' => sub {
		my ($cluster, $leader) = @_;
		$leader->power_cut;
		writer($cluster);
		$leader->start;
	},
	'power cut of all nodes, then the same leader' => sub {
		my ($cluster, $leader) = @_;
		$cluster->power_cut([ $cluster->nodes ]);
		$_->start foreach $cluster->nodes;
		transfer($cluster, $leader);
	});

sub faults { my @names = sort keys %faults; return @names; }

sub is_writer { my ($node) = @_; return $node->query('SELECT quorum.is_writer()')->{rows} eq 't'; }

# Waits for a node that takes writes, and returns it.
sub writer
{
	my ($cluster) = @_;
	my $writer;
	QuorumCluster::wait_until('a writer', sub { ($writer) = grep { is_writer($_) } $cluster->awake_nodes; });
	return $writer;
}

# Makes the node the writer.
sub transfer
{
	my ($cluster, $node) = @_;
	QuorumCluster::wait_until($node->name . ' to take writes', sub {
		return 1 if is_writer($node);
		$node->query("SELECT quorum.transfer_leadership('" . $node->name . "')");
		return 0;
	});
	return $node;
}

sub new
{
	my ($class, $cluster) = @_;
	writer($cluster)->sql($definitions{$_}) foreach @sequences;
	return bless { cluster => $cluster, history => [], rounds => 0 }, $class;
}

sub call
{
	my ($session, $sequence) = @_;
	$session->{sequence} = $sequence;
	$session->ask("SELECT nextval('$sequence')");
	return;
}

# The row arrives before the commit, so a value counts only once the server is ready again.
sub collect
{
	my ($self, $session, $node) = @_;
	return 0 unless $session->answer eq '00000 I';
	push @{ $self->{history} },
	  { sequence => $session->{sequence}, value => substr($session->{rows}[0], 6),
		place => $node->name . " in round $self->{rounds}" };
	return 1;
}

# Calls on the current writer, then the fault, if one is named.
sub round
{
	my ($self, $fault) = @_;
	my $leader = writer($self->{cluster});
	my @sessions = map { WireClient->new($leader) } 1 .. $SESSIONS;
	local $SIG{PIPE} = 'IGNORE';

	$self->{rounds}++;
	foreach my $step (1 .. 60 + rand(60))
	{
		call($sessions[$_], $sequences[ ($step + $_ * int(rand(2))) % @sequences ]) foreach 0 .. $#sessions;
		$self->collect($_, $leader) foreach @sessions;
	}
	if (defined $fault)
	{
		call($_, $sequences[ rand @sequences ]) foreach @sessions;
		$faults{$fault}->($self->{cluster}, $leader);
		$self->collect($_, $leader) foreach @sessions;
	}
	$_->close foreach @sessions;
	return;
}

sub acknowledged { my ($self) = @_; return scalar @{ $self->{history} }; }

# One line for each sequence that gave a value twice, with the first example.
sub repeats
{
	my ($self) = @_;
	my (%first, %count, %example);
	foreach my $call (@{ $self->{history} })
	{
		my ($sequence, $value) = @$call{qw(sequence value)};
		my $earlier = $first{$sequence}{$value} //= $call;
		next if $earlier == $call;
		$count{$sequence}++;
		$example{$sequence} //= "$value on $earlier->{place} and on $call->{place}";
	}
	return map { "$_ repeated $count{$_} values, first $example{$_}" } sort keys %count;
}

1;
