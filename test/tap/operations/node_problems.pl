# Tier: check; also monitoring
# A node reports what would make it a poor leader, and is then passed over.  The problems that take
# long to show are in test/tap/operations/node_problems_over_time.pl.
use strict;
use warnings;

use Monitoring;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '2s'\n");
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->switch_over($n1);
$_->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor') foreach $cluster->is_whole_server ? $n1 : $cluster->nodes;
my $monitoring = Monitoring->new($cluster);    # only with test/run/check-monitoring

sub reported
{
	my ($expected, $name) = @_;
	my $shown;
	my $query = q{SELECT string_agg(concat_ws(' ', node_name, problem, detail), '; ') FROM quorum.node_problems()};
	foreach my $node ($cluster->awake_nodes)
	{
		eval { QuorumCluster::wait_until($name, sub { ($shown = $node->sql($query)) eq $expected }, 30) } or last;
	}
	return is($shown, $expected, $name);
}

# Adds lines to a file of n2, and takes them out again after the check.
sub with_lines
{
	my ($file, $lines, $check) = @_;
	my $path = $n2->data_dir . "/$file";
	my $size = -s $path;
	$n2->append_conf($file, $lines);
	$n2->reload;
	$check->(1 + (substr(slurp_file($path), 0, $size) =~ tr/\n//));
	truncate($path, $size) or die "$path: $!";
	$n2->reload;
	reported('', 'the report goes away with its cause');
	return;
}

reported('', 'a healthy cluster reports nothing');
with_lines('postgresql.conf', "work_mem = 'plenty'", sub { reported('n2 restart_would_fail work_mem', 'an invalid value') });
with_lines('postgresql.conf', 'no setting at all',
	sub { reported("n2 restart_would_fail postgresql.conf line $_[0]", 'a syntax error') });
with_lines('pg_hba.conf', 'host all all nowhere',
	sub { reported("n2 restart_would_fail pg_hba.conf line $_[0]", 'an invalid login rule') });
with_lines('postgresql.conf', "$_->[0] = '$_->[1]'",
	sub { reported("n2 restart_pending $_->[0]; n2 restart_would_leave $_->[0]", "a file that changes $_->[0]") })
  foreach [ 'shared_preload_libraries', 'auto_explain' ], [ 'quorum.database', 'template1' ];

# Neither a rule that cannot match nor a missing tablespace prevents a start.
$n2->append_conf('pg_hba.conf', 'hostssl all all 127.0.0.1/32 trust');
with_lines(
	'postgresql.conf',
	"shared_buffers = 48MB\ndefault_tablespace = 'elsewhere'",
	sub {
		reported('n2 restart_pending shared_buffers', 'a change that needs a restart');
		like($n1->sql('SELECT remedy FROM quorum.node_problems()'), qr/^Restart the server/, 'with its remedy');
		is($n1->sql(q{SELECT node_name, problems, nullif(trouble, 'slow disk') FROM quorum.nodes WHERE problems IS NOT NULL}),
			'n2|{restart_pending}|', 'quorum.nodes names it, but not as trouble');
		$monitoring->wait_for_pending('QuorumNodeHasProblem', 'n2') if $monitoring;

		$n1->sql('SELECT quorum.transfer_leadership()');
		is($cluster->wait_for_leader(not => $n1)->name, 'n3', 'a switchover passes the node over');
		$n3->kill9;
		is($cluster->wait_for_leader(not => $n3)->name, 'n1', 'so does a failover');
		$n3->start;
		$cluster->switch_over($n2);
		is($n2->status('role'), 'leader', 'but it leads when it is named');
	});
if ($monitoring)
{
	$monitoring->wait_for_pending('QuorumNodeHasProblem', '');
	$monitoring->stop;
}

# ---- the leader admits no further connection of the link role
my $rules = $n2->data_dir . '/pg_hba.conf';
rename($rules, "$rules.good") or die "rename: $!";
$n2->append_conf('pg_hba.conf', "host all quorum_link all reject\n" . PostgreSQL::Test::Utils::slurp_file("$rules.good"));
$n2->reload;
QuorumCluster::wait_until('the rule to take effect',
	sub { $n1->sql(sprintf(q{SELECT quorum.try_link('n2', '%s')}, $n2->peer_conninfo)) =~ /rejects/ });
is($n1->query(q{SELECT quorum.transfer_leadership('n1')}, timeout => 60)->{sqlstate},
	'', 'a switchover needs no login on the leader');
is($cluster->wait_for_leader->name, 'n1', 'and takes place');
rename("$rules.good", $rules) or die "rename: $!";
$n2->reload;

done_testing();
