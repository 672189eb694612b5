# Rows may be older than a constraint: what is NOT VALID where a table comes from is so on all nodes, or the planner would trust it there and leave rows out.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2);
my $first = $cluster->wait_for_leader;
my ($other) = $cluster->followers;

sub replicate
{
	my ($table, $sql) = @_;
	$first->sql($sql);
	my $result = $first->query("SELECT quorum.replicate('$table')", timeout => 60);
	$cluster->wait_applied if $result->{ok};
	return $result;
}

# ---- checks_and_foreign_keys
replicate('parents', 'CREATE TABLE parents (id int PRIMARY KEY)');
ok(replicate('t', q{
	CREATE TABLE t (id int PRIMARY KEY, n int, parent int);
	INSERT INTO t VALUES (1, -1, 77);
	ALTER TABLE t ADD CONSTRAINT positive CHECK (n > 0) NOT VALID, ADD CONSTRAINT of_parent FOREIGN KEY (parent) REFERENCES parents NOT VALID})->{ok},
	'a table is replicated whose rows violate its newest constraints');
my $constraints = q{SELECT conname, convalidated FROM pg_constraint WHERE conrelid = 't'::regclass AND contype IN ('c', 'f') ORDER BY conname};
is($other->sql($constraints), $first->sql($constraints), 'they are as valid on the other node');
is($other->sql('SET constraint_exclusion = on; SELECT n FROM t WHERE n < 0'), '-1', 'which finds the row');

# ---- indexes
$first->sql('CREATE TABLE twice (id int PRIMARY KEY, n int); INSERT INTO twice VALUES (1, 1), (2, 1)');
$first->query('CREATE UNIQUE INDEX CONCURRENTLY twice_n ON twice (n)');
ok(replicate('twice', 'SELECT')->{ok}, 'a table with a unique index that is not valid is replicated');
is($other->sql(q{SELECT count(*) FROM pg_index WHERE indrelid = 'twice'::regclass}), '1', 'without that index');

SKIP:
{
	skip('virtual columns and NOT NULL ... NOT VALID came with PostgreSQL 18', 2) if QuorumCluster::server_version() < 18;

	# ---- not_null
	replicate('nulls', q{CREATE TABLE nulls (id int PRIMARY KEY, n int); INSERT INTO nulls VALUES (1); ALTER TABLE nulls ADD CONSTRAINT given NOT NULL n NOT VALID});
	is($other->sql('SELECT count(*) FROM nulls WHERE n IS NULL'), '1', 'a null that is older than NOT NULL is found');

	# ---- virtual_columns
	replicate('doubled', 'CREATE TABLE doubled (id int PRIMARY KEY, n int, d int GENERATED ALWAYS AS (n * 2))');
	$first->sql('INSERT INTO doubled VALUES (1, 21)');
	$cluster->wait_applied;
	is($other->sql('SELECT d FROM doubled'), '42', 'a virtual column is computed on each node');
}

done_testing();
