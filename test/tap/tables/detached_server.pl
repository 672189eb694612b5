# An independent server that cannot know that it is current refuses current reads of marked tables,
# under any snapshot.  That is a member without a quorum, a promoted standby or a restored backup.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables');
my $leader = $cluster->wait_for_leader;
my ($node, $other) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE api_key (id int PRIMARY KEY, revoked bool);
	INSERT INTO api_key VALUES (1, false), (2, false);
	SELECT quorum.replicate('api_key')});
$cluster->wait_applied;
$node->sql('CREATE TABLE visit (api_key int REFERENCES api_key INITIALLY DEFERRED)');

my $READ = 'SELECT revoked FROM api_key WHERE id = 1';
my $REPEATABLE = 'BEGIN ISOLATION LEVEL REPEATABLE READ';
my $STALE = 'SET quorum.read_consistency = local';
my @exporters;

# Returns the statements that import a snapshot of the server.
sub import_from
{
	my ($server, $begin) = @_;
	my $exporter = WaitingSession->new($server);
	push @exporters, $exporter;
	$exporter->run($begin);
	return "$REPEATABLE; SET TRANSACTION SNAPSHOT '" . $exporter->run('SELECT pg_export_snapshot()') . q{'};
}

sub on_replication_connection
{
	my ($server, $sql) = @_;
	my ($status, undef, $error) = $server->psql('postgres', "\\set VERBOSITY sqlstate\n$sql", replication => 'database');
	return $status == 0 ? '00000' : $error =~ s/.*ERROR: +//sr;
}

sub refuses_current_reads
{
	my ($server, $label) = @_;
	my %reads = (
		'a query' => $READ,
		'REPEATABLE READ' => "$REPEATABLE; TABLE visit; $READ",
		'a write that finds no row' => 'DELETE FROM api_key WHERE id = 9',
		'a deferred key' => 'BEGIN; INSERT INTO visit VALUES (1); COMMIT',
		'bounded staleness' => "SET quorum.max_staleness = '1ms'; $READ",
		'an imported snapshot' => import_from($server, $REPEATABLE) . "; $READ",
		'a snapshot from READ COMMITTED' => import_from($server, 'BEGIN') . "; $READ");
	is($server->sqlstate($reads{$_}), '25006', "$label refuses $_") foreach sort keys %reads;
	is(on_replication_connection($server, "$REPEATABLE; $READ"), '25006', "$label refuses a replication connection");
	is($server->sql("$STALE; $READ"), 'f', "$label serves stale reads on request");
	is($server->sql(import_from($server, $REPEATABLE) . '; SELECT count(*) FROM visit'), 0,
		"$label serves local tables under an imported snapshot");
	return;
}

# ---- a promoted standby

my $standby = copy_of($cluster, $node, 'standby', has_streaming => 1);
$standby->start;
is($standby->sql($READ), 'f', 'a standby shows what it has replayed');
is($standby->sql('SELECT count(*) FROM quorum.problems'), 0, 'and has no problem');
$standby->promote;
refuses_current_reads($standby, 'a promoted standby');
like($standby->sql('SELECT problem, cannot_serve, remedy FROM quorum.problems'),
	qr/^not_a_member\|t\|.*quorum\.join\(\)/, 'quorum.problems names the remedy');
like($standby->query('INSERT INTO api_key VALUES (3)')->{stderr}, qr/HINT: .*quorum\.join\(\)/, 'so does a refused write');
{
	local $ENV{PGOPTIONS} = '-c quorum.read_consistency=local';
	my ($dump) = PostgreSQL::Test::Utils::run_command([ 'pg_dump', '-d', $standby->connstr('postgres') ]);
	like($dump, qr/^2\tf$/m, 'it can be dumped');
}
my $KEYED = q{BEGIN; SET LOCAL quorum.token = 'visit'; INSERT INTO visit VALUES (NULL); COMMIT};
$standby->refuses('local work with an idempotency key', $KEYED, '25006', qr/HINT: .*quorum\.token/);
$_->finish foreach splice @exporters;
$standby->sql('SELECT quorum.leave_cluster()');
is($standby->sql("$READ; SELECT count(*) FROM quorum.problems"), "f\n0", 'after leave_cluster() its tables are local');
is($standby->sqlstate($KEYED), '', 'and a key needs no cluster');
isnt($standby->sqlstate(q{SELECT quorum.outcome('visit')}), '', 'nor is it called rejected');
$standby->stop;

# ---- a member without a quorum

my $import_of_current = import_from($node, $REPEATABLE);
is(on_replication_connection($node, "$REPEATABLE; $READ"), '00000', 'a member serves a replication connection');
$_->stop('immediate') foreach $leader, $other;
QuorumCluster::wait_until('reads to fail', sub { !$node->query($READ)->{ok} });
refuses_current_reads($node, 'a minority');
is($node->sqlstate("$import_of_current; $READ"), '25006', 'a minority refuses a snapshot that was current');
my $import_of_unconfirmed = import_from($node, $REPEATABLE);

$_->start foreach $leader, $other;
QuorumCluster::wait_until('a write', sub { $node->query('UPDATE api_key SET revoked = true WHERE id = 1')->{ok} });
is($node->sql("$import_of_current; $READ"), 'f', 'with a quorum, a snapshot that was current shows its own moment');
is($node->sqlstate("$import_of_unconfirmed; $READ"), '40001', 'one from the time without a quorum does not');

$_->finish foreach @exporters;
done_testing();
