# Tier: upgrade
# A database that release 1.1 replicated, with pg_partman and large objects on both sides of a failover,
# is upgraded and completed while clients write.  The result survives a resync, a join and a backup.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $released = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
my ($n1, $n2, $n3) = $cluster->nodes;
plan(skip_all => 'pg_partman is not installed')
  unless $n1->sql(q{SELECT count(*) FROM pg_available_extensions WHERE name = 'pg_partman'});
$released->install($_) foreach $cluster->nodes;
$cluster->form;

sub update_extension
{
	$_->sql('SET default_transaction_read_only = off; ALTER EXTENSION pg_quorum UPDATE') foreach @_;
	return;
}

sub add_document
{
	my ($node, $oid, $text) = @_;
	$node->sql("INSERT INTO document VALUES ('$text', lo_from_bytea($oid, '$text'))");
	return;
}

sub state_of { return $_[0]->sql('SELECT state FROM quorum.capture_status'); }

sub resync
{
	my ($node, $donor) = @_;
	$cluster->wait_applied;
	QuorumCluster::wait_until('a donor', sub { $node->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
	$node->sql("SELECT quorum.resync('" . $donor->name . "')", timeout => 120);
	return;
}

my $configured = q{SELECT string_agg(parent_table, ',' ORDER BY parent_table) FROM partman.part_config};
my $wrong_documents = q{SELECT count(*) FROM document LEFT JOIN pg_largeobject_metadata AS m ON m.oid = content
	WHERE CASE WHEN m.oid IS NULL THEN true ELSE encode(lo_get(content), 'escape') <> title END};

sub add_partitioned
{
	my ($node, $name) = @_;
	$node->sql(qq{CREATE TABLE $name (id int NOT NULL) PARTITION BY RANGE (id);
		SELECT partman.create_parent(p_parent_table => 'public.$name', p_control => 'id', p_interval => '10',
			p_type => CASE WHEN extversion < '5' THEN 'native' ELSE 'range' END)
		FROM pg_extension WHERE extname = 'pg_partman'}, timeout => 120);
	return;
}

# ---- release 1.1 loses data at a switchover

$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$cluster->switch_over($n1);
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$n1->sql('CREATE SCHEMA partman; CREATE EXTENSION pg_partman SCHEMA partman; CREATE TABLE document (title text, content oid)');
add_partitioned($n1, 'first');
add_document($n1, 5000, 'of Ann');
$cluster->switch_over($n2);
add_partitioned($n2, 'second');
add_document($n2, 5000, 'of Bob');
is($n2->sql(q{SELECT encode(lo_get(content), 'escape') FROM document WHERE title = 'of Ann'}), 'of Bob',
	"release 1.1 shows Bob's document in Ann's row");
is($n2->sql($configured), 'public.second', "and has lost pg_partman's configuration");

# ---- the rolling upgrade

$released->remove($n3);
update_extension($n3);
$cluster->switch_over($n3);
$n3->sql(q{SELECT lo_from_bytea(6000, 'of n3')});
is($n3->sql('TABLE quorum.capture_status'), 'incomplete|1', 'an upgraded node shows the state, and counts its warnings');
is($n3->query($_)->{sqlstate}, $_ =~ /keep_rows_local/ ? '0A000' : '55000', "in a mixed cluster, $_ is refused")
  foreach 'SELECT quorum.replicate_database(overwrite => true)', q{SELECT quorum.keep_rows_local('document')};
foreach my $node ($n1, $n2)
{
	$released->remove($node);
	$cluster->wait_for_leader;
}
$cluster->wait_for_newest_log_format;
update_extension($n2);
$cluster->switch_over($n2);

resync($n3, $n2);
is($n3->sql(q{SELECT encode(lo_get(6000), 'escape')}), 'of n3', 'a resync leaves what only that node has');

# ---- completing, while the extension on n1 is still at 1.1

is($n2->query('SELECT quorum.replicate_database()', timeout => 120)->{sqlstate}, '55000', 'the data of n1 is not discarded');
my $row = $n1->sql('SELECT c FROM partman.part_config AS c');
$n2->sql("INSERT INTO partman.part_config SELECT (\$row\$$row\$row\$::partman.part_config).*;
	UPDATE document SET content = lo_from_bytea(5001, 'of Ann') WHERE title = 'of Ann'");

my $script = "$PostgreSQL::Test::Utils::tmp_check/whole_database_writer.$$.sql";
append_to_file($script, <<'SQL' x 20_000);
INSERT INTO document VALUES ('load', lo_from_bytea(0, 'load')) RETURNING content;
UPDATE partman.part_config SET premake = premake % 4 + 1;
SQL
my @writers = map {
	my $writer = { output => '', errors => '' };
	$writer->{run} = IPC::Run::start([ 'psql', '-XAtq', '-f', $script, $n2->load_connstr('postgres') ],
		'<', '/dev/null', '>', \$writer->{output}, '2>', \$writer->{errors});
	$writer
} 1 .. 3;

sub wait_for_more_documents
{
	my $goal = $n2->sql('SELECT count(*) + 50 FROM document');
	QuorumCluster::wait_until('documents',
		sub { $_->{run}->pump_nb foreach @writers; $n2->sql('SELECT count(*) FROM document') > $goal }, 120);
	return;
}

wait_for_more_documents();
$n2->sql('SELECT quorum.replicate_database(overwrite => true)', timeout => 120);
wait_for_more_documents();
$cluster->kill_load(map { $_->{run} } @writers);
is(join("\n", map { $_->{errors} =~ /(ERROR: .*)/g } @writers), '', 'no writer has failed');

sub assert_whole
{
	my ($node, $name) = @_;
	$cluster->wait_applied;
	is($node->sql("SELECT ($wrong_documents), ($configured)"), '0|public.first,public.second',
		"$name has each document, and both configurations");
	is($node->digest('partman.part_config'), $n2->digest('partman.part_config'), "$name has the last update");
	return;
}

assert_whole($_, $_->name) foreach $cluster->nodes;
$cluster->switch_over($n1);
add_document($n1, 5002, 'of Cid');
assert_whole($n3, 'after a leader with extension 1.1, n3');
update_extension($n1);
is(state_of($n1), 'complete', 'the state was recorded before the extension was updated');

# ---- the state is part of every copy

$n1->sql(q{CREATE TABLE cache (v text); SELECT quorum.keep_rows_local('cache'); INSERT INTO cache VALUES ('n1')});
my $joined = $cluster->add_instance('joined');
$joined->sql('CREATE TABLE document (title text, content oid)');
$joined->sql("SELECT quorum.join_cluster('joined', '" . $joined->peer_conninfo . "', via => '"
	  . $n1->peer_conninfo(user => 'quorum_operator') . "', overwrite => true)", timeout => 120);
assert_whole($joined, 'a node that joined by a copy');
is($joined->sql('SELECT state, object, (SELECT count(*) FROM cache) FROM quorum.capture_status, quorum.unreplicated_objects'),
	'complete|public.cache|0', 'it has the state and the label, and no local rows');
SameDatabase::assert_same_schemas('after the upgrade', $cluster->nodes);

$n1->backup('whole');
my $restored = QuorumNode->new('restored');
$restored->init_from_backup($n1, 'whole');
$restored->{peer_address} = '127.0.0.1';
$restored->start;
$restored->sql("SELECT quorum.create_cluster_from_backup('restored', '" . $restored->peer_conninfo . "')", timeout => 120);
is(state_of($restored), 'complete', 'so has a cluster that is created from a backup');
$restored->stop;

$n1->sql('SELECT quorum.unreplicate_database()', timeout => 120);
$cluster->wait_applied;
is(join(',', map { state_of($_) } $cluster->nodes), 'off,off,off,off', 'unreplicate_database() ends it');

done_testing();
