# What restore and migration tools send: a dump with --clean, DISABLE TRIGGER ALL, and updates of the
# catalogs that the transaction undoes.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, conf => "quorum.election_timeout = '10s'\n");
my $origin = $cluster->wait_for_leader;
my ($replica) = $cluster->followers;

sub on_replica
{
	my ($query) = @_;
	$cluster->wait_applied;
	return $replica->sql($query);
}

sub errors_of { my ($sql) = @_; return $origin->query("SET client_min_messages = warning; $sql", timeout => 60)->{stderr}; }

# ---- DISABLE TRIGGER ALL
sub load_without_triggers
{
	my ($table, $id) = @_;
	return "ALTER TABLE $table DISABLE TRIGGER ALL; TRUNCATE $table; INSERT INTO $table VALUES ($id);
		ALTER TABLE $table ENABLE TRIGGER ALL; RESET ROLE;
		SET session_replication_role = replica; INSERT INTO $table VALUES ($id + 1)";
}

$_->sql('CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app') foreach $origin, $replica;
$origin->sql(q{SET ROLE app; CREATE TABLE single (id int PRIMARY KEY); RESET ROLE; SELECT quorum.replicate('single')});
foreach my $case ([ app => 1 ], [ NONE => 3 ])
{
	my ($role, $id) = @$case;
	is(errors_of("SET ROLE $role; " . load_without_triggers('single', $id)), '', "role $role disables all triggers of a marked table");
	is(on_replica('SELECT sum(id) FROM single'), 2 * $id + 1, 'and its rows are replicated');
}

$origin->sql(q{SELECT quorum.unreplicate('single')});
$cluster->wait_applied;
$_->sql('DROP TABLE single') foreach $origin, $replica;
$origin->sql('SELECT quorum.replicate_database()', timeout => 120);
$origin->sql(q{SELECT quorum.set_writes('leader')});
$origin = $cluster->wait_for_leader;
($replica) = $cluster->followers;
$origin->sql(q{SELECT quorum.set('key', '1'); SET ROLE app;
	CREATE FUNCTION negate() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.id := -NEW.id; RETURN NEW; END';
	CREATE TABLE loaded (id int PRIMARY KEY);
	CREATE TABLE parts (id int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF parts DEFAULT;
	CREATE TRIGGER negate BEFORE INSERT ON loaded FOR EACH ROW EXECUTE FUNCTION negate();
	CREATE TRIGGER negate BEFORE INSERT ON parts FOR EACH ROW EXECUTE FUNCTION negate();
	CREATE TYPE mood AS ENUM ('glad', 'sad');
	CREATE TABLE post (id serial PRIMARY KEY, score int, mood mood); CREATE INDEX ON post (score); CREATE INDEX ON post (mood);
	CREATE TABLE reply (id int PRIMARY KEY, post int REFERENCES post);
	INSERT INTO post (score, mood) VALUES (1, 'glad'), (2, 'glad'); INSERT INTO reply VALUES (1, 1)}, timeout => 60);
foreach my $table (qw(loaded parts part))
{
	is(errors_of('SET ROLE app; ' . load_without_triggers($table, 1)), '', "the owner disables all triggers of $table");
	is(on_replica("SELECT sum(id) FROM $table"), 3, 'its own trigger does not fire, and the rows are replicated');
}
$origin->sql('SET ROLE app; ALTER TABLE loaded DISABLE TRIGGER ALL');
is(on_replica(q{SELECT string_agg(tgenabled::text, '' ORDER BY tgname COLLATE "C") FROM pg_trigger WHERE tgrelid = 'loaded'::regclass}),
	'AAD', 'the replica disables the same trigger');
$origin->sql('SET ROLE app; ALTER TABLE loaded ENABLE TRIGGER ALL');
like(errors_of('SET ROLE app; ALTER TABLE reply DISABLE TRIGGER ALL'), qr/42501: .*"RI_Constraint/,
	'the triggers of a foreign key still need a superuser');
like(errors_of('SET ROLE pg_monitor; ALTER TABLE loaded DISABLE TRIGGER ALL'), qr/42501: must be owner/, 'and others need the owner');

# ---- catalog rows that end as they began
my ($off, $on) = map { "UPDATE pg_index SET indisready = $_ WHERE indrelid = 'post'::regclass" } qw(false true);
my $rescore = 'UPDATE post SET score = score + 10';
my $reindex = 'REINDEX TABLE post';
my ($relabel, $restore) = map { "UPDATE pg_enum SET enumlabel = '$_' WHERE enumsortorder = 2" } qw(blue sad);
my ($mute, $unmute) = map { "UPDATE pg_trigger SET tgenabled = '$_' WHERE tgname = 'negate' AND tgrelid = 'loaded'::regclass" } qw(D O);

is(errors_of("BEGIN; $_; COMMIT"), '', "commits: $_") foreach
  "ALTER TABLE post DISABLE TRIGGER ALL; $off; $rescore; ALTER TABLE post ENABLE TRIGGER ALL; $on; $reindex",
  "$off; $rescore; $on; $reindex",
  "$off; $rescore; $reindex",
  "$off; $rescore; ALTER TABLE post ALTER mood TYPE mood USING mood::text::mood; $on; $reindex",
  "$off; INSERT INTO loaded VALUES (7); $on",
  "$mute; INSERT INTO loaded VALUES (8); $unmute",
  "$relabel; $restore; $rescore",
  "SAVEPOINT s; $relabel; ROLLBACK TO s; $rescore",
  $restore;
is(on_replica('SET enable_seqscan = off; SELECT id FROM post WHERE score = 62'), 2, "the replica's index has the changes");
is(on_replica('SELECT sum(id) FROM loaded'), 3 - 7 + 8, 'and it has the rows as the triggers left them');

foreach my $case (
	[ $off, 'has not restored' ],
	[ "$relabel; SAVEPOINT s; $restore; ROLLBACK TO s", 'has not restored' ],
	[ "$mute; ALTER TABLE loaded ENABLE REPLICA TRIGGER negate; $unmute", 'has not restored' ],
	[ "$off; $rescore; $on", 'no REINDEX' ],
	[ "$off; $rescore; $reindex; $off; $rescore; $on", 'no REINDEX' ],
	[ "$relabel; INSERT INTO post (mood) VALUES ('blue'); $restore", 'before the catalog row was restored' ])
{
	like(errors_of("BEGIN; $case->[0]; COMMIT"), qr/0A000: .*system catalog.*$case->[1]/s, "refused: $case->[0]");
}
like(errors_of("BEGIN; $off; INSERT INTO post VALUES (2, 0); DELETE FROM post WHERE score = 0; $on; $reindex; COMMIT"),
	qr/ERROR.*duplicate key/s, 'a duplicate that the replica could not hold is refused before it commits');
$origin->sql($rescore);
$cluster->assert_same_digest('post');

# ---- the application's own dump
$origin->sql(q{SET ROLE app; CREATE EXTENSION citext; CREATE SCHEMA more CREATE VIEW scores AS SELECT score FROM public.post;
	CREATE MATERIALIZED VIEW total AS SELECT sum(score) FROM post; GRANT SELECT ON post TO PUBLIC;
	SELECT lo_from_bytea(4711, 'bytes')});
my $dump = $origin->basedir . '/dump';
foreach my $case ([ 'app', '--if-exists' ], [ $origin->sql('SELECT current_user') ])
{
	my ($user, @options) = @$case;
	my $connection = '--dbname=' . $origin->connstr('postgres') . " user=$user";
	my $errors;
	my @without_keys = $user eq 'app' ? '--exclude-schema=quorum' : ();    # that role may not read them
	IPC::Run::run([ 'pg_dump', '--format=custom', @without_keys, "--file=$dump", $connection ]) or die 'pg_dump failed';
	$origin->sql(q{DELETE FROM reply; DELETE FROM post; SELECT lo_put(4711, 0, 'other')});
	IPC::Run::run([ 'pg_restore', '--clean', '--single-transaction', @options, $connection, $dump ], '2>', \$errors);
	is($errors, '', "$user restores a dump with --clean @options");
	$origin->sql('INSERT INTO post DEFAULT VALUES; DELETE FROM post WHERE score IS NULL; UPDATE reply SET id = id + 1');
	is(on_replica(q{SELECT count(*), encode(lo_get(4711), 'escape'), quorum.get('key') FROM post}), '2|bytes|1', 'the replica has the rows again');
	SameDatabase::assert_same_database('and the same database', $origin, $replica);
}
is($origin->query('DROP EXTENSION pg_quorum')->{sqlstate}, '2BP01', 'outside of a restore, DROP EXTENSION is still an error');

done_testing();
