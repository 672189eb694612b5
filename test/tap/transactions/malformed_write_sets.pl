# Tier: check; also pg18
# Wrong bytes in a write set give an error, and never end the server that reads them.  FUZZ_SEED=n for the same bytes again, FUZZ_SECONDS=n for longer (`make fuzz`).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;
use Test::More;

my $seed = $ENV{FUZZ_SEED} || 1 + int(rand(1_000_000_000));
my $seconds = $ENV{FUZZ_SECONDS} || 0;
diag("FUZZ_SEED=$seed");

my $cluster = QuorumCluster->new(nodes => 1);
my ($node) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my $sources = "$FindBin::Bin/../../../src";
my $module = PowerLoss::build_module('fuzz_writesets', "-I$sources",
	"$sources/../test/programs/writeset_stubs.c",
	map { "$sources/$_.c" } qw(log/entries/writeset log/entries/certifier log/entries/table_uses
		log/entries/prepared_verdicts log/rows/writeset_row
		log/rows/object_names log/rows/name_reader log/rows/type_parts log/rows/domain_checks log/rows/value_risk
		log/rows/catalog_values log/rows/compressed_value log/rows/lz4_block log/rows/stored_jsonb log/rows/geography base/util/c_functions
		schema/common/ddl_record schema/definitions/definition_record base/catalog/table_checksum base/util/attempt
		base/util/fixed_settings base/util/relation_cache base/util/relcache_callbacks base/util/compat base/util/compat_settings));
$node->sql(<<"SQL");
CREATE FUNCTION fuzz_writesets(regclass, bigint, int) RETURNS text LANGUAGE c AS '$module';
CREATE TYPE mood AS ENUM ('sad', 'glad');
CREATE DOMAIN small AS int CHECK (VALUE < 10);
CREATE TYPE pair AS (a int, b text, c small[]);
CREATE TABLE t (id int, m mood, b bool, n numeric, f float8, txt text, by bytea, ch char(4), d date, ts timestamptz, iv interval, j jsonb, js json, u uuid, i inet, ma macaddr,
	bi varbit, p point, po polygon, pa path, r int4range, mr nummultirange, tv tsvector, tq tsquery, ai int[], at text[][], am mood[], s small, pr pair, prs pair[], rc regclass, ov oidvector,
	x xml, nm name, sn pg_snapshot, PRIMARY KEY (id, m, txt));
INSERT INTO t VALUES (1, 'sad', true, -12345.678, 1.5, 'Zürich', '\\x0001ff', 'ab', '2020-02-29', '2020-02-29 12:00+02', '1 mon 2 days 03:04:05', '{"a": [1, null, {"b": "c"}]}', '[1]',
	'a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11', '10.0.0.0/8', '08:00:2b:01:02:03', '10101', '(1,2)', '((0,0),(1,1),(2,0))', '[(0,0),(1,1)]', '[1,5)', '{[1,2),[3,4)}', 'a:1A b:2,3', 'a & !(b | c:*)',
	'{1,NULL,3}', '{{a,b},{c,NULL}}', '{sad,glad}', 5, '(1,x,"{1,2}")', '{"(1,x,{3})"}', 'pg_class', '1 2', '<a/>', 'name', '10:20:10,14,15');
INSERT INTO t (id, m, txt) VALUES (2, 'glad', '');
INSERT INTO t (id, m, txt, n, tq, tv, ai, r, mr, po) VALUES (3, 'glad', 'empty', 'NaN', '', '', '{}', 'empty', '{}', NULL);
INSERT INTO t (id, m, txt, j, js, by) SELECT 4, 'sad', 'compressed', d, d::text::json, d::text::bytea
	FROM (SELECT jsonb_agg('{"a": [1.5, null], "bü": "c"}'::jsonb) FROM generate_series(1, 200)) AS s (d);
SQL
my $result = $node->query("SELECT fuzz_writesets('t', $seed, $seconds)", timeout => $seconds + 180);
ok($result->{ok}, 'each is read to its end or refused') or diag($result->{stderr});
my ($rounds, $read) = split(/ /, $result->{rows});
note("$rounds write sets, of which $read were read to their end");
ok($read > 0 && $read < $rounds, 'some were read, and some refused');
unlike(slurp_file($node->logfile), qr/terminated by signal|TRAP/, 'the server was not harmed');

done_testing();
