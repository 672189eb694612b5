
=head1 NAME

MixedCommits - stops a server while clients commit transactions on a replicated and a local table (P28)

=head1 SYNOPSIS

  MixedCommits::interrupt($machine, q{SELECT quorum.replicate('shared_half')}, sub { ... });

=head1 DESCRIPTION

A step of the operator's test in either set-up.  The statement makes one of two new tables differ from the other, so
that "shared_half" is replicated and "local_half" is not.  The function returns once the machine accepts writes.  Both
tables are dropped in the end.

=cut

package MixedCommits;

use strict;
use warnings;

use IPC::Run;
use Lifecycle;
use OperatedCluster;
use Test::More;

my $CLIENTS = 4;

my $LOOP = <<'SQL';
DO $$BEGIN
	LOOP
		WITH new AS (INSERT INTO shared_half VALUES (gen_random_uuid()) RETURNING id) INSERT INTO local_half TABLE new;
		COMMIT;
	END LOOP;
END$$
SQL

sub _stop_under_load
{
	my ($machine, $stop) = @_;
	my $wanted = $machine->sql('SELECT count(*) FROM local_half') + 10 * $CLIENTS;
	my $errors = '';
	local %ENV = $machine->environment;
	my @clients = map { IPC::Run::start([ $machine->psql($LOOP) ], '<', '/dev/null', '>&', \$errors) } 1 .. $CLIENTS;
	OperatedCluster::await('some commits', sub {
		$_->pump_nb foreach grep { $_->pumpable } @clients;
		return OperatedCluster::answer($machine, "SELECT count(*) >= $wanted FROM local_half") eq 't' ? () : "too few: $errors";
	});
	$stop->($machine);
	$_->finish foreach @clients;
	return;
}

sub interrupt
{
	my ($machine, $separate, $await_writes) = @_;
	$await_writes->();
	$machine->sql('CREATE TABLE shared_half (id uuid PRIMARY KEY); CREATE TABLE local_half (id uuid PRIMARY KEY)');
	$machine->sql($separate);
	foreach my $stop (\&Lifecycle::stop, sub { $_[0]->kill9 })
	{
		_stop_under_load($machine, $stop);
		$machine->start;
		$await_writes->();
		OperatedCluster::await('the end of the transactions in doubt',
			sub { OperatedCluster::answer($machine, 'SELECT gid FROM pg_prepared_xacts') || () });
	}
	is($machine->sql('SELECT s.id, l.id FROM shared_half s FULL JOIN local_half l USING (id) WHERE (s.id = l.id) IS NULL'),
		'', "after a shutdown and a crash, $machine->{name} has both halves of each transaction or neither");
	$machine->sql('DROP TABLE local_half');
	return $machine->sql('TRUNCATE shared_half; DROP TABLE shared_half CASCADE');
}

1;
