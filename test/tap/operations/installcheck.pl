# Tier: extra
# `make installcheck` runs the regression tests on a running server, also a second time, and says
# what is missing on a server that is not set up for them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use QuorumCluster;
use Test::More;

my $node = QuorumNode->new('server');
$node->init;
$node->start;

# Returns whether it succeeded, and its output.
sub installcheck
{
	my @arguments = @_;
	local @ENV{qw(PGHOST PGPORT MAKEFLAGS)} = ($node->host, $node->port, '');
	my $output = '';
	my $ok = IPC::Run::run([ 'make', '-s', 'installcheck', @arguments ], '<', '/dev/null', '>&', \$output);
	$output .= PostgreSQL::Test::Utils::slurp_file('regression.diffs') if -e 'regression.diffs';
	return ($ok, $output);
}

sub restart_with
{
	my ($setting) = @_;
	$node->append_conf('postgresql.conf', $setting);
	$node->restart;
	return;
}

my ($ok, $output) = installcheck();
ok(!$ok, 'it fails on a server without the library');
like($output, qr/not in the server's shared_preload_libraries/, 'and names the setting');

restart_with(q{shared_preload_libraries = 'pg_quorum'});
($ok, $output) = installcheck();
ok(!$ok, 'it fails where pg_quorum serves another database');
like($output, qr/serves the database "postgres".*quorum\.database = 'contrib_regression'/s,
	'and says what to set');

restart_with(q{quorum.database = 'contrib_regression'});
($ok, $output) = installcheck('REGRESS=00_extension 01_cluster');
ok($ok, 'chosen tests pass on a server that is set up') or diag($output);

# That run has left the server in a cluster, with workers connected to the database.
($ok, $output) = installcheck();
ok($ok, 'all tests pass in a second run') or diag($output);
like($output, qr/06_membership/, 'which is not limited to the chosen ones');

$node->stop;
done_testing();
