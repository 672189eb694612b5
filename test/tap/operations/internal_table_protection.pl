# Only pg_quorum changes the tables of schema quorum.  A node on which they are damaged all the same
# takes no writes, and says why.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

# The rule is in the library, so it does not need the newest extension.
my $cluster = QuorumCluster->new(nodes => 3, extension => q{VERSION '1.5'}, conf => "quorum.election_timeout = '2s'\n");
my $node = $cluster->wait_for_leader;
$node->sql('SELECT quorum.replicate_database()', timeout => 120);
$node->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.set('key', '1'); SELECT quorum.send('jobs', '1')}, timeout => 60);

# ---- all tables, and all ways to write them
my @tables = split /\n/, $node->sql(q{SELECT 'quorum.' || tablename FROM pg_tables WHERE schemaname = 'quorum'});
cmp_ok(scalar(@tables), '>=', 21, 'the schema has its tables');
my $session = $node->session;
sub refusals
{
	my @accepted = grep {
		$session->{stderr} = '';
		my ($state) = $session->query("$_;\n\\echo :SQLSTATE");
		$state ne '42501' || $session->{stderr} !~ /internal table of pg_quorum/;
	} @_;
	$session->{stderr} = '';
	return "@accepted";
}
is(refusals(map { ("TRUNCATE $_", "DELETE FROM $_", "INSERT INTO $_ SELECT * FROM $_ WHERE false") } @tables),
	'', 'TRUNCATE, DELETE and INSERT fail on each of them');

my $delete = 'DELETE FROM quorum.replicated_table';
$session->query_safe(qq{
	CREATE TEMP VIEW list AS TABLE quorum.replicated_table;
	CREATE FUNCTION pg_temp.wipe() RETURNS void SECURITY DEFINER SET search_path = quorum LANGUAGE sql AS '$delete';
	PREPARE wipe AS $delete});
is( refusals(
		'UPDATE quorum.position SET applied_index = 0',
		'MERGE INTO quorum.replicated_schema USING (SELECT) AS s ON true WHEN MATCHED THEN DELETE',
		q{COPY quorum.replicated_schema FROM PROGRAM 'echo x'},
		"WITH gone AS ($delete) SELECT",
		"EXPLAIN ANALYZE $delete",
		'DELETE FROM list',
		'DELETE FROM quorum.settings',
		'SELECT pg_temp.wipe()',
		'EXECUTE wipe',
		"DO 'BEGIN SET LOCAL session_replication_role = replica; $delete; END'",
		"DELETE FROM quorum.replicated_table WHERE quorum.set('key', '2') > 0",
		qq{DO \$\$ BEGIN PERFORM quorum.set('key', '3', 1); EXCEPTION WHEN SQLSTATE 'Q0001' THEN $delete; END \$\$}),
	'', 'and so does every indirect way');
$session->quit;
is($node->sql(q{SELECT quorum.set('key', '4') > 0; SELECT quorum.get('key')}), "t\n4", "the extension's functions write them");
is($node->query('ALTER EXTENSION pg_quorum UPDATE')->{stderr}, '', 'the extension can be updated');
is( $node->query('BEGIN; CREATE SCHEMA quorum CREATE TABLE votes (id int); INSERT INTO quorum.votes VALUES (1); ROLLBACK',
		dbname => 'template1')->{stderr},
	'', 'a schema of that name in another database is not concerned');
my $imitations = join(';', map { "CREATE TABLE quorum.$_ AS SELECT 1 AS x" } qw(replicated_table suspended_table));
is($node->query("CREATE SCHEMA quorum; $imitations; DROP SCHEMA quorum CASCADE", dbname => 'template1')->{sqlstate} // '', '',
	"nor are its tables taken for the extension's, which a superuser's statements change");

# ---- damage
my $override = 'SET default_transaction_read_only = off; SET allow_system_table_mods = on';
sub says
{
	my ($damaged, $pattern) = @_;
	QuorumCluster::wait_until("last_error to match $pattern", sub { (($damaged->status('last_error'))[0] // '') =~ $pattern });
	return $damaged->sql('SELECT quorum.is_ready()');
}

sub refuses
{
	my ($damaged, $statement) = @_;
	return $damaged->query("SET default_transaction_read_only = off; $statement")->{sqlstate};
}

# The apply worker has not noticed anything yet, so the session itself must refuse.
$node->sql(q{SET quorum.ddl = 'local'; CREATE TABLE saved AS TABLE quorum.replicated_table});
$node->without_apply(sub {
	$node->sql("$override; $delete; DELETE FROM quorum.replicated_schema");
	is(refuses($node, 'INSERT INTO t VALUES (1)'), '25006', 'without its lists, a node commits no row');
	is(refuses($node, 'TRUNCATE t'), '25006', 'no TRUNCATE');
	is(refuses($node, 'CREATE TABLE lost ()'), '25006', 'and no DDL');
});
is(says($node, qr/damaged: quorum.replicated_schema lacks/), 'f', 'it reports the damage');
my $leader = $cluster->wait_for_leader(not => $node);
$leader->sql('INSERT INTO t VALUES (2)');

$node->sql("$override; INSERT INTO quorum.replicated_schema VALUES ('')");
$node->restart;
is(says($node, qr/damaged: quorum.replicated_table lacks/), 'f', 'what remains is found at the next start');
$node->sql("$override; INSERT INTO quorum.replicated_table TABLE saved; SELECT pg_reload_conf()");
QuorumCluster::wait_until('the node to resume', sub { $node->sql('SELECT quorum.is_ready()') eq 't' });
is(says($node, qr/^$/), 't', 'the node resumes when the rows are back');
is($node->sql('TABLE t'), 2, 'and has caught up');

# ---- marked tables leave no trace but their triggers
$leader->sql(q{SELECT quorum.unreplicate_database(); CREATE TABLE single (id int PRIMARY KEY); SELECT quorum.replicate('single')},
	timeout => 60);
$cluster->wait_applied;
$node->without_apply(sub {
	$node->sql("$override; $delete");
	is(refuses($node, 'INSERT INTO single VALUES (1)'), '25006', 'a marked table takes no writes either');
});
is(says($node, qr/damaged: quorum.replicated_table lacks/), 'f', 'and the node reports it');
$node->sql('SELECT quorum.leave_cluster(force => true)', timeout => 60);
is(refuses($node, 'INSERT INTO single VALUES (1)'), '', 'after it has left the cluster, it is an ordinary server');

done_testing();
