# One of three regions runs under Patroni, whose callback is the script of docs/MARKED-TABLES.md.
# test/run/check-patroni installs Patroni and etcd.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use PatroniCluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Region;
use Test::More;

my ($n1, $n2) = Region::form(map { Region::server($_) } qw(n1 n2));
my $directory = PostgreSQL::Test::Utils::tempdir;
my ($script) = slurp_file('docs/MARKED-TABLES.md') =~ m{^(#!/bin/sh\n.*?)^```}ms or die 'the manual has no callback';
append_to_file("$directory/callback", $script =~ s{/etc/patroni}{$directory}r);
append_to_file("$directory/replace_node.sql", Region::call('replace_node', 'n3', $n1, $n2));
chmod(0700, "$directory/callback");

sub options_of
{
	my ($node) = @_;
	my $callback = sprintf('env PGHOST=%s PGPORT=%d %s/callback', $node->host, $node->port, $directory);
	return (callbacks => { on_start => $callback, on_role_change => $callback },
		parameters => { shared_preload_libraries => 'pg_quorum', 'quorum.election_timeout' => '3s' });
}

my $cluster = QuorumCluster->new(nodes => [], form => 0);
my $patroni = PatroniCluster->new($cluster, \&options_of, qw(a b c));
my $primary = $patroni->wait_until_healthy;
$primary->sql('CREATE DATABASE app', dbname => 'postgres');
$primary->sql('CREATE EXTENSION pg_quorum');
$primary->sql(Region::call('join', 'n3', $n1), timeout => 120);
$n1->sql(q{CREATE TABLE account (id serial PRIMARY KEY); SELECT quorum.replicate('account')});
$patroni->wait_for('the marked table', sub { $primary->query('TABLE account')->{ok} });
$primary->sql('CREATE TABLE invoice (account int REFERENCES account)');

my $writes = 0;

sub takes_over
{
	my ($node, $what) = @_;
	my $voters = sprintf(q{SELECT count(*), count(*) FILTER (WHERE node_name = 'n3' AND conninfo ~ 'port=%d\M')
		FROM quorum.nodes WHERE is_voter}, $node->port);
	$patroni->wait_for($node->name . ' to vote', sub { $n1->sql($voters) eq '3|1' && $node->query('TABLE account')->{ok} });
	$node->sql('INSERT INTO account DEFAULT VALUES; INSERT INTO invoice VALUES (lastval())');
	$writes++;
	is($n2->sql('SELECT count(*) FROM account') . ' ' . $node->sql('SELECT count(*) FROM invoice'), "$writes $writes",
		"$what, the region's primary votes, and no write is missing");
	return;
}

sub switch_over
{
	my ($to) = @_;
	my $from = $patroni->wait_until_healthy;
	system_or_bail('patronictl', '-c', $from->{patroni_file}, qw(switchover --force --candidate), $to->name);
	return;
}

takes_over($primary, 'after the join');

# Only the synchronous standby may take over.  Sooner or later it is a former primary.
my %has_been_primary = ($primary->name => 1);
my $is_return = 0;
until ($is_return)
{
	$patroni->wait_until_healthy;
	$primary = $patroni->synchronous_standby;
	$is_return = $has_been_primary{ $primary->name }++;
	switch_over($primary);
	takes_over($primary, $is_return ? 'after a switchover to a former primary' : 'after a switchover');
}

$patroni->wait_until_healthy;
my $successor = $patroni->synchronous_standby;
$patroni->kill_machine($primary);
takes_over($successor, 'after a failover');

$patroni->start($primary);
$patroni->wait_until_healthy;
is($primary->sql('SELECT pg_is_in_recovery()'), 't', 'the old primary returns as a standby');
takes_over($successor, 'beside it');

done_testing();
