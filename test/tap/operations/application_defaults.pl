# Tier: check; also pg18
# Defaults of the server or the database that are meant for applications reach neither the workers,
# nor links and other connections to peers, nor pg_dump.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, conf => 'autovacuum = off');
my ($n1) = $cluster->nodes;

# Name => [the default, the value for this test's own sessions]
my %defaults = (
	role => [ 'pg_monitor', 'none' ],
	exit_on_error => [ 'on', 'off' ],
	temp_file_limit => [ '64kB', '-1' ],
	maintenance_work_mem => [ '1MB', '64MB' ],
	lock_timeout => [ '1ms', '0' ],
	restrict_nonsystem_relation_kind => [ 'view', '' ]);
delete $defaults{$_} foreach grep { !$n1->sql("SELECT count(current_setting('$_', true))") } keys %defaults;
my $has_transaction_timeout = QuorumCluster::server_version() >= 17;

# A role's settings rank above the database's.  The workers and pg_dump run as another superuser.
foreach my $node ($cluster->nodes)
{
	$node->sql('CREATE ROLE tester LOGIN SUPERUSER; GRANT pg_monitor TO quorum_link');
	$node->sql('ALTER ROLE tester SET transaction_timeout = 0') if $has_transaction_timeout;
	$node->sql(join('; ', map { ("ALTER ROLE tester SET $_ = '$defaults{$_}[1]'", "ALTER DATABASE postgres SET $_ = '$defaults{$_}[0]'") } keys %defaults));
}
$ENV{PGUSER} = 'tester';
$_->restart foreach $cluster->nodes;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

my $pids = q{SELECT string_agg(pid::text, ' ' ORDER BY pid) FROM pg_stat_activity WHERE backend_type = 'quorum apply' OR query LIKE 'peer stream from%'};
QuorumCluster::wait_until('the apply worker and the link', sub { $follower->sql($pids) =~ /^\d+ \d+$/ });
my $pids_before = $follower->sql($pids);

$leader->sql(q{
	CREATE FUNCTION slowly(n int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT n FROM pg_sleep(1)';
	CREATE TABLE slow (n int PRIMARY KEY);
	CREATE INDEX ON slow (slowly(n));
	CREATE TABLE large (n int PRIMARY KEY, filler text)});
my $result = $leader->query('SELECT quorum.replicate_database()', timeout => 60);
ok($result->{ok}, 'the database is dumped, and the other node is asked and takes it') or die $result->{stderr};

# ---- the index builder sorts on disk, and waits for an older snapshot
$leader->sql(q{INSERT INTO large SELECT n, repeat(md5(n::text), 30) FROM generate_series(1, 10000) AS n}, timeout => 60);
$cluster->wait_applied;
my $reader = $follower->session;
$reader->query_safe('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM slow');
$leader->sql('CREATE INDEX ON large (filler)', timeout => 60);
my $builder_waits = q{SELECT count(*) FROM pg_stat_activity JOIN pg_locks USING (pid)
	WHERE backend_type = 'quorum index builder' AND waitstart < now() - interval '100 ms'};
ok(eval { QuorumCluster::wait_until('the index builder', sub { $follower->sql($builder_waits) }, 30) }, 'the index builder outlasts lock_timeout');
$reader->quit;
ok(eval { QuorumCluster::wait_until('the index', sub { !$follower->sql('SELECT count(*) FROM pg_index WHERE NOT indisvalid') }, 30) },
	'and builds the index in spite of temp_file_limit');

# ---- transaction_timeout comes with a reload
SKIP:
{
	skip 'transaction_timeout came with PostgreSQL 17', 3 if !$has_transaction_timeout;
	$follower->append_conf('postgresql.conf', "transaction_timeout = '500ms'");
	$follower->reload;
	my $shown = sub {
		local @ENV{qw(PGUSER PGAPPNAME)} = ('quorum_link', $_[0]);
		return $follower->safe_psql('postgres', 'SHOW transaction_timeout');
	};
	QuorumCluster::wait_until('the reload', sub { $shown->('application') eq '500ms' });
	is($shown->('pg_quorum n1 admin'), '0', 'a connection of a peer has no transaction_timeout');
	$leader->sql('INSERT INTO slow VALUES (1)');
	$cluster->assert_same_digest('slow', 'a transaction that takes longer than transaction_timeout is applied');
	unlike(slurp_file($follower->logfile), qr/due to transaction timeout/, 'and nothing was ended');
}

is($leader->sql(q{SELECT count(*) FROM quorum.verify('large') WHERE matches}, timeout => 60), '2', 'tables are compared');
is($follower->sql($pids), $pids_before, 'the apply worker and the link have lived through all that');

done_testing();
