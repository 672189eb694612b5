# Tier: extra
# Replacing a server's rows gives no local row to somebody else: when marking, after downtime, and in a join or rejoin.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use Manual;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "quorum.check_interval = 0\n");
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my $page = Manual->new('docs/MARKED-TABLES.md', 'referenced_rows');
my $stale = q{SET quorum.read_consistency = 'local';};
my $owners = q{SELECT string_agg(name, ' ' ORDER BY name) FROM api_key JOIN users ON id = owner};
my $problem = q{SELECT detail FROM quorum.problems WHERE node_name = 'n3' AND problem = 'copy_differs'};
my $reassigned = qr/Table public\.api_key references 1 row of public\.users that would get other values/;

sub overwrite
{
	my ($tables) = @_;
	return "SELECT quorum.replicate_tables('{$tables}', overwrite => true)";
}

sub n3_waits
{
	my ($name) = @_;
	QuorumCluster::wait_until('the problem to be reported', sub { $n3->sql($problem) ne '' });
	like($n3->sql($problem), $reassigned, $name);
	return;
}

sub n3_resumes
{
	my ($expected, $name) = @_;
	QuorumCluster::wait_until('n3 to resume', sub { $n3->sql($problem) eq '' && $n3->query($owners)->{ok} });
	$cluster->wait_applied;
	is($n3->sql($owners), $expected, $name);
	return;
}

# ---- kinds of keys
$_->sql(<<'SQL') foreach $n1, $n2;
CREATE TYPE shade AS ENUM ('red');
CREATE TABLE "Odd" (shade shade, "No" numeric, mail text, PRIMARY KEY (shade, "No"));
CREATE UNIQUE INDEX ON "Odd" (lower(mail));
CREATE TABLE price (id bigint PRIMARY KEY, code text, cents int, UNIQUE (code) INCLUDE (cents));
INSERT INTO price SELECT g, g, 10 FROM generate_series(1, 4) AS g;
CREATE TABLE offer (price int PRIMARY KEY REFERENCES price);
INSERT INTO offer VALUES (4);
SQL
$n1->sql(<<'SQL');
INSERT INTO "Odd" VALUES ('red', 1.0, 'admin');
UPDATE price SET cents = 20 WHERE id = 2;
DELETE FROM price WHERE id = 3;
UPDATE price SET code = 'other' WHERE id = 4;
SQL
$n2->sql(<<'SQL');
INSERT INTO "Odd" VALUES ('red', 1.00, 'guest');
CREATE TABLE parts (n int, s shade, FOREIGN KEY (n, s) REFERENCES "Odd" ("No", shade)) PARTITION BY LIST (n);
CREATE TABLE part PARTITION OF parts DEFAULT;
INSERT INTO parts VALUES (1, 'red');
CREATE TABLE sale (code varchar COLLATE "C" REFERENCES price (code));
INSERT INTO sale VALUES (1), (2), (2), (3), (NULL);
SQL
$n3->sql(q{CREATE TYPE shade AS ENUM ('red')});
$n1->refuses('a key that is spelled differently, an expression, and partitions', overwrite(q{"\"Odd\""}),
	'55000', qr/node "n2": Table public\.parts references 1 row of public\."Odd"/);
$n1->refuses('a table that stays local counts', overwrite('price'), '55000', qr/public\.offer references 1 row/);

$n1->refuses('so does any other change, or a deletion', overwrite('price, offer'), '55000',
	qr/node "n2": Table public\.sale references 2 rows of public\.price that would get other values, or be deleted/);
$n2->sql(q{DELETE FROM sale WHERE code IN ('2', '3')});

my $marking = WaitingSession->new($n1);
$marking->run('BEGIN; SET LOCAL client_min_messages = error;' . overwrite('price, offer'));
$n2->refuses('no new reference arises during the marking', q{SET lock_timeout = 100; INSERT INTO sale VALUES (4)},
	'55P03', qr/lock timeout/);
$marking->run('ROLLBACK');
$n1->sql(overwrite('price, offer'), timeout => 120);
$cluster->all_show('SELECT sum(cents) FROM price', 40, 'rows that nothing references are replaced');

$n1->sql(q{SELECT quorum.unreplicate('offer'); SELECT quorum.unreplicate('price'); UPDATE price SET cents = 20 WHERE id = 1});
$cluster->wait_applied;
like($n1->query(overwrite('price, offer'), timeout => 120)->{stderr},
	qr/WARNING: [^\n]*node "n2".*Table public\.sale references 1 row of public\.price that the cluster's rows change/s,
	'a copy that unreplicate() has left has the same rows, whatever their values');
$cluster->all_show('SELECT sum(cents) FROM price', 50, 'so they are replaced');

# ---- a server that is asked.  The table has no second unique key.
my $users = 'CREATE TABLE users (id int PRIMARY KEY, name text); CREATE TABLE api_key (owner int REFERENCES users);';
my $mark_users = "BEGIN; $users INSERT INTO users VALUES (1, 'admin'), (2, 'visitor');" . overwrite('users') . '; COMMIT';
$_->sql($users) foreach $n2, $n3;
$n2->sql(q{INSERT INTO users VALUES (1, 'guest'); INSERT INTO api_key VALUES (1)});
$n3->sql(q{INSERT INTO users VALUES (1, 'visitor'); INSERT INTO api_key VALUES (1)});
$cluster->switch_over($n1);
$n3->stop;
$n1->refuses('overwrite does not reassign a row', $mark_users, '55000', qr/node "n2": $reassigned.*Renumber/s);
$n1->sql($users);
my $commands = $page->block(qr/renumbered/) =~ s/-h 10\.0\.0\.(\d)/'-d "' . $cluster->node("n$1")->connstr('postgres') . '"'/ger;
ok(IPC::Run::run([ 'sh', '-ec', $commands ], '>', \my $output), q{the manual's commands renumber the rows});
is($n1->sql('TABLE users'), '1000001|guest', 'and copy them');
$n1->sql($mark_users =~ s/BEGIN;/BEGIN; DROP TABLE users, api_key;/r =~ s/\(2, 'visitor'\)/$&, (1000001, 'guest')/r, timeout => 120);
$cluster->wait_applied;
is($n2->sql($owners), 'guest', 'then the local row keeps its owner');

# ---- a server that was down
$n3->start;
n3_waits('a server that was down stops');
$n3->refuses('a resync does not get past that', 'SELECT quorum.resync()', '55000', $reassigned);
is($n3->sql("$stale $owners"), 'visitor', 'its rows are unchanged');
$n3->sql("$stale WITH renumbered AS (UPDATE users SET id = 2) UPDATE api_key SET owner = 2");
n3_resumes('visitor', 'it resumes once they are renumbered');

# ---- a rejoin of a copy that is only old
my $arguments = q{'n3', '} . $n3->peer_conninfo . q{', via => '} . $n1->peer_conninfo(user => 'quorum_operator') . q{'};
$n3->stop;
$n1->sql(q{SELECT quorum.remove_node('n3')}, timeout => 120);
$n1->sql(q{UPDATE users SET name = 'renamed' WHERE id = 2});
$n3->start;
$n3->refuses('a rejoin, because the UPDATE that it has missed looks like a reused key', "CALL quorum.rejoin_cluster($arguments)",
	'55000', qr/may have been deleted and replaced.*HINT: .*keep_references => true/s);
$n3->sql('SELECT quorum.resync(keep_references => true)', timeout => 120);
ok($n1->poll_query_until('postgres', q{SELECT is_voter AND NOT joining AND last_error IS NULL FROM quorum.nodes WHERE node_name = 'n3'}),
	q{the operator's word completes it});
n3_resumes('renamed', 'with the references');

# ---- a join of a server with rows of its own
$n3->sql('SELECT quorum.leave_cluster()', timeout => 120);
$n3->sql(q{INSERT INTO users VALUES (3, 'own'); INSERT INTO api_key VALUES (3)});
$n1->sql(q{INSERT INTO users VALUES (3, 'root')});

# The call waits while the node tries again.  Returns its messages, once the remedy has let it finish.
sub joins_after
{
	my ($call, $remedy, $name) = @_;
	my $join = IPC::Run::start([ 'psql', '-X', '-c', $call, $n3->connstr('postgres') ], '>', \my $result, '2>', \my $messages);
	n3_waits($name);
	$n3->sql("$stale $remedy");
	$join->finish;
	n3_resumes('renamed', 'and then goes on');
	return $messages;
}
like(
	joins_after("SELECT quorum.join_cluster($arguments, overwrite => true)",
		'WITH renumbered AS (UPDATE users SET id = 30 WHERE id = 3) UPDATE api_key SET owner = 30 WHERE owner = 3', 'a join waits'),
	qr/WARNING: [^\n]*node "n3".*Table public\.api_key references 1 row of public\.users that the cluster's rows change/s,
	'with a warning of the deleted row');

# ---- a join of a server that has left, and has only missed an UPDATE
$n3->sql('SELECT quorum.leave_cluster()', timeout => 120);
$n3->sql(q{UPDATE users SET name = 'former name' WHERE id = 2});
joins_after("SELECT quorum.join_cluster($arguments, overwrite => true)",
	'SELECT quorum.resync(keep_references => true)', 'a join waits for keep_references');

# ---- a rejoin after a recovery that has lost a row and a migration
$cluster->switch_over($n3);
$n1->stop;
$n3->sql(q{INSERT INTO users VALUES (4, 'lost'); INSERT INTO api_key VALUES (4)});
$n3->sql('ALTER TABLE users ADD note text', timeout => 120);
$_->stop foreach $n2, $n3;
$n1->start;
QuorumCluster::wait_until('the recovery', sub { $n1->query('SELECT quorum.force_new_cluster(accept_data_loss => true)')->{ok} });
QuorumCluster::wait_until('a write', sub { $n1->query(q{INSERT INTO users VALUES (4, 'boss')})->{ok} });
$n3->start;
joins_after("CALL quorum.rejoin_cluster($arguments)",
	q{SET quorum.ddl = 'local';
	WITH renumbered AS (UPDATE users SET id = 40 WHERE id = 4) UPDATE api_key SET owner = 40 WHERE owner = 4},
	'a rejoin after a recovery waits');
my $aside = $n3->sql(q{SELECT 'set_aside_' || 'users'::regclass::oid});
my @saved = split /\n/, $n3->sql("SELECT oid::regclass FROM pg_class WHERE relnamespace = '$aside'::regnamespace ORDER BY pg_class.oid");
is($n3->sql("SELECT id FROM $saved[-1] WHERE name = 'lost'"), 40, 'and sets aside the row that the recovery has lost');

$page->assert_all_used;
done_testing();
