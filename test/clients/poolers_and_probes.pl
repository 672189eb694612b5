# The files of deploy/haproxy and deploy/pgbouncer, in front of three nodes.  node-postgres, with one host, writes through a
# crash and a silent loss of the leader with a pause under 3 s, and keeps its sessions when the server is full.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use HealthEndpoint;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WritingClients;

QuorumCluster->skip_all_without_namespaces;
my $top = "$FindBin::Bin/../..";
my $folder = PostgreSQL::Test::Utils::tempdir();

# The election timeout is the product's default.
my $cluster = QuorumCluster->new(nodes => 3, setup => 'server', namespaces => 1,
	conf => "max_connections = 40\nquorum.election_timeout = 400ms");
HealthEndpoint->start($_) foreach $cluster->nodes;

# The proxies and their clients live on the bridge between the nodes.
my $proxy = { peer_address => '10.213.0.254' };
my @beside_proxy = ('nsenter', "--net=/proc/$cluster->{hub}/ns/net");
system_or_bail(@beside_proxy, qw(ip address add), "$proxy->{peer_address}/24", qw(dev hub));

sub write_file
{
	my ($path, $text) = @_;
	append_to_file("$path.new", $text);
	rename("$path.new", $path) or die "$path: $!";
	return $path;
}

my $leader = $cluster->wait_for_leader;
$leader->sql(q{CREATE TABLE written (client text, number int, PRIMARY KEY (client, number));
	CREATE ROLE app LOGIN PASSWORD 'secret'; CREATE ROLE other LOGIN PASSWORD 'secret'; GRANT ALL ON written TO app;
	CREATE ROLE health LOGIN IN ROLE quorum_writer});
$leader->sql('CREATE DATABASE app', timeout => 120);
$cluster->wait_applied;
foreach my $node ($cluster->nodes)
{
	my $path = $node->data_dir . '/pg_hba.conf';
	write_file($path, "host all all $proxy->{peer_address}/32 scram-sha-256\n" . slurp_file($path));
	$node->reload;
}
local $ENV{PGPASSWORD} = 'secret';

# ---- a load balancer that has no HTTP checks ----

foreach my $node ($cluster->nodes)
{
	my $is_ready = IPC::Run::run([ 'pg_isready', '-q', '-h', $node->host, '-p', $node->port, '-U', 'health' ]);
	is($is_ready ? 'yes' : 'no', $node == $leader ? 'yes' : 'no', $node->name . ': pg_isready says whether it is the writer');
}

# ---- the proxies; only addresses, paths and the account differ from the files ----

my @running;

END
{
	local $? = $?;
	$_->kill_kill(grace => 2) foreach @running;
}

sub start
{
	my (@command) = @_;
	push @running, IPC::Run::start([ @beside_proxy, @command ], '<', '/dev/null');
	return $running[-1];
}

my $by_name = slurp_file("$top/deploy/haproxy/haproxy.cfg") =~ s/^ *(?:user|group) haproxy\n//mgr;
$by_name =~ s/ (n\d):5432$/" $1:" . $cluster->node($1)->port/mge;
my $by_address = $by_name =~ s/ (n\d):/' ' . $cluster->node($1)->{peer_address} . ':'/ger;
my $haproxy = start('haproxy', '-db', '-f', write_file("$folder/haproxy.cfg", $by_address));

write_file("$folder/userlist.txt",
	$leader->sql(q{SELECT format('"%s" "%s"', rolname, rolpassword) FROM pg_authid WHERE rolname IN ('app', 'other')}) . "\n");
start('pgbouncer', write_file("$folder/pgbouncer.ini", slurp_file("$top/deploy/pgbouncer/pgbouncer.ini") =~ s{/etc/pgbouncer}{$folder}r));

# The output, or the error.
sub ask
{
	my ($conninfo, $query) = @_;
	IPC::Run::run([ @beside_proxy, 'psql', '-XAtq', "host=127.0.0.1 user=app dbname=app connect_timeout=10 $conninfo", '-c', $query ],
		'>&', \my $output);
	return $output =~ s/\n\z//r;
}

sub reaches
{
	my ($name, $conninfo, @nodes) = @_;
	my $found;
	my $has_reached = eval {
		QuorumCluster::wait_until($name, sub {
			$found = ask($conninfo, 'SHOW cluster_name');
			return grep { $_->name eq $found } @nodes;
		});
	};
	return ok($has_reached, $name) || diag($found);
}

reaches('HAProxy reaches the writer', 'port=5000', $leader);
reaches('and a follower', 'port=5001', $cluster->followers);
reaches('PgBouncer reaches the writer', 'port=6432', $leader);
reaches('and a follower', 'port=6432 dbname=app_ro', $cluster->followers);
foreach my $port (5000, 6432)
{
	is(ask("port=$port user=$_", 'SELECT session_user'), $_, "port $port: $_ logs in as itself") foreach qw(app other);
	like(ask("port=$port password=wrong", 'SELECT 1'), qr/authentication failed/, "port $port: a wrong password is refused");
}

# ---- a full server ----

IPC::Run::run([ @beside_proxy, 'node', "$top/build/clients/crowd.js", '127.0.0.1', 5000, 'app' ], '>', \my $counts);
my ($opened, $working, $refusal) = split(' ', $counts);
is($refusal, '53300', 'node-postgres fills the server');
cmp_ok($opened, '>', 10, 'with its sessions');
is($working, $opened, 'and keeps them all');

# ---- failovers ----

my $clients = WritingClients->new({
	map { $_->[0] => [ @beside_proxy, 'node', "$top/build/clients/write.js", '127.0.0.1', $_->[1], 'app', $_->[0] ] }
	  [ HAProxy => 5000 ], [ PgBouncer => 6432 ] });

sub lose_silently
{
	my ($node) = @_;
	$cluster->cut_one_way([ $proxy, grep { $_ != $node } $cluster->nodes ], $node);
	$cluster->isolate($node);
	return;
}

foreach my $change (
	[ 'a crash', sub { $leader->kill9(all => 1) }, sub { $leader->start } ],
	[ 'a silent loss', sub { lose_silently($leader) }, sub { $cluster->heal } ],
	[ 'a switchover', sub { $cluster->switch_over(($cluster->followers)[0]) }, sub { } ])
{
	my ($name, $break, $repair) = @$change;
	$cluster->wait_applied;
	$leader = $cluster->wait_for_leader;
	$clients->all_write_since(WritingClients::now() + 1);
	my $began = WritingClients::now();
	$break->();
	$clients->all_write_since(WritingClients::now() + 4);
	my %pause = $clients->tell_pauses($name, $began, WritingClients::now());
	cmp_ok($pause{$_}, '<', 3, "$name of the leader: writes through $_ pause for less than 3 s") foreach sort keys %pause;
	$repair->();
}
$clients->finish;
$cluster->wait_applied;
$leader = $cluster->wait_for_leader;
$clients->check_rows($leader);

# ---- a follower that is switched off ----

my ($lost, $remaining) = $cluster->followers;
lose_silently($lost);
my $began = WritingClients::now();
IPC::Run::run([ @beside_proxy, '/usr/bin/python3', '-c', <<'PYTHON' ], '>', \my $names);
import psycopg2
sessions = [psycopg2.connect("host=127.0.0.1 port=6432 user=other dbname=postgres") for _ in range(4)]
for session in sessions:    # each transaction stays open, so the pool needs four new connections
    cursor = session.cursor()
    cursor.execute("SHOW cluster_name")
    print(*cursor.fetchone())
PYTHON
is($names, ($leader->name . "\n") x 4, 'PgBouncer serves four new clients');
cmp_ok(WritingClients::now() - $began, '<', 3, 'without waiting for the follower');
is(ask('port=5001', 'SHOW cluster_name'), $remaining->name, 'readers go to the other follower') foreach 1, 2;

# The last follower still votes.
$cluster->cut_one_way($proxy, $remaining);
reaches('and to the writer if no follower is left', 'port=5001', $leader);
$cluster->heal;

# ---- names that come late and change their addresses, as in the compose file ----

$haproxy->kill_kill(grace => 2);
my ($variable) = slurp_file("$top/deploy/compose.yaml") =~ /^ +(QUORUM_FOLLOW_DNS): /m;
start('/usr/bin/python3', "$FindBin::Bin/name_server.py", write_file("$folder/names", '{}'));
start('env', "$variable=on", 'haproxy', '-db', '-f',
	write_file("$folder/haproxy.cfg", $by_name =~ s/parse-resolv-conf/nameserver test 127.0.0.1:5353/r));
QuorumCluster::wait_until('HAProxy to listen', sub { ask('port=5000', 'SELECT 1') =~ /closed the connection/ });
my %address = map { $_->name => $_->{peer_address} } $cluster->nodes;
$leader = $cluster->wait_for_leader;
write_file("$folder/names", encode_json(\%address));
reaches('HAProxy starts before the names exist', 'port=5000', $leader);

my $moved = '10.213.0.77';
system_or_bail($leader->in_namespace, qw(ip address add), "$moved/24", qw(dev eth0));
write_file("$folder/names", encode_json({ %address, $leader->name => $moved }));

# The server does not listen there.
ok(QuorumCluster::wait_until('the new address', sub { ask('port=5000', 'SELECT 1') =~ /closed the connection/ }),
	'it follows a name to another address');
write_file("$folder/names", encode_json(\%address));
reaches('and back', 'port=5000', $leader);
done_testing();
