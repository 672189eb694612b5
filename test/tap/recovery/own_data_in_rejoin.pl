# P23: a rejoin keeps an independent server's local data, whatever the cluster has done while it was away.
use strict;
use warnings;
use lib 'test/lib';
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

done_testing();
