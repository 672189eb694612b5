# Tier: long
# The problems of a node that take a while to show: storage, a hung postmaster, differences from the
# leader, output plugins, and learners.  problems_in_failover.pl has a failover for each kind of problem.
use strict;
use warnings;

use File::Temp qw(tempdir);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

plan(skip_all => 'a full disk needs mounts, and these root or sudo') unless SmallDisk::can_be_made();
SmallDisk::leave_mount_namespace();
my $cluster = QuorumCluster->new(setup => 'tables', database => 1, nodes => 3, form => 0,
	conf => "quorum.election_timeout = '2s'\nwal_level = logical");
SmallDisk::mount_for($_, 100) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->switch_over($n1);

sub shows
{
	my ($node, $query, $expected, $name) = @_;
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $node->sql($query)) eq $expected }, 60) };
	return is($shown, $expected, $name);
}

sub reported
{
	my ($columns, @rest) = @_;
	return shows($n3, "SELECT concat_ws(' ', node_name, $columns) FROM quorum.node_problems() ORDER BY 1", @rest);
}

sub leads { return shows($n3, 'SELECT leader_name FROM quorum.status', @_); }

# ---- differences.  Those of n3 are only in spelling, or belong to its machine or its links.
my %size = ('pg_hba.conf' => -s $n2->data_dir . '/pg_hba.conf');
$_->append_conf('postgresql.conf', "timezone = 'UTC'\nstatement_timeout = '10min'") foreach $n1, $n2;
$size{'postgresql.conf'} = -s $n2->data_dir . '/postgresql.conf';
$n2->append_conf('postgresql.conf', "datestyle = 'iso, dmy'\nsearch_path = 'app'\nmax_locks_per_transaction = 32");
$n2->append_conf('postgresql.conf', 'quorum.leader_priority = 1');
$n2->append_conf('pg_hba.conf', 'host all app 192.0.2.0/24 scram-sha-256');
$n3->append_conf('postgresql.conf', "TIMEZONE = 'Etc/UTC'\nstatement_timeout = 600000\ndatestyle = 'US'\n"
	  . "array_nulls = true\nwork_mem = 9MB\nmax_locks_per_transaction = 128");
$n3->append_conf('pg_hba.conf', "host all quorum_link 192.0.2.1/32 scram-sha-256\nlocal all backup peer");
$n1->reload;
$_->restart foreach $n2, $n3;
reported(q{problem, regexp_replace(detail, ' = [^)]*\)| line \d+', '', 'g')},
	"n2 limit_is_lower max_locks_per_transaction\nn2 login_rules_differ pg_hba.conf has the extra\n"
	  . 'n2 settings_differ DateStyle, search_path',
	'real differences are reported');
unlike(slurp_file($n1->logfile), qr/has a higher quorum.leader_priority/, 'a priority does not outrun the report');

# ---- the leader's postmaster hangs
kill('STOP', $n1->{_pid});
leads('n3', 'a leader that admits no client switches over, to the node without problems');
shows($n3, q{SELECT trouble, last_error FROM quorum.nodes WHERE node_name = 'n1'},
	'impaired|the node admits no client: the postmaster does not accept connections', 'quorum.nodes says why');
kill('CONT', $n1->{_pid});
is($n3->sql(q{SELECT count(*) FROM quorum.node_problems() WHERE node_name = 'n3'}), 0, 'other differences are not reported');
$cluster->switch_over($n1);
truncate($n2->data_dir . "/$_", $size{$_}) or die "$_: $!" foreach keys %size;
reported('problem', "n2 limit_is_lower\nn2 login_rules_differ\nn2 restart_pending\nn2 settings_differ", 'an edit is noticed');
sleep(3);    # a new digest would have been compared by now
is($n3->sql(q{SELECT count(*) FROM quorum.problems WHERE problem LIKE '%differ'}), 2, 'but cures nothing without a reload');
$n2->restart;
reported('problem', '', 'all is cured');

# ---- an output plugin that the server refuses
if ($n2->sql(q{SELECT current_setting('output_plugin_libraries', true) IS NOT NULL}) eq 't')
{
	$n2->sql(q{SELECT pg_create_logical_replication_slot('feed', 'pgoutput')});
	$n2->sql('ALTER SYSTEM SET output_plugin_libraries = test_decoding');
	$n2->reload;
	reported('detail', 'n2 output plugin "pgoutput" is not in output_plugin_libraries', 'a refused plugin');
	$n2->sql(q{SELECT pg_drop_replication_slot('feed')});
	$n2->sql('ALTER SYSTEM RESET output_plugin_libraries');
}
$n2->reload;
reported('problem', '', 'all is cured');

# ---- all disks fill together
$n1->query(q{DO $$ BEGIN RAISE disk_full; END $$}) foreach 1 .. 5;
my $ballot = $n1->status('ballot');
my %ballast = map { $_ => SmallDisk::fill($cluster->node($_)) } 'n2', 'n3';
shows($n1, 'SELECT failover_problem FROM quorum.status', 'node "n2" cannot write, node "n3" cannot write',
	'the leader says that no replica can take over');
reported('problem', "n2 cannot_write\nn3 cannot_write", "a client's own error is no problem of the node");
$ballast{n1} = SmallDisk::fill($n1);
reported('problem', "n1 cannot_write\nn2 cannot_write\nn3 cannot_write", 'all are full');
sleep(4);    # twice the time after which a leader would switch over
is($n1->status('ballot'), $ballot, 'the leader stays');
unlink($ballast{n2});
leads('n2', 'until another node has room');
unlink(@ballast{ 'n1', 'n3' });
reported('problem', '', 'all is cured');

# ---- the leader's disk is the first of them.  On a slow machine it may switch over once, but never back.
my %log_start = map { $_->logfile => -s $_->logfile } $cluster->nodes;
my @ballast = map { SmallDisk::fill($_) } $n2, $n1, $n3;
reported('problem', "n1 cannot_write\nn2 cannot_write\nn3 cannot_write", 'all are full');
sleep(10);    # twice the first pause between two switchovers
my @elections = map { slurp_file($_, $log_start{$_}) =~ /is now leader/g } keys %log_start;
cmp_ok(scalar(@elections), '<=', 1, 'the role does not move back and forth');
unlink(@ballast);
reported('problem', '', 'all is cured');
$cluster->switch_over($n2);

# ---- a tablespace has free space, but no file can be created there
my $disk = tempdir(CLEANUP => 1) . '/small';
SmallDisk::mount($disk, 20, 'nr_inodes=50');
$n2->sql("CREATE TABLESPACE small LOCATION '$disk'");
$ballot = $n2->status('ballot');
my $files = 0;
$files++ while open(my $file, '>', "$disk/file$files");    ## no critic (ProhibitUnusedVariables)
is($n2->sqlstate('CREATE TABLE t (id int) TABLESPACE small'), '53100', 'a client fails');
reported('problem, cannot_serve', 'n2 cannot_write f', 'a trial write confirms it');
sleep(4);    # twice the time after which a leader would switch over
is($n2->status('ballot'), $ballot, 'the leader stays, because other databases can go on');
unlink(glob("$disk/file*"));
reported('problem', '', 'all is cured');

# ---- only learners are left
$cluster->switch_over($n1);
$n1->sql("SELECT quorum.demote_node('$_')") foreach 'n2', 'n3';
shows($n1, 'SELECT failover_problem FROM quorum.status',
	'node "n2" is a learner and has to be promoted, node "n3" is a learner and has to be promoted',
	'failover_problem says that only learners could take over');

done_testing();
