
=head1 NAME

Lifecycle - a cluster that quorumctl has built, with a client that keeps writing

=head1 SYNOPSIS

  Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases');     # the databases "app" and "shop" have a table "ledger"
  my $writes = Lifecycle::write_to('shop', $n1, $n2, $n3);
  Lifecycle::assert_nothing_lost($writes, 'after a restart', $n1, $n2);

=cut

package Lifecycle;

use strict;
use warnings;

use IPC::Run;
use JSON::PP;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SteadyWrites;
use Test::More;

my $LEDGER = 'CREATE TABLE ledger (id int PRIMARY KEY); GRANT ALL ON ledger TO shop';

sub add_shop
{
	my ($first) = @_;
	$first->sql('CREATE DATABASE shop');
	$first->sql($LEDGER, 'shop');
	return;
}

sub prepare
{
	my ($first, %options) = @_;
	$first->create_server;
	$first->sql($_) foreach 'CREATE ROLE shop LOGIN PASSWORD $$shop$$', $LEDGER;
	add_shop($first) unless $options{one_database};
	return;
}

# Prepares the first machine, unless it is running.  Without --all-databases, shop can only come later.
sub init
{
	my ($first, $others, @options) = @_;
	my $one_database = !grep { $_ eq '--all-databases' } @options;
	prepare($first, one_database => $one_database) unless $first->postmaster;
	$first->ctl_is([ 'init', $first->as_node, '-d', 'app', '--restart', '--peers', join(',', map { $_->address } @$others), @options ],
		0, qr/is ready/, 'init on ' . $first->name);
	add_shop($first) if $one_database;
	$first->sql(q{SELECT quorum.set_login_rule('shop', 'host all shop 127.0.0.1/32 scram-sha-256')});
	return;
}

sub write_to
{
	my ($database, @machines) = @_;
	local $ENV{PGPASSWORD} = 'shop';
	my $writes = SteadyWrites->start(nodes => \@machines, database => $database, pause => 0.05,
		statement => 'INSERT INTO ledger VALUES ({id})');
	$writes->{database} = $database;
	$writes->wait_for_more;
	return $writes;
}

sub assert_nothing_lost
{
	my ($writes, $when, @machines) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$writes->wait_for_more if $writes->{process};
	my @ids = map { $_->{id} } $writes->acknowledged;
	foreach my $machine (@machines)
	{
		my %found = map { $_ => 1 } split(/\n/, $machine->sql('SELECT id FROM ledger', $writes->{database}));
		is(join(' ', grep { !$found{$_} } @ids), '', $machine->name . " has all acknowledged rows $when");
	}
	return;
}

# Runs [ machine, arguments ] at the same time, with --json, and returns the objects that they print.
sub at_once
{
	my (@commands) = @_;
	my @outputs = ('') x @commands;
	my @processes = map {
		my ($machine, @arguments) = @{ $commands[$_] };
		local %ENV = $machine->environment;
		IPC::Run::start([ $Machine::tool, @arguments, '--json' ], '<', '/dev/null', '>', \$outputs[$_], IPC::Run::timeout(300));
	} 0 .. $#commands;
	$_->finish foreach @processes;
	print @outputs;
	return map { decode_json($_) } @outputs;
}

# Kills the command as soon as its output matches, and returns that output.
sub kill_at
{
	my ($machine, $arguments, $step) = @_;
	local %ENV = $machine->environment;
	my $output = '';
	my $process = IPC::Run::start([ $Machine::tool, @$arguments ], '<', '/dev/null', '>&', \$output, IPC::Run::timeout(300));
	$process->pump while $output !~ $step && $process->pumpable;
	$process->signal('KILL');
	$process->finish;
	return $output;
}

# One test: the command announces a step that matches, and is killed there.
sub interrupt
{
	my ($machine, $arguments, $step) = @_;
	like(kill_at($machine, $arguments, $step), $step, "$arguments->[0] is killed at $step");
	return;
}

sub stop { my ($machine) = @_; return $machine->run_or_die(qw(pg_ctl -s -w -m fast stop -D), $machine->{data}); }

sub wait_for_health
{
	my ($machine, $members) = @_;
	QuorumCluster::wait_until("$members healthy members", sub {
		$machine->run($machine->psql('SELECT count(*), bool_or(is_leader) FROM quorum.nodes WHERE trouble IS NULL'))->{out} eq "$members|t\n" });
	return;
}

1;
