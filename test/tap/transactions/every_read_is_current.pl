# Tier: check; starts early
# P4: each way in which PostgreSQL can read a table sees a commit that another node has just
# acknowledged, and gets no error.  All ways run at once, on a follower that has not applied the
# commit, in both set-ups, at each isolation level, and with and without a lease.  Beside marked tables,
# a way that stops waiting because it looks like local work may get 40001, but never an old row.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use DirectQuery;
use IO::Select;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(sleep);
use WireClient;

my $read = 'SELECT n FROM t';
my $xml = q{query_to_xml('TABLE t', false, true, '')};
my $words = q{ts_stat('SELECT n::text::tsvector FROM t')};
my $parallel = QuorumCluster::server_version() < 16 ? 'force_parallel_mode' : 'debug_parallel_query';

# With marked tables, only the reader's server has these.  Most functions read another table first,
# which fixes their snapshot.
my $objects = qq{
	CREATE EXTENSION tablefunc;
	CREATE TABLE one AS SELECT 1 AS id;
	CREATE VIEW shown AS $read;
	CREATE FUNCTION volatile_read() RETURNS int LANGUAGE plpgsql PARALLEL SAFE
		AS 'BEGIN PERFORM FROM one; RETURN ($read); END';
	-- From PostgreSQL 17 on, a materialized view calls it with a restricted search_path.
	CREATE FUNCTION stable_read() RETURNS int LANGUAGE plpgsql STABLE PARALLEL SAFE
		AS 'BEGIN PERFORM FROM public.one; RETURN (SELECT n FROM public.t); END';
	CREATE FUNCTION sql_read() RETURNS int LANGUAGE sql STABLE AS 'TABLE one; $read';
	CREATE FUNCTION loop_read() RETURNS int LANGUAGE plpgsql STABLE
		AS 'DECLARE r int; BEGIN FOR r IN $read LOOP RETURN r; END LOOP; END';
	CREATE FUNCTION inlined_rows() RETURNS SETOF int LANGUAGE sql STABLE AS '$read';
	CREATE FUNCTION inlined_call() RETURNS int LANGUAGE sql AS 'SELECT stable_read()';
	CREATE FUNCTION inlined_xml() RETURNS xml LANGUAGE sql AS \$\$SELECT $xml\$\$;
	CREATE FUNCTION dynamic(query text) RETURNS text LANGUAGE plpgsql
		AS 'DECLARE r text; BEGIN EXECUTE query INTO r; RETURN r; END';
	CREATE FUNCTION expression(kind text) RETURNS text LANGUAGE plpgsql AS \$\$
		BEGIN
			IF kind = 'sql' THEN RETURN sql_read(); END IF;
			IF kind = 'loop' THEN RETURN loop_read(); END IF;
			IF kind = 'built-in' THEN
				RETURN ts_rewrite('a', 'SELECT ''a''::tsquery, n::text::tsquery FROM t');
			END IF;
			RETURN stable_read();
		EXCEPTION WHEN division_by_zero THEN RETURN NULL;
		END\$\$;
	CREATE FUNCTION step(int, int) RETURNS int LANGUAGE plpgsql STABLE AS 'BEGIN RETURN stable_read(); END';
	CREATE OPERATOR ### (FUNCTION = step, LEFTARG = int, RIGHTARG = int);
	CREATE AGGREGATE total(int) (SFUNC = step, STYPE = int);
	CREATE PROCEDURE echo(INOUT r int) LANGUAGE plpgsql AS 'BEGIN END';
	CREATE PROCEDURE reads(INOUT r int) LANGUAGE plpgsql AS 'BEGIN PERFORM FROM one; r := ($read); END';
	CREATE PROCEDURE raises_level(INOUT r int) LANGUAGE plpgsql
		AS 'BEGIN COMMIT; SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; PERFORM FROM one; r := ($read); END';

	-- Fails on a stale row, even where its result is only an estimate.
	CREATE FUNCTION insist(wanted int) RETURNS int LANGUAGE plpgsql STABLE
		AS 'BEGIN ASSERT stable_read() = wanted AND loop_read() = wanted; RETURN 1; END';
	CREATE DOMAIN latest AS int CHECK (insist(VALUE) = 1);
	CREATE DOMAIN volatile_latest AS int CHECK (VALUE = volatile_read());
	CREATE ROLE web;
	CREATE TABLE secured AS TABLE one;
	ALTER TABLE secured ENABLE ROW LEVEL SECURITY;
	CREATE POLICY own ON secured USING (id = insist(current_setting('app.n')::int));
	GRANT SELECT ON secured, one TO web;
	DO 'BEGIN
		IF NOT EXISTS (TABLE quorum.replicated_schema) THEN SET LOCAL quorum.ddl = local; END IF;
		GRANT SELECT ON t TO web;
		RESET quorum.ddl;
	END';
	CREATE TABLE parity (odd int PRIMARY KEY) PARTITION BY LIST (odd);
	CREATE TABLE even PARTITION OF parity FOR VALUES IN (0);
	CREATE TABLE odd PARTITION OF parity FOR VALUES IN (1);
	INSERT INTO parity VALUES (0), (1)};

my $written_objects = qq{
	CREATE TABLE checked (n int CHECK (n = stable_read()));
	CREATE TABLE defaulted (n int DEFAULT stable_read());
	CREATE TABLE child (id int REFERENCES parent);
	CREATE MATERIALIZED VIEW stored AS SELECT stable_read();
	CREATE FUNCTION stable_check() RETURNS trigger LANGUAGE plpgsql STABLE
		AS 'BEGIN PERFORM FROM one; ASSERT NEW.n = ($read); RETURN NEW; END';
	CREATE FUNCTION volatile_check() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM FROM one; ASSERT NEW.n = ($read); RETURN NEW; END';
	CREATE TABLE stable_triggered (n int);
	CREATE TRIGGER t BEFORE INSERT ON stable_triggered FOR EACH ROW EXECUTE FUNCTION stable_check();
	CREATE TABLE triggered (n int);
	CREATE TRIGGER t AFTER INSERT ON triggered FOR EACH ROW EXECUTE FUNCTION volatile_check();
	CREATE TABLE deferring (n int);
	CREATE CONSTRAINT TRIGGER t AFTER INSERT ON deferring INITIALLY DEFERRED
		FOR EACH ROW EXECUTE FUNCTION volatile_check()};

sub pipeline
{
	my @statements = @_;
	return sub {
		my ($client, $latest) = @_;
		$client->parse(s/LATEST/$latest/gr)->bind->execute foreach @statements;
		$client->send('S');
	};
}

sub bound_parameter
{
	my ($type) = @_;
	return sub {
		my ($client, $latest) = @_;
		$client->parse("SELECT \$1::$type")->send('B', pack('x x n n N/a n', 0, 1, $latest, 0))->execute->send('S');
	};
}

sub fast_path
{
	my ($function) = @_;
	return sub {
		my ($client) = @_;
		my $oid = $client->value("SELECT '$function'::regproc::oid");
		$client->send('F', pack('N n n n', $oid, 0, 0, 0));
	};
}

# The last row of each must show LATEST, the value of the commit.  `before` runs before the commit.
# Ways that write run only beside marked tables.
my $again = 'BEGIN ISOLATION LEVEL READ COMMITTED; SELECT expression';
my @ways = (
	[ 'SELECT', $read ],
	[ 'a view', 'TABLE shown' ],
	[ 'a later statement', "BEGIN READ ONLY; TABLE one; $read; COMMIT" ],
	[ 'a later statement of one message', "TABLE one; $read" ],
	[ 'a later statement of a pipeline', pipeline('SELECT LATEST FROM one', $read) ],
	[ 'a cursor', "BEGIN; DECLARE c CURSOR FOR SELECT stable_read(); FETCH c; COMMIT" ],
	[ 'a cursor with a VOLATILE function', 'DECLARE c CURSOR WITH HOLD FOR SELECT volatile_read(); COMMIT; FETCH c' ],
	[ 'COPY', 'COPY t (n) TO STDOUT' ],
	[ 'COPY of a query', 'COPY (SELECT stable_read()) TO STDOUT' ],
	[ 'a cached plan', 'EXECUTE q', before => 'PREPARE q AS SELECT stable_read(); EXECUTE q' ],
	[ 'an exported snapshot', 'BEGIN; TABLE one; SELECT pg_export_snapshot()', exports => 1 ],

	[ 'a VOLATILE function', 'SELECT volatile_read() FROM one' ],
	[ 'a STABLE function', 'SELECT stable_read() FROM one' ],
	[ 'a STABLE function in SQL', 'SELECT sql_read()' ],
	[ 'a STABLE function in a subquery', 'SELECT (SELECT max(stable_read()) FROM one)' ],
	[ 'a STABLE function in UNION ALL', 'SELECT id FROM one UNION ALL SELECT stable_read() FROM one' ],
	[ 'a STABLE function in dynamic SQL', q{SELECT dynamic('SELECT stable_read()')} ],
	[ 'a STABLE function in C', q{SELECT n FROM crosstab('SELECT id, 1, n FROM t') AS (id int, n int)} ],
	[ 'an inlined query', 'SELECT * FROM inlined_rows()' ],
	[ 'an inlined call', 'SELECT inlined_call()' ],
	[ 'an operator', 'SELECT id ### id FROM one' ],
	[ 'an aggregate', 'SELECT total(id) FROM one' ],
	[ 'a window function', 'SELECT total(id) OVER () FROM one' ],
	[ 'a domain', 'SELECT (id * LATEST)::latest FROM one' ],
	[ 'a STABLE function in a parallel worker', 'SELECT stable_read()', before => "SET $parallel = on" ],
	[ 'a VOLATILE function in a parallel worker', 'SELECT volatile_read()', before => "SET $parallel = on" ],
	(map { [ "a simple expression ($_)", "SELECT expression('$_')" ] } qw(plpgsql sql loop built-in)),
	(map { [ "a cached simple expression ($_)", "SELECT expression('$_')", before => "$again('$_')" ] }
		qw(plpgsql sql built-in)),
	[ 'DO', q{DO 'BEGIN PERFORM FROM one; ASSERT stable_read() = LATEST; END'; SELECT LATEST} ],
	[ 'a procedure', 'CALL reads(NULL)' ],
	[ 'a procedure that raises the isolation level', 'CALL raises_level(NULL)' ],

	[ 'query_to_xml()', "SELECT $xml" ],
	[ 'query_to_xml(), inlined', 'SELECT inlined_xml()' ],
	[ 'table_to_xml()', q{SELECT table_to_xml(oid, false, true, '') FROM pg_class WHERE relname = 't'} ],
	[ 'ts_stat()', "SELECT word FROM $words" ],

	[ 'the planner', 'SELECT LATEST FROM one WHERE id = insist(LATEST)' ],
	[ 'the planner, at Bind', pipeline('SELECT LATEST FROM one WHERE id = insist(LATEST)') ],
	[ 'the planner, in a function', q{SELECT dynamic('SELECT LATEST FROM one WHERE id = insist(LATEST)')} ],
	[ 'the planner, in EXPLAIN', 'EXPLAIN SELECT FROM one WHERE id = insist(LATEST)' ],
	[ 'a policy', 'SELECT LATEST FROM secured', before => 'SET ROLE web; SET app.n = LATEST' ],
	[ 'partition pruning', 'SELECT LATEST FROM parity WHERE odd = sql_read() % 2 AND odd + 0 = LATEST % 2' ],
	[ 'the parser', q{SELECT '{LATEST}'::latest[]} ],
	[ 'a parameter of Bind', bound_parameter('latest') ],
	[ 'a parameter of Bind, with a VOLATILE check', bound_parameter('volatile_latest') ],
	[ 'a parameter of EXECUTE', 'EXECUTE q(stable_read())', before => 'PREPARE q(int) AS SELECT $1' ],
	[ 'an argument of CALL', 'CALL echo(stable_read())' ],
	[ 'the fast path, STABLE', fast_path('stable_read') ],
	[ 'the fast path, VOLATILE', fast_path('volatile_read') ],

	[ 'a check constraint', 'INSERT INTO checked VALUES (LATEST) RETURNING n', writes => 1 ],
	[ 'a check constraint in COPY', q{COPY checked FROM PROGRAM 'echo LATEST'; SELECT LATEST}, writes => 1 ],
	[ 'a default', 'INSERT INTO defaulted DEFAULT VALUES RETURNING n', writes => 1 ],
	[ 'a foreign key', 'INSERT INTO child VALUES (LATEST) RETURNING id', writes => 1 ],
	[ 'a trigger', 'INSERT INTO triggered VALUES (LATEST) RETURNING n', writes => 1 ],
	[ 'a STABLE trigger', 'INSERT INTO stable_triggered VALUES (LATEST) RETURNING n', writes => 1 ],
	[ 'a STABLE trigger in COPY', q{COPY stable_triggered FROM PROGRAM 'echo LATEST'; SELECT LATEST}, writes => 1 ],
	[ 'a deferred trigger', 'INSERT INTO deferring VALUES (LATEST) RETURNING n', writes => 1 ],
	[ 'a deferred trigger at a later COMMIT', 'COMMIT; SELECT LATEST',
		before => 'BEGIN ISOLATION LEVEL READ COMMITTED; INSERT INTO deferring VALUES (LATEST); TABLE t', writes => 1 ],
	[ 'CREATE TABLE AS', 'CREATE TEMP TABLE made AS SELECT stable_read(); TABLE made', writes => 1 ],
	[ 'REFRESH', 'REFRESH MATERIALIZED VIEW stored; TABLE stored', writes => 1 ],
	[ 'a new column', 'ALTER TABLE made ADD n int DEFAULT stable_read(); TABLE made',
		before => 'CREATE TEMP TABLE made AS TABLE one', writes => 1 ]);

# The error, or else the last row, line of COPY or function result.
sub result_of
{
	my ($client) = @_;
	my ($error, $row);
	while (my ($type, $body) = $client->read_message)
	{
		return $error // $row if $type eq 'Z';
		$error //= (DirectQuery::message_text($body))[0] if $type eq 'E';
		$row = DirectQuery::row_text($body) if $type eq 'D';
		$row = $body if $type eq 'd' || $type eq 'V';
	}
	return 'ERROR: connection lost';
}

sub wait_until_waiting_or_done
{
	my ($node, @clients) = @_;
	my $pids = join(', ', map { $_->{pid} } @clients);
	QuorumCluster::wait_until('the readers to wait or finish', sub {
		my %states = split(/[|\n]/, $node->sql(qq{
			SELECT coalesce(leader_pid, pid), string_agg(coalesce(wait_event_type, 'none'), ' ')
			FROM pg_stat_activity WHERE coalesce(leader_pid, pid) IN ($pids) GROUP BY 1}));
		return !grep {
			my $state = $states{ $_->{pid} };
			$state !~ /Extension/ && !($state eq 'Client' && IO::Select->new($_->{socket})->can_read(0))
		} @clients;
	});
	return;
}

my $latest = 70_000;

sub read_in_all_ways
{
	my ($cluster, $node, $level, $label, $lags_long) = @_;
	my $deferrable = $lags_long || $cluster->is_whole_server ? 'off' : 'on';    # a busy machine can make any lag long
	my @readers = map { { name => $_->[0], request => $_->[1], @$_[ 2 .. $#$_ ] } } @ways;
	@readers = grep { !$_->{writes} } @readers if $cluster->is_whole_server;
	$latest++;
	foreach my $reader (@readers)
	{
		$reader->{client} = WireClient->new($node);
		$reader->{client}->value("SET default_transaction_isolation = '$level'; SET default_transaction_deferrable = $deferrable");
		$reader->{client}->value($reader->{before} =~ s/LATEST/$latest/gr) if $reader->{before};
	}

	my $apply = $node->worker_pid('apply');
	$cluster->wait_applied($node);
	$node->stop_at_rest($apply);
	$cluster->wait_for_leader->sql("BEGIN; UPDATE t SET n = $latest; INSERT INTO parent VALUES ($latest); COMMIT");
	foreach my $reader (@readers)
	{
		my ($client, $request) = @$reader{qw(client request)};

		# That transaction would wait for all the others to end.
		$request =~ s/ READ ONLY// if !ref $request && $deferrable eq 'on' && $level eq 'serializable';
		ref $request ? $request->($client, $latest) : $client->ask("/* LATEST */ $request" =~ s/LATEST/$latest/gr);
	}
	wait_until_waiting_or_done($node, map { $_->{client} } @readers);
	sleep(1.5) if $lags_long;    # longer than local work waits
	kill('CONT', $apply);

	my $failures = 0;
	foreach my $reader (@readers)
	{
		my $result = result_of($reader->{client});
		if ($reader->{exports})
		{
			my $importer = WireClient->new($node);
			$importer->ask("BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '$result'; $read");
			$result = result_of($importer);
			$importer->send('X')->close;
		}
		$reader->{client}->send('X')->close;
		if ($lags_long && $result =~ /^ERROR:  40001/)
		{
			$failures++;
			next;
		}
		like($result, qr/\A(?!ERROR).*\b$latest\b/s, "$label, $level: $reader->{name}");
	}
	ok($failures, "$label, $level: $failures ways stopped waiting, and failed") if $lags_long;
	return;
}

# The planner holds a lock that the awaited commit needs.
sub plan_during_migration
{
	my ($cluster, $node) = @_;
	my ($patient, $strict) = map { WireClient->new($node) } 1, 2;
	$latest++;
	$node->without_apply(sub {
		$cluster->wait_for_leader->sql(
			"SET quorum.confirm_ddl = off; BEGIN; ALTER TABLE one ADD n int DEFAULT 7; UPDATE t SET n = $latest; COMMIT");
		$patient->ask('SELECT *, stable_read() FROM one WHERE id < stable_read()');
		$strict->ask("SELECT FROM one WHERE id = insist($latest)");
		wait_until_waiting_or_done($node, $patient, $strict);
	});
	is(result_of($patient), "1|7|$latest", 'a planner that waits gives way to a migration');
	like(result_of($strict), qr/^ERROR:  40001/, 'if an estimate then fails on an old row, the error is not final');
	$_->close foreach $patient, $strict;
	return;
}

# No declaration shows that the index reads a table, and a commit comes after the statement's snapshot.
sub write_on_busy_primary
{
	my ($primary) = @_;
	my ($holder, $writer) = map { WireClient->new($primary) } 1, 2;
	$holder->value(qq{
		CREATE FUNCTION mislabeled(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT n FROM public.t';
		CREATE TABLE indexed (id int);
		CREATE INDEX ON indexed (mislabeled(id));
		SELECT pg_advisory_lock(1)});
	$writer->ask('INSERT INTO indexed SELECT 1 FROM pg_advisory_xact_lock(1)');
	QuorumCluster::wait_until('the writer to wait', sub { $primary->sql('SELECT count(*) FROM pg_locks WHERE NOT granted') });
	$holder->value('INSERT INTO parent VALUES (0)');
	$holder->close;
	is($writer->answer, '00000 I', 'the late check fails no statement of a primary');
	$writer->close;
	return;
}

foreach my $setup ('tables', 'server')
{
	my $cluster = QuorumCluster->new(nodes => [ map { "$setup$_" } 1 .. 3 ], setup => $setup,
		conf => "max_connections = 100\nquorum.election_timeout = 3s\nquorum.read_lease = 500ms");
	my $leader = $cluster->wait_for_leader;
	my ($node) = $cluster->followers;
	$leader->sql(q{
		CREATE TABLE t (id int PRIMARY KEY, n int);
		CREATE TABLE parent (id int PRIMARY KEY);
		INSERT INTO t VALUES (1, 0)});
	$leader->replicate($_) foreach 't', 'parent';
	$cluster->wait_applied;
	$cluster->writer($node)->sql($objects);
	$node->sql($written_objects) unless $cluster->is_whole_server;
	$cluster->wait_applied;

	foreach my $lease ('off', 'on')
	{
		$node->set_follower_lease($lease);
		read_in_all_ways($cluster, $node, $_, "$setup, lease $lease")
		  foreach 'read committed', 'repeatable read', 'serializable';
	}
	if ($cluster->is_whole_server)
	{
		plan_during_migration($cluster, $node);
		write_on_busy_primary($leader);
	}
	else
	{
		read_in_all_ways($cluster, $node, $_, 'tables, long lag', 1) foreach 'read committed', 'repeatable read';
	}
	$cluster->cleanup;
}

done_testing();
