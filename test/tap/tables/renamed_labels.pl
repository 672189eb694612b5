# A row with the old label of an enum must not commit after another node has renamed the label.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.election_timeout = 10s\nquorum.lock_grace_period = 100ms");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$_->sql(q{CREATE TYPE mood AS ENUM ('sad', 'ok')}) foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood); SELECT quorum.replicate('person')});
$cluster->wait_applied;

my $writer = WireClient->new($follower);
is($writer->query(q{BEGIN; INSERT INTO person VALUES (1, 'sad')}), '00000 T', 'a node writes a label');
$leader->sql(q{ALTER TYPE mood RENAME VALUE 'sad' TO 'blue'; ALTER TYPE mood RENAME VALUE 'ok' TO 'sad'});
$cluster->wait_applied;
is($writer->query('COMMIT'), '40001 I', 'its COMMIT fails after the rename');
is($writer->query(q{INSERT INTO person VALUES (2, 'blue')}), '00000 I', 'the new label works');
$cluster->all_show('TABLE person', '2|blue', 'no node has a row whose label means something else');

done_testing();
