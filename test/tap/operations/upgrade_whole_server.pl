# Tier: long; also upgrade
# The README's cluster, made by release 1.5 with all databases and stored configuration, is upgraded
# node by node under writes.  At each step both releases lead, and change the schema and the configuration.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Lifecycle;
use Machine;
use OlderBuild;
use PostgreSQL::Test::Utils;
use RollingUpgrade qw(wait_for start switch_to);
use Test::More;

my $released = OlderBuild->released('1.5');
my @nodes = my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
my $VERSIONS = q{SELECT log_format, extversion FROM quorum.status, pg_extension WHERE extname = 'pg_quorum'};
my $RULES = q{SELECT string_agg(user_name[1], ' ') FROM pg_hba_file_rules WHERE user_name[1] ~ '^tenant'};

# ---- release 1.5

append_to_file($Machine::password_file, "secret\n");
{
	local $ENV{PATH} = $released->installation . ":$ENV{PATH}";
	local $Machine::tool = $released->quorumctl;
	Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases', '--tls', $Machine::tls);
	$_->ctl_is([ $_->join_through($n1), '--bindir', $released->installation ], 0, qr/clone/, 'release 1.5 clones ' . $_->name)
	  foreach $n2, $n3;
}
is(join(' ', map { $_->sql($VERSIONS) } @nodes), '7|1.5 7|1.5 7|1.5', 'all nodes run release 1.5');
my @writes = map { Lifecycle::write_to($_, @nodes) } qw(app shop);

my $step = 0;

# Creates a role with a database and a table, and replaces the stored setting and login rule.
sub work_on
{
	my ($leader, $when) = @_;
	my $tenant = 'tenant' . ++$step;
	switch_to($leader);
	$leader->sql($_) foreach "CREATE ROLE $tenant", "CREATE DATABASE $tenant OWNER $tenant",
	  "SELECT quorum.set_server_setting('statement_timeout', '${step}h')",
	  "SELECT quorum.set_login_rule('60 tenant', 'host all $tenant 127.0.0.1/32 scram-sha-256')";
	$leader->sql("SET ROLE $tenant; CREATE TABLE t AS SELECT $step AS n; ALTER TABLE t ADD PRIMARY KEY (n)", $tenant);

	# A load is streamed.
	$leader->sql($_, $tenant)
	  foreach 'CREATE TABLE loaded (v text)', q{INSERT INTO loaded SELECT repeat('x', 1000) FROM generate_series(1, 5000)};
	foreach my $node (@nodes)
	{
		wait_for($node, 'SHOW statement_timeout', "${step}h");
		wait_for($node, $RULES, $tenant);
		is($node->sql('TABLE t', $tenant), $step, "$when: " . $node->name . ' has the database, the setting and the rule');
		is($node->sql('SELECT count(*) FROM loaded', $tenant), 5000, 'and the rows of a load');
	}
	$_->wait_for_more foreach @writes;
	return;
}

sub upgrade
{
	my ($node) = @_;
	Lifecycle::stop($node);
	$_->wait_for_more foreach @writes;
	start($node);
	return;
}

sub update_extension
{
	my ($node) = @_;
	return $node->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT');
}

work_on($n1, 'release 1.5');

# ---- the rolling upgrade

upgrade($n3);
work_on($n1, 'one new library');
work_on($n3, 'the new library leads with the old extension');
update_extension($n3);
upgrade($n2);
work_on($n3, 'the new extension leads');
work_on($n1, 'release 1.5 leads two new libraries');
is($n1->sql($VERSIONS), '7|1.5', 'the log format has not changed so far');

# A difference is reported once it has lasted, and by then any false one would be too.
foreach my $pair ([ $n2, $n1 ], [ $n1, $n3 ])
{
	my ($follower, $leader) = @$pair;
	switch_to($leader);
	$follower->sql($_) foreach 'ALTER SYSTEM SET xmlbinary = hex', 'SELECT pg_reload_conf()';
	wait_for($leader, q{SELECT concat_ws(' ', node_name, problem, detail) FROM quorum.problems},
		$follower->name . " settings_differ xmlbinary = 'hex' (leader: 'base64')");
	$follower->sql($_) foreach 'ALTER SYSTEM RESET xmlbinary', 'SELECT pg_reload_conf()';
}
upgrade($n1);
update_extension($_) foreach $n1, $n2;
wait_for($_, $VERSIONS, '8|1.6') foreach @nodes;
work_on($n2, 'all upgraded');

# ---- a failover

$n2->kill9;
Lifecycle::assert_nothing_lost($_, 'after the failover', $n1, $n3) foreach @writes;
start($n2);
Lifecycle::wait_for_health($n2, 3);
$_->stop foreach @writes;
Lifecycle::assert_nothing_lost($_, 'after its restart', $n2) foreach @writes;

switch_to($n1);
foreach my $database ('app', 'shop', map { "tenant$_" } 1 .. $step)
{
	is($n1->sql(q{SELECT * FROM quorum.verify_schema() WHERE outcome <> 'equal'}, $database), '', "$database has equal definitions");
	is($n1->sql(q{SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'}, $database), '1.6', 'and the new extension');
}
wait_for($n1, 'SELECT count(*) FROM quorum.problems', 0);
done_testing();
