# Tier: check; also pg18; starts early
# One writer: clients find it by their list of hosts, the log rejects what an earlier one's sessions still send, and a change of leader looks like a server that starts anew.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, conf => 'quorum.election_timeout = 1s');
my ($n1) = $cluster->nodes;
$n1->sql('CREATE ROLE application LOGIN; CREATE ROLE health LOGIN');
$_->sql(q{DO $$ BEGIN CREATE ROLE application LOGIN; EXCEPTION WHEN duplicate_object THEN END $$; DO $$ BEGIN CREATE ROLE health LOGIN; EXCEPTION WHEN duplicate_object THEN END $$;
	GRANT quorum_writer TO health}) foreach $cluster->nodes;
$n1->sql(q{CREATE TABLE invoice (id text PRIMARY KEY, no int); GRANT ALL ON invoice TO application; SELECT quorum.replicate('invoice')});
$cluster->wait_applied;

# All nodes in one connection string, as clients have them.
my $hosts = join(',', map { $_->host } $cluster->nodes);
my $ports = join(',', map { $_->port } $cluster->nodes);

sub asked
{
	my ($attributes, $sql, $user) = @_;
	my ($output, $error) = ('', '');
	IPC::Run::run(
		[ 'psql', '-XAtq', '-v', 'VERBOSITY=verbose', '-d',
			"host=$hosts port=$ports dbname=postgres connect_timeout=10 user=" . ($user || 'application') . " $attributes", '-c', $sql ],
		'<', '/dev/null', '>', \$output, '2>', \$error, IPC::Run::timeout(60));
	chomp($output, $error);
	return ($output, $error);
}

# The number of the next invoice, without gaps, under an advisory lock: what applications do that were made for one server.
my $number_sql = q{SELECT pg_advisory_xact_lock(1); INSERT INTO invoice SELECT '%s', coalesce(max(no), 0) + 1 FROM invoice};

# The leader's worker stands still while a transaction is sent, and another node leads and does the same.  Returns what became of the late one.
sub late_commit
{
	my ($name) = @_;
	my $old = $cluster->wait_for_leader;
	my $session = WaitingSession->new($old);
	$session->run('BEGIN');
	$session->run(sprintf($number_sql, "$name late"));
	my $pid = $old->worker_pid('consensus');
	kill('STOP', $pid);
	$session->send('COMMIT');
	my ($new) = grep { $_ != $old } $cluster->nodes;
	QuorumCluster::wait_until('another node to lead', sub {
		my ($leading) = grep { ($_->status('role') // '') eq 'leader' } grep { $_ != $old } $cluster->nodes;
		$new = $leading if $leading;
		return $leading;
	});
	QuorumCluster::wait_until('its invoice', sub { $new->query('BEGIN; ' . sprintf($number_sql, "$name next") . '; COMMIT')->{ok} });
	kill('CONT', $pid);
	my $outcome = $session->outcome;
	$session->finish;
	$cluster->wait_applied;
	return $outcome;
}

# ---- in multi-primary mode the log certifies the lock
is(late_commit('any'), '40001', 'any node writes: the late transaction is rejected');
is($n1->sql('SELECT count(*), count(DISTINCT no) FROM invoice'), '1|1', 'and the other one has the number');
$n1->sql('TRUNCATE invoice');

# ---- the switch, from any node
{
	my ($follower) = $cluster->followers;
	like($follower->query(q{SELECT quorum.set_writes('all')})->{stderr}, qr/22023.*invalid write mode "all".*HINT/s, 'there are two ways');
	$follower->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	is(join(',', map { $_->status('writes') } $cluster->nodes), 'leader,leader,leader', 'all nodes know');
	QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
	is(join(',', map { $_->sql('SELECT quorum.is_ready()') } $cluster->nodes), 't,t,t', 'all are ready');
}

# ---- what clients see
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	my $where = q{SELECT current_setting('cluster_name')};
	is((asked('target_session_attrs=read-write', $where))[0], $leader->name, 'read-write finds the writer');
	is((asked('target_session_attrs=primary', $where))[0], $leader->name, 'so does primary');
	isnt((asked('target_session_attrs=standby', $where))[0], $leader->name, 'standby finds another one');
	isnt((asked('target_session_attrs=prefer-standby', $where))[0], $leader->name, 'so does prefer-standby');
	is((asked('', $where, 'health'))[0], $leader->name, 'a member of quorum_writer is let in by the writer alone');
	like($follower->query("\\c postgres health\nSELECT 1")->{stderr}, qr/this node takes no writes now/, 'the others refuse it');
	my $refused = $follower->query(q{INSERT INTO invoice VALUES ('x', 1)});
	is($refused->{sqlstate}, '25006', 'a write elsewhere is refused');
	like($refused->{stderr}, qr/The leader is node "${\$leader->name}", host=/, 'and says where to go');
	is($follower->query(q{SET default_transaction_read_only = off; INSERT INTO invoice VALUES ('x', 1)})->{sqlstate}, '25006', 'also whoever insists');
	$follower->sql('SET default_transaction_read_only = off; CREATE TABLE own (i int); INSERT INTO own VALUES (1); DROP TABLE own');
	is($follower->query('LISTEN x')->{sqlstate}, '25006', 'LISTEN is for the leader');
}

# ---- pg_is_in_recovery() agrees with in_hot_standby
my $OFF = 'SET quorum.report_recovery = off';
my $IN_RECOVERY = 'SELECT pg_is_in_recovery(), in_sql(), in_atomic(), in_plpgsql(), * FROM in_view';
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	$_->sql(q{SET default_transaction_read_only = off;
		CREATE FUNCTION in_sql() RETURNS bool LANGUAGE sql AS 'SELECT pg_is_in_recovery()';
		CREATE FUNCTION in_atomic() RETURNS bool RETURN pg_is_in_recovery();
		CREATE FUNCTION in_plpgsql() RETURNS bool PARALLEL SAFE LANGUAGE plpgsql AS 'BEGIN RETURN pg_is_in_recovery(); END';
		CREATE VIEW in_view AS SELECT * FROM pg_is_in_recovery() AS answer}) foreach $cluster->nodes;
	is($leader->sql($IN_RECOVERY), 'f|f|f|f|f', 'the leader is not in recovery');
	is($follower->sql("$OFF; PREPARE p AS $IN_RECOVERY; EXECUTE p; RESET ALL; EXECUTE p; $OFF; EXECUTE p"),
		"f|f|f|f|f\nt|t|t|t|t\nf|f|f|f|f", 'a follower is, while the setting is on, also in functions, views and cached plans');

	my $parallel = QuorumCluster::server_version() < 16 ? 'force_parallel_mode' : 'debug_parallel_query';
	my $in_worker = "SET $parallel = on; SELECT pg_is_in_recovery(), in_plpgsql(), current_setting('in_hot_standby')";
	is($follower->sql($in_worker), 't|t|on', 'and in a parallel worker');
	is($leader->sql($in_worker), 'f|f|off', "but not in the leader's");
	is($follower->sql("\\c postgres quorum_operator\n$in_worker"), 'f|f|off', 'nor for a member of quorum_admin');

	is($follower->sql("SELECT pg_last_wal_replay_lsn(), pg_last_wal_receive_lsn(),
			pg_is_wal_replay_paused(), pg_get_wal_replay_pause_state()"),
		'||f|not paused', "a follower has no position in the leader's WAL");
	is($follower->sql("SELECT pg_current_wal_lsn() <=
			CASE pg_is_in_recovery() WHEN 't' THEN pg_last_wal_receive_lsn() ELSE pg_current_wal_lsn() END"),
		't', "but gives the end of its own to Debezium's query");
	is($leader->sql("SELECT pg_last_wal_receive_lsn() IS NULL"), 't', 'the leader receives none');
	is($follower->sql("SET application_name = '$_'; SELECT pg_is_in_recovery()"), 'f', "$_ gets the true state")
	  foreach 'pgBackRest [backup]', 'barman', 'quorumctl';

	# On a standby, pg_dump omits the contents of unlogged relations without a warning.
	$follower->sql(q{SET default_transaction_read_only = off; CREATE UNLOGGED TABLE cache (id serial);
		INSERT INTO cache SELECT FROM generate_series(1, 2); ALTER TABLE cache OWNER TO application});
	foreach my $name ('pg_dump', 'nightly')
	{
		my $dump = PostgreSQL::Test::Utils::tempdir() . '/dump';
		system_or_bail('pg_dump', '--no-sync', '-j2', '-Fd', '-f', $dump, '-t', 'cache', '-d',
			$follower->connstr('postgres') . " user=application application_name=$name");
		command_like([ 'pg_restore', '-f', '-', $dump ], qr/^1\n2\n.*cache_id_seq', 2, true/ms,
			"pg_dump, named $name, saves a follower's unlogged table and sequence");
	}
	$follower->sql('SET default_transaction_read_only = off; DROP TABLE cache');
}

# ---- the log rejects what an earlier leader's session still sends
like(late_commit('leader'), qr/^(?:40001|57P01)$/, 'one writer: the late transaction is rejected');
is($cluster->wait_for_leader->sql('SELECT count(*), count(DISTINCT no) FROM invoice'), '1|1', 'there is the other one, once');

# ---- a transaction that was given up has lost its locks: whoever takes them next sees it, or it never takes effect
{
	my $leader = $cluster->wait_for_leader;
	my @workers = map { $_->worker_pid('consensus') } $cluster->followers;
	my $session = WaitingSession->new($leader);
	$session->run("SET quorum.commit_timeout = '300ms'");
	$session->run('BEGIN');
	$session->run(sprintf($number_sql, 'given up'));
	kill('STOP', @workers);
	$session->send('COMMIT');
	like($session->outcome, qr/^(?:08007|25006)$/, 'without the others it is given up');
	kill('CONT', @workers);
	$session->finish;
	my $written = 0;
	QuorumCluster::wait_until('more invoices', sub {
		$written++ if !(asked('target_session_attrs=read-write', 'BEGIN; ' . sprintf($number_sql, "after $written") . '; COMMIT'))[1];
		return $written == 5;
	}, 60);
	$cluster->wait_applied;
	is($cluster->wait_for_leader->sql('SELECT count(*) - count(DISTINCT no), max(no) - count(*) FROM invoice'), '0|0', 'no number comes twice, and none is left out');
}

# ---- a change of leader: sessions of the old one end, those of the new one begin to write
{
	my $old = $cluster->wait_for_leader;
	my ($new) = $cluster->followers;
	my $writer = WaitingSession->new($old);
	my $reader = WaitingSession->new($new);
	my $holder = WaitingSession->new($new);
	$holder->run('SELECT pg_advisory_lock(7)');
	$reader->run("PREPARE p AS $IN_RECOVERY");
	is($reader->run('EXECUTE p'), 't|t|t|t|t', 'a session of a follower is in recovery');
	$old->sql("SELECT quorum.transfer_leadership('" . $new->name . "')");
	QuorumCluster::wait_until('the new writer', sub { $new->sql('SELECT quorum.is_writer()') eq 't' });
	$writer->send('SELECT 1');
	like($writer->outcome, qr/^(?:57P01|lost)$/, 'a session of the old leader is ended');
	like($writer->error, qr/not the cluster's writer any more/, 'and is told why');
	$holder->send('SELECT 1');
	like($holder->outcome, qr/^(?:57P01|lost)$/, 'and one that took an advisory lock where it kept nobody out');
	is($reader->run('EXECUTE p'), 'f|f|f|f|f', 'recovery ends in the session of the new leader');
	$reader->run(q{INSERT INTO invoice SELECT 'of a reader', max(no) + 1 FROM invoice});
	$_->finish foreach $writer, $reader, $holder;
}

# ---- a session with an advisory lock that makes its own node the leader gets its answer first
{
	my ($new) = $cluster->followers;
	my ($caller, $holder) = map { WaitingSession->new($new) } 1, 2;
	$caller->run('BEGIN; SELECT pg_advisory_lock(7)');
	$holder->run('SELECT pg_advisory_lock(8)');

	# The statement lasts until the node, as the new primary, ends the other session.
	$caller->send("SELECT quorum.transfer_leadership('" . $new->name . "'), pg_advisory_lock(8)");
	is($caller->outcome, '00000', 'the call that changes the leader returns');
	$caller->send('COMMIT; SELECT 1');
	like($caller->outcome, qr/^(?:57P01|lost)$/, 'and then its session is ended too');
	$_->finish foreach $caller, $holder;
}

# ---- kill -9 of the leader, under a client that knows nothing but its connection string
{
	my $table = 'work';
	$cluster->wait_for_leader->sql(q{CREATE TABLE work (id serial PRIMARY KEY, v int UNIQUE); GRANT ALL ON work, work_id_seq TO application; SELECT quorum.replicate('work')});
	my ($acknowledged, $failed, $longest) = (0, 0, 0);
	my $last = time;
	foreach my $number (1 .. 60)
	{
		$cluster->wait_for_leader->kill9 if $number == 20;
		my (undef, $error) = asked('target_session_attrs=read-write', "INSERT INTO work (v) VALUES ($number)");
		if ($error) { $failed++; next; }
		$acknowledged++;
		$longest = time - $last if time - $last > $longest;
		$last = time;
	}
	note(sprintf('%d acknowledged, %d failed, longest pause %.2f s', $acknowledged, $failed, $longest));
	cmp_ok($failed, '<=', 2, 'no statement fails but those that were under way');
	$_->start foreach grep { !$_->is_running } $cluster->nodes;
	$cluster->wait_applied;
	cmp_ok($cluster->wait_for_leader->sql('SELECT count(*) FROM work'), '>=', $acknowledged, 'all that was acknowledged is there');
}

# ---- a free-standing sequence: drawn beside the row, in a transaction that was rolled back, and by a default; then the leader dies
{
	$_->sql('SET default_transaction_read_only = off; CREATE SEQUENCE drawn') foreach $cluster->nodes;
	my $leader = $cluster->wait_for_leader;
	my $last = $leader->sql(q{SELECT nextval('drawn')});
	$leader->sql(q{BEGIN; SELECT nextval('drawn'); ROLLBACK});
	$last = $leader->sql(q{SELECT max(nextval('drawn')) FROM generate_series(1, 100)});
	$leader->sql(q{INSERT INTO invoice VALUES ('drawn before', 0)});
	$leader->kill9;

	# A login waits for the election only once its node has noticed that the leader is gone.
	QuorumCluster::wait_until('the next writer', sub { grep { $_->sql('SELECT quorum.is_writer()') eq 't' } $cluster->awake_nodes; });
	my ($next) = asked('target_session_attrs=read-write', q{SELECT nextval('drawn')}, 'postgres');
	cmp_ok($next, '>', $last, 'the next writer draws on behind');
	cmp_ok($next, '<', $last + 200, 'and not far behind');
	$leader->start;
	$cluster->wait_applied;
}

# ---- sessions that draw in turns share what the log has in reserve, but nothing from before a RESTART
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	my ($one, $other) = map { WaitingSession->new($leader) } 1, 2;
	my $rows = 0;

	# Returns how far the follower's sequence is afterwards.
	my $draw = sub {
		my ($session, $count, $sequence) = @_;
		$sequence //= 'in_turns';
		$session->run("INSERT INTO invoice SELECT 'in turns " . ++$rows . "', max(nextval('$sequence')) FROM generate_series(1, $count)");
		$cluster->wait_applied;
		return $follower->sql("SELECT coalesce(pg_sequence_last_value('$sequence'), 0)");
	};
	$_->sql('SET default_transaction_read_only = off; CREATE SEQUENCE in_turns') foreach $cluster->nodes;
	$draw->($one, 1);
	my $reserved = $draw->($other, 100);
	is($draw->($one, 1), $reserved, 'a session draws from the reserve of another one');
	cmp_ok($draw->($one, 100), '>=', 202, 'and tells the log when that is used up');
	$_->sql('SET default_transaction_read_only = off; ALTER SEQUENCE in_turns RESTART') foreach $cluster->nodes;
	cmp_ok($draw->($other, 1), '>=', 1, 'after a RESTART no reserve is left');
	cmp_ok($draw->($one, 100), '>=', 101, 'for any session');

	$leader->sql(q{CREATE TABLE ticket (id serial PRIMARY KEY); SELECT quorum.replicate('ticket')});
	$draw->($_, 100, 'ticket_id_seq') foreach $one, $other;
	$leader->sql('TRUNCATE ticket RESTART IDENTITY');
	cmp_ok($draw->($one, 150, 'ticket_id_seq'), '>=', 150, 'nor after TRUNCATE with RESTART IDENTITY');
	$_->finish foreach $one, $other;
}

# ---- many sessions draw at once: the reserve covers all that they have drawn, and does not use up a sequence that is near its end
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	my ($clients, $each) = (24, 50);
	my $script = PostgreSQL::Test::Utils::tempdir() . '/crowd.sql';
	$_->sql('SET default_transaction_read_only = off; CREATE SEQUENCE in_a_crowd; CREATE SEQUENCE scarce MAXVALUE 1300') foreach $cluster->nodes;
	PostgreSQL::Test::Utils::append_to_file($script, "INSERT INTO invoice VALUES ('crowd ' || nextval('in_a_crowd'), nextval('scarce'));\n");
	ok(PostgreSQL::Test::Utils::run_log([ 'pgbench', '-n', '-c', $clients, '-t', $each, '-f', $script, $leader->connstr('postgres') ]), 'a crowd draws numbers');
	$cluster->wait_applied;
	my $ahead = $follower->sql(q{SELECT pg_sequence_last_value('in_a_crowd')}) - $clients * $each;
	ok($ahead >= 0 && $ahead <= 32 + 8 * $clients, "a follower is past all of them, by $ahead");
	$ahead = $follower->sql(q{SELECT pg_sequence_last_value('scarce')}) - $clients * $each;
	ok($ahead >= 0 && $ahead <= 33, "and by $ahead, no more than for one client, where few numbers are left");
}

# ---- a transaction's sequences are found by its locks, wherever the server keeps those
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	my $moved = q{SELECT count(*) FROM pg_sequences WHERE sequencename LIKE 'many\_%' AND last_value IS NOT NULL};
	my $session = WaitingSession->new($leader);
	$_->sql('SET default_transaction_read_only = off;' . join('', map { "CREATE SEQUENCE many_$_;" } 1 .. 300)) foreach $cluster->nodes;

	$session->run(q{INSERT INTO invoice SELECT 'many', max(nextval(('many_' || i)::regclass)) FROM generate_series(1, 200) AS i});
	$cluster->wait_applied;
	is($follower->sql($moved), 200, 'more sequences than a session has fast-path slots reach a follower, and no other');

	$session->run(q{BEGIN; SELECT nextval(('many_' || i)::regclass) FROM generate_series(201, 299) AS i; ROLLBACK});
	$leader->sql(q{INSERT INTO invoice VALUES ('many rolled back', 0)});
	$cluster->wait_applied;
	is($follower->sql($moved), 299, 'so do those of a transaction that was rolled back');

	# Who asks for a strong lock moves the weak ones of others to the shared table.
	$session->run(q{BEGIN; INSERT INTO invoice VALUES ('many moved', nextval('many_300'))});
	is($leader->query(q{SET quorum.ddl = 'local'; SET lock_timeout = '10ms'; ALTER SEQUENCE many_300 CACHE 2})->{sqlstate}, '55P03', 'another session wants the sequence');
	$session->run('COMMIT');
	$cluster->wait_applied;
	is($follower->sql($moved), 300, 'and it is found all the same');
	$session->finish;
}

# ---- a session that could not look up a sequence tries again
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	my ($session, $blocker) = map { WaitingSession->new($leader) } 1, 2;
	$_->sql('SET default_transaction_read_only = off; CREATE SEQUENCE listed_late') foreach $cluster->nodes;
	$session->run("SET lock_timeout = '10ms'");
	$session->run(q{BEGIN; INSERT INTO invoice VALUES ('not listed', nextval('listed_late'))});
	$blocker->run('BEGIN; LOCK pg_depend');
	$session->send('COMMIT');
	is($session->outcome, '55P03', 'a commit fails while the catalog of dependencies is locked');
	$blocker->run('ROLLBACK');
	$session->run(q{INSERT INTO invoice VALUES ('listed late', nextval('listed_late'))});
	$cluster->wait_applied;
	isnt($follower->sql(q{SELECT pg_sequence_last_value('listed_late')}), '', 'the next one takes its sequence along');
	$_->finish foreach $session, $blocker;
}

# ---- a node that starts does not pass for the writer, before it knows who that is
{
	my ($follower) = $cluster->followers;
	my ($output, $errors) = ('', '');
	my $conninfo = 'host=' . $follower->host . ' port=' . $follower->port . ' dbname=postgres user=application target_session_attrs=read-write';
	$follower->kill9;
	my $clients = IPC::Run::start([ 'sh', '-c', 'while :; do psql -XAtc "SELECT 1" "$1"; done', 'sh', $conninfo ], '<', '/dev/null', '>', \$output, '2>', \$errors);
	$follower->start;
	QuorumCluster::wait_until('it to know the writer', sub { $clients->pump_nb; return $errors =~ /session is read-only/; });
	$clients->kill_kill(grace => 1);
	is($output, '', 'a node that starts lets nobody in who wants to write');
	$cluster->wait_applied;
}

# ---- and back
$n1->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
QuorumCluster::wait_until('each node to write', sub { join('', map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'ttt' });
$_->sql("INSERT INTO invoice VALUES ('any " . $_->name . "', 0)") foreach $cluster->nodes;
$cluster->assert_same_digest('invoice');

# ---- a node that has left is an ordinary server
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
{
	my ($leaver) = $cluster->followers;
	$leaver->sql('SELECT quorum.leave_cluster()', timeout => 60);
	$leaver->{outside} = 1;
	my $result = $leaver->query(q{INSERT INTO invoice VALUES ('of its own', 0)});
	is($result->{sqlstate}, '', 'it takes writes') or diag($result->{stderr});
}
$cluster->cleanup;
done_testing();
