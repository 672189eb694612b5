# Tier: long
# A new user follows the tutorial, and then the runbook's tasks on the cluster that it has built: a second
# application, a setting, a fourth node, another address, TLS, a login rule, a user name map, a node with a
# certificate, a new password, a preloaded library, a restart, a dropped table, a resync, a dead node, the loss of
# two nodes, and the way back to a plain server.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my ($tutorial, $runbook, $backup) =
  map { Manual->new($_, 'runbook') } 'docs/TUTORIAL.md', 'docs/RUNBOOK.md', 'docs/BACKUP.md';
my $directory = PostgreSQL::Test::Utils::tempdir;
my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
my $defaults = "wal_level = replica\nmax_wal_senders = 10\nquorum.election_timeout = 2s\n";
my ($n1, $n2, $n3) = map { Manual::machine($cluster, $_, $defaults, '') } 'n1', 'n2', 'n3';

sub start { my ($node) = @_; return Shell::as_account_of($node, sub { $node->start }); }

# For the commands that start no server, and so do not take the option --log that Shell::run() adds.
sub operate
{
	my ($node, $commands, %options) = @_;
	return Shell::run($node, $commands =~ s{--cluster 15/main}{'-D ' . $node->data_dir}ger, %options);
}

# Without a terminal, createuser reads the password from its input.
sub create_application
{
	my ($node, $commands) = @_;
	return Shell::run($node, 'export PGHOST=' . $node->host . "\n" . $commands =~ s/sudo -u postgres/setsid -w/gr,
		input => "secret\nsecret\n");
}

# Waits until the query returns the expected text on all nodes.
sub all_show
{
	my ($sql, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	foreach my $node ($cluster->nodes)
	{
		my $result;
		QuorumCluster::wait_until("$name on " . $node->name,
			sub { $result = $node->query($sql); $result->{ok} && $result->{rows} eq $expected },
			120, sub { "$result->{rows} $result->{stderr}" });
	}
	return pass($name);
}

sub assert_healthy
{
	my ($name) = @_;
	return all_show(q{SELECT count(*) FROM quorum.nodes WHERE is_voter AND trouble IS NULL}, 3, "three healthy voters $name");
}

sub assert_rule
{
	my ($rule) = @_;
	return all_show("SELECT count(*) FROM pg_hba_file_rules WHERE type || ' ' || user_name[1] = '$rule'", 1, "the rule $rule");
}

# ---- the tutorial

Manual::install($_) foreach $cluster->nodes;
start($n1);

create_application($n1, $tutorial->block(qr/createuser/));
my %command_on = Shell::by_machine(Manual->new('README.md', 'readme')->block(qr/quorumctl init/));
Shell::run($_, $command_on{ $_->{peer_address} }) foreach $cluster->nodes;
assert_healthy('after the set-up');
operate($n2, 'quorumctl status --cluster 15/main');

($cluster->followers)[0]->sql($tutorial->block(qr/set_login_rule/));
assert_rule('host app');
my $first_write = "export PGPASSWORD=secret\n" . $tutorial->block(qr/^APP=/);
my ($application) = $first_write =~ /\A(.*^APP=.*?\n)/ms;
Shell::run($n1, $first_write);
all_show('SELECT balance FROM account', 100, 'the first row');

my $old_leader = $cluster->wait_for_leader;
$old_leader->stop('immediate');
my $leader = $cluster->wait_for_leader(not => $old_leader);
QuorumCluster::wait_until('a writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
like(Shell::run($n1, $application . $tutorial->block(qr/UPDATE/)), qr/90 \| \Q$leader->{peer_address}\E/,
	'the same connection string reaches the new leader');
start($old_leader);
assert_healthy('after the failover');

# ---- a second application, and a setting

create_application($cluster->wait_for_leader, $runbook->block(qr/createuser/));
assert_rule('host wiki');
my $wiki = $application =~ s/=app\b/=wiki/gr;
Shell::run($n1, $wiki . q{psql "$APP" -c 'CREATE TABLE page AS SELECT 1 AS id'});
is($_->sql('SELECT id FROM page', dbname => 'wiki'), 1, $_->name . ' has the row of the second application')
  foreach $cluster->nodes;

operate($n2, $runbook->block(qr/statement_timeout/));
all_show('SHOW statement_timeout', '5min', 'the setting');

# ---- a fourth node, which is removed again, and another address

my $n4 = do { local $cluster->{nodes} = [ $cluster->nodes ]; Manual::machine($cluster, 'n4', $defaults, '') };
Manual::install($n4);
my ($allow, $join) = split(/\n\n/, $runbook->block(qr/quorumctl allow/));
operate($_, $allow) foreach $cluster->nodes;
Shell::run($n4, $join);
all_show(q{SELECT count(*) FROM quorum.nodes WHERE is_voter AND trouble IS NULL}, 4, 'four healthy voters');
is($n4->sql('SELECT id FROM page', dbname => 'wiki'), 1, 'the new node has all databases');
operate($n1, 'quorumctl remove --cluster 15/main n4');
$n4->stop;

system_or_bail($n3->in_namespace, qw(ip address add 10.0.0.13/24 dev eth0));
operate($_, $allow =~ s/10\.0\.0\.4/10.0.0.13/r) foreach $cluster->nodes;
$n3->sql(q{ALTER SYSTEM SET listen_addresses = '*'});
Shell::run($n3, $runbook->block(qr/quorumctl restart/));
my $move = $runbook->block(qr/alter_node/);
foreach my $address ('10.0.0.13', '10.0.0.3')
{
	$n1->sql($move =~ s/10\.0\.0\.13/$address/r, timeout => 120);
	all_show(q{SELECT substring(conninfo FROM 'host=\S+') FROM quorum.nodes WHERE node_name = 'n3'}, "host=$address", "n3 is at $address");
	assert_healthy("with n3 at $address");
}

# ---- TLS on the running cluster, and a login rule that needs it

sub create_certificate
{
	my ($name, $subject, @options) = @_;
	system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30),
		'-subj', "/CN=$subject", '-keyout', "$directory/$name.key", '-out', "$directory/$name.crt", @options);
	chmod(0600, "$directory/$name.key");
	return;
}

create_certificate('ca', 'ca');
foreach my $node ($cluster->nodes)
{
	my $name = $node->name;
	create_certificate($name, $node->{peer_address}, '-CA', "$directory/ca.crt", '-CAkey', "$directory/ca.key");
	operate($node, $runbook->block(qr/quorumctl tls/) =~ s{/etc/pg_tls/server}{$directory/$name}gr =~ s{/etc/pg_tls}{$directory}r);
	assert_healthy("after the change of $name");
}
all_show(q{SELECT count(*) FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE query LIKE 'peer stream from %' AND ssl},
	2, 'the links use TLS');

$n3->sql($runbook->block(qr/'50 app'/));
assert_rule('hostssl app');
like(Shell::run($n1, $application . q{psql "$APP" -At -c 'SELECT ssl FROM pg_stat_ssl WHERE pid = pg_backend_pid()'}),
	qr/^t$/m, 'so does the application');

# ---- a user name map

create_certificate('client', 'bi.example.com', '-CA', "$directory/ca.crt", '-CAkey', "$directory/ca.key");
$cluster->wait_for_leader->sql('CREATE ROLE reports LOGIN');
foreach my $node ($cluster->nodes)
{
	$node->sql("ALTER SYSTEM SET ssl_ca_file = '$directory/ca.crt'");
	Shell::run($node, 'export PGDATABASE=app PGHOST=' . $node->host . "\n"
		  . $runbook->block(qr/pg_ident/) =~ s/sudo -u postgres //gr =~ s{/etc/postgresql/15/main}{$node->data_dir}er);
}
$n2->sql($runbook->block(qr/map=clients/));
assert_rule('hostssl reports');
foreach my $node ($cluster->nodes)
{
	# The view reads the file, which the server may have yet to reload.
	my $login = "host=$node->{peer_address} port=5432 dbname=app user=reports"
	  . " sslcert=$directory/client.crt sslkey=$directory/client.key";
	ok(QuorumCluster::wait_until('the login', sub { run_log([ $n1->in_namespace, 'psql', '-Xw', $login, '-c', 'SELECT' ]) }),
		$node->name . ' admits the mapped client');
}
$n2->sql(q{SELECT quorum.set_login_rule('50 reports', NULL)});
$_->sql('ALTER SYSTEM RESET ssl_ca_file') foreach $cluster->nodes;

# ---- a new node with a certificate

system_or_bail('rm', '-r', $n4->data_dir);
Manual::install($n4);
Shell::run($n1, "cd $directory\n" . $runbook->block(qr/openssl req/));
Shell::run($n4, $runbook->block(qr/--set ssl_cert_file/) =~ s{/etc/pg_tls}{$directory}gr);
all_show(q{SELECT count(*) FROM quorum.nodes WHERE is_voter AND trouble IS NULL AND conninfo ~ 'verify-full'},
	4, 'four healthy voters with verified links');
operate($n1, 'quorumctl remove --cluster 15/main n4');
$n4->stop;

# ---- the password

Shell::run($n1, 'umask 077; echo changed >new.pw');
my $rotate = $runbook->block(qr/rotate-password/) =~ s/\n\z//r;
my @machines = ($cluster->wait_for_leader, $cluster->followers);
operate($_, "$rotate || test \$? = 6") foreach @machines;
operate($_, $rotate) foreach @machines;
all_show(q{SELECT rolcanlogin FROM pg_roles WHERE rolname = 'quorum_link'}, 'f', 'the old password is refused');
Shell::run($n1, 'mv new.pw peer.pw');
assert_healthy('after the rotation');

# ---- a preloaded library, and the restart that it needs

operate($n2, $runbook->block(qr/shared_preload_libraries/), status => 4);
Shell::run($_, $runbook->block(qr/quorumctl restart/)) foreach $cluster->followers, $cluster->wait_for_leader;
assert_healthy('after the restart');
$cluster->write_until_ok('CREATE EXTENSION IF NOT EXISTS pg_stat_statements');
all_show('SELECT count(*) > 0 FROM pg_stat_statements', 't', 'the library works');

# ---- a dropped table

$leader = $cluster->wait_for_leader;
my $restored = $n4;
system_or_bail('rm', '-r', $restored->data_dir);
system_or_bail('pg_basebackup', '--checkpoint=fast', '--no-sync', '-d', $leader->connstr('app'), '-D', $restored->data_dir);
$leader->sql('DROP TABLE account');
$restored->append_conf('postgresql.auto.conf', "listen_addresses = '10.0.0.4'\nunix_socket_directories = '" . $restored->host . "'");
start($restored);
$restored->sql('SELECT quorum.leave_cluster()');
my %socket_of = ('10.0.0.1' => $leader->host, '10.0.0.4' => $restored->host);
Shell::run($leader, $backup->block(qr/pg_dump/) =~ s/-h (\S+)/-h $socket_of{$1}/gr);
$restored->stop;
Shell::run($n1, $application . $tutorial->block(qr/UPDATE/));
all_show('SELECT balance FROM account', 80, 'the restored table is replicated, and its owner can write to it');

# ---- a resync, and a dead node

$n1->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 120) if $cluster->wait_for_leader != $n1;
operate($n1, $runbook->block(qr/quorumctl resync/));
assert_healthy('after the resync');

$n3->stop('immediate');
system_or_bail('rm', '-r', $n3->data_dir);
Manual::install($n3);
$n3->append_conf('postgresql.conf', "ssl = on\nssl_cert_file = '$directory/n3.crt'\nssl_key_file = '$directory/n3.key'\n");
Shell::run($n3, $runbook->block(qr/quorumctl join.*--rebuild/s));
assert_healthy('after the replacement');
all_show('SELECT balance FROM account', 80, 'the new node has the row');

# ---- the loss of two nodes

$_->stop('immediate') foreach $n1, $n2;
QuorumCluster::wait_until('the loss of the quorum', sub { $n3->sql('SELECT has_quorum FROM quorum.status') eq 'f' });
my ($report, $force) = split(/\n/, $runbook->block(qr/quorumctl recover/));
like(Shell::run($n3, $report), qr/that only n1, n2 received/, 'the first command names the loss');
is($n3->status('voters'), 3, 'and changes nothing');
Shell::run($n3, $force);
QuorumCluster::wait_until('a writer', sub { $n3->sql('SELECT quorum.is_writer()') eq 't' });
like(Shell::run($n3, $application . $tutorial->block(qr/UPDATE/)), qr/70 \| 10\.0\.0\.3/, 'the survivor accepts writes');

# ---- a plain server again

Shell::run($n3, $runbook->block(qr/quorumctl leave/));
is($n3->sql('SHOW shared_preload_libraries'), 'pg_stat_statements', 'only the other library is still loaded');
like(Shell::run($n3, $application . $tutorial->block(qr/UPDATE/)), qr/60 \| 10\.0\.0\.3/, 'the application still logs in and writes');
like(Shell::run($n3, $wiki . q{psql "$APP" -At -c 'UPDATE page SET id = id + 1 RETURNING id'}), qr/^2$/m, 'so does the second');

$_->assert_all_used foreach $tutorial, $runbook, $backup;
done_testing();
