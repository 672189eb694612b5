# pgx and Pgpool-II choose the right nodes before and after a switchover,
# and a follower can still be backed up.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir_short();
my $cluster = QuorumCluster->new(nodes => 3, setup => 'server',
	conf => "quorum.election_timeout = 10s\nfsync = off");
my $leader = $cluster->wait_for_leader;
my $database = $leader->sql('SELECT current_database()');
$leader->sql('CREATE ROLE web LOGIN; CREATE ROLE checker LOGIN IN ROLE pg_monitor');
$leader->sql('CREATE TABLE orders (node text); GRANT ALL ON orders TO web');
$cluster->wait_applied;

# Returns what the program prints, with any error.
sub output_of
{
	my @command = @_;
	my $output = '';
	IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output, IPC::Run::timeout(120));
	chomp($output);
	return $output;
}

# ---- pgx

sub pgx_chooses
{
	my ($attributes, @nodes) = @_;
	return output_of("$FindBin::Bin/../../build/clients/pgx_client",
		sprintf('host=%s port=%s dbname=%s user=web target_session_attrs=%s',
			join(',', ('127.0.0.1') x @nodes), join(',', map { $_->port } @nodes), $database, $attributes));
}

# The wrong nodes come first in each list.
sub check_pgx
{
	my ($when) = @_;
	my @followers = $cluster->followers;
	is(pgx_chooses('primary', @followers, $leader), $leader->name, "$when: pgx finds the primary");
	is(pgx_chooses($_, $leader, @followers), $followers[0]->name, "$when: and a follower with $_")
	  foreach 'standby', 'prefer-standby';
	return;
}

# ---- Pgpool-II, with the settings that docs/APPLICATIONS.md names

my ($port, $pcp_port) = map { PostgreSQL::Test::Cluster::get_free_port() } 1, 2;
my @nodes = $cluster->nodes;
my %number_of = map { $nodes[$_]->name => $_ } 0 .. $#nodes;
my $backends = join('',
	map { "backend_hostname$_ = '127.0.0.1'\nbackend_port$_ = " . $nodes[$_]->port . "\nbackend_weight$_ = 1\n" } 0 .. $#nodes);
append_to_file("$directory/pgpool.conf", <<"CONF");
backend_clustering_mode = 'streaming_replication'
sr_check_user = 'checker'
sr_check_database = '$database'
sr_check_period = 1
health_check_user = 'checker'
health_check_period = 1
delay_threshold = 0
detach_false_primary = off
failover_on_backend_shutdown = off
statement_level_load_balance = on
num_init_children = 4
listen_addresses = '127.0.0.1'
port = $port
pcp_listen_addresses = '127.0.0.1'
pcp_port = $pcp_port
socket_dir = '$directory'
pcp_socket_dir = '$directory'
wd_ipc_socket_dir = '$directory'
pid_file_name = '$directory/pgpool.pid'
logdir = '$directory'
pool_passwd = ''
$backends
CONF
append_to_file("$directory/pcp.conf", 'admin:' . output_of('pg_md5', 'secret') . "\n");
append_to_file("$directory/pcppass", "*:*:admin:secret\n");
chmod(0600, "$directory/pcppass");
local $ENV{PCPPASSFILE} = "$directory/pcppass";

my $pgpool = IPC::Run::start([ 'pgpool', '-n', '-f', "$directory/pgpool.conf", '-F', "$directory/pcp.conf" ],
	'<', '/dev/null', '>', "$PostgreSQL::Test::Utils::log_path/pgpool.log", '2>&1');
END { local $? = $?; $pgpool->kill_kill(grace => 10) if $pgpool; }

sub through_pgpool
{
	my @statements = @_;
	return output_of('psql', '-XAtq', '-d', "host=127.0.0.1 port=$port dbname=$database user=web",
		map { ('-c', $_) } @statements);
}

# For each node, its status and the role that Pgpool-II has given it.
sub roles
{
	return join(', ', map { join(' ', (split(/\|/))[ 3, 6 ]) } grep { /^\d\|/ } split(/\n/, through_pgpool('SHOW pool_nodes')));
}

sub await_roles
{
	my ($detached) = @_;
	my $expected = join(', ',
		map { $_ == $leader ? 'up primary' : $detached && $_ == $detached ? 'down standby' : 'up standby' } @nodes);
	return QuorumCluster::wait_until("Pgpool-II to show $expected", sub { roles() eq $expected }, 60,
		sub { through_pgpool('SHOW pool_nodes') });
}

sub write_through_pgpool { return through_pgpool(q{INSERT INTO orders VALUES (current_setting('cluster_name')) RETURNING node}); }

sub check_pgpool
{
	my ($when) = @_;
	await_roles();
	is(write_through_pgpool(), $leader->name, "$when: Pgpool-II sends a write to the leader");

	# It chooses a node at random for each read.
	my %counts = map { $_ => 1 } split(/\n/,
		through_pgpool((q{SELECT current_setting('cluster_name'), count(*) FROM orders}) x 100));
	my $count = $leader->sql('SELECT count(*) FROM orders');
	is_deeply([ sort keys %counts ], [ map { $_->name . "|$count" } @nodes ], "$when: and current reads to all nodes");
	return;
}

sub pcp
{
	my ($command, $node) = @_;
	return system_or_bail($command, '-w', '-h', '127.0.0.1', '-p', $pcp_port, '-U', 'admin', $number_of{ $node->name });
}

check_pgx('at first');
check_pgpool('at first');

my $former = $leader;
$leader = $cluster->switch_over(($cluster->followers)[-1]);
$cluster->wait_applied;
check_pgx('after a switchover');

# Pgpool-II looks for the primary again only when it loses the one that it has.
pcp('pcp_detach_node', $former);
await_roles($former);
pcp('pcp_attach_node', $former);
check_pgpool('after a switchover');

$former = $leader;
$former->stop('fast');
$leader = $cluster->wait_for_leader(not => $former);
await_roles($former);
is(write_through_pgpool(), $leader->name, 'when the leader stops, Pgpool-II finds the next one by itself');
$former->start;
$cluster->wait_applied;
check_pgx('after that');
$pgpool->kill_kill(grace => 10);
undef $pgpool;

# ---- physical backups of a follower

my ($follower) = $cluster->followers;
append_to_file("$directory/pgbackrest.conf", <<"CONF");
[global]
repo1-path=$directory/repository
repo1-retention-full=1
lock-path=$directory/lock
log-level-file=off
compress-type=none
start-fast=y

[app]
pg1-path=${\ $follower->data_dir}
pg1-port=${\ $follower->port}
pg1-socket-path=${\ $follower->host}
CONF
my @pgbackrest = ('pgbackrest', "--config=$directory/pgbackrest.conf", '--stanza=app');
$follower->append_conf('postgresql.conf', "archive_mode = on\narchive_command = '@pgbackrest archive-push %p'");
$follower->restart;
$cluster->wait_applied;
is($follower->sql('SELECT pg_is_in_recovery()', dbname => 'postgres'), 't', 'the node to back up looks like a standby');
command_ok([ @pgbackrest, $_ ], "pgbackrest $_ on a follower") foreach 'stanza-create', 'check', 'backup';

$follower->backup('base');
my $copy = PostgreSQL::Test::Cluster->new('copy');
$copy->init_from_backup($follower, 'base', has_streaming => 1);
$copy->append_conf('postgresql.conf', 'archive_mode = off');
$copy->start;
is($copy->safe_psql('postgres', 'SELECT pg_is_in_recovery(), pg_last_wal_replay_lsn() IS NOT NULL'), 't|t',
	'a physical standby of the follower gives its own answers');
$copy->promote;
is($copy->safe_psql('postgres', q{SELECT pg_is_in_recovery(), current_setting('in_hot_standby')}), 'f|on',
	'a restored copy shows that its recovery has ended');
$copy->stop;

done_testing();
