# Tier: long
# A suspension survives crashes.  A server that has missed the resumption waits for its upgrade, also in a resync.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables',
	conf => "quorum.check_interval = 0\nquorum.log_keep_size = 16MB\nquorum.log_retention_size = 32MB\n");
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my $local = q{SET quorum.ddl = 'local';};
my ($resume, $overwrite) = map { "SELECT quorum.resume_tables($_)" } '', 'overwrite => true';
my $prices = 'SELECT sum(price) FROM plan';
my $state = q{SELECT state FROM quorum.tables WHERE table_name = 'plan'};

sub problem_of_n3
{
	my ($problem) = @_;
	return $n3->sql(qq{SELECT detail FROM quorum.problems WHERE node_name = 'n3' AND problem = '$problem'});
}

sub n3_waits
{
	my ($name) = @_;
	QuorumCluster::wait_until('n3 to ask for its upgrade', sub { problem_of_n3('not_upgraded') ne '' });
	return is($n3->sql($state), 'suspended', $name);
}

sub n3_continues
{
	my ($sum, $name) = @_;
	is($n3->query($resume, timeout => 120)->{sqlstate}, '', 'a call on the late node ends its wait');
	is($n3->sql($state), 'active', 'and returns when its tables are shared');
	QuorumCluster::wait_until('the problem to end', sub { problem_of_n3('not_upgraded') eq '' });
	$cluster->wait_applied;
	$cluster->all_show($prices, $sum, $name);
	is($n3->sql('SELECT count(*) FROM invoice JOIN plan ON id = plan'), 1, 'its local row still has its plan');
	return;
}

sub lose_n3
{
	$n3->kill9(all => 1);
	return $cluster->wait_for_leader(not => $n3);
}

sub upgrade_without_n3
{
	my ($sql, $call) = @_;
	$n1->sql('UPDATE plan SET price = price + 1; SELECT quorum.suspend_tables()');
	$cluster->wait_applied;
	$_->sql("$local $sql") foreach $n1, $n2;
	$n2->sql($call);
	return $cluster->wait_applied;
}

# Writes until no running node has the log after that index.
sub compact_log
{
	my ($index) = @_;
	$n1->sql(q{BEGIN; CREATE TABLE ballast (id int PRIMARY KEY, filler text); ALTER TABLE ballast ALTER filler SET STORAGE EXTERNAL;
		INSERT INTO ballast VALUES (1); SELECT quorum.replicate('ballast'); COMMIT});
	QuorumCluster::wait_until('the log to be compacted', sub {
		$n1->sql('UPDATE ballast SET filler = repeat(md5(random()::text), 60000)', timeout => 60);
		return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $index } $n1, $n2;
	}, 180);
	$n1->sql('TRUNCATE ballast; DROP TABLE ballast CASCADE');
	$_->restart foreach $n1, $n2;    # they could still send the entries that they have in memory
	return $cluster->wait_for_leader;
}

$_->sql('CREATE TABLE plan (id serial PRIMARY KEY, price int, name text NOT NULL UNIQUE); CREATE TABLE invoice (plan int REFERENCES plan)') foreach $cluster->nodes;
$n1->sql(q{INSERT INTO plan (price, name) VALUES (4, 'basic'); SELECT quorum.replicate('plan')});
$cluster->wait_applied;
$n3->sql('INSERT INTO invoice VALUES (1)');

# ---- crashes
$n1->sql('SELECT quorum.suspend_tables()');
$cluster->wait_applied;
$_->kill9(all => 1) foreach $cluster->nodes;
$_->start foreach $cluster->nodes;
$cluster->wait_for_leader;
is($_->sqlstate('DELETE FROM plan'), '25006', 'the suspension survives a crash of ' . $_->name) foreach $cluster->nodes;
QuorumCluster::wait_until('the problem to be reported', sub { problem_of_n3('tables_suspended') ne '' });
is(problem_of_n3('tables_suspended'), 'public.plan', 'quorum.problems shows it');
$n3->sql('SELECT quorum.resume_tables()');
$cluster->wait_applied;

# ---- from the log
my $cents = 'UPDATE plan SET price = price * 100';
lose_n3();
upgrade_without_n3($cents, $overwrite);
$n3->start;
n3_waits('overwrite does not skip a migration of rows');
$n1->sql('UPDATE plan SET price = price');
is($n3->sqlstate($_), '25006', "$_ does not use rows that may have changed since the resumption")
  foreach $prices, 'COPY plan TO STDOUT', 'INSERT INTO invoice VALUES (1)';
is($n3->sql("SET quorum.read_consistency = 'local'; $prices"), 5, 'unless the session allows that');
$n3->sql('CREATE ROLE stranger; GRANT EXECUTE ON FUNCTION quorum.resume_tables TO stranger');
$n3->refuses('only an owner ends the wait', "SET ROLE stranger; $resume", '42501', qr/must be owner/);
$n3->sql("$local $cents");
n3_continues(500, 'it has run once');

my $add = q{CREATE TYPE tier AS ENUM ('free'); ALTER TABLE plan ADD tier tier, ADD token uuid UNIQUE DEFAULT gen_random_uuid()};
my $double = 'UPDATE plan SET price = price * 2';
lose_n3();
upgrade_without_n3($add, $overwrite);
upgrade_without_n3('ALTER TABLE plan ADD note text', $resume);
upgrade_without_n3($double, $resume);
$n3->start;
n3_waits('a node that has missed three upgrades waits');
$n3->refuses('a call before the upgrade fails', $resume, '55000', qr/not upgraded yet.*tier/s);
$n3->sql("$local $add");
$n3->refuses('also after the first of them', $resume, '55000', qr/not upgraded yet.*note/s);
$n3->sql("$local ALTER TABLE plan ADD note text");
$n3->sql("$local $double");
n3_continues(1006, 'the early calls have left nothing, so the last migration has stayed local');

lose_n3();
upgrade_without_n3('UPDATE plan SET price = price - 5', $resume);
$n1->sql('SELECT quorum.suspend_tables()');
$n3->start;
n3_waits('without overwrite a node waits too');
$n3->sql("$local UPDATE plan SET price = 7");
$n3->refuses('it does not return during the next suspension', $resume, '55000', qr/suspended tables again/);
$n1->sql($resume);
$cluster->wait_applied($n1, $n2);
n3_continues(1002, "it takes the cluster's rows");
my $aside = $n3->sql(q{SELECT oid::regclass FROM pg_class
	WHERE relnamespace = ('set_aside_' || 'plan'::regclass::oid)::regnamespace ORDER BY pg_class.oid DESC LIMIT 1});
is($n3->sql("SELECT DISTINCT price FROM $aside"), 7, 'and sets its own aside');

# ---- a table that the upgrade has not written is just an older copy
$n1->sql(q{BEGIN; CREATE TABLE account (name text PRIMARY KEY, born int); INSERT INTO account VALUES ('ada', 1815), ('bob', 1);
	SELECT quorum.replicate('account'); COMMIT});
$cluster->wait_applied;
$n3->sql(q{CREATE TABLE letter (account text REFERENCES account); INSERT INTO letter VALUES ('ada')});
my $keep = 'SELECT quorum.resync(keep_references => true)';
lose_n3();
upgrade_without_n3('UPDATE plan SET price = price - 1', $resume);
$n1->sql($_) foreach 'DELETE FROM account', q{INSERT INTO account VALUES ('ada', 2000)};
$n3->start;
n3_waits('a node has missed the reuse of a key');
$n3->refuses('keeping references does not confirm an upgrade', $keep, '55000', qr/not upgraded yet/);
$n3->sql("$local UPDATE plan SET price = price - 1");
$n3->refuses('its local row does not pass to the new one', $resume, '23503', qr/letter.*keep_references/);
is($n3->query($keep, timeout => 120)->{sqlstate}, '', 'unless the operator says so');
$cluster->all_show('TABLE account', 'ada|2000', 'it has the present rows');
is($n3->sql(q{SELECT to_regnamespace('set_aside_' || 'account'::regclass::oid)}), '', 'and has saved no older ones');

# ---- and so is one that it has written
my $older = 'UPDATE account SET born = born - 1';
lose_n3();
upgrade_without_n3($older, $resume);
$n3->start;
n3_waits('a node has missed an upgrade of referenced rows');
$n3->sql("$local $older");
is($n3->query($resume, timeout => 120)->{sqlstate}, '', 'its own upgrade makes them equal');
lose_n3();
upgrade_without_n3($older, $resume);
$n1->sql($_) foreach 'DELETE FROM account', q{INSERT INTO account VALUES ('ada', 2020)};
$n3->start;
n3_waits('a node has missed such an upgrade and the reuse of a key');
$n3->sql("$local $older");
$n3->refuses('its local row does not pass to the new one', $resume, '23503', qr/letter.*keep_references/);
is($n3->query($keep, timeout => 120)->{sqlstate}, '', 'unless the operator says so');
$cluster->all_show('TABLE account', 'ada|2020', 'it has the present rows');
$n3->sql('DROP TABLE letter');
$n1->sql('TRUNCATE account; DROP TABLE account CASCADE');
$cluster->wait_applied;

# ---- but the values of a new column are the node's own
my $generate = 'ALTER TABLE plan ADD code uuid DEFAULT gen_random_uuid()';
lose_n3();
upgrade_without_n3($generate, $overwrite);
$n3->start;
n3_waits('a node has missed a column');
my $code = $n3->sql("$local $generate; SELECT code FROM plan");
$n3->sql($resume, timeout => 120);
$aside = $n3->sql(q{SELECT attrelid::regclass FROM pg_attribute WHERE attname = 'code' AND attrelid::regclass::text ^@ 'set_aside'});
is($n3->sql("SELECT code FROM $aside"), $code, 'the values that it has generated are set aside');

# ---- shared migrations have followed the resumption
$n3->sql('CREATE VIEW tariff AS SELECT price FROM plan');
lose_n3();
upgrade_without_n3('UPDATE plan SET price = price - 1', $resume);
$n1->sql('ALTER TABLE plan RENAME price TO cents; ALTER TABLE plan RENAME TO offer; UPDATE offer SET cents = 3');
$n3->start;
n3_waits('a node waits although the table has another name by now');
$n3->sql("$local UPDATE plan SET price = price - 1");
$n3->sql($resume, timeout => 120);
is($n3->sql('TABLE tariff'), 3, 'its local view follows both renames');
$n1->sql('ALTER TABLE offer RENAME TO plan; ALTER TABLE plan RENAME cents TO price; UPDATE plan SET price = 1002');
$cluster->wait_applied;

# ---- by a resync
my $rename = 'ALTER TABLE plan RENAME token TO secret; UPDATE plan SET price = price * 10';
lose_n3();
compact_log(upgrade_without_n3($rename, $resume));
my $log_start = -s $n3->logfile;
$n3->start;
n3_waits('a resync waits too');
$n3->sql("$local $rename");
n3_continues(10_030, 'and then brings the rows that the node has missed');
like(slurp_file($n3->logfile, $log_start), qr/The log is held from index/, 'the log was gone');

# ---- a resync during the suspension
sub resync_n3_after
{
	my (@statements) = @_;
	lose_n3();
	$n1->sql($_) foreach @statements;
	compact_log($cluster->wait_applied);
	$n3->start;
	$cluster->wait_applied;

	# The consensus worker restarts after a resync.  The call fails in any case, or is rolled back.
	return QuorumCluster::wait_until('n3 to have a quorum', sub { $n3->sqlstate("BEGIN; $resume; ROLLBACK") ne '25006' });
}

resync_n3_after('UPDATE plan SET price = 1', 'SELECT quorum.suspend_tables()');
$n3->refuses("$_ does not use rows that lack a commit", $_, '25006', qr/stale/)
  foreach $prices, 'COPY plan TO STDOUT', 'INSERT INTO invoice VALUES (1)';
is($n3->sql("SET quorum.read_consistency = 'local'; $prices"), 10_030, 'unless the session allows that');
$n3->refuses("they do not replace the other nodes' rows", "BEGIN; $overwrite; ROLLBACK", '55000', qr/stale/);
$_->sql("$local $double") foreach $cluster->nodes;
$n1->sql($overwrite);
$cluster->all_show($prices, 2, 'the resumption brings the missing commit');

resync_n3_after('UPDATE plan SET price = 3', 'SELECT quorum.suspend_tables()');
$n3->sql("$local CREATE TABLE next AS TABLE plan; ALTER TABLE plan RENAME TO old; ALTER TABLE next RENAME TO plan");
$n3->refuses('a table that has taken the name is stale too', $prices, '25006', qr/stale/);
$n3->sql("$local DROP TABLE plan; ALTER TABLE old RENAME TO plan");
$_->sql("$local UPDATE plan SET price = price + 1") foreach $cluster->nodes;
$n1->sql($overwrite);
$cluster->all_show($prices, 4, 'until the resumption');

# ---- rejoining and leaving
my $arguments = sprintf(q{'n3', '%s', via => '%s'}, $n3->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator'));
my $join = "SELECT quorum.join_cluster($arguments, overwrite => true)";
my $rejoin = "CALL quorum.rejoin_cluster($arguments)";
lose_n3();
$n1->sql(q{SELECT quorum.remove_node('n3')});
$n1->sql('SELECT quorum.suspend_tables()');
$cluster->wait_applied;
$_->sql("$local $double") foreach $n1, $n2;
$n1->sql($resume);
$n3->start;
$n3->refuses('a rejoin does not skip an upgrade that the node has missed', $rejoin, '55000', qr/suspended.*leave_cluster/s);
$n3->sql('SELECT quorum.leave_cluster(force => true)');
$n3->refuses('nor does a join', $join, '55000', qr/latest upgrade of table public\.plan.*resume_tables/s);
$n3->sql("$local $double; $resume");
$n3->sql($join, timeout => 120);
$cluster->all_show($prices, 8, 'it joins after its upgrade');

$n3->sql('CREATE VIEW secrets AS SELECT secret FROM plan');
lose_n3();
$n1->sql(q{SELECT quorum.remove_node('n3')});
$n1->sql('ALTER TABLE plan DROP secret');
$n3->start;
my $session = WaitingSession->new($n3);
$session->send($rejoin);
my $last_error = 'SELECT last_error FROM quorum.status';
QuorumCluster::wait_until('the view to block the rejoin', sub { $n3->sql($last_error) =~ /secrets/ });
$n1->sql($_) foreach 'SELECT quorum.suspend_tables()', $resume;
QuorumCluster::wait_until('the initial sync to see the suspension', sub { $n3->sql($last_error) =~ /have been suspended/ });
$n3->sql(q{SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ^@ 'CALL quorum.rejoin'});
$session->finish;
$n3->refuses('a suspension during the rejoin counts too', $rejoin, '55000', qr/suspended.*leave_cluster/s);
$n3->sql('SELECT quorum.leave_cluster(force => true)');
$n3->sql("ALTER TABLE plan DROP secret CASCADE; $resume");
$n1->sql(q{SELECT quorum.remove_node('n3')});
$n3->sql($join, timeout => 120);
$n3->sql('SELECT quorum.leave_cluster()', timeout => 120);
ok($n3->query($join, timeout => 120)->{ok}, 'a server that has missed no upgrade returns unasked');

$n1->sql('SELECT quorum.suspend_tables()');
$cluster->wait_applied;
$n3->refuses('a rejoin does not end a suspension', $rejoin, '55000', qr/suspended.*leave_cluster/s);
is($n3->sqlstate('UPDATE plan SET price = 0'), '25006', 'the refusal changes nothing');
$n3->sql('SELECT quorum.leave_cluster()', timeout => 120);
is($n3->sqlstate('UPDATE plan SET price = 0'), '', 'a server that leaves has ordinary tables');
$n3->refuses('no server joins during a suspension', $join, '55000', qr/cluster has suspended tables/);
$n1->sql($resume);
$n3->refuses('an earlier confirmation does not count again', $join, '55000', qr/latest upgrade/);

done_testing();
