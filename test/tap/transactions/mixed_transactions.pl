# A transaction on marked and local tables commits whole or not at all (P28): when its COMMIT times out, is
# cancelled, loses a conflict, or meets a crash.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3,
	conf => "quorum.heartbeat_interval = 500ms\nquorum.election_timeout = 5s\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$cluster->wait_for_newest_log_format;
$leader->sql(q{CREATE TABLE account (id int PRIMARY KEY); SELECT quorum.replicate('account')});
$cluster->wait_applied;
$node->sql('CREATE TABLE job (id int); CREATE UNLOGGED TABLE cache (id int); CREATE TABLE old ()');
$node->sql(q{CREATE ROLE tenant; SET quorum.ddl = 'local'; GRANT ALL ON job, account TO tenant});

my @sessions;

# Returns a session whose COMMIT is in the log, and waits for apply.
sub committing
{
	my ($timeout, $statements) = @_;
	my $session = WaitingSession->new($node);
	my $before = $leader->status('chosen_index');
	push @sessions, $session;
	$session->run("SET quorum.read_consistency = local; SET quorum.commit_timeout = $timeout; BEGIN; $statements");
	$session->send('COMMIT');
	QuorumCluster::wait_until('the log entry', sub { $leader->status('chosen_index') > $before });
	return $session;
}

sub prepared { return $node->sql('SELECT count(*) FROM pg_prepared_xacts'); }

sub wait_until_settled
{
	QuorumCluster::wait_until('no transaction in doubt', sub { prepared() == 0 });
	$cluster->wait_applied;
	return;
}

sub both { my ($id) = @_; return "INSERT INTO job VALUES ($id); INSERT INTO account VALUES ($id)"; }

# ---- the backend gives up

my ($loser, $outcome_call);
$node->without_apply(sub {
	$leader->sql('INSERT INTO account VALUES (1)');

	is(committing(200, $_)->outcome, '08007', "a COMMIT times out: $_")
	  foreach 'INSERT INTO cache VALUES (2); INSERT INTO account VALUES (2)',
	  'CREATE TEMP TABLE scratch AS SELECT 3 AS id; INSERT INTO account TABLE scratch',
	  'SAVEPOINT s; CREATE TABLE undone (); INSERT INTO job VALUES (4); ROLLBACK TO s; INSERT INTO account VALUES (4)';
	is(prepared(), 0, 'unlogged rows, temporary tables and undone work make no transaction a mixed one');

	my $session = committing(200, both(5));
	is($session->outcome, '08007', 'the COMMIT of a mixed transaction times out too');
	($outcome_call) = $session->error =~ /(quorum\.outcome\(.*?\))/;
	committing(200, $_)->outcome
	  foreach 'CREATE TABLE created (); INSERT INTO account VALUES (6)',
	  'CREATE TEMP TABLE scratch () ON COMMIT DROP; DROP TABLE old; INSERT INTO account VALUES (7)',
	  q{SELECT lo_from_bytea(4711, 'x'); INSERT INTO account VALUES (8)},
	  'SAVEPOINT s; ' . both(9);
	is(prepared(), 5, 'local rows, DDL and large objects stay prepared');

	my $name = $node->sql('SELECT min(gid) FROM pg_prepared_xacts');
	$node->refuses("$_ PREPARED by a superuser", "$_ PREPARED '$name'", '42939', qr/reserved for pg_quorum/)
	  foreach 'COMMIT', 'ROLLBACK';

	$loser = committing(0, q{SET ROLE tenant; SET search_path = other, public; SET app.tenant = 7; SET LOCAL app.tenant = 8;
		SET quorum.commit_timeout = '1h';} . both(1));
	is($loser->outcome, '40001', 'a mixed transaction can lose a conflict');
	like($loser->error, qr/\(id\)=\(1\)/, 'and names the key');
	is($loser->run(q{SELECT current_user = session_user, current_setting('role'), current_setting('app.tenant'),
		current_setting('quorum.commit_timeout'), source FROM pg_settings WHERE name = 'search_path'}), 't|none||0|default',
		'its SET is undone');
});
wait_until_settled();
is( $node->sql(q{SELECT array_agg(id ORDER BY id), to_regclass('created'), to_regclass('old'), lo_get(4711) FROM job}),
	'{5,9}|created||\x78', 'the apply worker commits the local changes');
is($leader->sql("SELECT outcome FROM $outcome_call"), 'committed', 'quorum.outcome() says so');

my ($listener, $migration) = map { WaitingSession->new($node) } 1 .. 2;
push @sessions, $listener, $migration;
$listener->run('LISTEN news');
my $pid = $migration->run('SELECT pg_backend_pid()');
$leader->sql(q{CREATE TABLE other (id int PRIMARY KEY); SELECT quorum.replicate('other')});
$migration->run(q{BEGIN; INSERT INTO job VALUES (0); ALTER TABLE other ADD c int; NOTIFY news, 'one'; NOTIFY news, 'two'});
$node->without_apply(sub {
	$leader->sql('UPDATE account SET id = id WHERE id = 1');
	$migration->send('COMMIT');
	QuorumCluster::wait_until('the PREPARE', sub { prepared() == 1 });
	$leader->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_attribute WHERE attrelid = 'other'::regclass AND attname = 'c'});
	$node->sql("SELECT pg_terminate_backend($pid, 60000)");
});
wait_until_settled();
is(join(' ', $listener->run('SELECT FROM account; SELECT 1') =~ /payload "(\w+)"/g), 'one two',
	'the apply worker sends the notifications, also those of a migration');

# ---- the server crashes

$node->sql('TRUNCATE job');
$node->stop_at_rest($node->worker_pid('apply'));
$leader->sql('INSERT INTO account VALUES (10)');
committing(0, both(11));
$node->kill9(all => 1);
$node->start;
wait_until_settled();
is($node->sql('TABLE job'), 11, 'the local changes survive a crash');
$cluster->all_show('SELECT array_agg(id ORDER BY id) FROM account', '{1,2,3,4,5,6,7,8,9,10,11}', 'and so do the marked ones');

$_->finish foreach @sessions;
done_testing();
