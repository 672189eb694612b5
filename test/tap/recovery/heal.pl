# P22: a node that was away for longer than the log is kept asks for a clone, and "quorumctl heal" brings it back.
# test/tap/operations/quorumctl_heal.pl has the refusals, the interruptions and the other causes.
use strict;
use warnings;
use lib 'test/lib';
use Filler;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'server', conf => <<'CONF');
fsync = off
quorum.check_interval = 0
quorum.election_timeout = 3s
quorum.log_keep_size = 16MB
quorum.log_retention_size = 32MB
quorum.resync_by_clone = on
CONF
my $writer = $cluster->wait_for_leader;
my ($away, $other) = $cluster->followers;

sub heal
{
	my @options = @_;
	my @command = ('quorumctl/quorumctl', 'heal', '-D', $away->data_dir, '--log', $away->logfile, @options);
	my $output;
	my $has_succeeded = IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output);
	$away->_update_pid(-1);
	return $has_succeeded ? $output : "failed: $output";
}

$writer->sql('GRANT quorum_admin TO quorum_link; CREATE TABLE events (n int); CREATE TABLE ballast (v text)');
$cluster->wait_applied;
is(heal(), '', 'heal has nothing to do on a healthy node');
$writer->sql(q{CREATE TABLE job_runs (id int); SELECT quorum.keep_rows_local('job_runs')});
$away->sql(q{SELECT pg_create_physical_replication_slot('backups')});
my $left_at = $cluster->wait_applied;
like(heal('--dry-run'), qr/\AThis node needs no clone.*slot "backups".*^would clone/ms,
	'a dry run judges it, and accepts a physical slot and an empty table with local rows');
$away->stop;

# The latest 4096 entries also stay in memory.
my $script = "$PostgreSQL::Test::Utils::tmp_check/events.$$.sql";
append_to_file($script, "INSERT INTO events VALUES (1);\n");
system_or_bail('pgbench', '-n', '-c', 16, '-t', 320, '-f', $script, $writer->connstr('postgres'));
QuorumCluster::wait_until('the log to be compacted', sub {
	$writer->sql('INSERT INTO ballast SELECT ' . Filler::uncompressed(q{repeat('x', 100000)})
		  . ' FROM generate_series(1, 40); TRUNCATE ballast');
	return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $left_at + 1 } $writer, $other;
}, 120);

my $identifier = 'SELECT system_identifier FROM pg_control_system()';
$away->start;
my $old_identifier = $away->sql($identifier);
QuorumCluster::wait_until('the node to ask for a clone',
	sub { ($away->status('resync_status') // '') eq 'waiting for a clone' });
is($away->sql('SELECT * FROM quorum.clone_request()'), 't|f', 'programs learn of the request without its words');
QuorumCluster::wait_until('the leader to hear of that', sub {
	$writer->sql(q{SELECT node_name FROM quorum.problems WHERE problem = 'needs_clone'}) eq $away->name });

# A file that the server cannot read makes its base backups fail.
my $unreadable = $other->data_dir . '/unreadable';
append_to_file($unreadable, '');
chmod(0, $unreadable) or die "$unreadable: $!\n";
my ($first, $second) = map { $_->name } $other, $writer;
like(heal(), qr/\A(?!failed).*^clone $first .*^clone $second .*^remove the old node.* is a voter\.$/ms,
	'heal tries the second donor, and removes the member only when it has a clone');
unlink($unreadable);
isnt($away->sql($identifier), $old_identifier, 'it has new files');
$cluster->wait_applied;
is($away->sql('SELECT count(*) FROM events'), 16 * 320, 'and the rows that it had missed');
is_deeply([ glob($away->data_dir . '/{quorumctl.,pgsql_tmp_heal}*') ], [], 'the old data and the plan are gone');

done_testing();
