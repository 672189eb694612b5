# Tier: extra
# Followers compare their definitions with the leader's every quorum.check_interval, and report a
# difference in quorum.problems.  They repair nothing, and neither disturb DDL nor mistake it for one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;
use WaitingSession;

my $cluster = Instance->new(nodes => 2,
	conf => "fsync = off\nquorum.election_timeout = 10s\nquorum.check_interval = 1s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

sub in_shop { my ($node, $sql) = @_; return $node->sql($sql, dbname => 'shop', timeout => 120); }

sub reported
{
	return $leader->sql(q{SELECT node_name, detail FROM quorum.problems WHERE problem = 'definitions_differ'});
}

sub report_becomes
{
	my ($node, $detail, $name) = @_;
	my $expected = $node ? $node->name . "|$detail" : '';
	my $shown;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	eval { QuorumCluster::wait_until($name, sub { ($shown = reported()) eq $expected }, 60); 1 } or diag($@);
	return is($shown, $expected, $name);
}

sub set_on_follower
{
	my ($catalog, $assignment, $condition) = @_;
	$cluster->wait_applied;
	return in_shop($follower, "$local UPDATE $catalog SET $assignment WHERE $condition");
}

$leader->sql('SELECT quorum.replicate_instance()', timeout => 180);
$leader->sql('CREATE ROLE app CREATEDB; CREATE ROLE staff ROLE app; SET ROLE app; CREATE DATABASE shop', timeout => 120);
in_shop($leader, q{SET ROLE app; CREATE TABLE salary (id int PRIMARY KEY, amount int);
	CREATE UNIQUE INDEX by_amount ON salary (amount); INSERT INTO salary SELECT i, i FROM generate_series(1, 100) AS i});

# None of this is a difference.
$leader->query('CREATE UNIQUE INDEX CONCURRENTLY failed ON salary ((amount / 2))', dbname => 'shop');
$cluster->wait_applied;
in_shop($follower, "$local CREATE ROLE analyst IN ROLE pg_monitor; CREATE TABLE notes (id int); CREATE INDEX ON salary (amount)");

# ---- a privilege

my $privilege = 'database "shop": table public.salary (privileges of PUBLIC)';
my $migration = WaitingSession->new($leader, dbname => 'shop');
$migration->run('BEGIN; CREATE TABLE unfinished (id int)');
set_on_follower('pg_class', q{relacl = acldefault('r', relowner) || '=r/app'::aclitem}, q{relname = 'salary'});
report_becomes($follower, $privilege, 'a privilege on one node is reported, even while a migration is open');
$migration->run('COMMIT');
like($leader->sql(q{SELECT remedy FROM quorum.problems WHERE problem = 'definitions_differ'}),
	qr/verify_schema.*the majority can be wrong/, 'with a remedy');

# ---- DDL beside the comparison
# Anything that is mistaken for a difference changes the detail.

my %details;
my $job = WaitingSession->new($leader, dbname => 'shop');
$job->run(q{SET ROLE app; CREATE TABLE stop ()});
$job->send(q{DO $$ BEGIN WHILE NOT EXISTS (TABLE stop) LOOP
	CREATE TABLE scratch (id int PRIMARY KEY); COMMIT; PERFORM pg_sleep(0.02); DROP TABLE scratch; COMMIT; END LOOP; END $$});
my $build_indexes = sub {
	$migration->run($_) foreach 'CREATE INDEX CONCURRENTLY built ON salary (id, amount)', 'REINDEX INDEX CONCURRENTLY built',
	  'DROP INDEX CONCURRENTLY built';
	my $detail = reported();
	$details{$detail} = 1;
	return $detail;
};
my $one = $follower->name . "|$privilege";
foreach my $step ([ 'true', "$one and 1 more" ], [ 'false', $one ])
{
	my ($value, $detail) = @$step;
	set_on_follower('pg_class', "relrowsecurity = $value", q{relname = 'salary'});
	QuorumCluster::wait_until('a comparison beside DDL', sub { $build_indexes->() eq $detail }, 120);
}
in_shop($leader, 'INSERT INTO stop DEFAULT VALUES');
is($job->outcome, '00000', 'a job that keeps changing the schema is not disturbed');
is_deeply([ sort keys %details ], [ $one, "$one and 1 more" ],
	'comparisons finish beside it and beside index builds, and find only the real differences');
$_->finish foreach $job, $migration;

# ---- a follower that lags
# Its snapshot lacks a table that the leader's has.  The new difference shows when a comparison is over.

my $waiting = q{SELECT count(*) = 1 FROM pg_stat_activity WHERE application_name = 'pg_quorum schema check'
	AND state = 'idle in transaction' AND query ~ 'chosen_index' AND datname = 'shop'
	AND state_change < now() - interval '200ms'};
%details = ();
$cluster->wait_applied;
$follower->without_apply(sub {
	in_shop($leader, 'SET quorum.confirm_ddl = off; CREATE TABLE late ()');
	$leader->poll_query_until('postgres', $waiting) or die 'no comparison waits for the follower';
});
set_on_follower('pg_class', 'relrowsecurity = true', q{relname = 'salary'});
QuorumCluster::wait_until('the next comparison', sub { $details{ reported() } = 1; $details{"$one and 1 more"} }, 60);
is_deeply([ grep { /late/ } keys %details ], [], 'DDL that a follower has yet to apply is no difference');
set_on_follower('pg_class', 'relrowsecurity = false', q{relname = 'salary'});

# ---- a switchover

$cluster->switch_over($follower);
($leader, $follower) = ($follower, $leader);
report_becomes($follower, $privilege, 'after a switchover the other node reports the difference');
is(join(' ', map { in_shop($_, q{SELECT has_table_privilege('staff', 'salary', 'SELECT')}) } $leader, $follower),
	't f', 'neither node was repaired');
in_shop($leader, 'REVOKE SELECT ON salary FROM PUBLIC');
report_becomes(undef, '', 'the report ends with the difference');

# ---- index validity

set_on_follower('pg_index', 'indisvalid = false', q{indexrelid = 'by_amount'::regclass});
report_becomes($follower, 'database "shop": index public.by_amount (validity)', 'an index that is invalid on one node');
is(in_shop($leader, 'SELECT * FROM quorum.verify_schema()'),
	$follower->name . '|differs|index public.by_amount|validity|valid|invalid', 'verify_schema() shows it too');
set_on_follower('pg_index', 'indisvalid = true', q{indexrelid = 'by_amount'::regclass});

# ---- role memberships

in_shop($follower, "$local DELETE FROM pg_auth_members WHERE member = 'app'::regrole");
report_becomes($follower, 'database "postgres": role app (member of staff); other databases: 2',
	'a membership that one node lacks');
is(in_shop($leader, 'SELECT * FROM quorum.verify_schema()'),
	$follower->name . '|differs|role app|member of staff|true|', 'verify_schema() shows that too');
$leader->sql('REVOKE staff FROM app');
report_becomes(undef, '', 'a REVOKE ends the report');

# ---- the comparison's session on the leader gives way to a database's owner

# A table check of that database must not enter the log just before the drop, whose lock it would need.
$cluster->on_each('ALTER SYSTEM SET quorum.check_interval = 0; SELECT pg_reload_conf()');
in_shop($leader, q{SELECT quorum.verify('salary', '60s')});
QuorumCluster::wait_until('the end of the table checks', sub {
	join('', $cluster->on_each(q{SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'quorum visitor'})) eq '00' }, 60);

my $comparison = WaitingSession->new($leader, dbname => 'shop');
$comparison->run(q{SET application_name = 'pg_quorum schema check'});
is($leader->query('SET ROLE app; DROP DATABASE shop WITH (FORCE)', timeout => 120)->{stderr}, '',
	'the owner drops a database that is being compared');
$comparison->finish;

done_testing();
