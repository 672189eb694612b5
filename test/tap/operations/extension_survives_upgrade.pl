# While a member still runs release 1.1, a statement that would drop its extension is refused.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 2, form => 0, extension => $released->extension);
my ($upgraded, $old) = $cluster->nodes;
$released->install($_) foreach $cluster->nodes;
$cluster->form;
$released->remove($upgraded);
$cluster->wait_applied;
$upgraded->sql('SELECT quorum.replicate_database()', timeout => 120);

my $reset = 'DROP SCHEMA public CASCADE; CREATE SCHEMA public';
is($upgraded->query($reset)->{sqlstate}, '2BP01', 'schema public stays during a rolling upgrade');

$released->remove($old);
QuorumCluster::wait_until('log format 4', sub { ($upgraded->status('log_format') || 0) >= 4 });
$cluster->wait_applied;
$upgraded->sql("$reset; CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)");
$cluster->wait_applied;
is($old->query('SELECT id FROM t')->{rows}, '1', 'and can be dropped afterwards');

$cluster->cleanup;
done_testing();
