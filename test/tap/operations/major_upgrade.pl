# A cluster of an older major version of PostgreSQL becomes one of a newer version by pg_upgrade, node by node, while clients write.  Each node goes
# on as the same member.  test/run/check-major-upgrade runs it where there are two versions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use FaultLoad;
use Test::More;

plan(skip_all => 'OLD_PG_CONFIG names no server of an older major version') unless $ENV{OLD_PG_CONFIG};
chomp(my $old_bindir = `$ENV{OLD_PG_CONFIG} --bindir`);
chomp(my $new_bindir = `pg_config --bindir`);
(my $old_install_path = $old_bindir) =~ s{/bin$}{};

my $cluster = QuorumCluster->new(nodes => 3, install_path => $old_install_path);
my ($first, $second, $third) = $cluster->nodes;
my $old_version = $first->sql('SHOW server_version_num');

# What pg_upgrade has to carry over: what rests on tables, and an extension that guards, reads and writes them.
$first->sql(q{
	CREATE TABLE item (id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, kind text NOT NULL, price numeric CHECK (price >= 0), tags text[], extra jsonb,
		total numeric GENERATED ALWAYS AS (price * 2) STORED);
	CREATE TABLE part (item_id bigint REFERENCES item, n int, PRIMARY KEY (item_id, n));
	CREATE INDEX ON item (kind);
	CREATE VIEW cheap AS SELECT * FROM item WHERE price < 10});
$first->sql("SELECT quorum.replicate('$_')") foreach 'item', 'part';
$first->sql(q{
	INSERT INTO item (kind, price, tags, extra) SELECT 'k' || i, i, ARRAY['a', i::text], jsonb_build_object('i', i) FROM generate_series(1, 100) i;
	INSERT INTO part SELECT id, 1 FROM item});

my $load = FaultLoad->new($cluster, clients => 2, watch => 0, pause_us => 20_000);
$load->start;
$load->wait_for_writes(20);

# The old data directory ends up beside the new one, which takes its place.
sub run_pg_upgrade
{
	my ($node, @options) = @_;
	my ($old_data, $new_data) = ($node->data_dir, $node->data_dir . '.new');
	$node->stop('fast');
	PostgreSQL::Test::Utils::system_or_bail('cp', '-a', QuorumNode::template('plain'), $new_data);
	PostgreSQL::Test::Utils::system_or_bail('cp', "$old_data/$_", $new_data) foreach 'postgresql.conf', 'pg_hba.conf';

	# From version 18 on, initdb enables data checksums, and pg_upgrade wants both sides to agree.
	PostgreSQL::Test::Utils::system_or_bail("$new_bindir/pg_checksums", '--disable', '--no-sync', $new_data)
	  if $old_version < 180000 && QuorumCluster::server_version() >= 18;
	my ($output, $ok) = ('', 0);
	$ok = IPC::Run::run(
		[ "$new_bindir/pg_upgrade", @options, '-b', $old_bindir, '-B', $new_bindir, '-d', $old_data, '-D', $new_data,
			'-p', $node->port, '-P', $node->port, '-s', $node->host ],
		'<', '/dev/null', '>&', \$output, init => sub { chdir($node->basedir) or die "chdir: $!" });
	$output .= substr(slurp_file($1), -3000) if $output =~ /Consult the last few lines of "(.*)"/;
	ok($ok, 'pg_upgrade of ' . $node->name) or die $output;
	reported('', 'no problem is reported while ' . $node->name . ' is down');
	rename($old_data, "$old_data.old") && rename($new_data, $old_data) or die "rename: $!";
	$node->{_install_path} = undef;
	$node->_set_pg_version;
	return "$old_data.old";
}

sub reported
{
	my ($expected, $name) = @_;
	my $query = q{SELECT concat_ws(' ', node_name, problem, detail) FROM quorum.node_problems()};
	my $shown;
	eval {
		QuorumCluster::wait_until($name, sub { !grep { ($shown = $_->sql($query)) ne $expected } $cluster->awake_nodes }, 120);
	};
	return is($shown, $expected, $name);
}

sub goes_on
{
	my ($node) = @_;
	my $name = $node->name;
	cmp_ok($node->sql('SHOW server_version_num'), '>', $old_version, "$name runs the newer version");
	QuorumCluster::wait_until("$name to take part", sub { ($node->status('has_quorum') // '') eq 't' });
	is($node->sql('SELECT count(*) FROM quorum.nodes'), 3, "$name is the same member");
	$cluster->wait_applied;
	$load->wait_for_writes(20);
	reported('', "no problem is reported after the upgrade of $name");
	return;
}

# ---- a_node_is_upgraded_and_goes_on_as_the_same_member --------------------------------------------------------------
my $old_data = run_pg_upgrade($first, '--link');
rename("$old_data/pg_quorum", $first->data_dir . '/pg_quorum') or die "rename: $!";
$first->start;
goes_on($first);

# ---- without_its_journal_a_node_takes_no_writes_until_it_has_it -----------------------------------------------------
$old_data = run_pg_upgrade($second, '--link');
$second->start;
my $write = $second->query("INSERT INTO item (kind) VALUES ('x')");
is($write->{sqlstate}, '25006', 'a node without its journal takes no writes');
like($write->{stderr}, qr/move the directory pg_quorum from the old data directory/, 'and says what it needs');
$second->stop('fast');
rename("$old_data/pg_quorum", $second->data_dir . '/pg_quorum') or die "rename: $!";
$second->start;
goes_on($second);

# ---- a_journal_that_was_copied_serves_one_of_two_servers ------------------------------------------------------------
$old_data = run_pg_upgrade($third);    # by copying: the old server can be started again
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', "$old_data/pg_quorum", $third->data_dir);
$third->start;
goes_on($third);
my $remnant = QuorumNode->new('remnant', install_path => $old_install_path);
PostgreSQL::Test::Utils::system_or_bail('cp', '-a', $old_data, $remnant->data_dir);
$remnant->append_conf('postgresql.conf', 'port = ' . $remnant->port);
$remnant->start;
QuorumCluster::wait_until('the old server to be refused', sub { ($remnant->status('last_error') // '') ne '' });
like($remnant->status('last_error'), qr/copy|has lost (?:entries|durable state)/, 'the old server is refused as a voter');
is($remnant->query("INSERT INTO item (kind) VALUES ('x')")->{sqlstate}, '25006', 'and takes no writes');
$remnant->stop('fast');
is($third->status('has_quorum'), 't', 'the upgraded one goes on');

# ---- nothing_was_lost -----------------------------------------------------------------------------------------------
$load->stop;
$load->check(least_acknowledged => 80);
$second->sql("INSERT INTO item (kind, price) VALUES ('last', 1)");
is($first->sql("SELECT total FROM cheap WHERE kind = 'last'"), 2, 'what rests on the tables works');
foreach my $table ('item', 'part', $load->tables)
{
	is($third->sql("SELECT count(*), bool_and(matches) FROM quorum.verify('$table')", timeout => 60), '3|t', "$table is the same on all nodes");
}
done_testing();
