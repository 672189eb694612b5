# Tier: long
# A node that has missed a change of the peer password comes back, and certificates that expire are announced.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $directory = PostgreSQL::Test::Utils::tempdir;
$ENV{PGPASSFILE} = "$directory/pgpass";

sub store_password
{
	my ($password) = @_;
	append_to_file("$directory/new", "*:*:*:quorum_link:$password\n");
	chmod(0600, "$directory/new");
	rename("$directory/new", $ENV{PGPASSFILE}) or die "rename: $!";
	return;
}

store_password('old');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, by_hand => 1,
	conf => "log_connections = on\nquorum.election_timeout = 5s");
my ($n1, $n2, $n3) = $cluster->nodes;
foreach my $node ($cluster->nodes)
{
	$node->sql(q{ALTER ROLE quorum_link PASSWORD 'old'});
	my $file = $node->data_dir . '/pg_hba.conf';
	rename($file, "$file.trust") or die "rename: $!";
	append_to_file($file, "host all quorum_link all scram-sha-256\n" . slurp_file("$file.trust"));
	$node->reload;
}
$cluster->form;
$cluster->set_writes('leader');
$cluster->replicate_database;
$cluster->switch_over($n1);

sub shows
{
	my ($node, $query, $expected, $name) = @_;
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $node->sql($query)) eq $expected }, 90) };
	return is($shown, $expected, $name);
}

sub accepts
{
	my ($node, $password) = @_;
	return run_log([ 'psql', '-XAtw', '-c', 'SELECT 1', $node->peer_conninfo . " password=$password" ]) ? 1 : 0;
}

sub changes { return scalar(() = slurp_file($_[0]->logfile) =~ /changed the password of role "quorum_link"/g); }
my $links_up = q{SELECT count(*) FROM quorum.nodes WHERE link_state = 'up'};
my $links_to_n3 = q{SELECT link_state FROM quorum.nodes WHERE node_name = 'n3'};

# ---- the password changes while n3 is down
$n3->stop;
$n1->sql(q{ALTER ROLE quorum_link PASSWORD 'new'; CREATE TABLE later (id int PRIMARY KEY)});
shows($n2, q{SELECT to_regclass('later')}, 'later', 'n2 has the new password');
store_password('typo');
$n3->start;
shows($n1, $links_to_n3, 'refused', 'n3 refuses the links');
sleep(12);    # two rounds of its check
is(accepts($n3, 'typo'), 0, 'a password that no other member accepts is not taken');
store_password('new');
$n3->restart;
shows($n3, q{SET quorum.read_consistency = local; SELECT count(*) FROM pg_class WHERE relname = 'later'},
	1, 'with the right password file, n3 catches up');
is(accepts($n3, 'old') . accepts($n3, 'new'), '01', 'and accepts only the new password');
is(join(' ', map { changes($_) } $cluster->nodes), '0 0 1', 'its log says why');
shows($n1, $links_up, 3, 'all links are up');

# ---- an outdated file, whose password the others still accept
sub set_on_n3
{
	return $n3->sql(qq{SET quorum.read_consistency = local; SET default_transaction_read_only = off;
		SET quorum.ddl = 'local'; ALTER ROLE quorum_link PASSWORD $_[0]});
}
foreach my $password (q{'newer'}, 'NULL', q{'unrecorded'})
{
	set_on_n3($password);
	unlink($n3->data_dir . '/pg_quorum/pgsql_tmp_journal/agreed_password') or die "unlink: $!" if $password =~ /unrecorded/;
	$n3->restart;
	shows($n1, $links_to_n3, 'refused', "with password $password, n3 refuses the links");
	sleep(12);
	is(accepts($n3, 'new'), 0, 'a revoked password does not come back');
}
set_on_n3(q{'new'});
$n3->restart;
shows($n1, $links_up, 3, 'all links are up');

# ---- the password expires
my $expired = q{SELECT count(*) FROM quorum.nodes WHERE trouble = 'impaired' AND last_error ~ 'has expired.*valid until'};
$n1->sql(q{ALTER ROLE quorum_link VALID UNTIL '2020-01-01'});
shows($n1, $expired, 3, 'an expired password that the links need is trouble');
is($n1->sql(q{SELECT count(*) FROM quorum.problems WHERE problem = 'credential_expired'}), 3, 'and a problem of its own');
$n1->sql(q{ALTER ROLE quorum_link VALID UNTIL 'infinity'});
shows($n1, $expired, 0, 'until it is extended');

# ---- certificates
sub issue
{
	my ($name, $days, @options) = @_;
	system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes), '-days', $days,
		'-subj', "/CN=$name", '-keyout', "$directory/$name.key", '-out', "$directory/$name.crt", @options);
	chmod(0600, "$directory/$name.key");
	return;
}
sub link_to_n2_with { return $n1->sql(sprintf(q{SELECT quorum.alter_node('n2', '%s %s')}, $n2->peer_conninfo, @_)); }

my @signed = ('-CA', "$directory/ca.crt", '-CAkey', "$directory/ca.key");
my $expiring = q{SELECT string_agg(node_name || ' ' || substring(detail FROM '(.*) is valid until \d'), ', '
	ORDER BY node_name) FROM quorum.problems WHERE problem = 'credential_expires'};
issue('ca', 30);
issue($_, 6, @signed) foreach 'server', 'client';
foreach my $node ($cluster->nodes)
{
	$node->append_conf('postgresql.conf',
		"ssl = on\nssl_cert_file = '$directory/server.crt'\nssl_key_file = '$directory/server.key'");
	$node->reload;
	shows($node, 'SHOW ssl', 'on', 'TLS is on');
}
my $verified = "sslmode=verify-ca sslrootcert=$directory/ca.crt";
link_to_n2_with($verified);
shows($n1, $expiring, 'n2 the server certificate', 'a server certificate is announced where the links verify it');
issue('server', 8, @signed);
link_to_n2_with("$verified sslcert=$directory/client.crt sslkey=$directory/client.key");
shows($n1, $expiring, 'n1 a client certificate, n2 the server certificate, n3 a client certificate',
	'so is a client certificate; and a renewal does not count before the reload');
issue('client', 8, @signed);
$n2->reload;
shows($n1, $expiring, '', 'more than a week is no problem');

done_testing();
