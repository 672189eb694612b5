# Tier: extra
# A donor keeps no migration waiting, and still sends exactly what its snapshot sees.  A new node
# copies from a follower, and every node shows it as joining.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Symbol;
use Test::More;

# With such a grace period apply would wait for a donor, and not abort it.
my $conf = <<'CONF';
quorum.election_timeout = '10s'
quorum.lock_grace_period = '1h'
quorum.copy_lock_timeout = '2h'
CONF
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, database => 1, conf => $conf);
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql(<<'SQL', timeout => 120);
CREATE TYPE side AS ENUM ('left', 'right');
CREATE TABLE items (id serial PRIMARY KEY, side side, obsolete text, body text);
INSERT INTO items (side, obsolete, body)
	SELECT 'left', 'x', string_agg(md5(i || '.' || j), '')
	FROM generate_series(1, 20) AS i, generate_series(1, 400) AS j GROUP BY i;
ALTER TABLE items ADD filled int DEFAULT 7;
CREATE VIEW some_items AS SELECT id FROM items WHERE id > 1;
CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM items;
CREATE TABLE bulk (id int PRIMARY KEY, body text);
INSERT INTO bulk SELECT i, repeat('b', 1000) FROM generate_series(1, 4000) AS i;
SQL
$cluster->wait_applied;

sub migrate
{
	$leader->sql($_, timeout => 120) foreach @_;
	return;
}

my $begin = q{SET quorum.read_consistency = 'local'; BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY};

# ---- a receiver that stops reading in the middle of a table ----

# psql blocks once its output pipe is full.  Returns a function that lets it finish.
sub stall_receiver
{
	my ($donor) = @_;
	my $table_id = $donor->sql(q{SELECT table_id FROM quorum.replicated_table WHERE relation = 'bulk'::regclass});
	my $errors = '';
	my $rows = Symbol::gensym();
	my $psql = IPC::Run::start(
		[ 'psql', '-XAtq', '-v', 'VERBOSITY=verbose', '-d', $donor->connstr('postgres'),
			map { ('-c', $_) } split(/; /, $begin), 'SELECT count(*) FROM quorum.schema_scripts()',
			"CALL quorum.send_rows($table_id, 0, '')" ],
		'<', '/dev/null', '>pipe', $rows, '2>', \$errors);
	my $sender = q{FROM pg_stat_activity AS a WHERE query LIKE 'sending the replicated%'};

	QuorumCluster::wait_until('the donor to wait for its receiver without a lock', sub {
		$donor->sql("SELECT count(*) $sender AND wait_event_type = 'Extension' AND NOT EXISTS"
			  . " (SELECT FROM pg_locks AS l WHERE l.pid = a.pid AND relation = 'bulk'::regclass)") eq '1';
	}, 120);
	return sub {
		my $bytes = do { local $/; <$rows> };
		$psql->finish;
		return ($bytes, $errors);
	};
}

my @receivers = map { stall_receiver($_) } $leader, $follower;
migrate('ALTER TABLE bulk DROP body', q{ALTER TABLE bulk ADD note text DEFAULT 'added'},
	'CREATE UNIQUE INDEX CONCURRENTLY ON bulk (id, note)');
$cluster->wait_applied;
foreach my $finish (@receivers)
{
	my ($bytes, $errors) = $finish->();
	is($errors, '', 'migrations end while a table is sent, and do not end the copy');
	is(scalar(() = $bytes =~ /b{1000}/g), 4000, 'all rows have the column that was dropped meanwhile');
	unlike($bytes, qr/added/, 'and not the one that was added');
}

migrate(q{UPDATE bulk SET note = repeat('b', 1000)});
$cluster->wait_applied;
@receivers = map { stall_receiver($_) } $leader, $follower;
migrate('TRUNCATE bulk');
$cluster->wait_applied;
like(($_->())[1], qr/40001.*Table "public\.bulk" was truncated/s, 'a file that nobody holds is not taken for an empty one')
  foreach @receivers;

# ---- changes between the snapshot and pg_dump ----

sub scripts_after
{
	my @statements = @_;
	my $session = $leader->session(timeout => 180);
	$session->query("$begin; SELECT 1");
	migrate(@statements);
	my $script = $session->query('SELECT script FROM quorum.schema_scripts()');
	$script .= $session->{stderr};
	$session->quit;
	return $script;
}

like(
	scripts_after('CREATE OR REPLACE VIEW some_items AS SELECT id FROM items WHERE id > 2', 'DROP TABLE bulk'),
	qr/CREATE TABLE public\.bulk .*id > 1\)/s, 'the script has the definitions of the snapshot');
like(scripts_after('CREATE ROLE passing', 'DROP ROLE passing'), qr/A role was changed/, 'roles must not be newer');
like(scripts_after('VACUUM FULL pg_trigger'), qr/Catalog "pg_trigger" was rewritten/,
	'a rewritten catalog is not taken for an empty one');
migrate('CREATE TABLE keyed (id int PRIMARY KEY)');
like(scripts_after('ALTER TABLE keyed DROP CONSTRAINT keyed_pkey', 'VACUUM keyed'), qr/Table "keyed" has lost its last index/,
	'a script does not lack an index of the snapshot');
foreach my $case (
	[ TRIGGER => 'BEFORE UPDATE ON keyed FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger()' ],
	[ RULE => 'AS ON DELETE TO keyed DO ALSO NOTHING' ])
{
	my ($kind, $definition) = @$case;

	# A replicated table always has the capture triggers, and so keeps that flag.
	migrate('DROP TABLE keyed; CREATE UNLOGGED TABLE keyed (id int)', "CREATE $kind last $definition");
	like(scripts_after("DROP $kind last ON keyed", 'VACUUM keyed'), qr/Table "keyed" has lost its last/, "nor a $kind");
}

my $cluster_id = sprintf('%u', $leader->sql('SELECT cluster_id FROM quorum.lineage'));
my $items_id = $leader->sql(q{SELECT table_id FROM quorum.replicated_table WHERE relation = 'items'::regclass});
foreach my $call ("send_tables(2, '$cluster_id')", "send_sums($items_id, 256)")
{
	my $session = $leader->session(timeout => 180);
	$session->query("$begin; SELECT count(*) FROM quorum.schema_scripts()");
	migrate('VACUUM FULL quorum.replicated_table');
	$session->query("CALL quorum.$call");
	like($session->{stderr}, qr/Table "quorum.replicated_table" was/, 'a rewritten list of tables is reported as such by ' . ($call =~ s/\(.*//r));
	$session->quit;
}

# ---- a materialized view that gets another file without a REFRESH ----

migrate(q{CREATE TYPE hue AS ENUM ('crimson')},
	q{CREATE MATERIALIZED VIEW hues AS SELECT 'crimson'::hue, body FROM items WHERE id = 1});
my $psql = join(' ', 'psql -Xq', map { qq{-c "$_"} } 'VACUUM FULL hues', q{ALTER TYPE hue RENAME VALUE 'crimson' TO 'scarlet'});
my ($sent, $errors) = run_command([ 'psql', '-XAtq', '-d', $leader->connstr('postgres'),
	map { ('-c', $_) } split(/; /, $begin), 'SELECT 1', "\\! $psql -d \"" . $leader->connstr('postgres') . '"',
	q{CALL quorum.send_view('hues'::regclass)} ]);
is($errors . $leader->sql('SELECT hue FROM hues'), 'scarlet', 'the label is renamed after the snapshot');
like($sent, qr/crimson.*[0-9a-f]{12800}/s, 'the view is sent with the label of the snapshot, and its long value');

# ---- the files that a donor keeps ----

sub create_tables
{
	migrate(map { "CREATE TABLE $_ AS SELECT id, body FROM items; ALTER TABLE $_ ADD PRIMARY KEY (id)" } @_);
	return;
}

sub file_of { return $leader->data_dir . '/' . $leader->sql("SELECT pg_relation_filepath('$_[0]')"); }

create_tables('held');
my $holder = $leader->session(timeout => 180);
$holder->query("SELECT quorum.hold_schemas(); $begin; SELECT count(*) FROM quorum.schema_scripts()");
my $old_file = file_of('held');
migrate('TRUNCATE held', 'INSERT INTO held VALUES (1)');
my $newer_file = file_of('held');
migrate('DROP TABLE held');
ok(-s $old_file, "a file of the donor's snapshot is kept");
QuorumCluster::wait_until('a newer file to go', sub { !-s $newer_file });
$leader->kill9(all => 1);
eval { $holder->quit; 1 } or note('the session has ended with its server');
$leader->start;
ok(QuorumCluster::wait_until('the kept file to go', sub { !-s $old_file }, 120), 'and is removed after a crash');
$leader = $cluster->wait_for_leader;
($follower) = $cluster->followers;

# ---- a join ----

create_tables(qw(emptied dropped widened packed));

# The lock stops the new node at CREATE TYPE: after the donor's snapshot, and before any row.
$cluster->wait_applied;
my $new = $cluster->add_instance('n3', conf => $conf);
my $brake = $new->session(timeout => 600);
$brake->query_safe('BEGIN; LOCK pg_enum IN SHARE MODE');
my $join = $new->session(timeout => 600);
$join->query_until(qr/joining/, sprintf("\\echo joining\nSELECT quorum.join_cluster('n3', '%s', via => '%s');\n",
		$new->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')));
QuorumCluster::wait_until('the copy to stop',
	sub { $brake->query_safe(q{SELECT count(*) FROM pg_locks WHERE relation = 'pg_enum'::regclass AND NOT granted}) eq '1' }, 120);
is($new->sql('SELECT donor_name FROM quorum.snapshot_progress'), $follower->name, 'the donor is the follower');

foreach my $node ($leader, $follower, $new)
{
	my $shown;
	QuorumCluster::wait_until($node->name . ' to show the progress', sub {
		$shown = $node->sql(q{SELECT joining, reachable, trouble, journal_sync_time, join_progress FROM quorum.nodes WHERE node_name = 'n3'});
		return $shown =~ /preparing tables: \d+ of \d+ tables/;
	}, 120);
	# The lock above shows as 'blocked' once the copy has waited for a while.
	like($shown, qr/^t\|t\|(blocked)?\|\|preparing tables: 0 of \d+ tables/, $node->name . ' shows a joining node without other trouble');
}

migrate(
	q{ALTER TYPE side RENAME VALUE 'left' TO 'port'}, q{ALTER TYPE side RENAME VALUE 'right' TO 'left'},
	'ALTER TABLE items DROP obsolete, ADD added int DEFAULT 1', 'UPDATE items SET added = filled WHERE id < 5',
	'ALTER TABLE items DROP filled', 'ALTER SEQUENCE items_id_seq RESTART 1000', 'ALTER TABLE items RENAME TO articles',
	q{INSERT INTO articles (side) VALUES ('left')}, 'TRUNCATE emptied', 'INSERT INTO emptied VALUES (1)', 'DROP TABLE dropped',
	'ALTER TABLE widened ALTER id TYPE bigint', 'REFRESH MATERIALIZED VIEW total');
QuorumCluster::wait_until('the donor to apply the migrations', sub { $follower->query('TABLE total')->{rows} eq '21' }, 120);
$follower->sql('SET default_transaction_read_only = off; VACUUM FULL packed, pg_trigger', timeout => 120);
$brake->quit;
$join->query('SELECT 1');
unlike($join->{stderr}, qr/ERROR/, 'the node joins');
$join->quit;
is(scalar(() = slurp_file($new->logfile) =~ /copying the replicated tables from/g), 1, 'in one attempt');
$cluster->assert_same_digest($_) foreach qw(articles total emptied widened packed);
QuorumCluster::wait_until('the donor to remove the files that it has kept',
	sub { !(my @markers = glob($follower->data_dir . '/pg_quorum/pgsql_tmp_kept_files/*')) }, 120);
is($new->sql('SELECT last_value >= 1000 FROM items_id_seq'), 't', 'the restarted sequence has arrived');
QuorumCluster::wait_until('no node to be joining',
	sub { $leader->sql('SELECT count(*) FROM quorum.nodes WHERE joining OR join_progress IS NOT NULL') eq '0' }, 120);

done_testing();
