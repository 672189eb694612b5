# Locks, queues, settings and tokens through PgBouncer in transaction mode, from an ordinary role, with psycopg2 and node-postgres: more clients than the pooler has sessions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $build = "$FindBin::Bin/../../build/clients";
my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{CREATE TABLE work (client text, n int, PRIMARY KEY (client, n)); SELECT quorum.replicate('work')});
$cluster->wait_applied;
$_->sql('CREATE ROLE app LOGIN IN ROLE quorum_client') foreach $cluster->nodes;
$leader->sql('GRANT ALL ON work TO app');

# ---- the pooler: two sessions for all
my $folder = PostgreSQL::Test::Utils::tempdir();
my ($port) = `$FindBin::Bin/../../tools/free-port` =~ /(\d+)/;
PostgreSQL::Test::Utils::append_to_file("$folder/users.txt", qq{"app" ""\n});
PostgreSQL::Test::Utils::append_to_file("$folder/pgbouncer.ini", sprintf(<<'INI', $node->host, $node->port, $port, $folder));
[databases]
postgres = host=%s port=%s
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = %s
unix_socket_dir =
auth_type = trust
auth_file = %s/users.txt
pool_mode = transaction
default_pool_size = 2
ignore_startup_parameters = extra_float_digits
INI
my $pooler_log = '';
my $pooler = IPC::Run::start([ '/usr/sbin/pgbouncer', "$folder/pgbouncer.ini" ], '<', '/dev/null', '>&', \$pooler_log);
END { my $status = $?; eval { $pooler->kill_kill(grace => 5) } if $pooler; $? = $status; }
my $conninfo = "host=127.0.0.1 port=$port dbname=postgres user=app";
QuorumCluster::wait_until('the pooler', sub {
	$pooler->pump_nb;
	return IPC::Run::run([ 'psql', '-XAtqc', 'SELECT 1', $conninfo ], '>', \my $output, '2>', \my $errors);
});

# ---- each driver
my $expected = <<'END_OF_OUTPUT';
a lock is kept though its transaction was rolled back
a commit under it succeeds
a commit under a lock that was lost is refused: Q0001
a message is sent once, and done
a version that was changed is refused: Q0001
a retry with a token is told that its work is done: 23505
8 clients: 40
END_OF_OUTPUT
my @clients = (
	[ 'psycopg2', '/usr/bin/python3', "$FindBin::Bin/services.py", $conninfo ],
	[ 'node-postgres', 'node', "$build/services.js", $port ]);
foreach my $client (@clients)
{
	my ($name, @command) = @$client;
	my ($output, $errors) = ('', '');
	my $ended = eval { IPC::Run::run(\@command, '<', '/dev/null', '>', \$output, '2>', \$errors, IPC::Run::timeout(120)); 1 };
	is($output, $expected, "$name does its work") or diag($ended ? $errors : $@, $pooler_log);
}
$cluster->wait_applied;
$cluster->assert_same_digest($_) foreach qw(work quorum.lease quorum.message quorum.setting quorum.transaction_token);
done_testing();
