# Tier: long
# quorumctl restart and tls, on all machines at once and under a writing client.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
my $directory = PostgreSQL::Test::Utils::tempdir_short;

sub restart { my ($machine, @more) = @_; return [ 'restart', $machine->server, @more ]; }
sub started_at { my ($machine) = @_; return $machine->sql('SELECT extract(epoch FROM pg_postmaster_start_time())'); }
sub leader { my $name = $n1->sql('SELECT leader_name FROM quorum.status'); return (grep { $_->name eq $name } @machines)[0]; }

sub create_certificate
{
	my ($name, $subject, $ca) = @_;
	$n1->run_or_die(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30), '-subj', "/CN=$subject",
		'-keyout', "$directory/$name.key", '-out', "$directory/$name.crt", $ca ? ('-CA', "$directory/$ca.crt", '-CAkey', "$directory/$ca.key") : ());
	chmod(0600, "$directory/$name.key");
	return;
}

sub tls
{
	my ($machine, $name, $ca, @more) = @_;
	return [ 'tls', $machine->server, '--cert', "$directory/$name.crt", '--key', "$directory/$name.key", '--ca', "$directory/$ca.crt", @more ];
}

sub admits_plain_peer
{
	my ($machine) = @_;
	return $machine->run(qw(psql -Xw -c SELECT), "host=127.0.0.1 port=$machine->{port} dbname=app user=quorum_link sslmode=disable")->{status} == 0;
}

Lifecycle::prepare($n1);
$n1->sql($_) foreach 'ALTER SYSTEM SET ssl = off', 'SELECT pg_reload_conf()';
Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases');
$n1->sql(q{SELECT quorum.set_login_rule('peers', 'host all,replication +quorum_peer 127.0.0.0/8 scram-sha-256')});
$n1->ctl_is(restart($n1), 3, qr/--allow-outage/, 'the only voter is not restarted');
$n1->ctl_is(restart($n1, '--allow-outage'), 0, qr/n1 is restarted/, 'unless an outage is allowed');
if (Machine::has_debian_layout())
{
	$n3->create_debian_cluster;

	# Its rules for localhost would admit the peers too.
	$n3->run_or_die('sed', '-i', '/^host/d', "$n3->{home}/etc/$n3->{debian}/pg_hba.conf");
}
$_->ctl_is([ $_->join_through($n1), '--via', "host=127.0.0.1 port=$n1->{port} dbname=app", '--set', 'ssl=off', '--replace-data' ],
	0, qr/n\d is a/, $_->name . ' joins') foreach $n2, $n3;
my $writes = Lifecycle::write_to('shop', @machines);

# ---- TLS

create_certificate($_, $_) foreach qw(old_ca new_ca);
create_certificate('old', '127.0.0.1', 'old_ca');
create_certificate('new', '127.0.0.1', 'new_ca');
create_certificate('misnamed', 'elsewhere', 'old_ca');
$n2->ctl_is(tls($n2, 'old', 'new_ca'), 3, qr/\A[^\n]*verify failed/, 'a certificate of another CA is refused before any step');
$n2->ctl_is(tls($n2, 'old', 'old_ca', '--key', "$directory/new.key"), 3, qr/\A[^\n]*mismatch/, 'so is the wrong key');
$n2->ctl_is(tls($n2, 'misnamed', 'old_ca'), 3, qr/\A[^\n]*does not match host name/, 'and a certificate for another host');
$n2->ctl_is(tls($n2, 'old', 'old_ca', '--options', 'ssl_min_protocol_version=TLSv1 ssl_max_protocol_version=TLSv1.1'),
	3, qr/go back.*cannot log in/s, 'a change that would lock the peers out is taken back');
$n2->ctl_is(tls($n2, 'old', 'old_ca', '--dry-run'), 0, qr/would load.*would connect to n2.*would admit/s, 'a dry run');
is($n2->sql('SHOW ssl'), 'off', 'TLS is still off');
ok(admits_plain_peer($n2), 'and peers log in without it');

my $rejection = "host all quorum_link 10.9.9.9 255.255.255.255 reject\n";
append_to_file("$n2->{data}/pg_hba.conf", $rejection);
my $failures = grep { @{ $_->{errors} } } $writes->acknowledged;
Lifecycle::interrupt($n2, tls($n2, 'old', 'old_ca'), qr/connect to n2/);
foreach my $ca (qw(old new))
{
	is(join(' ', map { $_->{exit_code} } Lifecycle::at_once(map { [ $_, @{ tls($_, $ca, "${ca}_ca") } ] } @machines)), '0 0 0',
		"all machines change to the $ca CA");
	is($n1->sql(qq{SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'verify-full' AND conninfo ~ '${ca}_ca'}), 3, 'and the links verify it');
}
QuorumCluster::wait_until($_->name . ' to demand TLS', sub { !admits_plain_peer($_) }) foreach @machines;
is_deeply($_->ctl_is(tls($_, 'new', 'new_ca', '--json'), 0, qr/"without_tls": \[\]/, 'again')->{steps}, [], 'has nothing to do') foreach $n1, $n3;
like(slurp_file("$n2->{data}/pg_hba.conf"), qr/^\Q$rejection/m, 'a rule that rejects is left alone');
create_certificate('new', 'elsewhere', 'new_ca');
$n1->ctl_is([ 'tls', $n1->server ], 3, qr/\A[^\n]*does not match host name/, 'a renewal for another host is not loaded');
create_certificate('new', '127.0.0.1', 'new_ca');
$n1->ctl_is([ 'tls', $n1->server ], 0, qr/\Aload the certificate\nThe links/, 'a renewed certificate is loaded');
Lifecycle::assert_nothing_lost($writes, 'after the changes of TLS', @machines);
is(scalar(grep { @{ $_->{errors} } } $writes->acknowledged), $failures, 'no write has failed');

# ---- Restarts

my $leader = leader();
my ($one, $two) = grep { $_ != $leader } @machines;
my $before = started_at($leader);
$leader->ctl_is(restart($leader, '--dry-run'), 0, qr/would switch over.*would restart/s, 'a dry run');
$leader->ctl_is(restart($leader, '--if-pending'), 0, qr/No setting/, 'nothing is pending');
is(started_at($leader), $before, 'neither has restarted the server');

$_->sql('ALTER SYSTEM SET max_files_per_process = 999') foreach @machines;
my @results = Lifecycle::at_once(map { [ $_, @{ restart($_, '--if-pending') } ] } $leader, $one, $two);
is(join(' ', map { $_->{exit_code} } @results), '0 0 0', 'a restart on all machines at once');
is($_->sql('SHOW max_files_per_process'), 999, $_->name . ' has the setting') foreach @machines;
ok(started_at($leader) > started_at($one) && started_at($leader) > started_at($two), 'the leader was last');
is(join(' ', map { scalar grep { /switch over/ } @{ $_->{steps} } } @results), '1 0 0', 'after the only switchover');
Lifecycle::assert_nothing_lost($writes, 'after the restarts', @machines);

my $settings = slurp_file("$n2->{data}/postgresql.auto.conf");
foreach my $line ('work_mem = much', "shared_preload_libraries = 'pg_quorum, absent'")
{
	append_to_file("$n2->{data}/postgresql.auto.conf", "$line\n");
	$n2->ctl_is(restart($n2), 3, qr/would not start again/, "no restart with $line");
	truncate("$n2->{data}/postgresql.auto.conf", length($settings));
}
foreach my $line ("shared_preload_libraries = 'auto_explain'", "quorum.database = 'template1'")
{
	append_to_file("$n2->{data}/postgresql.auto.conf", "$line\n");
	$n2->ctl_is(restart($n2), 3, qr/and look like a primary/, "no restart with $line");
	truncate("$n2->{data}/postgresql.auto.conf", length($settings));
}

Lifecycle::stop($n2);
append_to_file("$n2->{data}/postgresql.auto.conf", "shared_preload_libraries = ''\n");
$n2->ctl_is(restart($n2), 3, qr/would start without pg_quorum/, 'nor is a stopped member started without the library');
truncate("$n2->{data}/postgresql.auto.conf", length($settings));
$before = started_at($n1);
$n1->ctl_is(restart($n1), 3, qr/could not take over from n1\n.*n2/, 'no restart while another voter is down');
is(started_at($n1), $before, 'the server runs on');
$n2->ctl_is(restart($n2, '--log', $n2->{log}), 0, qr/start the server/, 'a stopped server is started');
Lifecycle::interrupt($n2, restart($n2), qr/^restart n2/m);
$n2->ctl_is(restart($n2, '--log', $n2->{log}), 0, qr/n2 is restarted/, 'an interrupted restart is repeated');
Lifecycle::assert_nothing_lost($writes, 'in the end', @machines);
$writes->stop;
done_testing();
