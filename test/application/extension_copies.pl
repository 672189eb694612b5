# Copies of a database with pgmq or pg_ivm (P17).  Each runs where it is installed; PGMQ_DIRECTORY may
# name the control file and the scripts of pgmq instead.  A stand-in for pg_ivm always runs, and
# test/tap/recovery/exact_copy.pl has one for pgmq.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use OlderBuild;
use OwnInstallation;
use PhysicalCopies;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $conf = "quorum.election_timeout = '10s'\nfsync = off\n";

sub skip_without
{
	my ($extension) = @_;
	my ($share) = split(/\n/, `pg_config --sharedir`);
	plan(skip_all => "$extension is not installed") unless -e "$share/extension/$extension.control";
	return;
}

sub switch_to
{
	my ($cluster, $node) = @_;
	OlderBuild::make_leader($cluster, $node);
	QuorumCluster::wait_until($node->name . ' to take writes', sub { $node->sql('SELECT quorum.is_writer()') eq 't' });
	return;
}

sub resync
{
	my ($cluster, $node) = @_;
	$cluster->wait_applied;
	QuorumCluster::wait_until('a donor', sub { $node->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
	$node->sql('SELECT quorum.resync()', timeout => 120);
	return;
}

sub outcomes { return $_[0]->sql('SELECT DISTINCT outcome, object, property FROM quorum.verify_schema()'); }

subtest 'pgmq' => sub {
	my $installation = OwnInstallation->new;
	if (my $directory = $ENV{PGMQ_DIRECTORY})
	{
		my $control = slurp_file("$directory/pgmq.control");
		my ($version) = $control =~ /default_version = '(.*)'/;
		$installation->add_extension_file('pgmq.control', $control);
		$installation->add_extension_file("pgmq--$version.sql", slurp_file("$directory/sql/pgmq.sql"));
	}
	else { skip_without('pgmq'); }
	my @options = (install_path => $installation->path, conf => $conf);
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => ['q1'], @options);
	my ($first) = $cluster->nodes;

	# The script grants default privileges for the role that runs it, which is another one in a copy.
	$first->sql(q{CREATE ROLE admin SUPERUSER; SET ROLE admin; CREATE EXTENSION pgmq; SELECT pgmq.create('early');
		RESET ROLE; SELECT pgmq.send('early', '{"n": 1}')});
	note('pgmq ' . $first->sql(q{SELECT extversion FROM pg_extension WHERE extname = 'pgmq'}));
	$first->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	switch_to($cluster, $first);
	$first->sql('SELECT quorum.replicate_database()', timeout => 120);
	$cluster->wait_for_newest_log_format;
	$first->sql(q{SELECT pgmq.create('late'), pgmq.create('gone'), pgmq.create_unlogged('fast');
		SELECT pgmq.send('late', '{"n": 2}'), pgmq.send('late', '{"n": 3}'); SELECT pgmq.archive('late', 1)});

	my @others = map { $cluster->add_instance($_, @options) } 'q2', 'q3';
	$cluster->join_node($_, $first) foreach @others;
	is(outcomes($first), 'equal||', 'new nodes have the queues');

	$others[0]->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; CREATE VIEW waiting AS TABLE pgmq.q_late});
	$first->sql(q{SELECT pgmq.drop_queue('gone'); SELECT pgmq.create('last')});
	resync($cluster, $others[0]);
	switch_to($cluster, $others[0]);
	is($others[0]->sql(q{SELECT (SELECT message FROM pgmq.pop('early')), (SELECT message FROM waiting),
		(SELECT message FROM pgmq.a_late), pgmq.send('late', '{}') > 2}), '{"n": 1}|{"n": 3}|{"n": 2}|t',
		'a node that was resynchronized serves them');
	is($others[0]->sql(q{SELECT pgmq.drop_queue('early')}), 't', 'and can drop one');
	is(outcomes($others[0]), 'equal||', 'on all nodes');
	$_->stop foreach $cluster->nodes;
};

# The view is maintained by internal triggers that name it by OID.  Only a physical copy preserves that.
sub check_maintained_view
{
	my ($prefix, $create_view) = @_;
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => ["${prefix}1"], conf => $conf);
	my ($first) = $cluster->nodes;
	$first->sql("CREATE TABLE sale (id int PRIMARY KEY); INSERT INTO sale VALUES (1); $create_view");
	is($first->sql(q{SELECT severity FROM quorum.adoption_check() WHERE object = 'public.sale'}), 'warning',
		'adoption_check() warns of the triggers');
	$first->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	switch_to($cluster, $first);
	$first->sql('SELECT quorum.replicate_database()', timeout => 120);
	$cluster->wait_for_newest_log_format;

	my $clone = copy_of($cluster, $first, "${prefix}2");
	$clone->start;
	ok(try_join($clone, $first)->{ok}, 'a physical copy joins');
	$first->sql('INSERT INTO sale VALUES (2)');
	resync($cluster, $clone);
	switch_to($cluster, $clone);
	$clone->sql('INSERT INTO sale VALUES (3)');
	is($first->sql('SELECT n FROM total'), 3, 'and maintains the view after a resync and a switchover');
	is(outcomes($first), 'equal||', 'its definitions are equal');

	my $empty = $cluster->add_instance("${prefix}3", conf => $conf);
	like(try_join($empty, $clone)->{stderr}, qr/55000: .*cannot copy its tables\nDETAIL: .*could not copy trigger .* exactly/,
		'a logical copy is refused');
	ok(!$empty->query(q{SET quorum.read_consistency = 'local'; TABLE total})->{ok}, 'and that node does not serve');
	$_->stop foreach $cluster->nodes;

	$cluster = QuorumCluster->new(setup => 'tables', nodes => [ "${prefix}4", "${prefix}5" ], conf => $conf);
	($first) = $cluster->nodes;
	$first->sql("CREATE TABLE sale (id int PRIMARY KEY); $create_view");
	like($first->query('SELECT quorum.replicate_database()', timeout => 120)->{stderr},
		qr/0A000: cannot copy the internal triggers of table public.sale/, 'so is a copy through the log');
	$_->stop foreach $cluster->nodes;
	return;
}

subtest 'a stand-in for pg_ivm' => sub {
	check_maintained_view('s', q{CREATE TABLE total AS SELECT count(*) AS n FROM sale;
		CREATE FUNCTION maintain() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN EXECUTE format('UPDATE %s SET n = n + 1', TG_ARGV[0]::oid::regclass); RETURN NULL; END $$;
		DO $$ BEGIN EXECUTE format('CREATE TRIGGER maintain AFTER INSERT ON sale FOR EACH ROW
			EXECUTE FUNCTION maintain(%s)', 'total'::regclass::oid); END $$;
		UPDATE pg_trigger SET tgisinternal = true WHERE tgname = 'maintain';
		INSERT INTO pg_depend SELECT tableoid, oid, 0, 'pg_class'::regclass, 'total'::regclass, 0, 'a'
			FROM pg_trigger WHERE tgname = 'maintain'});
};

subtest 'pg_ivm' => sub {
	skip_without('pg_ivm');
	check_maintained_view('v', q{CREATE EXTENSION pg_ivm; SELECT pgivm.create_immv('total', 'SELECT count(*) AS n FROM sale')});
};

done_testing();
