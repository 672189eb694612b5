
=head1 NAME

KeyRace - two transactions on two nodes that do not see each other, so that certification alone decides

=head1 SYNOPSIS

  my $sqlstate = KeyRace::outcome($cluster, $first_node, $second_node, $first_sql, $second_sql);

=head1 DESCRIPTION

The first transaction commits while the second node applies nothing.  Returns the SQLSTATE of the
second COMMIT.  A code reference after the statements runs between the two commits.

=cut

package KeyRace;

use strict;
use warnings;

use QuorumCluster;
use WaitingSession;

sub outcome
{
	my ($cluster, $first, $second, $first_sql, $second_sql, $between) = @_;
	my $session = WaitingSession->new($second);
	$cluster->wait_applied;
	$session->run("BEGIN; $second_sql");
	$second->without_apply(
		sub {
			# If the row has had a conflict, this waits for the session, for five times deadlock_timeout.
			$first->sql("SET deadlock_timeout = '1ms'; $first_sql");
			$between->() if $between;
			my $index = $first->status('chosen_index');
			$session->send('COMMIT');
			QuorumCluster::wait_until('the second entry',
				sub { $session->is_done || $second->status('chosen_index') > $index });
		});
	my $sqlstate = $session->outcome;
	$session->finish;
	$cluster->wait_applied;
	return $sqlstate;
}

1;
