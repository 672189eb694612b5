
=head1 NAME

InDoubt - leaves prepared transactions in doubt on a node of a QuorumCluster with independent servers

=head1 SYNOPSIS

  InDoubt::create_tables($cluster);
  InDoubt::crash($node, $other, 10);              # 10 is in the log, and 11 has never left the node
  $node->start;
  InDoubt::is_settled($node, 10, 'after a restart');

=head1 DESCRIPTION

Each transaction inserts its number into the marked table "debit" and the local table "invoice".  C<crash> takes
C<accepted>, more SQL for the first transaction; C<earlier>, a function that writes entries before it; and C<meanwhile>,
a function that runs while both are prepared.

=cut

package InDoubt;

use strict;
use warnings;

use QuorumCluster;
use Test::More;
use WaitingSession;

sub create_tables
{
	my ($cluster) = @_;
	my $leader = $cluster->wait_for_leader;
	$cluster->wait_for_newest_log_format;
	$_->sql('CREATE TABLE invoice (id int)') foreach $cluster->nodes;
	$leader->sql(q{CREATE TABLE debit (id int PRIMARY KEY); CREATE TABLE filler (id int PRIMARY KEY, t text);
		ALTER TABLE filler ALTER t SET STORAGE EXTERNAL; INSERT INTO filler VALUES (0)});
	$leader->sql(q{SELECT quorum.replicate_tables('{debit, filler}')});
	return $cluster->wait_applied;
}

sub wait_for_prepared
{
	my ($node, $count) = @_;
	return QuorumCluster::wait_until("$count prepared transactions",
		sub { $node->sql('SELECT count(*) FROM pg_prepared_xacts') == $count },
		90, sub { $node->status('last_error') // '' });
}

sub crash
{
	my ($node, $other, $number, %options) = @_;
	my ($accepted, $lost) = map { WaitingSession->new($node) } 1 .. 2;
	my $begin = q{SET quorum.commit_timeout = '5min'; BEGIN; INSERT INTO debit VALUES (%1$d); INSERT INTO invoice VALUES (%1$d);};
	$accepted->run(sprintf($begin, $number) . ($options{accepted} // ''));
	$lost->run(sprintf($begin, $number + 1));
	my ($apply, $consensus) = map { $node->worker_pid($_) } qw(apply consensus);

	# The first transaction waits for its turn, after an entry that the node does not apply.
	kill('STOP', $apply);
	$other->sql('UPDATE filler SET t = random() WHERE id = 0', timeout => 60);
	$options{earlier}->() if $options{earlier};
	$accepted->send('COMMIT');
	QuorumCluster::wait_until('the entry', sub { $other->sql("SELECT count(*) FROM debit WHERE id = $number") == 1 });

	kill('STOP', $consensus);
	$lost->send('COMMIT');
	wait_for_prepared($node, 2);
	$options{meanwhile}->() if $options{meanwhile};
	$node->kill9(all => 1);
	$_->kill foreach $accepted, $lost;
	return;
}

sub halves
{
	my ($node, $number) = @_;
	my $ids = "SELECT string_agg(id::text, ' ') FROM %s WHERE id - $number IN (0, 1)";
	return $node->sql(sprintf("SELECT ($ids), ($ids)", 'debit', 'invoice'), timeout => 90);
}

sub is_settled
{
	my ($node, $number, $when) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	wait_for_prepared($node, 0);
	QuorumCluster::wait_until('a read', sub { $node->query('TABLE debit')->{ok} }, 90);
	return is(halves($node, $number), "$number|$number", "$when, the accepted transaction is whole and the lost one is gone");
}

1;
