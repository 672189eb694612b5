# Tier: extra
# A resync skips part of the log.  If a key may have been deleted and reused in it, the local rows that reference the key
# wait for the operator (P27).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "quorum.log_keep_size = '16MB'\nquorum.log_retention_size = '32MB'\n");
my $leader = $cluster->wait_for_leader;
my ($other, $away) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE users (name text PRIMARY KEY, person text);
	CREATE TABLE plan (id int PRIMARY KEY, code text UNIQUE, price int);
	CREATE TABLE team (name text PRIMARY KEY, founder text, active bool); INSERT INTO team VALUES ('red', 'old', true);
	CREATE TABLE filler (id int PRIMARY KEY, t text); ALTER TABLE filler ALTER t SET STORAGE EXTERNAL;
	INSERT INTO users SELECT unnest('{ada, bob, cy, dee, eve}'::text[]), 'old'; INSERT INTO plan VALUES (1, 'free', 0), (2, NULL, 0);
	SELECT quorum.replicate_tables('{users, plan, team, filler}')});
$cluster->wait_applied;
$away->sql(q{
	CREATE TABLE account (plan int REFERENCES plan); INSERT INTO account VALUES (1), (2);
	CREATE TABLE wiki (team text REFERENCES team ON DELETE CASCADE); INSERT INTO wiki VALUES ('red');
	CREATE TABLE api_key (owner text REFERENCES users ON DELETE CASCADE); INSERT INTO api_key SELECT name FROM users;
	SET session_replication_role = replica; INSERT INTO api_key VALUES ('orphan')});

my $needed = $leader->sql('SELECT chosen_index FROM quorum.status');
$away->stop;
$leader->sql(q{
	DELETE FROM users WHERE name IN ('ada', 'bob'); INSERT INTO users VALUES ('ada', 'new'), ('orphan', 'new');
	UPDATE users SET person = 'renamed' WHERE name = 'cy'; UPDATE plan SET price = 5;
	DELETE FROM team; INSERT INTO team VALUES ('red', 'new', true)});
$leader->sql('ALTER TABLE team DROP founder', timeout => 120);
QuorumCluster::wait_until('the log to be compacted', sub {
	$leader->sql(q{INSERT INTO filler SELECT generate_series(1, 4), repeat('x', 1000000); DELETE FROM filler});
	return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $needed + 1 } $leader, $other;
}, 120);

# They could still send the entries that they have in memory.
$_->restart foreach $leader, $other;
$cluster->wait_for_leader;
$away->start;

my $PROBLEM = q{SELECT problem FROM quorum.problems WHERE detail ~ 'api_key|wiki|account' AND problem = };
ok($away->poll_query_until('postgres', "$PROBLEM 'local_object_blocks'", 'local_object_blocks'), 'the node waits, and says so');
is($away->sql(q{SET quorum.read_consistency = local; SELECT count(*) FROM users WHERE person = 'new'}), 0, 'with its old rows');
my ($shown) = slurp_file($away->logfile) =~ /"api_key_owner_fkey" whose rows have changed: 3, among them (.*)\./;
is(join(' ', sort split /, /, $shown), '(ada) (cy) (orphan)',
	'its log names the keys whose rows have changed or appeared, but none that is gone');
like(slurp_file($away->logfile), qr/"wiki_team_fkey" whose rows have changed: 1, among them \(red\)/,
	'and those of another table, whose rows differed only in a column that is dropped');
$away->refuses('a plain request', 'SELECT quorum.resync()', '23503', qr/keep_references => true/);
like(slurp_file($away->logfile), qr/"account_plan_fkey" whose rows have changed: 1, among them \(2\)/,
	'a second unique key shows that a changed row is the same, unless it is null');

$away->sql(q{DELETE FROM api_key WHERE owner IN ('ada', 'orphan'); DELETE FROM wiki});
$away->sql('SELECT quorum.resync(keep_references => true)');
$cluster->wait_applied;
is($away->sql(q{SELECT string_agg(concat_ws(' ', owner, person), ', ' ORDER BY owner) FROM api_key LEFT JOIN users ON name = owner}),
	'bob, cy renamed, dee old, eve old', "the operator's word lets it go on, and it deletes no local row");

# The leader's last report of the node may be from before the resync.  That has an orphan too, and counts as absent.
QuorumCluster::wait_until('the leader to see the node again', sub {
	$leader->sql('SELECT bool_and(role IS NOT NULL AND trouble IS NULL AND last_error IS NULL) FROM quorum.nodes') eq 't' });
ok($leader->poll_query_until('postgres', "$PROBLEM 'orphaned_rows'", 'orphaned_rows'), 'the orphans are reported');
$leader->refuses('their key', q{INSERT INTO users VALUES ('bob', 'new')}, '23503', qr/orphaned rows/);

done_testing();
