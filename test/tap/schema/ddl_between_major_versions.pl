# Tier: check; also pg18
# While a cluster is upgraded to a new major version of PostgreSQL, DDL from a node of either version
# is applied on the other.  `make check-tap:pg18:sample` runs this.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use SchemaCases;
use Test::More;

plan(skip_all => 'OLD_PG_CONFIG names no server of an older major version') unless $ENV{OLD_PG_CONFIG};
chomp(my $old_bindir = `$ENV{OLD_PG_CONFIG} --bindir`);

my %install_path = (old => $old_bindir =~ s{/bin$}{}r, new => undef);

# Each version of pg_dump prints some of this in a way that the other server rejects.
my $database = <<'SQL';
CREATE ROLE manager CREATEROLE; CREATE ROLE aloof NOINHERIT;
SET ROLE manager; CREATE ROLE team; CREATE ROLE "New Hire" IN ROLE team; GRANT team TO aloof WITH ADMIN OPTION;
RESET ROLE;
CREATE TABLE parent (id int, a text, b text);
CREATE TABLE child (PRIMARY KEY (id, a)) INHERITS (parent);
CREATE TABLE heir (own int DEFAULT 1, CHECK (own IN (1, 2))) INHERITS (parent); ALTER TABLE heir ALTER b SET NOT NULL;
GRANT ALL ON parent TO team; REVOKE DELETE ON parent FROM team;
ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO aloof; ALTER DEFAULT PRIVILEGES REVOKE TRUNCATE ON TABLES FROM aloof;
CREATE TABLE "json" ("system_user" json, v varchar(3) CHECK (v IN ('a', 'b')));
CREATE FUNCTION size_of(json) RETURNS int RETURN (SELECT count(*) FROM parent WHERE id > 0);
CREATE VIEW first_ones AS SELECT id FROM parent WHERE id = 1;
CREATE TABLE whole (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE part PARTITION OF whole FOR VALUES FROM (1) TO (10);
CREATE TABLE pointer (id int REFERENCES whole);
SQL

sub assert_equal_definitions
{
	my ($node, $name) = @_;
	is($node->sql('SELECT concat(outcome, object, property, value_here, value_there) FROM quorum.verify_schema()'),
		'equal', "$name: the definitions are equal");
	return;
}

# From PostgreSQL 18 on, a marked table's definition and its DDL carry names that older servers do not store.
sub mark_and_alter
{
	my ($origin, $replica, $name) = @_;
	$origin->sql('CREATE TABLE marked (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, a int DEFAULT 2 CONSTRAINT a_is_set NOT NULL)');
	$origin->replicate('marked');
	$origin->sql('ALTER TABLE marked ADD b int NOT NULL DEFAULT 3; INSERT INTO marked (id) OVERRIDING SYSTEM VALUE VALUES (1)');
	$replica->sql('SELECT quorum.wait_for(' . $origin->status('chosen_index') . ')');
	is($replica->sql(q{SELECT marked, (SELECT count(*) FROM pg_attribute WHERE attrelid = marked.tableoid AND attnum > 0
		AND attnotnull) FROM marked}), '(1,2,3)|3', "$name: a marked table keeps its NOT NULL columns");
	$origin->sql('TRUNCATE marked; DROP TABLE marked CASCADE');
	return;
}

# The second node gets the database from the log, or by a copy if it joins afterwards.
sub start_cluster
{
	my ($from, $to, $way) = @_;
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => ["${from}_${way}_1"], install_path => $install_path{$from});
	my ($first) = $cluster->nodes;
	my $second = $cluster->add_instance("${to}_${way}_2", install_path => $install_path{$to});
	$first->sql($database);
	if ($way eq 'log')
	{
		$cluster->join_node($second, $first);
		$cluster->wait_for_newest_log_format;
		mark_and_alter($first, $second, "from $from to $to");
	}
	$first->sql('SELECT quorum.replicate_database()', timeout => 60);
	$cluster->join_node($second, $first) if $way eq 'copy';
	assert_equal_definitions($first, "$way from $from to $to");
	is($second->sql(q{SELECT pg_has_role('New Hire', 'team', 'USAGE'), pg_has_role('aloof', 'team', 'USAGE'),
			pg_has_role('aloof', 'team', 'MEMBER WITH ADMIN OPTION'), pg_has_role('manager', 'team', 'USAGE')}),
		't|f|t|f', "$way from $from to $to: memberships give the same privileges");
	return $cluster;
}

start_cluster(@$_)->cleanup foreach [qw(new old log)], [qw(new old copy)], [qw(old new copy)];
my $cluster = start_cluster(qw(old new log));
my ($old, $new) = $cluster->nodes;

# Differences from the leader are reported only after they have lasted, so silence proves little at first.
# But once a deliberate difference is reported, any other one would be too.
foreach my $pair ([ $old, $new ], [ $new, $old ])
{
	my ($follower, $leader) = @$pair;
	my $query = q{SELECT concat_ws(' ', node_name, detail) FROM quorum.problems WHERE problem ~ 'settings_differ|limit_is_lower'};
	my $expected = $follower->name . " xmlbinary = 'hex' (leader: 'base64')";
	my $shown;
	$cluster->switch_over($leader);
	$follower->sql($_) foreach 'ALTER SYSTEM SET xmlbinary = hex', 'SELECT pg_reload_conf()';
	QuorumCluster::wait_until('the difference', sub { ($shown = $leader->sql($query)) =~ /\Q$expected/ }, 120);
	is($shown, $expected, 'only a deliberate difference is reported of ' . $follower->name);
	$follower->sql($_) foreach 'ALTER SYSTEM RESET xmlbinary', 'SELECT pg_reload_conf()';
}

# Runs the script on one node, and waits until both have applied it.
sub run_on
{
	my ($node, $script) = @_;
	$node->sql($script, timeout => 60);
	my $index = $node->status('chosen_index');
	foreach my $replica ($cluster->nodes)
	{
		QuorumCluster::wait_until(
			$replica->name . " to apply $script",
			sub {
				my ($applied, $error) = $replica->status('applied_index', 'last_error');
				die $replica->name . " has stopped: $error\n" if $error;
				return $applied >= $index;
			});
	}
	return;
}

# NOT NULL is a named constraint for domains from PostgreSQL 17 on, and for tables from 18 on.
foreach my $node ($old, $new)
{
	my $schema = 'from_' . $node->name;
	run_on($node, <<"SQL");
CREATE SCHEMA $schema;
SET search_path = $schema;
CREATE DOMAIN amount AS int NOT NULL;
CREATE TABLE t (id int PRIMARY KEY, a amount, b text CONSTRAINT b_is_set NOT NULL, c text);
INSERT INTO t VALUES (1, 2, 'b', 'c');
ALTER TABLE t ALTER c SET NOT NULL, ALTER b DROP NOT NULL;
CREATE TABLE dropped (id serial PRIMARY KEY);
DROP TABLE dropped;
CREATE TABLE whole (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY) PARTITION BY RANGE (id);
CREATE TABLE pointer (id int REFERENCES whole);
CREATE TABLE part PARTITION OF whole FOR VALUES FROM (1) TO (10);
CREATE VIEW v AS SELECT id FROM t WHERE b IS NULL;
GRANT ALL ON t TO team;
SQL
	my $query = "SELECT t, (SELECT string_agg(attname, ' ' ORDER BY attnum) FROM pg_attribute
		WHERE attrelid = t.tableoid AND attnum > 0 AND attnotnull) FROM $schema.t";
	is($_->sql($query), '(1,2,b,c)|id c', "NOT NULL $schema arrives on " . $_->name) foreach $old, $new;
}

foreach my $case (SchemaCases::all())
{
	run_on($case->{number} % 2 ? $new : $old,
		join(";\n", @{ $case->{everywhere} }, "CREATE SCHEMA c$case->{number}", $case->{script}));

	# Newer servers list NOT NULL in pg_constraint, and have the privilege MAINTAIN.
	my @checks = grep { $_->{query} !~ /pg_constraint|relacl/ } @{ $case->{checks} };
	is($new->sql($_->{query}), $old->sql($_->{query}), "case $case->{number}: $_->{query}")
	  foreach @checks;
}

# PostgreSQL 19 would read the two backslashes as two.
if ($old->sql('SHOW server_version_num') < 190000 && $new->sql('SHOW server_version_num') >= 190000)
{
	my $legacy = 'SET escape_string_warning = off; SET standard_conforming_strings = off';
	like($old->query("$legacy; COMMENT ON TABLE parent IS 'a\\\\b'")->{stderr},
		qr/ERROR: .*standard_conforming_strings off/s, 'a backslash that the newer version would misread is refused');
	run_on($old, "$legacy; COMMENT ON TABLE parent IS 'plain'");
	is($new->sql(q{SELECT obj_description('parent'::regclass)}), 'plain', 'other statements of such a session arrive');
}

assert_equal_definitions($old, 'after all migrations');

# What only the newer version can do is refused, also where the statement itself runs on both.
foreach my $statement ('GRANT MAINTAIN ON parent TO team',
	'ALTER TABLE from_old_log_1.t DROP CONSTRAINT IF EXISTS t_c_not_null',
	'CREATE VIEW activity AS TABLE pg_stat_database')
{
	next if $new->sql('SHOW server_version_num') < 180000 || $old->sql('SHOW server_version_num') >= 170000;
	like($new->query($statement)->{stderr}, qr/ERROR: .*old_log_1/, "refused: $statement");
}

# The first two run on the older server too, but mean something else there.
if ($new->sql('SHOW server_version_num') >= 190000 && $old->sql('SHOW server_version_num') < 190000)
{
	foreach my $statement ('GRANT SELECT ON heir TO aloof GRANTED BY CURRENT_USER',
		'CREATE AGGREGATE tally(*) (SFUNC = int8inc, STYPE = int8, INITCOND = 0, SUPPORT = int8inc_support)',
		'CREATE PUBLICATION p FOR ALL SEQUENCES', 'CREATE TABLE wide (id oid8)')
	{
		like($new->query($statement)->{stderr}, qr/ERROR: .*old_log_1/, "refused: $statement");
	}

	# The older node must be asked even without a vote, and nothing else can stand in for it.
	$cluster->switch_over($new) if $new->status('role') ne 'leader';
	$new->sql(q{SELECT quorum.demote_node('old_log_1')}, timeout => 60);
	like($new->query('CREATE TABLE wide (id oid8)')->{stderr}, qr/ERROR: .*old_log_1.*oid8/, 'an older node without a vote refuses too');
	run_on($new, 'CREATE TABLE narrow (id oid)');
	$old->stop;
	ok($new->query('ALTER TABLE narrow ADD note text')->{ok}, 'DDL commits while the older node is down');
	$new->sql('INSERT INTO narrow VALUES (1)');
	$old->start;
	run_on($new, 'INSERT INTO narrow VALUES (2)');
	is($old->sql('SELECT count(*) FROM narrow'), 2, 'the older node catches up afterwards');
}
assert_equal_definitions($new, 'after the refusals');

# A statement with another meaning there, which nobody could refuse, must not be applied silently.
if ($new->sql('SHOW server_version_num') >= 190000 && $old->sql('SHOW server_version_num') < 190000)
{
	$old->stop;
	$new->sql('CREATE AGGREGATE tally(*) (SFUNC = int8inc, STYPE = int8, INITCOND = 0, SUPPORT = int8inc_support)');
	$old->start;
	QuorumCluster::wait_until('the older node to stop applying', sub { $old->status('last_error') });
	is($old->sql(q{SET quorum.read_consistency = local; SELECT to_regproc('tally')}), '',
		'the older node stops at a statement that it missed and cannot run');
	$cluster->skip_final_comparison('the older node has stopped applying');
}

done_testing();
