# Tier: extra
# quorum.init() and quorum.join() keep their password out of the logs, and keep the number of copies of a commit.
# A join does not weaken TLS.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $tls = PostgreSQL::Test::Utils::tempdir . '/server';
system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -subj /CN=127.0.0.1),
	'-addext', 'subjectAltName=IP:127.0.0.1', '-keyout', "$tls.key", '-out', "$tls.crt");
chmod(0600, "$tls.key");

# The peers' sessions log all that they are sent.  The test's own sessions log every duration.
local $ENV{PGPASSFILE} = PostgreSQL::Test::Utils::tempdir . '/pgpass';
my $cluster = QuorumCluster->new(nodes => 4, setup => 'tables', form => 0, conf => "fsync = off\nlog_statement = all\n"
	  . "ssl = on\nssl_cert_file = '$tls.crt'\nssl_key_file = '$tls.key'\n"
	  . "log_min_messages = debug1\nlog_min_error_statement = debug1\nlog_min_duration_statement = 0\n");
my ($n1, $n2, $n3, $n4) = $cluster->nodes;
my $messages = '';

sub call
{
	my ($node, $sql) = @_;
	my $result = $node->query("SET log_statement = none; $sql;", timeout => 120);
	$messages .= $result->{stderr};
	return $result;
}

sub address
{
	my ($node, $options) = @_;
	return sprintf(q{'host=127.0.0.1 user=peer port=%d %s'}, $node->port, $options // '');
}

sub join_call
{
	my ($node, $via, $options) = @_;
	return sprintf(q{quorum.join('%s', %s, %s, 'hush')}, $node->name, address($node), address($via, $options));
}

my $init = sprintf(q{quorum.init('n1', %s, 'hush')}, address($n1));

# These errors quote the password to the client, who has typed it.
my %mistakes = (
	'a missing comma' => q{quorum.init('n1', 'host=a' 'hush')},
	'a missing quote' => q{quorum.init('n1', 'host=a', 'hush)},
	'double quotes' => q{"quorum"."join"('n1', 'host=a', 'host=b', password => "hush")},
	'a missing argument' => q{quorum.join('host=a', 'host=b', 'hush')},
	'a wrong function name' => q{quorum.create('n1', 'host=a', password => 'hush')});
like($n1->query("SET log_statement = none; SELECT $mistakes{$_}")->{sqlstate}, qr/^42/, $_) foreach sort keys %mistakes;
is($n1->query("SET log_statement = none; SELECT $init", dbname => 'template1')->{sqlstate}, '3F000', 'the wrong database');

my $unloaded = PostgreSQL::Test::Cluster->new('unloaded');
$unloaded->init;
$unloaded->append_conf('postgresql.conf', 'log_statement = none');
$unloaded->start;
my (undef, undef, $errors) =
  $unloaded->psql('postgres', "CREATE EXTENSION pg_quorum; CREATE EXTENSION pg_quorum; SELECT $init;", on_error_stop => 0);
like($errors, qr/loaded at server start.*schema "quorum" does not exist/s, 'a forgotten restart');
unlike(slurp_file($unloaded->logfile), qr/hush/, 'does not log the password either');
$unloaded->stop;

is(call($n1, 'SELECT ' . $init =~ s/user=peer/user=pg_reserved/r)->{sqlstate}, '42939', 'a role that cannot be created');
is(call($n2, 'SELECT ' . join_call($n2, $n1))->{sqlstate}, '08001', 'a join that is refused');
is(call($n1, "SELECT $init")->{sqlstate}, '', 'the first node');
is(call($n1, "DO \$\$BEGIN PERFORM $init; END\$\$")->{sqlstate}, '55000', 'an error with the call in its context');

# With a single voter a commit waits for these standbys, and so has three copies.
$n1->sql($_) foreach 'ALTER SYSTEM SET synchronous_commit = local',
  q{ALTER SYSTEM SET synchronous_standby_names = 'any 2 (a, b, c)'}, 'SELECT pg_reload_conf()';
is(call($n2, 'DO $$BEGIN PERFORM ' . join_call($n2, $n1) . '; PERFORM 1 / 0; END$$')->{sqlstate}, '22012',
	'an error after the call');
like(call($n3, 'SELECT ' . join_call($n3, $n1, 'sslmode=disable'))->{stderr}, qr/"n3" will vote when more nodes have joined.*2 synchronous standbys/s,
	'a majority of three would be fewer copies');
is($n1->sql('SELECT voters FROM quorum.status'), 1, 'so the first node stays the only voter');
like(call($n4, 'SELECT ' . join_call($n4, $n1, "sslmode=verify-full sslrootcert=$tls.crt") . q{; SELECT 'next'})->{stderr},
	qr/"n4" is one of 4 voters/, 'a majority of four is as many');
like($n1->sql(q{SELECT conninfo FROM quorum.nodes WHERE node_name = 'n4'}), qr/sslmode=verify-full sslrootcert=\Q$tls.crt/,
	'the others verify a new server as it has verified them');
like($n1->sql(q{SELECT conninfo FROM quorum.nodes WHERE node_name = 'n3'}), qr/sslmode=require/,
	'a via without TLS does not turn it off');

is(join("\n", $messages =~ /^((?:ERROR|DETAIL|HINT|.*(?:ERROR|WARNING|NOTICE):).*hush.*)/mg), '', 'no message shows the password');
like(slurp_file($n1->logfile), qr/execute .*quorum\.allow_peer/, 'the statements of peers are logged');
is(join("\n", slurp_file($_->logfile) =~ /^(.*(?:hush|SCRAM-SHA-256\$).*)/mg), '', $_->name . ' has logged no secret')
  foreach $cluster->nodes;
like(slurp_file($n4->logfile), qr/duration: .* statement: SELECT 'next'/, 'the next statement of the session is logged');

done_testing();
