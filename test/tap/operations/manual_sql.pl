# The SQL in the manual works as written, page by page, on three machines with the addresses that the
# README names.  Other tests follow the set-up (readme.pl) and the backups (backup_and_restore.pl).
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
my $settings = "shared_preload_libraries = 'pg_quorum'\nquorum.database = 'app'\nlisten_addresses = '*'\nwal_level = replica\nmax_wal_senders = 10\n"
  . "quorum.election_timeout = 3s\n";
my ($n1, $n2, $n3) = map { Manual::machine($cluster, $_, $settings, "host all all 10.0.0.0/24 trust\n") } 'n1', 'n2', 'n3';
foreach my $node ($cluster->nodes)
{
	Manual::set_up($node);
	$node->sql('CREATE EXTENSION pg_quorum; CREATE ROLE quorum_link LOGIN REPLICATION IN ROLE quorum_peer, quorum_admin');
	my $self = "'" . $node->name . "', 'host=$node->{peer_address} dbname=app user=quorum_link'";
	$node->sql($node == $n1 ? "SELECT quorum.create_cluster($self)" :
		"SELECT quorum.join_cluster($self, via => 'host=10.0.0.1 dbname=app user=quorum_link')", timeout => 60);
}
$cluster->wait_for_leader;

# Where the reader is to run it.
sub node_for
{
	my ($block) = @_;
	return $n3 if $block =~ /leave_cluster|rejoin_cluster|release_server|quorum\.repair/;
	return $n1 if $block =~ /remove_node/;
	return $cluster->wait_for_leader;
}

# As a disk does that lies.
sub change_on_disk
{
	my ($node, $table, $from, $to) = @_;
	$node->damage_table($table, { $from => $to });
	$node->start;
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('the leader to reach it', sub { ($cluster->wait_for_leader->status('voters_reachable') // '') eq '3' });
	return;
}

# What the page says must be so before.
sub prepare
{
	my ($block) = @_;
	if ($block =~ /quorum\.repair/)
	{
		change_on_disk($n3, 'account', 'Ada Lovelace', 'Ada Lavelace');
		$n1->sql(q{SELECT count(*) FROM quorum.verify('account')}, timeout => 60);
		QuorumCluster::wait_until('n3 to know that its copy differs', sub { ($n3->status('last_error') || '') =~ /account/ });
	}
	$cluster->wait_for_leader->sql('CREATE SCHEMA app; CREATE TABLE app.orders (id int PRIMARY KEY, placed_at timestamptz)') if $block =~ /quorum\.ddl/;
	$cluster->wait_for_leader->sql('CREATE SCHEMA cron; CREATE TABLE cron.job_run_details AS SELECT 1 AS runid')
	  if $block =~ /keep_rows_local/;
	if ($block =~ /rejoin_cluster/)
	{
		# A removed leader ends the sessions that it has, but must not end those that come later.
		QuorumCluster::wait_until('n3 to be the primary', sub {
			$n1->query(q{SELECT quorum.transfer_leadership('n3')}, timeout => 60);
			return ($n3->query('SELECT quorum.is_writer()')->{rows} // '') eq 't';
		});
		my $log_start = -s $n3->logfile;
		QuorumCluster::wait_until('n3 to be removed', sub { $n1->query(q{SELECT quorum.remove_node('n3')}, timeout => 60)->{ok} });
		QuorumCluster::wait_until('n3 to end its sessions', sub { slurp_file($n3->logfile, $log_start) =~ /no longer the primary/ });
		unlike(slurp_file($n3->logfile, $log_start), qr/was removed from the cluster.*lost the link.*no longer the primary/s,
			'a removed leader gives its role up at once');
	}
	return;
}

# These blocks turn the cluster into the recommended set-up, which all others assume.
my $set_up = qr/set_writes|replicate_database/;

sub follow_page
{
	my ($path, $is_set_up) = @_;
	note("==== $path");
	my %numbers;
	foreach my $block (grep { $is_set_up ? /$set_up/ : !/$set_up/ } Manual->new($path, 'manual_sql')->all_blocks)
	{
		prepare($block);
		my $session = node_for($block)->session;
		Manual::follow($session, $block, \%numbers);
		$session->quit;
	}
	return;
}

follow_page('docs/REPLICATED.md', 1);
$cluster->wait_for_leader->sql(q{
	CREATE ROLE app;
	CREATE ROLE payroll;
	CREATE TABLE account (id int PRIMARY KEY, balance numeric, owner text);
	CREATE TABLE orders (id int PRIMARY KEY, what text);
	CREATE TABLE sent_mail (id int PRIMARY KEY);
	INSERT INTO account VALUES (1, 100, 'Ada Lovelace')});
follow_page($_) foreach 'docs/TUTORIAL.md', 'docs/COORDINATION.md';
is($n2->sql('SELECT balance FROM account'), '90', 'the UPDATE under a lock');
follow_page('docs/APPLICATIONS.md');
is($n2->sql('SELECT what FROM orders WHERE id = 4712'), 'a book', 'the transaction with a token');
follow_page('docs/REPLICATED.md');
is($n2->sql('TABLE cron.job_run_details'), '1', 'rows that were local are replicated again');
$cluster->wait_applied;
follow_page('docs/MONITORING.md');
is($n3->sql('SELECT owner FROM account'), 'Ada Lovelace', 'the copy is repaired');
follow_page('docs/RUNBOOK.md');
$n3->{outside} = 1;
is($n3->sql('SELECT balance FROM account'), '90', 'the node that rejoined and left has the rows');
done_testing();
