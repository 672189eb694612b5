# Behind PgBouncer and HAProxy, set up as the manual says, clients write on after a kill -9 of the leader and after transfer_leadership(); and probes as those of Kubernetes tell
# the writer from the others.  The pauses are printed.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WritingClients;

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1) = $cluster->nodes;
$n1->sql(q{CREATE TABLE written (client text, number int, PRIMARY KEY (client, number)); SELECT quorum.replicate('written')});
$_->sql('CREATE ROLE app_writer LOGIN IN ROLE quorum_writer; CREATE ROLE health LOGIN IN ROLE quorum_writer') foreach $cluster->nodes;
$cluster->wait_applied;
$_->sql('GRANT ALL ON written TO app_writer') foreach $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
my $leader = $cluster->wait_for_leader;
QuorumCluster::wait_until('the writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });

# ---- probes --------------------------------------------------------------------------------------------------------------

foreach my $node ($cluster->nodes)
{
	my $is_ready = IPC::Run::run([ 'pg_isready', '-q', '-h', '127.0.0.1', '-p', $node->port, '-U', 'health' ]);
	is($is_ready ? 'yes' : 'no', $node == $leader ? 'yes' : 'no', $node->name . ': pg_isready says whether it is the writer');
	is($node->sql('SELECT quorum.is_ready()'), 't', $node->name . ': is_ready() says that it can serve');
}

# ---- the balancer, and the pooler ----------------------------------------------------------------------------------------

my $folder = PostgreSQL::Test::Utils::tempdir();
my ($balanced, $common, $pooled) = map { PostgreSQL::Test::Cluster::get_free_port() } 1 .. 3;
my $servers = join('', map { '    server ' . $_->name . ' 127.0.0.1:' . $_->port . " check\n" } $cluster->nodes);

# PgBouncer knows one port for all its hosts.  As in life, each node has that one at an address of its own; here HAProxy lends it to them.
my $number = 10;
my %address = map { $_->name => '127.0.0.' . ++$number } $cluster->nodes;
my $lent = join('', map { 'listen ' . $_->name . "\n    bind " . $address{ $_->name } . ":$common\n    server itself 127.0.0.1:" . $_->port . "\n" } $cluster->nodes);
append_to_file("$folder/haproxy.cfg", <<"CONF");
defaults
    mode tcp
    retries 0
    timeout connect 2s
    timeout client 1h
    timeout server 1h

listen writer
    bind 127.0.0.1:$balanced
    option pgsql-check user health
    default-server inter 500ms fastinter 100ms on-marked-down shutdown-sessions
$servers
$lent
CONF

my $hosts = join(',', map { $address{ $_->name } } $cluster->nodes);
append_to_file("$folder/pgbouncer.ini", <<"CONF");
[databases]
postgres = host=$hosts port=$common user=app_writer

[pgbouncer]
listen_addr = 127.0.0.1
listen_port = $pooled
unix_socket_dir =
auth_type = any
pool_mode = transaction
server_login_retry = 0.1
CONF

my $output = '';
my @between = map { IPC::Run::start($_, '<', '/dev/null', '>&', \$output) } [ 'haproxy', '-db', '-f', "$folder/haproxy.cfg" ], [ 'pgbouncer', "$folder/pgbouncer.ini" ];
END { my $status = $?; eval { $_->kill_kill(grace => 2) } foreach @between; $? = $status; }

my $clients = WritingClients->new({
	HAProxy => [ '/usr/bin/python3', "$FindBin::Bin/write.py", "host=127.0.0.1 port=$balanced dbname=postgres user=app_writer", 'HAProxy' ],
	PgBouncer => [ '/usr/bin/python3', "$FindBin::Bin/write.py", "host=127.0.0.1 port=$pooled dbname=postgres user=app", 'PgBouncer' ] });
eval { $clients->all_write_since(WritingClients::now()); 1 } or BAIL_OUT("$@$output");

foreach my $change (
	[ 'kill -9', sub { $leader->kill9 }, sub { $leader->start } ],
	[ 'transfer_leadership()', sub { $leader->sql('SELECT quorum.transfer_leadership()', timeout => 30) }, sub { } ])
{
	my ($name, $break, $repair) = @$change;
	$leader = $cluster->wait_for_leader;
	$clients->all_write_since(WritingClients::now() + 1);
	my $began = WritingClients::now();
	$break->();
	$cluster->wait_for_leader(not => $leader);
	ok(eval { $clients->all_write_since($began + 5); 1 }, "$name: all clients write on") or diag($@, substr($output, -2000));
	$clients->tell_pauses($name, $began, WritingClients::now());
	$repair->();
}
$clients->finish;
$cluster->wait_applied;
$clients->check_rows($cluster->wait_for_leader);
$cluster->assert_same_digest('written');
done_testing();
