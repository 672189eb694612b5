# Tier: extra
# PostgreSQL goes through the indexes of a table in the order of their OIDs, which differs between nodes.
# Statements that name, adopt or drop indexes must still have the same result everywhere.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;

# A node that joins creates the indexes in the order of their names.
$leader->sql(q{
	CREATE TABLE p (id int, n int, v text) PARTITION BY RANGE (id);
	CREATE INDEX p_z ON p (n) WHERE v IS NULL;
	CREATE INDEX p_y ON p USING hash (n);
	CREATE INDEX p_x ON p (n);
	CREATE INDEX p_w ON p (n DESC);
	ALTER TABLE p ADD CONSTRAINT p_v UNIQUE (id, n), ADD CONSTRAINT p_u UNIQUE (id) INCLUDE (n);
	CREATE TABLE t (id int, n int, v text);
	CREATE INDEX t_z ON t (lower(v));
	CREATE INDEX t_y ON t (lower(v) text_pattern_ops);
	COMMENT ON INDEX t_z IS 'z';
	CREATE TABLE twins (id int, n int, v text);
	CREATE INDEX "twins Z" ON twins (n) WITH (fillfactor = 50);
	CREATE INDEX "twins Y" ON twins (n);
	CREATE INDEX "twins X" ON twins (n);
	ALTER TABLE twins ADD CONSTRAINT twins_v UNIQUE (id, n), ADD CONSTRAINT twins_u UNIQUE (id, n);
	CREATE TABLE q (n int) PARTITION BY LIST (n);
	CREATE TABLE q1 PARTITION OF q FOR VALUES IN (1);
	CREATE INDEX q1_z ON q1 (n);
	CREATE INDEX q1_y ON q1 (n);

	CREATE TABLE renamed (id int, a int UNIQUE, v varchar(9)) PARTITION BY LIST (a);
	CREATE INDEX ON renamed (a) WHERE v IN ('x', 'y');
	ALTER TABLE renamed RENAME a TO b;

	CREATE TABLE u (e text, f text, g text, h text, i text);
	CREATE UNIQUE INDEX u_ez ON u (e); CREATE UNIQUE INDEX u_fz ON u (f);
	CREATE UNIQUE INDEX u_gz ON u (g); CREATE UNIQUE INDEX u_hz ON u (h); CREATE UNIQUE INDEX u_iz ON u (i);
	CREATE TABLE r (e text REFERENCES u (e), f text REFERENCES u (f), g text REFERENCES u (g),
		h text REFERENCES u (h), i text REFERENCES u (i));
	CREATE UNIQUE INDEX u_ea ON u (e); CREATE UNIQUE INDEX u_fa ON u (f); ALTER TABLE u ADD UNIQUE (g);
	CREATE UNIQUE INDEX u_ha ON u (h); CREATE UNIQUE INDEX u_ia ON u (i);
	CREATE TABLE to_p (id int, n int, FOREIGN KEY (id, n) REFERENCES p (id, n));
	CREATE TABLE w (n int CONSTRAINT w_z UNIQUE) PARTITION BY LIST (n);
	CREATE TABLE w1 PARTITION OF w DEFAULT;
	CREATE TABLE to_w (n int REFERENCES w (n)) PARTITION BY LIST (n);
	CREATE TABLE old (n int REFERENCES w (n));
	ALTER TABLE to_w ATTACH PARTITION old DEFAULT;
	ALTER TABLE w ADD CONSTRAINT w_a UNIQUE (n)});

# On the node that joins, this index is dead as well as invalid.
$leader->sql('CREATE TABLE failed (n int); INSERT INTO failed VALUES (1), (1)');
is($leader->query('CREATE UNIQUE INDEX CONCURRENTLY failed_z ON failed (n)')->{sqlstate}, '23505', 'a build fails');
$leader->sql(q{CREATE INDEX failed_y ON failed (n); COMMENT ON INDEX failed_z IS 'invalid'});

# A restore would make the first of these partitioned indexes valid, and the second invalid.
$leader->sql(q{CREATE TABLE stale (n int) PARTITION BY LIST (n); CREATE TABLE stale1 PARTITION OF stale FOR VALUES IN (1);
	CREATE TABLE stale2 PARTITION OF stale DEFAULT; CREATE INDEX stale_n ON ONLY stale (n);
	CREATE INDEX stale1_n ON stale1 (n); ALTER INDEX stale_n ATTACH PARTITION stale1_n; DROP TABLE stale2;
	CREATE TABLE top (n int) PARTITION BY LIST (n); CREATE INDEX top_n ON top ((1 / n));
	CREATE TABLE middle (n int) PARTITION BY LIST (n); CREATE TABLE leaf PARTITION OF middle DEFAULT;
	INSERT INTO leaf VALUES (0)});
$leader->query('CREATE INDEX CONCURRENTLY ON leaf ((1 / n))');
$leader->sql('DELETE FROM leaf; ALTER TABLE top ATTACH PARTITION middle DEFAULT');
my $follower = $cluster->add_instance('n2');
$cluster->join_node($follower, $leader);
$cluster->wait_applied;
$cluster->all_show(q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_index JOIN pg_class ON oid = indexrelid
	WHERE relkind = 'I' AND NOT indisvalid}, 'middle_expr_idx stale_n', 'a copy keeps the validity of partitioned indexes');

sub succeeds
{
	my ($sql, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $leader->query($sql, timeout => 120);
	return ok($result->{ok} && $result->{stderr} eq '', $name) || diag($result->{stderr});
}

sub indexes_of
{
	my ($node) = @_;
	return $node->sql(q{
		SELECT concat_ws(' ', pg_get_indexdef(indexrelid), inhparent::regclass, obj_description(indexrelid),
			(SELECT c.conname || ' of ' || coalesce(p.conname, 'none')
			FROM pg_constraint c LEFT JOIN pg_constraint p ON p.oid = c.conparentid WHERE c.conindid = indexrelid
				AND c.contype <> 'f'))
		FROM pg_index JOIN pg_class ON oid = indexrelid LEFT JOIN pg_inherits ON inhrelid = indexrelid
		WHERE indisvalid AND relnamespace::regnamespace::text IN ('public', 's')
		UNION ALL SELECT concat_ws(' ', conrelid::regclass, confrelid::regclass, conkey) FROM pg_constraint
		WHERE contype = 'f' ORDER BY 1});
}

my $order = q{SELECT string_agg(indexrelid::regclass::text, ' ' ORDER BY indexrelid) FROM pg_index
	WHERE indrelid = 'p'::regclass};
isnt($follower->sql($order), $leader->sql($order), 'the nodes have the indexes in different orders');

foreach my $statement (
	'CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10)',
	'CREATE TABLE p2 PARTITION OF p FOR VALUES FROM (10) TO (20) PARTITION BY HASH (id)',
	'CREATE TABLE p20 PARTITION OF p2 FOR VALUES WITH (MODULUS 1, REMAINDER 0)',
	'CREATE TABLE p3 (LIKE p); ALTER TABLE p ATTACH PARTITION p3 FOR VALUES FROM (20) TO (30)',
	'ALTER TABLE p ATTACH PARTITION twins FOR VALUES FROM (30) TO (40)',
	'ALTER TABLE p DETACH PARTITION p2; ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (10) TO (20)',
	'CREATE TABLE copy (LIKE t INCLUDING ALL)',
	'CREATE SCHEMA s CREATE TABLE copy (LIKE public.p INCLUDING INDEXES)',
	'CREATE TABLE succeeded (LIKE failed INCLUDING ALL)',
	'CREATE INDEX q_n ON q (n)',
	'DROP INDEX q_n, p_x',
	'CREATE INDEX ON ONLY q (n)',
	'CREATE TABLE renamed1 PARTITION OF renamed DEFAULT; CREATE TABLE renamed2 (LIKE renamed INCLUDING ALL)',
	'CREATE INDEX ON ONLY renamed (id); ALTER TABLE renamed ALTER id TYPE bigint',
	'ALTER TABLE u ADD CONSTRAINT r_e_fkey UNIQUE (e); ALTER TABLE u DROP CONSTRAINT r_e_fkey',
	'DROP INDEX CONCURRENTLY u_ea',
	'DROP INDEX u_fa',
	'ALTER TABLE u DROP CONSTRAINT u_g_key',
	'DROP INDEX u_hz CASCADE',
	'DROP INDEX u_ia CASCADE',
	'ALTER TABLE w DROP CONSTRAINT w_a',
	'ALTER TABLE to_w DETACH PARTITION old; ALTER TABLE old DROP CONSTRAINT old_n_fkey',
	'ALTER TABLE p ALTER n TYPE bigint')
{
	succeeds("SET client_min_messages = warning; $statement", $statement);
	$cluster->wait_applied;
	is(indexes_of($follower), indexes_of($leader), 'gives the same indexes and foreign keys');
}

# The copy of a local index takes the generated name first.
foreach my $node ($leader, $follower)
{
	my $table = 'on_' . $node->name;
	$leader->sql("CREATE TABLE $table (n int) PARTITION BY LIST (n)");
	$cluster->wait_applied;
	$node->sql("SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE INDEX ${table}_l ON $table (n)");
	succeeds("CREATE INDEX ON $table (n); CREATE TABLE ${table}_1 PARTITION OF $table DEFAULT",
		'a partition is created beside a local index on ' . $node->name);
}
is($follower->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the definitions are equal');

done_testing();
