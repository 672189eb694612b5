# A loop that retries on 40001 succeeds on the same connection, whether the conflict hit a session that was idle, at a statement, or inside a savepoint: with
# psycopg2, node-postgres with its pool, and JDBC.  test/run/check-clients makes what they need.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $build = "$FindBin::Bin/../../build/clients";
my $cluster = QuorumCluster->new(nodes => 3);
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{
	CREATE TABLE accounts (id int PRIMARY KEY, v int);
	INSERT INTO accounts SELECT i, 0 FROM generate_series(1, 100) AS i;
	SELECT quorum.replicate('accounts')});
$cluster->wait_applied;
my $log_start = length(slurp_file($node->logfile));

my $user = getpwuid($<);
my @clients = (
	[ 'psycopg2', 1, '/usr/bin/python3', "$FindBin::Bin/retry.py", $node->connstr('postgres'), $leader->connstr('postgres') ],
	[ 'node-postgres', 11, 'node', "$build/retry.js", $node->host, $node->port, $leader->port, $user ],
	[ 'JDBC', 21, 'java', '-cp', "$build:/usr/share/java/postgresql.jar", 'Retry', $node->port, $leader->port, $user ]);

foreach my $client (@clients)
{
	my ($name, $row, @command) = @$client;
	my ($output, $errors) = ('', '');
	my $ended = eval { IPC::Run::run(\@command, '<', '/dev/null', '>', \$output, '2>', \$errors, IPC::Run::timeout(120)); 1 };
	is($output, "idle 2 same\nactive 2 same\nsavepoint 2 same\n", "$name: the second attempt succeeds on the same connection") or diag($ended ? $errors : $@);
	is($leader->sql("SELECT string_agg(v::text, ' ' ORDER BY id) FROM accounts WHERE id BETWEEN $row AND $row + 2"), '101 101 101',
		"$name: and both changes are there, once");
}

my $loop = Manual->new('docs/APPLICATIONS.md', 'driver_retry')->block(qr/^def run/);
my $output = '';
IPC::Run::run([ '/usr/bin/python3', "$FindBin::Bin/retry_loop.py", $loop, map { $_->connstr('postgres') } $node, $leader ],
	'<', '/dev/null', '>&', \$output, IPC::Run::timeout(120));
is($output, "conflict 2 101\nread_only 10 25006\nduplicate 1 23505\n",
	"the manual's loop retries a conflict, gives up after ten attempts, and passes other errors on");

unlike(substr(slurp_file($node->logfile), $log_start), qr/FATAL/, 'no session was lost');
$cluster->assert_same_digest('accounts', 'all nodes are the same');

done_testing();
