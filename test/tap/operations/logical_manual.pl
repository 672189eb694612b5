# Tier: long
# A user switches the README's cluster to all databases (docs/RUNBOOK.md), moves there from a managed
# service (docs/MOVING.md), and then follows docs/LOGICAL-REPLICATION.md.  A plain server at 10.0.0.4 plays
# the service, the warehouse and the publisher.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;
ClusterSlots::skip_all_if_unsupported();

my ($runbook, $moving, $logical) =
  map { Manual->new($_, 'logical_manual') } 'docs/RUNBOOK.md', 'docs/MOVING.md', 'docs/LOGICAL-REPLICATION.md';
my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
my $defaults = "wal_level = replica\nmax_wal_senders = 10\nquorum.election_timeout = 3s\n";
my ($n1, $n2, $n3) = map { Manual::machine($cluster, $_, $defaults, '') } 'n1', 'n2', 'n3';
my $plain = do {
	local $cluster->{nodes} = [ $cluster->nodes ];
	Manual::machine($cluster, 'plain', "wal_level = logical\nmax_wal_senders = 10\nlisten_addresses = '*'\n",
		"host all all 10.0.0.0/24 scram-sha-256\n");
};

sub follow
{
	my ($node, $block) = @_;
	my $session = $node->session;
	Manual::follow($session, $block =~ s/\w+\.example\.com/$plain->{peer_address}/r, {});
	$session->quit;
	return;
}

sub all_show
{
	my ($sql, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	wait_for_result($_, $sql, $expected) foreach $cluster->nodes;
	return pass($name);
}

sub leader
{
	my $leader = $cluster->wait_for_leader;
	wait_for_result($leader, 'SELECT quorum.is_writer()', 't');
	return $leader;
}

# ---- one replicated database, and then all

Manual::install($_) foreach $cluster->nodes;
Shell::as_account_of($n1, sub { $n1->start });
$n1->sql('CREATE DATABASE app', dbname => 'postgres');
my %command_on = Shell::by_machine(Manual->new('README.md', 'readme')->block(qr/quorumctl init/));
Shell::run($_, $command_on{ $_->{peer_address} } =~ s/ --all-databases//r) foreach $cluster->nodes;
$cluster->switch_over($n1);
$n1->sql('CREATE DATABASE wiki');
$n1->sql('CREATE TABLE page AS SELECT 1 AS id', dbname => 'wiki');
is($n2->sql(q{SELECT count(*) FROM pg_database WHERE datname = 'wiki'}), 0, 'a second database stays on its node');
Shell::run($n1, $runbook->block(qr/--all-databases/));
QuorumCluster::wait_until('the second database on ' . $_->name, sub { $_->query('TABLE page', dbname => 'wiki')->{rows} eq '1' }, 120)
  foreach $cluster->nodes;

# ---- from a managed service

Manual::set_up($plain);
$plain->sql(q{
	CREATE ROLE mover LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_read_all_data;
	CREATE TABLE item (id serial PRIMARY KEY);
	INSERT INTO item SELECT FROM generate_series(1, 10)});
my $servers = sprintf(qq{OLD="%s"\nNEW="%s"\n}, $plain->connstr('app'), leader()->connstr('app'));
Shell::run($n1, $servers . $moving->block(qr/pg_dump/));
my ($publish, $subscribe) = split(/^/, $moving->block(qr/CREATE SUBSCRIPTION/));
follow($plain, $publish);
follow(leader(), $subscribe);
wait_for_result(leader(), 'SELECT tables_syncing FROM quorum.subscriptions', 0);
$plain->sql('INSERT INTO item DEFAULT VALUES');
my $end = $plain->sql('SELECT pg_current_wal_lsn()');
wait_for_result($plain, "SELECT confirmed_flush_lsn >= '$end' FROM pg_replication_slots WHERE slot_name = 'move'", 't');
Shell::run($n1, $servers . $moving->block(qr/setval/));
leader()->sql('DROP SUBSCRIPTION move');
wait_for_result($plain, 'SELECT count(*) FROM pg_replication_slots', 0);
is(leader()->sql('INSERT INTO item DEFAULT VALUES RETURNING id > 11'), 't', 'the sequence continues');
all_show('SELECT count(*) FROM item', 12, 'all rows have moved');

# ---- cluster slots

my $has_plugin_list = $n1->sql(q{SELECT current_setting('output_plugin_libraries', true) IS NOT NULL}) eq 't';
foreach my $node ($cluster->followers, leader())
{
	$node->append_conf('postgresql.conf', $logical->block(qr/^wal_level/));
	$node->append_conf('postgresql.conf', "output_plugin_libraries = 'pgoutput, wal2json'") if $has_plugin_list;
	Shell::run($node, Manual->new('docs/RUNBOOK.md', 'runbook')->block(qr/quorumctl restart/));
}
follow(leader(), Manual->new('docs/LOGICAL-REPLICATION.md', 'debezium')->block(qr/CREATE PUBLICATION/));
leader()->sql(q{SELECT quorum.set_login_rule('60 feed', 'host app feed 10.0.0.0/24 trust')});
all_show(q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{feed}'}, 1, 'the consumers can log in');
wait_for_servers(leader(), 'pg_quorum_anchor', $cluster->nodes);

$plain->sql('TRUNCATE item');
follow($plain, $logical->block(qr/warehouse/));
wait_for_result($plain, 'SELECT count(*) FROM item', 12);
wait_for_servers(leader(), 'warehouse', $cluster->nodes);

# The command does not end by itself.  Returns what it has received up to a new row.
sub receive_row
{
	my ($command, $id) = @_;
	my $directory = PostgreSQL::Test::Utils::tempdir;
	my $process = IPC::Run::start([ $plain->in_namespace, 'sh', '-c', "cd $directory && exec $command" ], '<', '/dev/null');
	my $changes = '';
	eval {
		wait_for_servers(leader(), 'search', $cluster->nodes);
		leader()->sql("INSERT INTO item VALUES ($id)");
		QuorumCluster::wait_until("row $id in changes.json",
			sub { -e "$directory/changes.json" && ($changes = slurp_file("$directory/changes.json")) =~ /\[$id\]/ }, 120);
	};
	is($@, '', "pg_recvlogical receives row $id");
	$process->kill_kill;
	return $changes;
}

my $receive = $logical->block(qr/pg_recvlogical/);
receive_row($receive, 100);
all_show(q{SELECT active FROM pg_replication_slots WHERE slot_name = 'search'}, 'f', 'and has ended');
leader()->sql('INSERT INTO item VALUES (101)');
my $position = leader()->sql('SELECT quorum.current_position()');
follow(leader(), $logical->block(qr/advance_slot/) =~ s{\w+/\w+}{$position}r);
unlike(receive_row($receive =~ s/ --create-slot//r, 102), qr/\[101\]/, 'but not the row that was skipped');

like($n2->sql($logical->block(qr/FROM quorum\.slots/)), qr/^warehouse\|cluster\|$_\|.*\|t\|$/m, "$_ can serve the warehouse")
  foreach 'n1', 'n2', 'n3';

# ---- a subscription, and a failover for both directions

$plain->sql(q{CREATE ROLE feeder LOGIN REPLICATION PASSWORD 'secret' IN ROLE pg_read_all_data});
$plain->sql('CREATE DATABASE shop');
$plain->sql('CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1); CREATE PUBLICATION orders FOR TABLE orders',
	dbname => 'shop');
$_->sql('CREATE TABLE orders (id int PRIMARY KEY)') foreach $plain, leader();
follow(leader(), $logical->block(qr/SUBSCRIPTION orders/));
all_show('TABLE orders', 1, 'the subscription has copied the table');

my $old_leader = leader();
$old_leader->stop('immediate');
$cluster->wait_for_leader(not => $old_leader);
$plain->sql('INSERT INTO orders VALUES (2)', dbname => 'shop');
leader()->sql('INSERT INTO item VALUES (200)');
wait_for_result($plain, 'SELECT max(id) FROM item', 200);
Shell::as_account_of($old_leader, sub { $old_leader->start });
all_show('SELECT sum(id) FROM orders', 3, 'both subscriptions continue after a failover');

$_->assert_all_used foreach $runbook, $moving, $logical;
done_testing();
