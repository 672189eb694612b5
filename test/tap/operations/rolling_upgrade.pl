# Tier: check; starts early
# A cluster of the first release is upgraded node by node while clients write.  Until the last node is, it works as the release does; then the log gets
# its newer format, once, and nobody who would not understand that takes part any more.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.0');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my $load = FaultLoad->new($cluster, clients => 2, watch => 0, pause_us => 10_000);
my $node_status = $cluster->wait_for_leader->sql(q{SELECT pg_get_function_result('quorum.node_status'::regproc)});

sub configurations
{
	my ($node) = @_;
	return $node->sql(q{SELECT count(*) FROM quorum.log WHERE kind = 'configuration'});
}

sub log_of { my ($node) = @_; return PostgreSQL::Test::Utils::slurp_file($node->logfile); }

sub upgrade
{
	my ($node) = @_;
	my $since = time();
	$released->remove($node);
	$load->wait_for_write($since);
	QuorumCluster::wait_until($node->name . ' to take part', sub { ($node->status('has_quorum') // '') eq 't' });
	$load->wait_for_writes(20);
	return;
}

$load->start;
$load->wait_for_writes(20);

my ($first, $second, $third) = $cluster->nodes;

# ---- an_upgraded_node_that_was_away_for_long_is_taught_by_the_release
# More entries than a leader has in memory (4096): it reads them from its journal.
$cluster->wait_for_leader->sql(q{CREATE TABLE missed (id int PRIMARY KEY); SELECT quorum.replicate('missed')});
$first->stop('fast');
$cluster->wait_for_leader->sql(q{DO $$ BEGIN FOR i IN 1 .. 4500 LOOP INSERT INTO missed VALUES (i); COMMIT; END LOOP; END $$}, timeout => 180);
upgrade($first);
$cluster->wait_applied($first);
is($first->sql('SELECT count(*) FROM missed'), 4500, 'an upgraded node learns what it has missed');

# ---- a_mixed_cluster_works_as_the_release_does
is($first->status('node_name'), 'n1', 'the newer library serves an extension of version 1.0');
$first->sql('ALTER EXTENSION pg_quorum UPDATE');
is($first->status('log_format'), 2, 'beside older builds the log keeps its format');
my $older = q{SELECT string_agg(node_name, ', ' ORDER BY node_name) FROM quorum.nodes WHERE newest_log_format = 2};
QuorumCluster::wait_until('quorum.nodes to tell whose they are', sub { $first->sql($older) eq 'n2, n3' });
$_->sql('CREATE TABLE seeded (id int PRIMARY KEY); INSERT INTO seeded VALUES (1)') foreach $first, $second;
$first->refuses('marking several tables', q{SELECT quorum.replicate_tables('{seeded}')}, '55000', qr/a member of the cluster runs a release/);
is($first->sql(q{SELECT pg_get_function_result('quorum.node_status'::regproc)}), $node_status, 'a function of 1.0 is as it was');
upgrade($second);
is($first->status('log_format'), 2, 'as long as there is one');
$first->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 60);
my $unused_socket = 'host=' . $first->host . ' port=1';
is($first->query("SELECT quorum.request_witness('w', '$unused_socket', '1-1')")->{sqlstate},
	'55000', 'and takes no witness');
my $before = configurations($first);

# ---- A node can be upgraded between refusing the newest version and being offered the next one.
# This overload refuses once, as the older build would.
$second->sql(<<'SQL');
CREATE PROCEDURE quorum.peer_stream(text, text, text, text, text, text, text, text) LANGUAGE plpgsql AS $$
BEGIN
	PERFORM public.drop_overload();
	COMMIT;
	RAISE protocol_violation;
END $$;
CREATE FUNCTION public.drop_overload() RETURNS void LANGUAGE sql SECURITY DEFINER
	AS 'DROP PROCEDURE quorum.peer_stream(text, text, text, text, text, text, text, text)';
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pg_quorum n1 -> n2';
SQL
my $older_link = qr/link to node "n2" is up\n.*older version 9 /;
QuorumCluster::wait_until('a link with the older version', sub { log_of($first) =~ $older_link });
QuorumCluster::wait_until('a link with the newest version', sub { $first->sql(
	q{SELECT link_state, newest_log_format FROM quorum.nodes WHERE node_name = 'n2'}) eq 'up|8' });
like(log_of($first), qr/lost the link to node "n2": the node has been upgraded/,
	'a link that fell back to an older version for nothing is replaced');

# ---- the_last_one_to_be_upgraded_ends_that
upgrade($third);
QuorumCluster::wait_until('the format to be raised', sub { ($first->status('log_format') // '') eq '8' });
$first->refuses('marking several tables beside an old extension', q{SELECT quorum.replicate_tables('{seeded}')}, '55000',
	qr/extension on node "n2" is too old/);
$first->refuses('marking one still needs empty copies', q{SELECT quorum.replicate('seeded')}, '55000', qr/exists there with rows/);
$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $second, $third;
foreach my $node ($cluster->nodes)
{
	QuorumCluster::wait_until($node->name . ' to hear of it', sub { ($node->status('log_format') // '') eq '8' });
}
QuorumCluster::wait_until('transactions to commit side by side without a restart',
	sub { $cluster->wait_for_leader->sql('SELECT max(log_index) > 0 FROM quorum.position_ring') eq 't' });
$cluster->wait_for_leader->restart;
$cluster->wait_for_leader;
$load->wait_for_writes(20);
is(configurations($first), $before + 1, 'by one entry, whoever leads');

# ---- an_older_build_cannot_be_added
my $late = $cluster->add_instance('n4', extension => $released->extension);
$late->{outside} = 1;
$released->install($late);
my $refused = $late->query("SELECT quorum.join_cluster('n4', '" . $late->peer_conninfo . "', via => '" . $first->peer_conninfo(user => 'quorum_operator') . "')",
	timeout => 60);
is($refused->{sqlstate}, '0A000', 'an instance of the release is refused');
like($refused->{stderr}, qr/older build.*format 8.*up to 2/s, 'and told why');
is($first->sql('SELECT count(*) FROM quorum.nodes'), 3, 'the cluster has taken in nobody');
$late->stop('immediate');
@{ $cluster->{nodes} } = grep { $_ != $late } $cluster->nodes;

# ---- a_member_that_is_downgraded_stands_still
my ($follower) = $cluster->followers;
my $position = -s $follower->logfile;
$released->install($follower);
QuorumCluster::wait_until('it to find the entry that it does not know',
	sub { substr(log_of($follower), $position) =~ /configuration entry at log index \d+ is malformed|its configuration is malformed/ }, 60);
$load->wait_for_writes(20);
is($follower->query('INSERT INTO load_churn VALUES (-1, 0)', timeout => 30)->{sqlstate}, '25006', 'it takes no writes');
$released->remove($follower);
$cluster->wait_for_leader;
$load->wait_for_writes(20);

# ---- nothing_is_lost
$load->stop;
$load->check(least_acknowledged => 150);
done_testing();
