# Tier: extra; also pg17, pg18
# Where each node takes writes the schema is changed on any of them, at the first try, while clients write to its tables on the others.  These wait, and none gets an error.  Nobody waits for
# a change whose client, server or link is gone.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SchemaCases;
use Test::More;
use Time::HiRes qw(time);
use WaitingSession;

my $namespaces = ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, namespaces => $namespaces);
my ($n1, $n2, $n3) = $cluster->nodes;

sub ok_on
{
	my ($node, $sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $node->query($sql, timeout => 60);
	return ok($result->{ok}, $name || $node->name . ": $sql") || diag($result->{stderr});
}

sub standing_still { return join('; ', grep { $_ ne '' } map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } $cluster->nodes); }

$n2->sql(q{CREATE TABLE t (id int PRIMARY KEY, v int); INSERT INTO t SELECT i, 0 FROM generate_series(1, 300) i; CREATE TABLE history (id int, t int)});
ok_on($n2, 'SELECT quorum.replicate_database()', 'the database is replicated from any node');

# ---- the cases, each on another node
{
	my @cases = SchemaCases::all();
	foreach my $case (@cases)
	{
		my $node = ($cluster->nodes)[ $case->{number} % 3 ];
		ok_on($node, join(";\n", @{ $case->{everywhere} }, "CREATE SCHEMA c$case->{number}", $case->{script}), "case $case->{number}: $case->{title}");
	}
	$cluster->wait_applied;
	is(standing_still(), '', 'no node stands still');
	my @checks = map { @{ $_->{checks} } } @cases;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/checks.sql";
	append_to_file($file, join('', map { "$_->{query};\n\\echo next\n" } @checks));
	my @answers;
	foreach my $node ($cluster->nodes)
	{
		my $output = '';
		IPC::Run::run([ 'psql', '-XAtq', '-f', $file, '-d', $node->connstr('postgres') ], '>', \$output, '2>&1');
		push @answers, [ map { join(' ', split(/\n/)) } split(/^next\n/m, $output) ];
	}
	foreach my $i (0 .. $#checks)
	{
		my $answer = $answers[0][$i];
		is(join("\n", map { $_->[$i] } @answers), join("\n", ($answer) x 3), "the same: $checks[$i]{query}");
		is($answer, $checks[$i]{is}, 'as it should be') if defined $checks[$i]{is};
	}
}

# ---- beside writers: each reads and changes rows of its own, in tables that are changed meanwhile
sub start_writers
{
	my ($seconds, %modes) = @_;
	my $script = "$PostgreSQL::Test::Utils::tmp_check/write.sql";
	append_to_file($script, q{\set id 3 * random(1, 90) + :node
BEGIN;
SELECT v FROM t WHERE id = :id;
UPDATE t SET v = v + 1 WHERE id = :id;
INSERT INTO history (id, t) VALUES (:client_id, :id);
COMMIT;
}) unless -e $script;
	my @writers;
	foreach my $node (grep { $modes{ $_->name } } $cluster->nodes)
	{
		my %writer = (name => $node->name, output => '');
		my ($number) = $node->name =~ /(\d)/;
		$writer{run} = IPC::Run::start(
			[ 'pgbench', '-n', '-M', $modes{ $node->name }, '-c', 4, '-R', 40, '-T', $seconds, '-D', "node=$number", '--failures-detailed', '-f', $script, $node->connstr('postgres') ],
			'<', '/dev/null', '>&', \$writer{output}, IPC::Run::timeout(120));
		push @writers, \%writer;
	}
	return @writers;
}

{
	# Two clients of one node may meet at a row, and wait for each other as on one server.
	my @writers = start_writers(4, n2 => 'simple', n3 => 'prepared');
	QuorumCluster::wait_until('them to write', sub { $n1->sql('SELECT count(*) FROM history') > 10 });
	ok_on($n1, $_) foreach 'ALTER TABLE t ADD a int DEFAULT 1', 'CREATE INDEX ON t (v)', 'ALTER TABLE t ADD b float DEFAULT random()', 'ALTER TABLE t ALTER a TYPE bigint',
	  'CREATE INDEX CONCURRENTLY ON history (t)', 'ALTER TABLE history ADD FOREIGN KEY (t) REFERENCES t', 'BEGIN; ALTER TABLE t DROP b; UPDATE t SET a = 2 WHERE id = 1; ALTER TABLE history ADD made timestamptz DEFAULT clock_timestamp(); COMMIT',
	  'ALTER TABLE t ADD CHECK (v >= 0)', 'CREATE UNIQUE INDEX ON t (id, v)';
	foreach my $writer (@writers)
	{
		my $succeeded = $writer->{run}->finish;
		ok($succeeded && $writer->{output} =~ /^number of failed transactions: 0 /m && $writer->{output} !~ /ERROR|aborted/, "writers on $writer->{name} get no error")
		  or diag($writer->{output});
	}
	is(standing_still(), '', 'no node stands still');
	$cluster->assert_same_digest($_) foreach 't', 'history';
}

# ---- all nodes want to change the schema at once, one and the same table too
{
	my @sessions = map { WaitingSession->new($_) } $cluster->nodes;
	my @names = map { $_->name } $cluster->nodes;
	foreach my $i (0 .. 2)
	{
		$sessions[$i]->send("CREATE TABLE of_$names[$i] (id serial PRIMARY KEY); BEGIN; ALTER TABLE t ADD of_$names[$i] int; INSERT INTO of_$names[$i] DEFAULT VALUES; ALTER TABLE history ADD of_$names[$i] int; COMMIT;"
			  . " CREATE TABLE IF NOT EXISTS wanted_by_all (id serial PRIMARY KEY, v text)");
	}
	is(join(' ', map { $_->outcome } @sessions), '00000 00000 00000', 'they take turns');
	is(join('', map { $_->error =~ /^ERROR.*/mg } @sessions), '', 'and none loses');

	# A table that came so has numbers of its own on each node; so has a column that is added to one with rows.
	$n3->sql(q{INSERT INTO wanted_by_all (v) SELECT 'a row' FROM generate_series(1, 200); ALTER TABLE t ADD number serial});
	$cluster->wait_applied;
	$_->send(q{INSERT INTO wanted_by_all (v) SELECT 'more' FROM generate_series(1, 50)}) foreach @sessions;
	is(join(' ', map { $_->outcome } @sessions), '00000 00000 00000', 'new tables have numbers for each node') or diag(map { $_->error } @sessions);
	is($n1->sql(q{SELECT count(DISTINCT number) = count(*) FROM t}), 't', 'so has a new column');
	$_->finish foreach @sessions;
}
my $columns = q{SELECT string_agg(attname, ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = 't'::regclass AND attnum > 0 AND NOT attisdropped};
sub columns_are
{
	my ($expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return is(join(',', map { $_->sql($columns) =~ $expected ? 't' : 'f' } $cluster->nodes), 't,t,t', $name);
}

# ---- who keeps a migration waiting for longer than the grace period gets an error; a migration that is cancelled leaves nobody waiting
{
	my ($open, $writer) = map { WaitingSession->new($n2) } 1 .. 2;
	$open->run('BEGIN; UPDATE t SET v = v + 1 WHERE id = 5');
	my $result = $n1->query(q{SET lock_timeout = '300ms'; ALTER TABLE t ADD given_up int});
	is($result->{sqlstate}, '55P03', 'a migration waits no longer than lock_timeout') or diag($result->{stderr});
	$result = $n1->query(q{SET statement_timeout = '300ms'; ALTER TABLE t ADD given_up int});
	is($result->{sqlstate}, '57014', 'it can be cancelled') or diag($result->{stderr});
	is($n1->query('SET ROLE pg_monitor; ALTER TABLE t ADD given_up int')->{sqlstate}, '42501', 'nobody waits for one who may not change the table');
	$writer->run('UPDATE t SET v = v + 1 WHERE id = 8');
	$open->send('COMMIT');
	is($open->outcome, '00000', 'then those who write go on');
	$open->run('BEGIN; UPDATE t SET v = v + 1 WHERE id = 5');
	ok_on($n1, 'ALTER TABLE t ADD waited int');
	$open->send('COMMIT');
	is($open->outcome, '40001', 'one that stays open is aborted');
	columns_are(qr/waited$/, 'one change of the two took effect');

	# One who uses both tables of a migration has the one, and wants the other.
	$open->run('ROLLBACK; BEGIN; UPDATE t SET v = v + 1 WHERE id = 5');
	my $migration = WaitingSession->new($n1);
	$migration->send('ALTER TABLE history ADD CONSTRAINT again FOREIGN KEY (t) REFERENCES t');
	QuorumCluster::wait_until('it to wait', sub { $n2->sql(q{SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 't'::regclass}) > 0 });
	$open->send('INSERT INTO history (id, t) VALUES (1, 5)');
	is($open->outcome, '00000', 'there is no deadlock with a migration') or diag($open->error);
	$open->send('COMMIT');
	is(join(' ', map { $_->outcome } $open, $migration), '00000 00000', 'first he, then the migration') or diag(map { $_->error } $open, $migration);

	# What is written with an old label does not come behind the new one, which no node could read.
	$n3->sql(q{CREATE TYPE mood AS ENUM ('low'); CREATE TABLE moods (m mood)});
	$open->run(q{BEGIN; INSERT INTO moods VALUES ('low')});
	my $renaming = WaitingSession->new($n1);
	$renaming->send(q{ALTER TYPE mood RENAME VALUE 'low' TO 'high'});
	QuorumCluster::wait_until('it to wait', sub { $n2->sql(q{SELECT count(*) FROM pg_locks WHERE NOT granted AND relation = 'moods'::regclass}) > 0 });
	$open->run('COMMIT');
	is($renaming->outcome, '00000', 'a label gets another name') or diag($renaming->error);
	$cluster->wait_applied;
	is(join(',', standing_still(), map { $_->sql('SELECT m FROM moods') } $cluster->nodes), ',high,high,high', 'after those who have written it');
	$_->finish foreach $open, $writer, $migration, $renaming;
}

# ---- the node stands still, or is killed, in the middle of a migration

# A migration skips a node that has no apply worker or is not heard, so the previous fault must be over.
sub wait_for_recovery
{
	foreach my $node ($cluster->nodes)
	{
		my $since = $node->sql('SELECT now()');
		QuorumCluster::wait_until($node->name . ' to recover', sub {
			$node->sql("SELECT count(*) FROM quorum.nodes WHERE reported_at > '$since' AND last_error IS NULL") == 3;
		});
	}
	return;
}

sub migration_breaks_off
{
	my ($break, $name) = @_;
	wait_for_recovery();
	my $migration = WaitingSession->new($n1);
	my @writers = map { WaitingSession->new($_) } $n2, $n3;
	$migration->run("BEGIN; ALTER TABLE t ADD $name int");
	$writers[$_]->send("UPDATE t SET v = v + 1 WHERE id = $_ + 1") foreach 0 .. $#writers;
	QuorumCluster::wait_until('writers to wait', sub { $n2->sql(q{SELECT count(*) FROM pg_locks WHERE NOT granted AND locktype = 'relation'}) > 0 });
	my $began = time();
	$break->();
	is(join(' ', map { $_->outcome } @writers), '00000 00000', "$name: others write on") or diag(map { $_->error } @writers);
	cmp_ok(time() - $began, '<', 15, 'soon');
	$_->finish foreach @writers;
	return $migration;
}

{
	my $other = migration_breaks_off(sub { kill('TERM', $_->worker_pid('apply')) foreach $n2, $n3 }, 'without_their_apply_workers');
	$other->send('ROLLBACK');
	is($other->outcome, '00000', 'nor do new workers wait for it');
	$other->finish;
	my $migration = migration_breaks_off(sub { $namespaces ? $cluster->isolate($n1) : $n1->sigstop }, 'cut_off');
	$namespaces ? $cluster->heal : $n1->sigcont;
	$migration->send('COMMIT');
	like($migration->outcome, qr/^(?:40001|25006|57P01|lost)$/, 'what others have written to meanwhile is not changed');
	$migration->finish;
	$cluster->wait_for_leader;
	columns_are(qr/waited$/, 'on no node');
	migration_breaks_off(sub { $n1->kill9(all => 1) }, 'killed')->finish;
	$n1->start;
	columns_are(qr/waited$/, 'nor is it there when the node is back');
	is(standing_still(), '', 'no node stands still');
	$cluster->assert_same_digest('t');
}

$cluster->cleanup;
done_testing();
