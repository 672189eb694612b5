
=head1 NAME

ServiceLoad - clients of locks and queues that go on through faults, and what must be true of their work

=head1 SYNOPSIS

  my $load = ServiceLoad->new($cluster);            # makes the tables
  $load->check_controls(20);                        # tests: the same without the guards does go wrong
  $load->start(seconds => 30, guarded => 4, send => 2, consume => 4);
  ... faults ...
  $load->finish;                                    # waits for the clients
  $load->check;                                     # empties the queue; tests: commits in the order of the tokens, no message lost or done twice

=head1 DESCRIPTION

The clients are processes of service_client.c, which says what they do.

=cut

package ServiceLoad;

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $program;

sub _program
{
	return $program if $program;
	my ($source) = grep { -f } map { "$_/../programs/service_client.c" } @INC;
	my %config = map { my $name = $_; chomp(my $value = `pg_config --$name`); ($name => $value) } qw(includedir libdir);
	my $built = "$PostgreSQL::Test::Utils::tmp_check/service_client.$$";
	my $output = '';
	IPC::Run::run([ split(' ', $ENV{CC} || 'cc'), '-O2', '-Wall', '-Wextra', "-I$config{includedir}", $source, '-o', $built, "-L$config{libdir}", '-lpq' ], '>&', \$output)
	  or die "could not compile $source: $output\n";
	return $program = $built;
}

sub new
{
	my ($class, $cluster) = @_;
	my $leader = $cluster->wait_for_leader;
	$leader->sql(q{CREATE TABLE journal_end (n int PRIMARY KEY); INSERT INTO journal_end VALUES (0);
		CREATE TABLE journal (n int PRIMARY KEY, token bigint, client int);
		CREATE TABLE sent (id text PRIMARY KEY);
		CREATE TABLE worked (id text, token bigint, PRIMARY KEY (id, token))});
	$leader->replicate(qw(journal_end journal sent worked));
	$leader->sql(q{SELECT quorum.send('work', '0', 'first'); INSERT INTO sent VALUES ('first')}, timeout => 60);
	$cluster->wait_applied;
	return bless { cluster => $cluster, running => [], acknowledged => {}, stale => {} }, $class;
}

# start(seconds => n, MODE => how many clients, ...)
sub start
{
	my ($self, %options) = @_;
	my $seconds = delete $options{seconds};
	my $seed = $ENV{SEED} || int(rand(2**30));
	my $leader = $self->{cluster}->wait_for_leader;
	my @writers = $leader->status('writes') eq 'leader' ? ($leader) : $self->{cluster}->nodes;
	my @conninfos = map { 'host=' . $_->host . ' port=' . $_->port . " dbname=postgres options='-c quorum.commit_timeout=2s'" } @writers;
	diag("seed of the clients: $seed");
	foreach my $mode (sort keys %options)
	{
		foreach my $number (1 .. $options{$mode})
		{
			my %client = (mode => $mode, output => '');
			$client{run} = IPC::Run::start([ _program(), $mode, ++$self->{clients}, $seed, $seconds, @conninfos ], '<', '/dev/null', '>&', \$client{output});
			push @{ $self->{running} }, \%client;
		}
	}
	return;
}

sub finish
{
	my ($self) = @_;
	$self->_finish_clients;
	diag("$_: $self->{acknowledged}{$_} acknowledged, $self->{stale}{$_} refused with Q0001") foreach sort keys %{ $self->{acknowledged} };
	return;
}

sub _finish_clients
{
	my ($self) = @_;
	foreach my $client (splice @{ $self->{running} })
	{
		my $ended_well = $client->{run}->finish;
		my ($acknowledged, $stale) = $client->{output} =~ /^(\d+) (\d+)$/m;
		ok($ended_well && defined $stale, "a client ($client->{mode}) met no error that it need not expect") or diag($client->{output});
		$self->{acknowledged}{ $client->{mode} } += $acknowledged // 0;
		$self->{stale}{ $client->{mode} } += $stale // 0;
	}
	return;
}

# What was left over is done by more consumers.
sub _drain
{
	my ($self) = @_;
	my $node = $self->{cluster}->wait_for_leader;
	foreach my $round (1 .. 60)
	{
		return if $node->sql(q{SELECT count(*) FROM quorum.messages WHERE state IN ('ready', 'taken')}) == 0;
		$self->start(seconds => 3, consume => 4);
		$self->_finish_clients;
	}
	die 'the queue does not get empty';
}

# How many commits came under a lower token than one before them.
sub commits_out_of_order
{
	my ($self) = @_;
	return $self->{cluster}->wait_for_leader->sql(
		'SELECT count(*) FROM (SELECT token, max(token) OVER (ORDER BY n ROWS BETWEEN UNBOUNDED PRECEDING AND 1 PRECEDING) AS highest FROM journal) AS j WHERE token < highest');
}

# How many messages were worked for more than once.
sub done_twice { my ($self) = @_; return $self->{cluster}->wait_for_leader->sql('SELECT count(*) - count(DISTINCT id) FROM worked'); }

# Both of them must find something, or the tests above prove nothing: the same clients without the guard of the locks, and without that of the queue.
sub check_controls
{
	my ($self, $seconds) = @_;
	$self->start(seconds => $seconds, unguarded => 5, send => 2, careless => 4);
	$self->finish;
	cmp_ok($self->commits_out_of_order, '>', 0, 'control: without require_lock() commits come under a lock that another has');
	cmp_ok($self->done_twice, '>', 0, 'control: what does not depend on done() is done twice');
	$self->_drain;
	$self->{cluster}->wait_for_leader->sql('DELETE FROM journal; DELETE FROM worked; DELETE FROM sent; SET allow_system_table_mods = on; DELETE FROM quorum.message');
	$self->{acknowledged} = {};
	return;
}

sub check
{
	my ($self) = @_;
	my $node = $self->{cluster}->wait_for_leader;
	$self->_drain;
	is($self->commits_out_of_order, 0, 'no commit under a lock that another had by then');
	cmp_ok($node->sql('SELECT count(*) FROM journal'), '>=', $self->{acknowledged}{guarded} // 0, 'what was acknowledged under a lock is there');
	is($node->sql('SELECT count(*) FROM sent WHERE id NOT IN (SELECT id FROM worked)'), 0, 'no message was lost');
	is($self->done_twice, 0, 'none was done twice');
	is($node->sql('SELECT count(*) FROM worked WHERE id NOT IN (SELECT id FROM sent)'), 0, 'nor one whose sender did not commit');
	$self->{cluster}->wait_applied;
	$self->{cluster}->assert_same_digest($_) foreach qw(journal sent worked quorum.lease quorum.message);
	return;
}

1;
