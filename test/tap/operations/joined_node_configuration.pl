# Tier: long
# A node that joins gets the leader's login rules and a certificate that the others accept, and is never more open than
# the leader.  A switchover does not lock clients out unasked.  A new password for the peers warns of the witness.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
my $tls = PostgreSQL::Test::Utils::tempdir_short();

sub create_certificate
{
	my ($name, $subject, @options) = @_;
	$n1->run_or_die(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30),
		'-subj', "/CN=$subject", '-keyout', "$tls/$name.key", '-out', "$tls/$name.crt", @options);
	chmod(0600, "$tls/$name.key");
	return;
}

sub join_command
{
	my ($machine, @options) = @_;
	return [ 'join', $machine->as_node, '--via', "host=127.0.0.1 port=$n1->{port} dbname=app",
		$machine->{debian} ? () : ('--log', $machine->{log}), @options ];
}

sub switchover { my (@options) = @_; return [ 'switchover', $n1->server, @options ]; }

sub remote_rules
{
	my ($machine) = @_;
	return $machine->sql(q{SELECT string_agg(array_to_string(user_name, ',') || ' ' || auth_method, '; ' ORDER BY line_number)
		FROM pg_hba_file_rules WHERE type <> 'local' AND address NOT IN ('127.0.0.1', '::1')});
}

sub edit_rules
{
	my ($machine, $script) = @_;
	$machine->run_or_die('sed', '-i', $script, $machine->sql('SHOW hba_file'));
	my $before = $machine->sql('SELECT pg_conf_load_time()');
	$machine->sql('SELECT pg_reload_conf()');
	QuorumCluster::wait_until('the reload', sub { $machine->sql('SELECT pg_conf_load_time()') ne $before });
	return;
}

sub while_missing
{
	my ($path, $check) = @_;
	rename($path, "$path.away") or die "$path: $!";
	$check->();
	rename("$path.away", $path) or die "$path: $!";
	return;
}

create_certificate('ca', 'authority');
create_certificate($_->[0], $_->[1], '-CA', "$tls/ca.crt", '-CAkey', "$tls/ca.key")
  foreach [ 'server', '127.0.0.1' ], [ 'stranger', 'elsewhere' ];

Lifecycle::prepare($n1);
$n1->sql("ALTER SYSTEM SET ssl_ca_file = '$tls/ca.crt'");
$n1->sql("ALTER SYSTEM SET ssl_crl_dir = '$tls'");
append_to_file("$n1->{data}/banned", "eve\nmallory\n");
append_to_file("$n1->{data}/pg_ident.conf", "staff ann clerk\nunused bob postgres\n");
append_to_file("$n1->{data}/pg_hba.conf", <<"RULES");
host all cron 127.0.0.1/32 trust
host all \@banned all reject    # not UTF-8: \xe9
host shop clerk 192.0.2.0/24 \\
  ident map=staff
host shop shop 0.0.0.0/0 scram-sha-256
hostssl all auditor 192.0.2.0/24 cert
host all all 192.0.2.0/24 scram-sha-256
RULES
$n1->ctl_is([ 'init', $n1->as_node, qw(-d app --restart --all-databases --peers), $n2->address . ',' . $n3->address ],
	0, qr/is ready/, 'init');
$n1->ctl_is([ 'tls', $n1->server, '--cert', "$tls/server.crt", '--key', "$tls/server.key", '--ca', "$tls/ca.crt" ],
	0, qr/use TLS/, 'the links verify certificates');
unlink($Machine::password_file);
append_to_file($Machine::password_file, "second\n");
$n1->ctl_is([ 'rotate-password', $n1->server, '--password-file', $Machine::password_file ],
	0, qr/connect as quorum_link_alt/, 'and use the second role');

# ---- certificates

Machine::has_debian_layout() ? $n2->create_debian_cluster : $n2->create_server;
my $own_file = ($n2->{debian} ? "$n2->{home}/etc/$n2->{debian}" : $n2->{data}) . '/pg_hba.conf';
append_to_file($own_file, "host all shop 198.51.100.0/24 reject\n");
my $join = join_command($n2, '--replace-data');
while_missing("$tls/ca.crt",
	sub { $n2->ctl_is($join, 3, qr/\A[^\n]*cannot read "[^"]*ca\.crt", the CA/, 'a missing CA is named, before any step') });
while_missing("$tls/server.key",
	sub { $n2->ctl_is($join, 3, qr/\A[^\n]*would not accept.*\Q$tls\E\/server\.key/s, 'so is a missing key') });
$n2->ctl_is([ @$join, '--set', "ssl_cert_file=$tls/stranger.crt", '--set', "ssl_key_file=$tls/stranger.key" ],
	3, qr/\A[^\n]*would not accept.*does not match host name/s, 'and a certificate for another host');
$n2->ctl_is($join, 0, qr/only up to line 7 .*no ssl_ca_file and no ssl_crl_dir.*would lock out clients/s,
	'join names the rule that it cannot take over');
is($n2->sql('SHOW ssl_cert_file'), "$tls/server.crt", "the server uses the certificate under the donor's path");

# ---- login rules

is(remote_rules($n2), 'shop reject; eve,mallory reject; clerk ident; shop scram-sha-256',
	"the leader's rules follow the server's own, up to that one");
is($n2->sql(q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{cron}'}), 0, "the trust in the leader's machine stays there");
is($n2->sql('SELECT map_name, sys_name, pg_username FROM pg_ident_file_mappings'), 'staff|ann|clerk', 'only the map in use comes along');
is($n2->sql('SELECT count(*) FROM quorum.login_files($$config_file$$)'), 0, 'no other file can be read that way');

$n3->create_server;
$n3->ctl_is(join_command($n3, '--witness'), 0, qr/n3 is a witness and a voter/, 'a witness joins');
is(remote_rules($n3), '', 'and admits no clients');
like($n1->run($n1->psql(q{ALTER ROLE quorum_link_alt PASSWORD 'second'}))->{err},
	qr/WARNING: +the new password of role "quorum_link_alt" does not reach witness "n3"/, "a change of the peers' password warns");
is($n1->run($n1->psql(q{ALTER ROLE shop PASSWORD 'shop'}))->{err}, '', 'that of another role does not');

# ---- switchovers

$n1->ctl_is(switchover(@$_), 3, qr/n2 would lock out clients that n1 admits by line 6 /, "switchover @$_ stops at a lockout")
  foreach ['n2'], [];
QuorumCluster::wait_until('the report', sub { $n1->sql(q{SELECT 1 FROM quorum.problems WHERE problem = 'login_rules_differ'}) });
$n1->ctl_is(switchover('n2', '--force', '--dry-run'), 0, qr/would switch over.*n2 has login rules that differ/s,
	"--force goes on, and names the target's problems");
like($n1->run($n1->psql(q{SELECT quorum.transfer_leadership('n2')}))->{err},
	qr/WARNING: +clients may be unable to use node "n2" as the leader/, 'the function warns');
QuorumCluster::wait_until('n2 to lead', sub { $n1->sql('SELECT leader_name FROM quorum.status') eq 'n2' });
$n1->ctl_is(switchover('n1'), 0, qr/n1 is the leader/, 'a node that admits more clients may lead');
$n1->ctl_is([ 'restart', $n1->server ], 0, qr/switch over from the new leader to n1.*n2 would lock out/s,
	'a restarted leader takes its role back');
is($n1->sql('SELECT leader_name FROM quorum.status'), 'n1', 'and leads');

# ---- rebuilds

$n3->ctl_is(join_command($n3, '--rebuild', '--set', "ssl_ca_file=$tls/ca.crt", '--set', "ssl_crl_dir=$tls"),
	0, qr/n3 is a voter/, 'the witness becomes a data node');
is(remote_rules($n3), remote_rules($n1), 'and gets all rules');
$n1->ctl_is(switchover('--dry-run'), 0, qr/would switch over from n1 to n3/, 'a switchover prefers it');

edit_rules($n2, '/^host shop shop/d');
$n2->ctl_is(join_command($n2, '--rebuild'), 0, qr/would lock out clients/, 'a rebuild');
is(remote_rules($n2), 'shop reject; eve,mallory reject; clerk ident', 'does not bring back a rule that was deleted');

done_testing();
