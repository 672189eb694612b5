# P23: no repair deletes what only one server has, unless an option on that server says so.
use strict;
use warnings;
use lib 'test/lib';
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $CONF = "fsync = off\nquorum.check_interval = 0\nquorum.election_timeout = 3s\nquorum.resync_by_clone = on\n";
my $LOCAL = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};
my ($cluster, $leader, $node, $other);

sub ctl_is
{
	my ($arguments, $status, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	IPC::Run::run([ 'quorumctl/quorumctl', @$arguments, '-D', $node->data_dir, '--log', $node->logfile ],
		'<', '/dev/null', '>&', \my $output);
	my $result = 'exit code ' . ($? >> 8) . "\n$output";
	$node->_update_pid(-1);
	return like($result, qr/\Aexit code $status\n.*$pattern/s, $what);
}

sub join_with
{
	my (@options) = @_;
	return [ 'join', '--name', $node->name, '--host', '127.0.0.1:' . $node->port, '--via', $leader->peer_conninfo, @options ];
}

sub begin
{
	my (@options) = @_;
	$cluster = QuorumCluster->new(@options, conf => $CONF);
	$leader = $cluster->wait_for_leader;
	($node, $other) = $cluster->followers;
	return;
}

sub kept_files { return glob($node->data_dir . '/pgsql_tmp_old_data_*'); }

# ---- independent servers

begin(setup => 'tables', nodes => [qw(m1 m2 m3)]);
$_->sql("GRANT quorum_admin, pg_monitor TO quorum_link; ALTER ROLE quorum_link REPLICATION;
	CREATE TABLE invoice AS SELECT '" . $_->name . "' AS body") foreach $cluster->nodes;
$leader->sql('CREATE TABLE plan (id serial PRIMARY KEY, name text UNIQUE CHECK (name > $$$$))');
$leader->replicate('plan');
$cluster->wait_applied;
$node->sql('CREATE VIEW plans AS TABLE plan; CREATE INDEX by_name ON plan (lower(name))');

ctl_is([qw(leave --restart)], 3, qr/--writable/, 'leave does not make the local tables read-only');
$node->stop;
unlink(glob($node->data_dir . '/pg_quorum/pgsql_tmp_journal/segment_*')) or die "no segment of the journal: $!\n";
ctl_is(join_with('--rebuild'), 3,
	qr/only this node has .*table public\.invoice [^,]*, index public\.by_name, view public\.plans\n.*rejoin_cluster/,
	'a stopped server is not rebuilt, and exactly its own objects are named');
$node->start;
my $remedy = q{SELECT remedy FROM quorum.problems WHERE problem = 'lost_state'};
QuorumCluster::wait_until('the problem', sub { $node->sql($remedy) });
like($node->sql($remedy), qr/\A(?!.*quorumctl).*rejoin_cluster/, 'the remedy for lost state is a rejoin');
ctl_is(join_with('--rebuild'), 3, qr/public\.invoice.*--delete-local-data/s, 'nor is a running server rebuilt');
ctl_is(['heal'], 0, qr/(?<=0\n)\z/, 'it asks for no clone');
is($leader->status('voters'), 3, 'the refusals have removed no member');

$node->sql('SELECT quorum.leave_cluster(force => true)');
ctl_is(join_with('--rebuild'), 3, qr/only this node has database/, 'a server that has left keeps its data too');
$node->sql(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
	$node->name, $node->peer_conninfo, $leader->peer_conninfo), timeout => 120);
is($node->sql('SELECT body, (SELECT count(*) FROM plans) FROM invoice'), $node->name . '|0', 'the rejoin keeps it');

$leader->sql("SELECT quorum.remove_node('" . $node->name . "')", timeout => 60);
QuorumCluster::wait_until('the removal', sub { $node->status('role') eq 'removed' });
ctl_is(['recover'], 6, qr/rejoin_cluster/, 'recover recommends a rejoin');
ctl_is([qw(recover --rebuild)], 3, qr/would delete the local data/, 'and does not rebuild the server');
ctl_is([qw(recover --rebuild --delete-local-data)], 0, qr/is a voter/, 'until the option names the loss');
is($node->sql(q{SELECT to_regclass('plans')}), '', 'the server is then a clone');
$cluster->cleanup;

# ---- replicas

begin(setup => 'server');
$leader->sql('GRANT quorum_admin TO quorum_link');
$cluster->wait_applied;
$node->sql("$LOCAL CREATE TABLE notes AS SELECT 7");
ctl_is(join_with('--rebuild'), 3, qr/only this node has table public\.notes/, 'a replica with a local table is not rebuilt');

my $file = $node->sql(q{SELECT pg_relation_filepath('notes')});
$node->stop;
truncate($node->data_dir . '/global/pg_control', 8) or die "pg_control: $!\n";
ctl_is(join_with('--rebuild'), 0, qr/old data is kept in/, 'a replica that does not start is rebuilt');
is(scalar(grep { -s "$_/$file" } kept_files()), 1, 'and its files are kept, since nothing could examine them');

$node->stop;
ctl_is(join_with('--rebuild'), 0, qr/discard the old data.*is a voter/s, 'one with nothing of its own needs no option');
is_deeply([ map { -s "$_/$file" } kept_files() ], [8192], 'and leaves only the files that were kept before');

done_testing();
