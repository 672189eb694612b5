# Renamed labels of an enum keep their meaning: a row with the old label does not commit afterwards, and a
# resync replays the renames that its node has missed.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = 10s\nquorum.lock_grace_period = 100ms");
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

# ---- a resync
$_->sql(q{CREATE TYPE tier AS ENUM ('free', 'pro'); CREATE TYPE side AS ENUM ('left', 'right');
	CREATE TABLE contract AS SELECT 'pro'::tier AS t, 'left'::side AS s, 'sad'::mood AS m}) foreach $cluster->nodes;
$leader->sql(q{CREATE TABLE plan (id int PRIMARY KEY, t tier, s side, obsolete int); INSERT INTO plan VALUES (1, 'pro', 'left');
	SELECT quorum.replicate('plan')});
my $swap = q{ALTER TYPE side RENAME VALUE 'left' TO 'x'; ALTER TYPE side RENAME VALUE 'right' TO 'left';
	ALTER TYPE side RENAME VALUE 'x' TO 'right'};
$leader->sql($swap);
$cluster->wait_applied;

# A copy with other rows stops the node's apply, so it misses all that follows.
$follower->sql('CREATE TABLE blocker (id int PRIMARY KEY); INSERT INTO blocker VALUES (1)');
$follower->stop;
$leader->sql($_)
  foreach q{BEGIN; CREATE TABLE blocker (id int PRIMARY KEY); INSERT INTO blocker VALUES (2); SELECT quorum.replicate('blocker'); COMMIT},
  q{ALTER TABLE plan ALTER t SET DEFAULT 'pro'}, q{ALTER TYPE tier RENAME VALUE 'pro' TO 'legacy'},
  q{ALTER TYPE tier ADD VALUE 'pro'}, q{ALTER TYPE tier ADD VALUE 'trial' BEFORE 'free'},
  q{ALTER TYPE tier RENAME VALUE 'trial' TO 'demo'}, q{ALTER TABLE plan ADD next tier DEFAULT 'pro'},
  q{INSERT INTO plan VALUES (2, 'pro', 'left', 0, 'demo')}, $swap,
  q{ALTER TYPE mood RENAME VALUE 'sad' TO 'calm'}, q{SELECT quorum.unreplicate('person')}, 'ALTER TABLE plan DROP obsolete';
$follower->start;
QuorumCluster::wait_until('the node to stop', sub { $leader->sql(q{SELECT 1 FROM quorum.problems WHERE problem = 'copy_differs'}) });

# The first attempt fails after it has added the labels.
$follower->sql(q{CREATE VIEW in_the_way AS SELECT obsolete FROM plan});
$follower->refuses('a local view blocks the resync', 'SELECT quorum.resync()', '2BP01', qr/in_the_way/);
is($follower->sql('TABLE contract'), 'pro|right|sad', 'which has renamed nothing then');
$follower->sql('DROP VIEW in_the_way');
$follower->sql('SELECT quorum.resync()', timeout => 60);
$cluster->all_show('TABLE contract', 'legacy|left|calm', 'local rows follow reused and exchanged names');
$cluster->all_show('SELECT enum_range(NULL::tier)', '{demo,free,legacy,pro}', 'the new labels are in their places');
$cluster->all_show('TABLE plan ORDER BY id', "1|legacy|left|pro\n2|pro|right|demo", 'the marked rows agree');
$cluster->all_show(q{SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = 'plan'::regclass ORDER BY adnum},
	"'legacy'::tier\n'pro'::tier", 'a missed statement means the label of its time');

done_testing();
