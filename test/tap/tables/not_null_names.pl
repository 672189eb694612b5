# Tier: extra; also pg18
# From PostgreSQL 18 on NOT NULL is a constraint with a name, which the server numbers if another table of the schema
# uses it.  A marked table has the same names on all nodes, whatever local tables they have.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

QuorumCluster::skip_all_before(18);

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables');
$cluster->wait_for_newest_log_format;
my $first = $cluster->wait_for_leader;
my ($second, $third) = $cluster->followers;

sub names_are
{
	my ($table, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied;
	return $cluster->all_show(qq{SELECT string_agg(concat(attname, ':', conname, CASE WHEN NOT convalidated THEN '?' END),
		' ' ORDER BY attnum) FROM pg_constraint JOIN pg_attribute ON (attrelid, attnum) = (conrelid, conkey[1])
		WHERE conrelid = '$table'::regclass AND contype = 'n'}, $expected, $name);
}

# ---- marking

$second->sql('CREATE TABLE t (id int NOT NULL, a int NOT NULL, b int NOT NULL); ALTER TABLE t RENAME TO local_t');
$first->sql('CREATE TABLE t (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int CONSTRAINT "V needed" NOT NULL)');
$first->replicate('t');
names_are('t', 'id:t_id_not_null v:V needed', 'a table arrives with its names, beside a local table that uses one');

$first->sql('CREATE TABLE pair (id int PRIMARY KEY, a int CONSTRAINT x NOT NULL, b int CONSTRAINT y NOT NULL)');
$second->sql('CREATE TABLE pair (id int PRIMARY KEY, a int CONSTRAINT y NOT NULL, b int CONSTRAINT x NOT NULL)');
$third->sql('CREATE TABLE pair (id int PRIMARY KEY, a int NOT NULL, b int NOT NULL, CONSTRAINT x CHECK (a > 0))');
$_->sql('ALTER TABLE pair ADD CONSTRAINT pair_a_not_null CHECK (a > 0)') foreach $first, $second;
$first->replicate('pair');
names_are('pair', 'id:pair_id_not_null a:x b:y', 'existing copies take the names, even from other constraints');

# ---- DDL

$first->sql('ALTER TABLE t ADD a int NOT NULL, ADD b int');
names_are('t', 'id:t_id_not_null v:V needed a:t_a_not_null', 'a name that is in use on a replica is not numbered there');
$second->sql('ALTER TABLE t ALTER b SET NOT NULL');
names_are('t', 'id:t_id_not_null v:V needed a:t_a_not_null b:t_b_not_null1', 'one that the origin numbers is numbered on all');
$third->sql('ALTER TABLE t DROP CONSTRAINT t_b_not_null1, DROP CONSTRAINT "V needed", ALTER a TYPE bigint');
$third->sql('ALTER TABLE t RENAME CONSTRAINT t_a_not_null TO a_needed');
names_are('t', 'id:t_id_not_null a:a_needed', 'DDL can use the names');

# ---- a copy that is altered to match, because its node missed that the table was replaced

$third->stop;
$first->sql(q{SELECT quorum.unreplicate('t')});
$cluster->wait_applied($first, $second);
$second->sql('DROP TABLE t');
$first->sql(q{BEGIN; ALTER TABLE t RENAME TO old; ALTER TABLE old RENAME CONSTRAINT t_pkey TO old_pkey;
	CREATE TABLE t (LIKE old INCLUDING ALL); DROP TABLE old;
	ALTER TABLE t ADD c int CONSTRAINT c_needed NOT NULL, ADD d int; INSERT INTO t (a, c) VALUES (1, 1);
	ALTER TABLE t RENAME CONSTRAINT a_needed TO renamed; ALTER TABLE t ADD CONSTRAINT later NOT NULL d NOT VALID;
	SELECT quorum.replicate('t'); COMMIT});
$third->start;
names_are('t', 'id:t_id_not_null a:renamed c:c_needed d:later?', 'an outdated copy gets the names too');
$cluster->assert_same_digest('t');

done_testing();
