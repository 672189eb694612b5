# Tier: extra
# quorum.verify_schema() and the periodic check compare the shared parts of marked tables, and nothing else.
use strict;
use warnings;
use lib 'test/lib';
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables', conf => "fsync = off\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub differences
{
	return $follower->sql(q{SELECT outcome, object, property, value_here, value_there FROM quorum.verify_schema()});
}

# PostgreSQL prints the expression with IN in another way once it has read its own text, as the follower does.
$_->sql(q{CREATE TYPE size AS ENUM ('small', 'large')}) foreach $leader, $follower;
$leader->sql(q{
	CREATE TABLE region (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
	CREATE TABLE shirt (id int PRIMARY KEY, sizes size[]); CREATE TABLE shoe (id int PRIMARY KEY, sizes size[]);
	CREATE TABLE account (id serial PRIMARY KEY, gone int, region int REFERENCES region, name text COLLATE "C" UNIQUE,
		kind varchar(9) DEFAULT 'a' CHECK (kind IN ('a', 'b')), total int NOT NULL, twice int GENERATED ALWAYS AS (2 * total) STORED);
	ALTER TABLE account DROP gone, ADD CONSTRAINT small CHECK (total BETWEEN 0 AND 9 AND id > 0);
	CREATE UNIQUE INDEX by_total ON account (total) WHERE kind <> 'b'});
$leader->replicate($_) foreach qw(region account shirt shoe);
$cluster->wait_applied;
is(differences(), 'equal||||', 'a copy that marking has created is equal');

$follower->sql(q{
	CREATE ROLE clerk; CREATE TABLE note (account int REFERENCES account); CREATE VIEW names AS SELECT name FROM account;
	SET quorum.ddl = 'local'; CREATE INDEX ON account (kind); GRANT SELECT (name) ON account TO clerk;
	CREATE TRIGGER quiet BEFORE UPDATE ON account FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
	ALTER TABLE account SET (fillfactor = 70); ALTER INDEX by_total SET (fillfactor = 70); COMMENT ON TABLE account IS 'ours'});
is(differences(), 'equal||||', 'local parts may differ');

# ---- each shared part
# DDL cannot make the nodes differ, so the catalogs are changed directly.

sub change_catalog
{
	my ($catalog, $row, $assignment) = @_;
	return $follower->sql("UPDATE $catalog SET $assignment WHERE $row");
}

my $column = q{attrelid = 'account'::regclass AND attname =};
foreach my $case (
	[ 'pg_attribute', "$column 'kind'", 'atttypmod = 14', 'atttypmod = 13',
		'table column public.account.kind|type|character varying(10)|character varying(9)' ],
	[ 'pg_attribute', "$column 'kind'", 'attcollation = 950', 'attcollation = 100',
		'table column public.account.kind|collation|"C"|' ],
	[ 'pg_attribute', "$column 'total'", 'attnotnull = false', 'attnotnull = true',
		'table column public.account.total|not null||true' ],
	[ 'pg_constraint', q{conname = 'account_region_fkey'}, q{confdeltype = 'c'}, q{confdeltype = 'a'},
		'table constraint account_region_fkey on public.account|definition|'
		  . 'FOREIGN KEY region REFERENCES public.region id ON DELETE CASCADE|FOREIGN KEY region REFERENCES public.region id' ],
	[ 'pg_enum', q{enumlabel IN ('large', 'huge')}, q{enumlabel = 'huge'}, q{enumlabel = 'large'},
		"type public.size|position of 'huge'|2|\ndiffers|type public.size|position of 'large'||2" ],
	[ 'pg_index', q{indexrelid = 'by_total'::regclass}, 'indisunique = false', 'indisunique = true',
		'index public.by_total|exists||true' ])
{
	my ($catalog, $row, $change, $undo, $expected) = @$case;
	change_catalog($catalog, $row, $change);
	is(differences(), "differs|$expected", "$change is a difference");
	change_catalog($catalog, $row, $undo);
}

# ---- migrations

my $local = WaitingSession->new($leader);
$local->run('BEGIN; CREATE TABLE unfinished ()');
is(differences(), 'equal||||', 'an open migration of local tables does not hold up the comparison');
$local->run('COMMIT');

$local->send(q{DO $$ BEGIN WHILE NOT EXISTS (TABLE unfinished) LOOP
	ALTER TABLE region ADD scratch int; COMMIT; ALTER TABLE region DROP scratch; COMMIT; END LOOP; END $$});
QuorumCluster::wait_until('a migration',
	sub { $follower->sql(q{SELECT relnatts > 1 FROM pg_class WHERE relname = 'region'}) eq 't' });
is(join('', grep { /differs/ } map { differences() } 1 .. 10), '', 'migrations are no difference');
$leader->sql('INSERT INTO unfinished DEFAULT VALUES');
is($local->outcome, '00000', 'and are not disturbed');
$local->finish;

# ---- the periodic check

$cluster->wait_applied;
$follower->sql(q{CREATE TABLE other (kind varchar(9) DEFAULT 'b')});
change_catalog('pg_attrdef', q{adrelid = 'account'::regclass AND pg_get_expr(adbin, adrelid) ^@ '''a'''},
	q{adbin = (SELECT adbin FROM pg_attrdef WHERE adrelid = 'other'::regclass)});
is(differences(), q{differs|default value for public.account.kind|expression|'b'|'a'}, 'another default is a difference');
$follower->sql($_) foreach q{ALTER SYSTEM SET quorum.check_interval = '1s'}, 'SELECT pg_reload_conf()';
my $reported = q{SELECT string_agg(node_name || ': ' || detail, '') FROM quorum.problems WHERE problem = 'definitions_differ'};
ok($leader->poll_query_until('postgres', $reported, $follower->name . ': default value for public.account.kind (expression)'),
	'the periodic check reports it, and no local part');
$leader->sql(q{ALTER TABLE account ALTER kind SET DEFAULT 'a'});
ok($leader->poll_query_until('postgres', "SELECT ($reported) IS NULL"), 'a migration ends the report');

done_testing();
