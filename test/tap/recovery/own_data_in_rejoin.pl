# P23: a rejoin keeps an independent server's local data, whatever the cluster has done while it was away.
use strict;
use warnings;
use lib 'test/lib';
use File::Path ();
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', conf => "fsync = off\nquorum.election_timeout = 3s\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($away) = $cluster->followers;

sub migrate { my @statements = @_; $leader->sql($_, timeout => 60) foreach @statements; return; }
sub locally { my ($sql) = @_; return $away->sql("SET default_transaction_read_only = off; SET quorum.ddl = 'local'; $sql"); }

sub blocker
{
	my ($pattern) = @_;
	my $error;
	QuorumCluster::wait_until("an error like $pattern", sub { ($error = $away->status('last_error') // '') =~ $pattern },
		60, sub { $error });
	return $error =~ /would drop local objects: (.*?)(?:\. |;|\z)/ ? $1 : $error;
}

migrate(q{CREATE SCHEMA shared; CREATE TYPE shared.mood AS ENUM ('glad')}, q{SELECT quorum.replicate_schema('shared')},
	q{CREATE TABLE marked (id int PRIMARY KEY, mood shared.mood); INSERT INTO marked VALUES (1, 'glad')});
$leader->replicate('marked');
$cluster->wait_applied;
my $tables = 'CREATE TABLE invoice (id int PRIMARY KEY); CREATE TABLE same (id int PRIMARY KEY); INSERT INTO same VALUES (1);';
$away->sql("$tables INSERT INTO invoice VALUES (3); CREATE SCHEMA later; CREATE TABLE later.notes AS SELECT 3;
	CREATE TABLE diary AS SELECT 1 AS id, shared.mood 'glad'");

migrate("SELECT quorum.remove_node('" . $away->name . "')", "$tables INSERT INTO invoice VALUES (1); CREATE SCHEMA later",
	q{SELECT quorum.replicate_schema('later')}, q{ALTER TYPE shared.mood ADD VALUE 'sad'});
$leader->replicate(qw(invoice same));
QuorumCluster::wait_until('the removal', sub { $away->status('role') eq 'removed' });
my $rejoin = WaitingSession->new($away);
$rejoin->send(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
	$away->name, $away->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')));

like(blocker(qr/notes/), qr/\Alater\.notes/, 'the rejoin waits for a local table in a schema that is replicated now');
locally('ALTER TABLE later.notes SET SCHEMA public');
like(blocker(qr/diary/), qr/\Acolumn mood of table public\.diary(?!,)/, 'and for a local column whose type has changed');
is(locally('TABLE diary'), '1|glad', 'which keeps its values');
$away->sql('SELECT quorum.resync(drop_local_objects => true)', timeout => 120);
$rejoin->finish;
$cluster->wait_applied;
is($away->sql('SELECT * FROM diary, notes, invoice, marked'), '1|3|1|1|glad', 'until its loss is asked for');

my $saved = $away->sql(q{SELECT oid::regclass FROM pg_class WHERE relnamespace::regnamespace::text ^@ 'set_aside_'});
like($saved, qr/\Aset_aside_\d+\.invoice\z/, 'a local table that has been marked meanwhile is saved, if its rows differ');
is($away->sql("TABLE $saved"), 3, 'with those rows');

# ---- DROP DATABASE deletes the files before it commits

foreach my $mode (qw(replicated local))
{
	like($away->query("SET quorum.ddl = '$mode'; DROP DATABASE postgres WITH (FORCE)", dbname => 'template1')->{stderr},
		qr/55006: cannot drop database "postgres" on a member/, "the cluster's database cannot be dropped as $mode DDL");
}
is($away->sql('TABLE notes'), 3, 'and keeps its local rows');

# ---- a file copy of a running node

my $twin = PhysicalCopies::copy_of($cluster, $away, 'twin');
$away->stop;
File::Path::remove_tree($twin->data_dir);
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $away->data_dir, $twin->data_dir);
$twin->append_conf('postgresql.conf', 'port = ' . $twin->port);
$away->start;
$cluster->wait_applied($leader, $away);
$twin->start;
my $rejoin_twin = sprintf(q{CALL quorum.rejoin_cluster('twin', '%s', via => '%s')},
	$twin->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator'));
my $members = q{SELECT string_agg(node_name, ' ' ORDER BY node_name) FROM quorum.nodes};
$twin->refuses('a copy cannot remove its original by rejoining', $rejoin_twin, '55000', qr/still running on another server/);
$away->sql(q{SET quorum.ddl = 'local'; ALTER DATABASE postgres SET session_preload_libraries = 'missing'});
$twin->refuses('also if it cannot log in there', $rejoin_twin, '55000', qr/still running on another server/);
$away->sql('ALTER DATABASE postgres RESET session_preload_libraries', dbname => 'template1');
is($twin->sqlstate('SELECT quorum.leave_cluster()'), '25006', 'nor by leaving');
is($leader->sql($members), 'n1 n2 n3', 'the original is still a member');
$away->stop;
$twin->sql($rejoin_twin, timeout => 120);
is($leader->sql($members), join(' ', (grep { $_ ne $away->name } qw(n1 n2 n3)), 'twin'), 'it replaces a node that is shut down');

done_testing();
