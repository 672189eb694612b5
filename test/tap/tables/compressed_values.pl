# Tier: extra
# A value that PostgreSQL has compressed is replicated as it is stored.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1,
	conf => "quorum.election_timeout = '10s'\nquorum.check_interval = 0\nwal_level = logical");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $has_lz4 = $leader->query(q{SET default_toast_compression = 'lz4'})->{ok};

$leader->sql(q{
	CREATE FUNCTION document(items int) RETURNS jsonb LANGUAGE sql AS $$
		SELECT jsonb_build_object('n', 0, 'items', jsonb_agg(jsonb_build_object('sku', 'SKU-' || i,
			'price', i / 8.0, 'note', 'Zürich', 'flags', '[true, false, null, {}, [], -1e300, 0, 1e-70]'::jsonb)))
		FROM generate_series(1, items) AS i $$;
	CREATE DOMAIN page AS text;
	CREATE TABLE t (id int PRIMARY KEY, jb jsonb, j json, t text, v varchar, c bpchar, b bytea, d page);
	CREATE TABLE keyless (n int, jb jsonb);
	CREATE TABLE long_key (k text PRIMARY KEY, n int)});

sub bytes_of
{
	my ($statement) = @_;
	my $proposed = 'SELECT bytes_proposed FROM quorum.stats';
	my $before = $leader->sql($proposed);
	$leader->sql($statement);
	return $leader->sql($proposed) - $before;
}

# ---- each type and method, in the row and in the TOAST table
my @columns = qw(jb j t v c b d);
my $stored = join(' + ', map { "pg_column_size($_)" } @columns);
my $methods = join(' || ', map { "pg_column_compression($_)" } @columns);
my $id = 0;
foreach my $method ('pglz', $has_lz4 ? 'lz4' : ())
{
	foreach my $items (40, 2000)
	{
		$id++;
		my $sent = bytes_of(qq{SET default_toast_compression = $method;
			INSERT INTO t SELECT $id, d, d::text::json, d, d, d, convert_to(d::text, 'UTF8'), d FROM document($items) AS d});
		my $size = $leader->sql("SELECT $stored FROM t WHERE id = $id");
		cmp_ok($sent, '<', $size + 300, "$method, $items items: no more is sent than is stored");
		$cluster->all_show("SELECT $stored, $methods, jb = document($items) FROM t WHERE id = $id",
			"$size|" . $method x @columns . '|t', 'and a replica stores that');
	}
}

# The default method depends on the version.
my $pglz = 'SET default_toast_compression = pglz';
my $size = $leader->sql('SELECT pg_column_size(jb) FROM t WHERE id = 2');
cmp_ok(bytes_of(qq{$pglz; UPDATE t SET jb = jsonb_set(jb, '{n}', '7') WHERE id = 2}), '<', $size + 300, 'an update');
$cluster->assert_same_digest('t');

# ---- keys
$leader->sql("$pglz; INSERT INTO keyless VALUES (1, document(2000)), (1, document(2001))");
cmp_ok(bytes_of(q{UPDATE keyless SET n = 2 WHERE jb = document(2001)}), '<', $size * 1.1,
	'the old row of a table without a primary key is compressed too');
$leader->sql('DELETE FROM keyless WHERE n = 1');
$cluster->all_show(q{SELECT n, jsonb_array_length(jb->'items') FROM keyless}, '2|2001', 'and finds its row');
cmp_ok(bytes_of(q{INSERT INTO long_key VALUES (repeat('key', 5000), 1)}), '>', 15000, 'a primary key has one form');
$leader->sql('UPDATE long_key SET n = 2');
$cluster->all_show('SELECT length(k), n FROM long_key', '15000|2', 'and finds its row');

# ---- values that a replica would refuse in that form
my $deep = q{(repeat('[', 600) || repeat(']', 600))::jsonb};
$leader->sql("INSERT INTO t (id, jb) VALUES (10, $deep)");
$cluster->all_show("SELECT jb = $deep FROM t WHERE id = 10", 't', 'a deeply nested document is sent as text');
$leader->sql('CREATE CAST (bytea AS text) WITHOUT FUNCTION');
is($leader->query(q{INSERT INTO t (id, t) VALUES (11, decode(repeat('ff', 5000), 'hex')::text)})->{sqlstate},
	'22021', 'text in a wrong encoding is refused when it is written');

# ---- checksums and logical decoding see the plain value
$follower->sql(q{SELECT pg_create_logical_replication_slot('s', 'test_decoding')}, timeout => 120);
$leader->sql(q{INSERT INTO t (id, t) VALUES (12, repeat('decoded ', 100000))});
$cluster->wait_applied;
$follower->sql('CHECKPOINT');    # a slot reads only flushed WAL
is($follower->sql(q{SELECT count(*) FROM pg_logical_slot_get_changes('s', NULL, NULL)
	WHERE strpos(data, 't[text]:''' || repeat('decoded ', 100000) || '''') > 0}), 1, 'a slot on a replica');

# A copy is sent in the plain form, so the node then has the lz4 values in pglz.
$follower->sql(q{SELECT pg_drop_replication_slot('s')});
$follower->sql("SELECT quorum.resync('" . $leader->name . "')", timeout => 120);
is($leader->sql(q{SELECT count(*), count(DISTINCT checksum) FROM quorum.verify('t')}, timeout => 120), '2|1',
	'the checksums are equal');

# ---- the parts by themselves
my $sources = "$FindBin::Bin/../../../src";
my $module = PowerLoss::build_module('compressed_values', '-Wl,-Bsymbolic', '-DSERVER_HAS_LZ4=false',
	"-I$sources", map { "$sources/log/rows/$_.c" } qw(compressed_value lz4_block stored_jsonb));

sub with_module
{
	return $leader->sql(qq{
		CREATE FUNCTION pg_temp.read_without_lz4(anyelement) RETURNS anyelement STRICT LANGUAGE c AS '$module';
		CREATE FUNCTION pg_temp.lz4_block(bytea, int) RETURNS bytea LANGUAGE c AS '$module';
		CREATE FUNCTION pg_temp.damage_jsonb(jsonb, int) RETURNS int LANGUAGE c AS '$module'; $_[0]}, timeout => 120);
}

SKIP:
{
	skip('the server is built without lz4', 1) unless $has_lz4;
	is( with_module(q{CREATE TEMP TABLE samples (t text COMPRESSION lz4);
			INSERT INTO samples SELECT string_agg(repeat(md5((j % i)::text), j % 20), '') || repeat('x', i * i)
				FROM generate_series(1, 100) AS i, generate_series(1, 200) AS j GROUP BY i;
			SELECT count(*) FILTER (WHERE pg_temp.read_without_lz4(t) = t) FROM samples;
			SELECT count(*) FROM t WHERE id IN (3, 4) AND pg_temp.read_without_lz4(jb) = jb}),
		"100\n2", 'a server without lz4 gets the plain value');
}
is( with_module(q{SELECT coalesce(encode(pg_temp.lz4_block(decode(block, 'hex'), length), 'escape'), 'refused')
		FROM (VALUES ('10610100 1062', 6), ('10610100 1062', 5), ('10610100 1062', 7), ('10610200 1062', 6),
			('10610000 1062', 6), ('10610100', 5), ('106101', 5), ('2061', 2), ('f0ff', 300), ('', 0)) AS v (block, length)}),
	'aaaaab' . "\nrefused" x 9, 'malformed lz4 blocks');
my @accepted = split(/\n/, with_module(q{SELECT pg_temp.damage_jsonb(d, 20000)
	FROM (VALUES (document(2)), ('"a"'), ('1e100000'), ('[12345.678, -0.001]')) AS v (d)}));
is(scalar(grep { $_ > 0 && $_ < 20000 } @accepted), 4, 'damaged jsonb is refused, or is another valid value');

done_testing();
