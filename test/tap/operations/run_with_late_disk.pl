# Tier: extra
# P23: "quorumctl run" has found an empty data directory, and the data appears in it later.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Service qw(launch halt output says wait_ready writer cluster_id);
use Test::More;

my @nodes = my ($n1, $n2, $n3) = Service::machines(qw(n1 n2 n3));
$_->{options} = [ '--set', 'fsync=off', '--set', 'listen_addresses=127.0.0.1' ] foreach @nodes;

sub identifier { my ($node) = @_; return $node->sql('SELECT system_identifier FROM pg_control_system()'); }
sub unmount { my ($node) = @_; return $node->run_or_die('mv', $node->{data}, "$node->{home}/disk"); }

# As with a mount, the path leads to another directory afterwards.
sub mount { my ($node) = @_; return $node->run_or_die('mv', '-T', "$node->{home}/disk", $node->{data}); }

launch($_) foreach @nodes;
wait_ready(@nodes);
writer()->sql('CREATE TABLE orders AS SELECT 7');
$_->sql('SELECT quorum.wait_for(' . writer()->sql('SELECT chosen_index FROM quorum.status') . ')') foreach $n2, $n3;
my @before = (cluster_id($n1), map { identifier($_) } $n2, $n3);

# ---- Two disks come late, and the first node's never does.

halt('INT', @nodes);
unmount($_) foreach @nodes;
launch($_) foreach $n2, $n3;
says($_, qr/has no data/, $_->name . ' waits with an empty directory') foreach $n2, $n3;
mount($n2);
kill('STOP', $n3->{pid});
$n3->run_or_die('cp', '-aT', "$n3->{home}/disk", $n3->{data});
kill('CONT', $n3->{pid});
launch($n1);
wait_ready(@nodes);
unlike(output($n1), qr/^create the cluster/m, 'neither answers any more that it has no data');
is_deeply([ cluster_id($n1), map { identifier($_) } $n2, $n3 ], \@before, 'both keep their files, and n1 joins them');
is($_->sql('TABLE orders'), 7, $_->name . ' has the row') foreach @nodes;

# ---- The disk comes after the decision to create a cluster, while initdb runs.

halt('INT', @nodes);
$_->run_or_die('rm', '-rf', "$_->{home}/disk") foreach @nodes;
unmount($_) foreach @nodes;
my $initdb = "$n1->{home}/initdb";
append_to_file($initdb, "#!/bin/sh\nmv $n1->{data} $n1->{home}/hidden && mv $n1->{home}/disk $n1->{data} && initdb --no-sync\n");
chmod(0700, $initdb);
launch($_) foreach $n2, $n3;
launch($n1, '--initdb', $initdb);
says($n1, qr/^create a data directory.*^run the server/ms, 'n1 starts the member that has appeared');
mount($_) foreach $n2, $n3;
wait_ready(@nodes);
is(cluster_id($n1) . ' ' . $n1->sql('TABLE orders'), "$before[0] 7", 'the old cluster goes on');
is_deeply([ glob("$n1->{data}/quorumctl.*") ], [], 'and the new data is discarded');

done_testing();
