
=head1 NAME

NodeStreams - reads one cluster slot on all nodes at once, and compares what they send

=head1 SYNOPSIS

  my $streams = NodeStreams->new($cluster);
  $leader->sql('INSERT INTO t VALUES (1), (2); DELETE FROM t WHERE id = 1');
  $streams->are($leader, 'two transactions', [ 't: INSERT: id:1', 't: INSERT: id:2' ], 't: DELETE: id:1');

=head1 DESCRIPTION

C<are> checks all transactions since the last call, and that their positions are equal on all nodes.  Its
first argument is a node that takes writes.  Changes are in the words of test_decoding, without schemas and
types; a long run of x, y or z is cut short.

=cut

package NodeStreams;

use strict;
use warnings;

use ClusterSlots;
use QuorumCluster;
use SlotReader;
use Test::More;

sub new
{
	my ($class, $cluster) = @_;
	my $self = bless { readers => {}, fences => 0, logins => 0 }, $class;
	my $leader = $cluster->wait_for_leader;
	wait_for_anchors($cluster);
	$leader->sql('CREATE TABLE public.fence (id int PRIMARY KEY)');
	$leader->sql(q{SELECT quorum.replicate('public.fence')})
	  unless $leader->sql(q{SELECT 1 FROM quorum.tables WHERE table_name = 'fence'});

	my $creator = SlotReader->new($leader);
	($self->{position}) = $creator->create_slot('s', 'test_decoding') or die $creator->error;
	$creator->close;
	$self->open($_) foreach $cluster->nodes;
	return $self;
}

# Starts after the last transaction that was read, and returns the SlotReader.
sub open
{
	my ($self, $node) = @_;
	QuorumCluster::wait_until($node->name . ' to have the slot', sub {
		$node->sql(q{SELECT confirmed_flush_lsn >= '40000000/0' FROM pg_replication_slots WHERE slot_name = 's'}) eq 't';
	});

	my $reader = SlotReader->new($node, application_name => 'node_stream' . ++$self->{logins});
	$reader->start('s', $self->{position}) or die $node->name . ': ' . $reader->error;
	return $self->{readers}{ $node->name } = $reader;
}

# Returns the reader, which is no longer compared.
sub detach { my ($self, $node) = @_; return delete $self->{readers}{ $node->name }; }

sub close { my ($self, $node) = @_; return $self->detach($node)->close; }

sub shorten
{
	my ($change) = @_;
	$change =~ s/^table //;
	$change =~ s/\b[a-z]+\.(?=\w)|\[[a-z ]+\]|,? sz: \d+//g;
	$change =~ s/^message: transactional: 1 prefix: /message /;
	$change =~ s/([xyz]){50}[xyz]*/$1.../g;
	return $change;
}

# Returns { node name => [ { end, changes } ] }.
sub read_all
{
	my ($self, $writer) = @_;
	my $fence = ++$self->{fences};
	my %streams;
	$writer->sql("INSERT INTO public.fence VALUES ($fence)");
	foreach my $name (sort keys %{ $self->{readers} })
	{
		my $reader = $self->{readers}{$name};
		my @transactions = $reader->read_until(qr/^table public.fence: .*:$fence$/);
		die "$name: " . $reader->error if $reader->error;
		$self->{position} = pop(@transactions)->{end};
		$_->{changes} = [ map { shorten($_) } @{ $_->{changes} } ] foreach @transactions;
		$streams{$name} = \@transactions;
	}
	return \%streams;
}

# Each further argument is a transaction: a list of changes, or a single one.
sub are
{
	my ($self, $writer, $name, @expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $streams = $self->read_all($writer);
	my @wanted = map { { changes => ref $_ ? $_ : [$_] } } @expected;
	my ($first) = sort keys %$streams;
	$wanted[$_]{end} = ($streams->{$first}[$_] // {})->{end} foreach 0 .. $#wanted;
	return is_deeply($streams, { map { $_ => \@wanted } keys %$streams }, $name) || note(explain($streams));
}

1;
