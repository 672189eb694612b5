# Tier: extra
# An index can be valid on some nodes only.  DDL whose result depends on that must have the origin's result on all
# nodes, whether or not they confirm it, or be refused.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

# Each index of these tables as "name>parent".  A partitioned one that is invalid has a question mark.
sub indexes_of
{
	my ($schema, $tables) = @_;
	return qq{
		SELECT string_agg(concat(i.relname, CASE WHEN i.relkind = 'I' AND NOT indisvalid THEN '?' END, '>' || p.relname),
			' ' ORDER BY i.relname)
		FROM pg_index JOIN pg_class i ON i.oid = indexrelid JOIN pg_class t ON t.oid = indrelid
			LEFT JOIN pg_inherits ON inhrelid = i.oid LEFT JOIN pg_class p ON p.oid = inhparent
		WHERE t.relnamespace = '$schema'::regnamespace AND t.relname ~ '^$tables' AND i.relname !~ '_cc'};
}

sub gives
{
	my ($schema, $statement, $tables, $expected) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	is($leader->query("SET search_path = $schema; $statement")->{stderr}, '', "$schema: $statement");
	$cluster->wait_applied;
	is_deeply([ map { $_->sql(indexes_of($schema, $tables)) } $leader, $follower ], [ $expected, $expected ],
		'gives the same indexes on both nodes');
	return;
}

# The tables a to f have an index that $spoil leaves valid on one node only.  Those of d and e have a valid twin.
sub create_tables
{
	my ($schema, $key, $spoil) = @_;
	$leader->sql("CREATE SCHEMA $schema; SET search_path = $schema;"
		  . join('', map { "CREATE TABLE $_ (n int); CREATE TABLE ${_}p (n int) PARTITION BY LIST (n);" } 'a' .. 'f') . qq{
		CREATE INDEX ap_i ON ap ($key); CREATE INDEX dp_i ON dp ($key);
		CREATE TABLE cg (n int) PARTITION BY LIST (n); ALTER TABLE cg ATTACH PARTITION cp DEFAULT;
		CREATE TABLE fg (n int) PARTITION BY LIST (n); CREATE INDEX fg_i ON fg ($key);}
		  . join('', map { "ALTER TABLE ${_}p ATTACH PARTITION $_ DEFAULT;" } qw(b c e f)));
	$spoil->($schema, $key, 'a' .. 'f');
	$leader->sql("SET search_path = $schema; CREATE INDEX d_twin ON d ($key); CREATE INDEX e_twin ON e ($key)");
	return;
}

sub try_statements
{
	my ($schema, $key, $is_valid_on_leader, $confirm) = @_;
	my $mark = $is_valid_on_leader ? '' : '?';
	my $set = "SET quorum.confirm_ddl = $confirm;";
	my $column = $key =~ /fragile/ ? 'fragile' : 'expr';

	gives($schema, "$set ALTER TABLE ap ATTACH PARTITION a DEFAULT", 'a',
		$is_valid_on_leader ? 'a_i>ap_i ap_i' : "a_${column}_idx>ap_i a_i ap_i");
	gives($schema, "$set CREATE INDEX bp_i ON bp ($key)", 'b', "b_i>bp_i bp_i$mark");
	gives($schema, "$set CREATE INDEX cg_i ON ONLY cg ($key); CREATE INDEX cp_i ON ONLY cp ($key);"
		  . 'ALTER INDEX cg_i ATTACH PARTITION cp_i; ALTER INDEX cp_i ATTACH PARTITION c_i',
		'c', "c_i>cp_i cg_i$mark cp_i$mark>cg_i");
	gives($schema, "$set ALTER TABLE dp ATTACH PARTITION d DEFAULT", 'd',
		$is_valid_on_leader ? 'd_i>dp_i d_twin dp_i' : 'd_i d_twin>dp_i dp_i');

	# Now the follower finds the other twin first.
	$follower->sql("REINDEX INDEX CONCURRENTLY $schema.e_i") unless $is_valid_on_leader;
	gives($schema, "$set CREATE INDEX ep_i ON ep ($key)", 'e', "e_i>ep_i e_twin ep_i$mark");
	gives($schema, "$set ALTER TABLE fg ATTACH PARTITION fp DEFAULT", 'f',
		"f_i>fp_${column}_idx fg_i fp_${column}_idx$mark>fg_i");
	gives($schema, "$set CREATE TABLE l (LIKE b INCLUDING ALL)", 'l', "l_${column}_idx");
	is($leader->sql(invalid_in($schema)) . '/' . $follower->sql(invalid_in($schema)),
		$is_valid_on_leader ? '/a_i b_i c_i d_i e_i f_i' : 'a_i b_i c_i d_i e_i f_i/',
		'each node still knows which of its indexes it can use');
	return;
}

sub invalid_in
{
	return qq{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_index JOIN pg_class ON oid = indexrelid
		WHERE NOT indisvalid AND relkind = 'i' AND relname !~ '_cc' AND relnamespace = '$_[0]'::regnamespace};
}

# Under release 1.3, REINDEX INDEX on a follower did this without local DDL.
sub repaired_on
{
	my ($node) = @_;
	return sub {
		my ($schema, $key, @tables) = @_;
		my $each = sub { join('', "SET search_path = $schema;", map { $_[0] =~ s/#/$_/gr . ';' } @tables) };
		$leader->sql($each->('INSERT INTO # VALUES (0)'));
		$leader->query("CREATE INDEX CONCURRENTLY ${_}_i ON $schema.$_ ($key)") foreach @tables;
		$leader->sql($each->('UPDATE # SET n = 1'));
		$cluster->wait_applied;
		$node->sql($local . $each->('REINDEX INDEX #_i'));
	};
}

# The function fails for a value that equals the node's port.
sub rejected_by_follower
{
	my ($schema, $key, @tables) = @_;
	my $port = $follower->port;
	$leader->sql("SET search_path = $schema;"
		  . join('', map { "CREATE INDEX ${_}_i ON $_ ($key); INSERT INTO $_ VALUES ($port); DELETE FROM $_;" } @tables));
	return;
}

$leader->sql(q{CREATE FUNCTION fragile(int) RETURNS int IMMUTABLE LANGUAGE plpgsql
	AS 'BEGIN RETURN 1 / ($1 - current_setting(''port'')::int); END'});
my ($quotient, $fragile) = ('(1 / n)', 'public.fragile(n)');

# ---- a follower builds the index of a large table in the background, but not the ones that it adopts

$leader->sql(q{CREATE SCHEMA large; SET search_path = large;
	CREATE TABLE p (id int PRIMARY KEY, n int, v text) PARTITION BY LIST (id);
	CREATE TABLE p1 PARTITION OF p FOR VALUES IN (0); INSERT INTO p VALUES (0, 0);
	CREATE TABLE p2 PARTITION OF p DEFAULT WITH (fillfactor = 10);
	INSERT INTO p SELECT g, 1, repeat('w', 450) FROM generate_series(1, 1100) g});
$leader->query("CREATE INDEX CONCURRENTLY p1_i ON large.p1 ($quotient)");
$leader->sql('DELETE FROM large.p1');
gives('large', "CREATE INDEX p_i ON p ($quotient)", 'p', 'p1_i>p_i p1_pkey>p_pkey p2_expr_idx>p_i p2_pkey>p_pkey p_i? p_pkey');
QuorumCluster::wait_until('the build', sub { $follower->sql(invalid_in('large')) !~ /p2/ });
$cluster->all_show(invalid_in('large'), 'p1_i', 'an invalid index that was adopted stays invalid');

# ---- a new leader may not have built an index yet

$leader->sql(q{CREATE SCHEMA unbuilt; SET search_path = unbuilt;
	CREATE TABLE p (n int) PARTITION BY LIST (n); CREATE TABLE t (n int); CREATE INDEX t_i ON t (n)});
my $attach = 'ALTER TABLE p ATTACH PARTITION t DEFAULT';
foreach my $statements ("CREATE INDEX ON p (n); $attach", "$attach; CREATE INDEX ON p (n)",
	"$attach; CREATE INDEX p_i ON ONLY p (n); ALTER INDEX p_i ATTACH PARTITION t_i")
{
	$leader->refuses($statements, qq{BEGIN; SET search_path = unbuilt; $local
		UPDATE pg_index SET indisvalid = false, indisready = false, indcheckxmin = true WHERE indexrelid = 't_i'::regclass;
		RESET quorum.ddl; $statements; ROLLBACK}, '40001', qr/index "t_i" is still being built on this node/);
}

# ---- indexes that are valid on one node

create_tables('on_leader', $quotient, repaired_on($leader));
try_statements('on_leader', $quotient, 1, 'on');
create_tables('on_follower', $quotient, repaired_on($follower));
try_statements('on_follower', $quotient, 0, 'on');
create_tables($_, $fragile, \&rejected_by_follower) foreach 'failed', 'failed_on_leader';
try_statements('failed', $fragile, 1, 'off');

# The follower could not build this index, and must not read it when it validates the foreign key.
$leader->sql(qq{SET search_path = failed; CREATE TABLE keys (n int PRIMARY KEY); INSERT INTO keys VALUES (1);
	CREATE TABLE gp (n int REFERENCES keys) PARTITION BY LIST (n); CREATE INDEX gp_i ON gp (n, $fragile);
	CREATE TABLE g (n int)});
$leader->sql(sprintf(q{SET search_path = failed; INSERT INTO g VALUES (%d)}, $follower->port));
$leader->sql("SET quorum.confirm_ddl = off; CREATE INDEX g_i ON failed.g (n, $fragile); UPDATE failed.g SET n = 1");
gives('failed', 'ALTER TABLE gp ATTACH PARTITION g DEFAULT', 'g', 'g_i>gp_i gp_i');
like($follower->sql(invalid_in('failed')), qr/g_i/, 'an index that was never built is adopted, and stays invalid');

# Release 1.3 could leave a partitioned index invalid on one node.
$leader->sql('CREATE TABLE keys (n int) PARTITION BY LIST (n); CREATE TABLE keys1 PARTITION OF keys DEFAULT;'
	  . 'CREATE UNIQUE INDEX keys_i ON keys (n)');
foreach my $statement ('CREATE TABLE refers (n int REFERENCES keys (n))', 'ALTER TABLE refers ADD FOREIGN KEY (n) REFERENCES keys (n)')
{
	$cluster->wait_applied;
	$follower->sql("$local UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'keys_i'::regclass");
	gives('public', $statement, 'keys', 'keys1_n_idx>keys_i keys_i');
}

$cluster->switch_over($follower);
($leader, $follower) = ($follower, $leader);
try_statements('failed_on_leader', $fragile, 0, 'off');

$cluster->cleanup;
done_testing();
