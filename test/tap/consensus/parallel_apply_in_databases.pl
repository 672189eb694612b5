# Tier: long
# Every database of a replicated instance gets parallel apply, and keeps its workers between commits.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use PostgreSQL::Test::Utils;
use Test::More;

QuorumCluster::server_version() <= 18 or plan(skip_all => 'parallel apply is off on this version');

my $cluster = Instance->new(nodes => 2, setup => 'server', conf => q{
	fsync = off
	autovacuum = off
	max_worker_processes = 32
	quorum.election_timeout = '10s'
	quorum.log_level = log
	quorum.max_apply_lag = 0
	quorum.min_parallel_apply_backlog = 0});
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $failed = qr/parallel apply of log indexes \d+ to \d+ failed/;

sub in { my ($database, $sql) = @_; return $leader->sql($sql, dbname => $database, timeout => 300); }
sub as_owner { my ($sql) = @_; return in('app', "SET SESSION AUTHORIZATION tenant; $sql"); }
sub commits { my ($count, $statement) = @_; return "DO 'BEGIN FOR i IN 1..$count LOOP $statement; COMMIT; END LOOP; END';"; }

# Returns what the follower logs while it applies the code's entries as one backlog.
sub log_of_backlog
{
	my ($code) = @_;
	$cluster->wait_applied;
	my $offset = -s $follower->logfile;
	$follower->without_apply(sub {
		$code->();
		my $chosen = $leader->status('chosen_index');
		QuorumCluster::wait_until('the entries to arrive', sub { $follower->status('chosen_index') >= $chosen });
	});
	$cluster->wait_applied;
	return slurp_file($follower->logfile, $offset);
}

# The lengths of the parallel rounds in that log, in log indexes.
sub rounds_in
{
	my ($log) = @_;
	return map { /parallel workers applied log indexes (\d+) to (\d+)/ ? $2 - $1 + 1 : () } split(/\n/, $log);
}

in('postgres', q{CREATE ROLE tenant; CREATE DATABASE app OWNER tenant TEMPLATE template0 ENCODING LATIN1 LOCALE 'C'});
my $table = 'CREATE TABLE t (id serial PRIMARY KEY, v text);';
my $insert = 'INSERT INTO t (v) SELECT chr(228) FROM generate_series(1, 10)';
in('home', $table);
as_owner($table);

# ---- parallel apply

my $log = log_of_backlog(sub { as_owner(commits(20, $insert)) });
ok(rounds_in($log) && $log !~ $failed, 'a second database gets parallel apply') or diag($log);
$log = log_of_backlog(sub { in('home', commits(20, $insert)); as_owner('INSERT INTO t DEFAULT VALUES') });
ok(rounds_in($log) && $log !~ $failed, 'its rows do not end that for the home database') or diag($log);

$log = log_of_backlog(sub { as_owner(commits(12_000, 'INSERT INTO t DEFAULT VALUES')) });
ok(scalar(grep { $_ > 1024 } rounds_in($log)), 'rounds grow in a backlog of cheap entries') or diag($log);

# The workers are new processes, so the server gives them the settings of the database first.
as_owner(q{ALTER DATABASE app SET role = tenant; ALTER DATABASE app SET default_transaction_isolation = serializable;
	ALTER DATABASE app SET client_encoding = UTF8; ALTER DATABASE app SET search_path = public, pg_catalog});
$log = log_of_backlog(sub { as_owner(commits(20, $insert)) });
ok(rounds_in($log) && $log !~ $failed, "the settings of the database's owner do not disturb the workers") or diag($log);
as_owner('ALTER DATABASE app RESET ALL');

# ---- a round that fails

sub set_unique
{
	my ($is_unique) = @_;
	$follower->sql("SET default_transaction_read_only = off; SET quorum.ddl = local; SET quorum.read_consistency = local;
		UPDATE pg_index SET indisunique = $is_unique WHERE indexrelid = 'u_n'::regclass", dbname => 'app');
	return;
}

as_owner('CREATE TABLE u (id int PRIMARY KEY, n int); CREATE INDEX u_n ON u (n)');
$cluster->wait_applied;
set_unique('true');
my $offset = -s $follower->logfile;
as_owner('INSERT INTO u SELECT i, least(i, 99) FROM generate_series(1, 100) i');
QuorumCluster::wait_until('apply to stop', sub { slurp_file($follower->logfile, $offset) =~ /has stopped applying the log/ });
like(slurp_file($follower->logfile, $offset), $failed, 'a round that fails is repeated serially');
like($follower->status('last_error'), qr/^database "app", entry \d+ .*"u_n"/, 'which finds the entry');
set_unique('false');
$follower->reload;
QuorumCluster::wait_until('apply to resume', sub { slurp_file($follower->logfile, $offset) =~ /has resumed applying/ });
$cluster->assert_same_databases;

# ---- a series of DDL

sub worker_of_ddl
{
	as_owner('COMMENT ON TABLE t IS NULL');
	$cluster->wait_applied;
	return $follower->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum ahead' AND datname = 'app'});
}

ok(QuorumCluster::wait_until('a streaming worker to stay', sub { my $pid = worker_of_ddl(); $pid && $pid eq worker_of_ddl() }),
	'one streaming worker serves a series of DDL in a second database');

# That worker has the settings that the database had when it connected.
as_owner(q{CREATE FUNCTION scaled(n int) RETURNS int IMMUTABLE RETURN n * coalesce(current_setting('app.factor', true), '1')::int});
in('postgres', 'ALTER DATABASE app SET app.factor = 3');
as_owner('CREATE UNIQUE INDEX ON u (scaled(id))');
$cluster->all_show_in('app', 'SET enable_seqscan = off; SELECT id FROM u WHERE scaled(id) = 30', 10,
	"it builds an index with the database's new settings");
in('postgres', 'CREATE DATABASE copy TEMPLATE app');
worker_of_ddl();
in('postgres', 'DROP DATABASE app');
$cluster->all_show_in('copy', 'SELECT count(*) FROM u', 100, 'and does not keep the database from being copied or dropped');

# ---- more databases than worker slots

my @databases = map { "d$_" } 1 .. 6;
foreach my $database (@databases)
{
	in('postgres', "CREATE DATABASE $database");
	in($database, $table);
}
$cluster->wait_applied;
my $permanent = grep { QuorumNode::process_title($_) =~ /: (?:logical replication|quorum (?:consensus|compactor|apply|lock watcher|check))/ }
  $follower->processes;
$follower->append_conf('postgresql.conf', "quorum.apply_workers = 0\nmax_worker_processes = " . ($permanent + 4));
$follower->restart;
$leader = $cluster->wait_for_leader;
$cluster->switch_over(($cluster->followers)[0]) if $leader == $follower;
$leader = $cluster->wait_for_leader;

# Writes each database in turn, and returns the process that applied each row.
sub go_round
{
	return map {
		in($_, 'INSERT INTO t DEFAULT VALUES');
		$follower->sql('SELECT count(*) FROM t', dbname => $_);
		$follower->worker_pid("database worker $_") // "none for $_";
	} @databases;
}

# A worker that has been idle for seconds is evicted first, so a slow pass says nothing.
ok(QuorumCluster::wait_until('workers to survive a pass', sub {
	my %before = map { $_ => 1 } go_round();
	return 2 <= grep { /^\d/ && $before{$_} } go_round() }), 'databases that take turns do not evict each other in a circle');

done_testing();
