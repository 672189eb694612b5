# Tier: check; also pg18
# P14: DDL commits only after a replica has applied it.  What a replica cannot apply is refused with
# that replica's name and error, commits nothing and stops no node.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(
	setup => 'tables',
	nodes => 3,
	conf => "allow_in_place_tablespaces = on\nquorum.lock_grace_period = 200ms\nquorum.election_timeout = 2s");
my $writer = $cluster->wait_for_leader;
my ($one, $other) = $cluster->followers;

sub on_each
{
	my ($query) = @_;
	$cluster->wait_applied;
	return join(' ', map { $_->sql($query) } $cluster->awake_nodes);
}

sub exists_on_each { return on_each("SELECT to_regclass('$_[0]') IS NOT NULL"); }
sub locally { return $_[0]->sql("SET default_transaction_read_only = off; $_[1]"); }

sub is_refused
{
	my ($name, $sql, $sqlstate, $message) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $writer->query("BEGIN; CREATE TABLE app.refused (); $sql; COMMIT");
	like($result->{stderr}, qr/ERROR:  $sqlstate: node "n\d" cannot apply this transaction: $message/s, $name);
	is(exists_on_each('app.refused') . on_each('SELECT last_error FROM quorum.status'),
		'f f f  ', "$name: nothing is committed, and no node stops");
	return $result->{stderr};
}

locally($_, 'CREATE ROLE everywhere') foreach $cluster->nodes;
locally($_, q{CREATE TABLESPACE fast LOCATION ''}) foreach $writer, $one;
$writer->sql(q{CREATE ROLE only_here; CREATE SCHEMA app; GRANT ALL ON SCHEMA app TO PUBLIC});
$writer->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 60);

# An index on this function can be built only on the node with that port.
$writer->sql(q{CREATE FUNCTION app.only_on(port int, value int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS $$BEGIN RETURN value / (port = current_setting('port')::int)::int; END$$});
# Replicas would run a function in PL/pgSQL read-only, and so refuse its nextval() anyway.
$writer->sql(q{CREATE SEQUENCE app.drawn;
	CREATE FUNCTION app.draw(regclass) RETURNS bigint IMMUTABLE LANGUAGE internal AS 'nextval_oid'});
$writer->sql('CREATE TABLE app.t (id int PRIMARY KEY, n int); INSERT INTO app.t VALUES (1, 1)');
my ($port, $lacking) = ($writer->port, $other->name);

# ---- multi-primary mode: a row that another node commits between the request and its dry run
{
	my ($migration, $rival) = map { WaitingSession->new($_) } $writer, $one;
	$migration->run('BEGIN; CREATE TABLE app.overtaken (); UPDATE app.t SET n = 5');
	$rival->run('BEGIN; UPDATE app.t SET n = 6');
	my $first = $cluster->wait_applied + 1;
	my $wait_for_entries = sub {
		my ($verdict, $count) = @_;
		QuorumCluster::wait_until("$count entries with verdict $verdict",
			sub { $one->sql("SELECT count(*) FROM quorum.log_entries($first) WHERE verdict = '$verdict'") >= $count });
	};

	# Meanwhile the writer gets no other answer, and does not learn of the conflict.
	$writer->without_apply(sub { $other->without_apply(sub {
		$one->without_apply(sub {
			$migration->send('COMMIT');
			$wait_for_entries->('piece', 2);
			$rival->send('COMMIT');
			$wait_for_entries->('applied', 1);
		});
		is($rival->outcome, '00000', 'a dry run yields to a transaction that is already chosen');
	}); });
	is($migration->outcome, '40001', 'and the DDL transaction gets a serialization failure');
	$_->finish foreach $migration, $rival;
}

foreach my $mode ('any', 'leader')
{
	$writer->sql("SELECT quorum.set_writes('$mode')");
	$cluster->write_until_ok('UPDATE app.t SET n = 1');

	my $error = is_refused("$mode: a tablespace that one replica lacks",
		'CREATE TABLE app.placed () TABLESPACE fast', '42704', qr/tablespace "fast" does not exist/);
	like($error, qr/node "$lacking" cannot.*HINT:  On node "$lacking": Run CREATE TABLESPACE/s, "$mode: the error names it, and the remedy");

	is_refused("$mode: an index that only the writer can build",
		"CREATE INDEX ON app.t (app.only_on($port, n))", '22012', qr/function app.only_on\S* failed/);

	is_refused("$mode: DDL that calls nextval()", q{CREATE INDEX ON app.t ((n + app.draw('app.drawn')))}, '0A000', qr/.*calls nextval/);
	is_refused("$mode: also before the script of an extension", q{DO $$ BEGIN CREATE INDEX ON app.t ((n + app.draw('app.drawn'))); CREATE EXTENSION citext SCHEMA app; END $$},
		'0A000', qr/.*calls nextval/);

	$writer->sql("SET ROLE only_here; CREATE TABLE app.$mode\_own (id int PRIMARY KEY, n int);
		INSERT INTO app.$mode\_own VALUES (1, 1); ALTER TABLE app.$mode\_own ALTER n TYPE bigint");
	is(on_each("SELECT pg_typeof(n) FROM app.$mode\_own"), 'bigint bigint bigint',
		"$mode: a role that only the writer has can rewrite its table");

	# Ordinary apply gives up a local index that cannot take a row, so that is no reason to refuse.
	locally($one, "SET quorum.ddl = 'local'; CREATE INDEX fragile_$mode ON app.$mode\_own ((1 / n))");
	my $is_valid = "SELECT indisvalid FROM pg_index WHERE indexrelid = 'app.fragile_$mode'::regclass";
	my $zero = "INSERT INTO app.$mode\_own VALUES (2, 0)";
	is_refused("$mode: a refusal beside a local index that fails", "$zero; CREATE TABLE app.placed () TABLESPACE fast", '42704', qr/tablespace/);
	$writer->sql("INSERT INTO app.$mode\_own VALUES (3, 3)");
	$cluster->wait_applied;
	is($one->sql($is_valid), 't', "$mode: the index stays valid");
	$writer->sql("BEGIN; CREATE TABLE app.$mode\_beside (); $zero; COMMIT");
	$cluster->wait_applied;
	is($one->sql($is_valid), 'f', "$mode: it is given up only when such a transaction commits");

	$writer->sql("BEGIN; SAVEPOINT s; CREATE TABLE app.placed () TABLESPACE fast; ROLLBACK TO s;
		CREATE TABLE app.$mode\_rows (id serial PRIMARY KEY); INSERT INTO app.$mode\_rows SELECT FROM generate_series(1, 3); COMMIT");
	is(on_each("SELECT count(*) FROM app.$mode\_rows"), '3 3 3', "$mode: what a savepoint undid is not held against a transaction");

	# A rollback does not undo setval(), so a replica must not follow before the decision.
	$writer->sql("CREATE SEQUENCE app.$mode\_numbers");
	$writer->sql("SELECT setval('app.$mode\_numbers', 1000)");
	is_refused("$mode: a refusal after setval()",
		"SELECT setval('app.$mode\_numbers', 5); CREATE TABLE app.placed () TABLESPACE fast", '42704', qr/tablespace/);
	cmp_ok($one->sql("SELECT last_value FROM app.$mode\_numbers"), '>=', 1000, "$mode: the replica that confirmed keeps its sequence");
	$writer->sql("BEGIN; CREATE TABLE app.$mode\_moved (); SELECT setval('app.$mode\_numbers', 7); COMMIT");
	$cluster->wait_applied;
	cmp_ok($one->sql("SELECT last_value FROM app.$mode\_numbers"), '<', 1000, "$mode: and follows when the transaction commits");

	# Replicas run the two in commit order, so they no longer find the type.
	$writer->sql("CREATE TYPE app.$mode\_mood AS ENUM ('ok')");
	my $migration = WaitingSession->new($writer);
	$migration->run("BEGIN; CREATE TABLE app.$mode\_raced (moods app.$mode\_mood[])");
	$writer->sql("ALTER TYPE app.$mode\_mood RENAME TO $mode\_humor");
	$migration->send('COMMIT');
	is($migration->outcome, '40001', "$mode: a refusal after concurrent DDL is a serialization failure");
	$migration->finish;
	is(exists_on_each("app.$mode\_raced"), 'f f f', "$mode: and commits nothing");

	my $reader = WaitingSession->new($one);
	$reader->run('BEGIN; SELECT * FROM app.t');
	$writer->sql("ALTER TABLE app.t ADD added_$mode int");
	$reader->send('SELECT * FROM app.t');
	is($reader->outcome, '40001', "$mode: an idle reader on a replica is aborted after the grace period");
	$reader->finish;
}

# ---- lock_timeout limits a replica's wait for a lock, but not its work
sub set_grace_period
{
	my ($value) = @_;
	foreach my $node ($cluster->nodes)
	{
		$node->sql("ALTER SYSTEM SET quorum.lock_grace_period = '$value'; SELECT pg_reload_conf()");
		QuorumCluster::wait_until('the reload', sub { $node->sql('SHOW quorum.lock_grace_period') eq $value });
	}
	return;
}
{
	set_grace_period('1h');
	my ($report, $migration) = map { WaitingSession->new($_) } $one, $writer;
	$report->run('BEGIN; SELECT * FROM app.t');
	my ($name, $pid) = ($one->name, $report->backend_pid);
	like($writer->query(q{SET lock_timeout = '100ms'; ALTER TABLE app.t ADD impatient int}, timeout => 30)->{stderr},
		qr/55P03: .*Node "$name" .* process $pid /s, 'lock_timeout ends the wait for a report on a replica');
	is(on_each(q{SELECT count(*) FROM app.t, pg_attribute WHERE attname = 'impatient'}), '0 0 0',
		'nothing is committed, and all nodes can read the table');

	my $blockers = q{SELECT node_name, blocked_by, stopped_at_index FROM quorum.nodes WHERE blocked_by IS NOT NULL};
	QuorumCluster::wait_until('no blocker', sub { $writer->sql($blockers) eq '' });
	$migration->send(q{ALTER TABLE app.t ADD patient int});
	QuorumCluster::wait_until('a blocker', sub { $writer->sql($blockers) ne '' });
	is($writer->sql($blockers), "$name|$pid|", 'quorum.nodes names the report');
	$report->send('COMMIT');
	is($report->outcome . $migration->outcome, '0000000000', 'without lock_timeout, both succeed');
	$_->finish foreach $report, $migration;
	set_grace_period('200ms');

	$one->without_apply(sub {
		is($writer->query(q{SET lock_timeout = '100ms'; SET statement_timeout = '1s'; CREATE TABLE app.slow ()})->{sqlstate},
			'57014', 'lock_timeout does not apply to a replica that is only slow');
	});
}

# ---- only DDL is confirmed
sub pieces_of
{
	my ($sql) = @_;
	my $first = $cluster->wait_applied + 1;
	$writer->sql($sql);
	my $last = $cluster->wait_applied;
	return $writer->sql("SELECT count(*) FROM quorum.log_entries($first, $last) WHERE verdict = 'piece'");
}
cmp_ok(pieces_of('CREATE TABLE app.counted ()'), '>=', 4, 'DDL takes a chunk, a request and two answers');
is(pieces_of('UPDATE app.t SET n = 2'), 0, 'row changes take none');
is(pieces_of('BEGIN; SAVEPOINT s; DROP TABLE app.counted; ROLLBACK TO s; UPDATE app.t SET n = 3; COMMIT'),
	0, 'nor does DDL that was rolled back');
is(pieces_of('SET quorum.confirm_ddl = off; DROP TABLE app.counted'), 0, 'nor DDL with quorum.confirm_ddl off');
is($writer->query('SET ROLE everywhere; SET quorum.confirm_ddl = off')->{sqlstate}, '42501', 'which only superusers may set');

# ---- wrong bytes in requests and answers
my $sources = "$FindBin::Bin/../../../src";
my $module = PowerLoss::build_module('fuzz_confirmations', '-Wl,-Bsymbolic', "-I$sources",
	map { "$sources/log/entries/$_.c" } 'confirmation', 'chunk');
my $seed = $ENV{FUZZ_SEED} || 1 + int(rand(1_000_000_000));
like($writer->sql("CREATE FUNCTION fuzz_confirmations(bigint) RETURNS text LANGUAGE c AS '$module'; SELECT fuzz_confirmations($seed)"),
	qr/^[1-9]\d* [1-9]\d* [1-9]\d*$/, "damaged requests and answers are read within their bounds, or rejected (FUZZ_SEED=$seed)");

# ---- replicas that have stopped
$writer->sql('SET quorum.confirm_ddl = off; CREATE TABLE app.placed () TABLESPACE fast');
sub wait_until_stopped
{
	my ($count) = @_;
	return QuorumCluster::wait_until("$count replicas to stop",
		sub { $writer->sql(q{SELECT count(*) FROM quorum.nodes WHERE last_error ~ 'tablespace'}) == $count });
}
wait_until_stopped(1);
ok($writer->query('CREATE TABLE app.beside_one ()')->{ok}, 'one replica that applies the log is enough');
locally($writer, q{CREATE TABLESPACE faster LOCATION ''});
$writer->sql('SET quorum.confirm_ddl = off; CREATE TABLE app.placed_too () TABLESPACE faster');
wait_until_stopped(2);
like($writer->query('CREATE TABLE app.beside_none ()')->{stderr},
	qr/55000: no replica can confirm this transaction.*quorum.confirm_ddl/s, 'with none, DDL is refused');
ok($writer->query('UPDATE app.t SET n = 4')->{ok}, 'and rows still commit');
locally($other, q{CREATE TABLESPACE fast LOCATION ''});
locally($_, q{CREATE TABLESPACE faster LOCATION ''; SELECT pg_reload_conf()}) foreach $one, $other;
is(exists_on_each('app.placed_too') . ' ' . exists_on_each('app.beside_none'), 't t t f f f', 'the replicas catch up after the remedy');

done_testing();
