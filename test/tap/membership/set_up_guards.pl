# Tier: long
# quorum.init() and quorum.join() keep their password out of the logs, and keep the number of copies of a commit.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

# The peers' sessions log all that they are sent.  The test's own sessions log every duration.
local $ENV{PGPASSFILE} = PostgreSQL::Test::Utils::tempdir . '/pgpass';
my $cluster = QuorumCluster->new(nodes => 4, setup => 'tables', form => 0, conf => "fsync = off\nlog_statement = all\n"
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

sub address { my ($node) = @_; return q{'host=127.0.0.1 user=peer port=} . $node->port . q{'}; }

sub join_call
{
	my ($node, $via) = @_;
	return sprintf(q{quorum.join('%s', %s, %s, 'hush')}, $node->name, address($node), address($via));
}

my $init = sprintf(q{quorum.init('n1', %s, 'hush')}, address($n1));
is(call($n1, 'SELECT ' . $init =~ s/user=peer/user=pg_reserved/r)->{sqlstate}, '42939', 'a role that cannot be created');
is(call($n2, 'SELECT ' . join_call($n2, $n1))->{sqlstate}, '08001', 'a join that is refused');
is(call($n1, "SELECT $init")->{sqlstate}, '', 'the first node');
is(call($n1, "DO \$\$BEGIN PERFORM $init; END\$\$")->{sqlstate}, '55000', 'an error with the call in its context');

# With a single voter a commit waits for these standbys, and so has three copies.
$n1->sql($_) foreach 'ALTER SYSTEM SET synchronous_commit = local',
  q{ALTER SYSTEM SET synchronous_standby_names = 'any 2 (a, b, c)'}, 'SELECT pg_reload_conf()';
is(call($n2, 'DO $$BEGIN PERFORM ' . join_call($n2, $n1) . '; PERFORM 1 / 0; END$$')->{sqlstate}, '22012',
	'an error after the call');
like(call($n3, 'SELECT ' . join_call($n3, $n1))->{stderr}, qr/"n3" will vote when more nodes have joined.*2 synchronous standbys/s,
	'a majority of three would be fewer copies');
is($n1->sql('SELECT voters FROM quorum.status'), 1, 'so the first node stays the only voter');
like(call($n4, 'SELECT ' . join_call($n4, $n1) . q{; SELECT 'next'})->{stderr}, qr/"n4" is one of 4 voters/, 'a majority of four is as many');

is(join("\n", $messages =~ /^((?:ERROR|DETAIL|HINT|.*(?:ERROR|WARNING|NOTICE):).*hush.*)/mg), '', 'no message shows the password');
like(slurp_file($n1->logfile), qr/execute .*quorum\.allow_peer/, 'the statements of peers are logged');
is(join("\n", slurp_file($_->logfile) =~ /^(.*(?:hush|SCRAM-SHA-256\$).*)/mg), '', $_->name . ' has logged no secret')
  foreach $cluster->nodes;
like(slurp_file($n4->logfile), qr/duration: .* statement: SELECT 'next'/, 'the next statement of the session is logged');

done_testing();
