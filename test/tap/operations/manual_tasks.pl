# Four tasks work in SQL, without quorumctl: set up three nodes with TLS, rotate their certificates,
# restore one table, and go back to a plain server.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $backup = Manual->new('docs/BACKUP.md', 'manual_tasks');
my $directory = PostgreSQL::Test::Utils::tempdir;
my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);

sub create_certificate
{
	my ($name, $subject, @options) = @_;
	system_or_bail(
		qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 2),
		'-subj', "/CN=$subject", '-keyout', "$directory/$name.key", '-out', "$directory/$name.crt", @options);
	chmod(0600, "$directory/$name.key");
	return;
}

sub issue_certificate
{
	my ($node, $ca) = @_;
	create_certificate($node->name, $node->{peer_address}, '-CA', "$directory/$ca.crt", '-CAkey', "$directory/$ca.key");
	return;
}

sub trust
{
	my (@authorities) = @_;
	append_to_file("$directory/ca.new", slurp_file("$directory/$_.crt")) foreach @authorities;
	rename("$directory/ca.new", "$directory/ca.crt") or die "ca.crt: $!";
	return;
}

sub follow
{
	my ($node, $block) = @_;
	my $session = $node->session;
	Manual::follow($session, $block, {});
	$session->quit;
	return;
}

# Waits until both other nodes have opened an encrypted link to this one after the given time.
sub wait_for_links
{
	my ($node, $since) = @_;
	my $links = qq{SELECT count(*) FROM pg_stat_activity JOIN pg_stat_ssl USING (pid)
		WHERE query LIKE 'peer stream from %' AND ssl AND backend_start > '$since'};
	QuorumCluster::wait_until('new links to ' . $node->name, sub { $node->sql($links) eq '2' });
	QuorumCluster::wait_until('all nodes to be healthy',
		sub { $node->sql(q{SELECT count(*) FROM quorum.nodes WHERE trouble <> ''}) eq '0' });
	return;
}

# ---- three nodes with TLS
my $pg_hba_conf = "hostssl app,replication quorum_link 10.0.0.0/24 scram-sha-256\n";
my $tls_options = "sslmode=verify-full sslrootcert=$directory/ca.crt";
$ENV{PGPASSFILE} = "$directory/pgpass";
append_to_file($ENV{PGPASSFILE}, "*:*:*:quorum_link:secret\n");
chmod(0600, $ENV{PGPASSFILE});
create_certificate($_, $_) foreach 'old_ca', 'new_ca';
trust('old_ca');

my $settings = "shared_preload_libraries = 'pg_quorum'\nquorum.database = 'app'\nlisten_addresses = '*'\n"
  . "wal_level = replica\nmax_wal_senders = 10\n";
my ($n1, $n2, $n3) = map {
	Manual::machine($cluster, $_, "${settings}ssl = on\nssl_cert_file = '$directory/$_.crt'\nssl_key_file = '$directory/$_.key'\n", $pg_hba_conf)
} 'n1', 'n2', 'n3';
foreach my $node ($cluster->nodes)
{
	issue_certificate($node, 'old_ca');
	Manual::set_up($node);
	$node->sql(q{CREATE EXTENSION pg_quorum;
		CREATE ROLE quorum_link LOGIN REPLICATION PASSWORD 'secret' IN ROLE quorum_peer, quorum_admin});
	my ($own, $via) = map { "'host=$_->{peer_address} dbname=app user=quorum_link $tls_options'" } $node, $n1;
	my $name = $node->name;
	$node->sql(
		$node == $n1 ? "SELECT quorum.create_cluster('n1', $own, 'leader')" : "SELECT quorum.join_cluster('$name', $own, via => $via)",
		timeout => 60);
}
wait_for_links($_, '-infinity') foreach $cluster->nodes;
$cluster->wait_for_leader->sql('SELECT quorum.replicate_database()', timeout => 60);
$cluster->wait_for_leader->sql(
	'CREATE TABLE account (id serial PRIMARY KEY, balance int); INSERT INTO account (balance) VALUES (100), (200)');
$cluster->assert_same_digest('account', 'rows are replicated over TLS');

# ---- certificates of a new CA; the second round shows that links no longer need the old one
my $reconnect = "SELECT pg_reload_conf();\nSELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'quorum_link';\n";
foreach my $trusted ([ 'old_ca', 'new_ca' ], ['new_ca'])
{
	trust(@$trusted);
	foreach my $node ($cluster->nodes)
	{
		issue_certificate($node, 'new_ca');
		my $before = $node->sql('SELECT now()');
		follow($node, $reconnect);
		wait_for_links($node, $before);
	}
}

# ---- one table from a backup
my $leader = $cluster->wait_for_leader;
$leader->sql(q{SELECT quorum.transfer_leadership('n1')}) if $leader != $n1;
QuorumCluster::wait_until('n1 to accept writes', sub { $n1->query('SELECT quorum.is_writer()')->{rows} eq 't' });

my $restored = do { local $cluster->{nodes} = [ $cluster->nodes ]; Manual::machine($cluster, 'n4', '', '') };
system_or_bail('pg_basebackup', '--checkpoint=fast', '--no-sync', '-d', $n1->connstr('app'), '-D', $restored->data_dir);
$n1->sql('UPDATE account SET balance = 0');
$restored->append_conf('postgresql.conf', "unix_socket_directories = '" . $restored->host . "'");
$restored->start;
$restored->sql('SELECT quorum.leave_cluster()');

my %socket_of = map { $_->{peer_address} => $_->host } $n1, $restored;
my $commands = $backup->block(qr/TRUNCATE/) =~ s/-h (\S+)/-X -h $socket_of{$1} -p 5432/gr;
my $output = '';
ok(IPC::Run::run([ 'sh', '-ec', "cd $directory\n$commands" ], '<', '/dev/null', '>&', \$output), $commands) or diag($output);
$restored->stop;
is($_->sql('SELECT sum(balance) FROM account'), '300', $_->name . ' has the restored rows') foreach $cluster->nodes;

# ---- back to a plain server
follow($n1, "SELECT quorum.remove_node('n3');\nSELECT quorum.remove_node('n2');\nSELECT quorum.leave_cluster();\nDROP EXTENSION pg_quorum;\n");
$_->stop foreach $n2, $n3;
$n1->adjust_conf('postgresql.conf', $_, undef) foreach 'shared_preload_libraries', 'quorum.database';
$n1->restart;
is($n1->sql('SHOW shared_preload_libraries'), '', 'the library is no longer loaded');
$n1->sql('ALTER TABLE account ADD COLUMN owner text; INSERT INTO account (balance) VALUES (1)');
is($n1->sql('SELECT sum(balance) FROM account'), '301', 'the plain server has the rows and accepts changes');
is($n1->sql('SELECT count(*) FROM pg_trigger'), '0', 'no capture trigger is left');

$backup->assert_all_used;
done_testing();
