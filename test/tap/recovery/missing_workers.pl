# Tier: extra; also monitoring
# A node that lacks some of its workers, or the memory for links, says what is missing and what to set.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Monitoring;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, conf => 'dynamic_shared_memory_type = mmap');
my ($n1, $n2) = $cluster->nodes;

# With test/run/check-monitoring there is an alarm, too.
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach $cluster->wait_for_leader, $cluster->is_whole_server ? () : $cluster->followers;
my $monitoring = Monitoring->new($cluster);

sub last_error { my ($node) = @_; return $node->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}); }

# ---- too_few_workers
my $n3 = $cluster->add_instance('n3', conf => 'max_worker_processes = 4');
$n3->{outside} = 1;
my $refused = $n3->query("SELECT quorum.create_cluster('n3', '" . $n3->peer_conninfo . "')", timeout => 60);
is($refused->{sqlstate}, '53400', 'a node with too few workers makes no cluster') or diag($refused->{stderr});
like($refused->{stderr}, qr/quorum lock watcher.*max_worker_processes is 4, raise it by 2/s, 'the error says which are missing, and what to set');
like(last_error($n3), qr/quorum lock watcher.*max_worker_processes is 4/, 'so does last_error');

$n2->append_conf('postgresql.conf', 'max_worker_processes = 4');
$n2->restart;
QuorumCluster::wait_until('a member to say what is missing', sub { last_error($n2) =~ /quorum lock watcher.*max_worker_processes/ }, 40);
pass('a member that was started with too few says so, too');
my $troubles = q{SELECT coalesce(string_agg(node_name || ' ' || trouble, ', '), '') FROM quorum.nodes};
QuorumCluster::wait_until('its trouble to be told', sub { !grep { $_->sql($troubles) ne 'n2 impaired' } $n1, $n2 }, 20, sub { $n1->sql($troubles) });
pass('both nodes tell that it is impaired');
$monitoring->wait_for('QuorumNodeImpaired') if $monitoring;
$n2->append_conf('postgresql.conf', 'max_worker_processes = 8');
$n2->restart;
$cluster->wait_for_leader;
is(last_error($n2), '', 'with enough of them it has no complaint');
$monitoring->wait_for('') if $monitoring;
$monitoring->stop if $monitoring;

# ---- no_shared_memory_for_links: the folder that it is taken from takes no new files
{
	my $folder = $n1->data_dir . '/pg_dynshmem';
	my ($mode) = map { $_ & 07777 } (stat($folder))[2];
	chmod(0500, $folder);
	$n2->restart;

	# Without a majority, a primary holds statements and then ends their sessions.  So a query may fail.
	my $told = eval {
		QuorumCluster::wait_until('the shortage to be told',
			sub { $n1->query('SELECT last_error FROM quorum.status')->{rows} =~ /no other node can link.*shared memory/ }, 30);
	};
	chmod($mode, $folder);
	ok($told, 'a node that has no memory for links says so') or diag(last_error($n1));
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('the complaint to go', sub { last_error($n1) eq '' }, 30);
	pass('when there is memory again it goes on');
}

done_testing();
