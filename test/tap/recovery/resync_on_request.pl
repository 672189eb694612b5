# Tier: extra
# quorum.resync() replaces the tables of a running replica with a donor's while clients write, and the
# node can be relied on afterwards.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my $leader = $cluster->wait_for_leader;
my ($other, $replica) = $cluster->followers;
QuorumCluster::wait_until('a donor', sub { $replica->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
like($replica->query('SELECT quorum.resync()')->{stderr}, qr/55000: .*there is nothing to copy/,
	'a resync says so if nothing has ever been replicated')
  unless $cluster->is_whole_server;

$leader->sql(q{CREATE TABLE t (id bigserial PRIMARY KEY, v text)});
$leader->replicate('t');
$leader->sql(q{INSERT INTO t (v) VALUES ('a sound row')});
$leader->sql(sprintf(q{SELECT quorum.alter_node('%s', '%s connect_timeout=9')}, $other->name, $other->peer_conninfo));
$cluster->wait_applied;
QuorumCluster::wait_until('a donor', sub { $replica->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
is($replica->query('SELECT quorum.resync()', timeout => 120)->{stderr}, '',
	'a resync works when the last entry has changed no table');

if ($cluster->is_whole_server)
{
	$leader->sql('CREATE DATABASE fresh', timeout => 120);
	is($replica->query('SELECT quorum.resync()', timeout => 120)->{stderr}, '', 'and just after a CREATE DATABASE');
	$leader->sql('DROP DATABASE fresh', timeout => 120);
}

is($leader->query('SELECT quorum.resync()')->{sqlstate}, '55000', 'the leader is not resynchronized');
is($replica->query('SET ROLE quorum_peer; SELECT quorum.resync()')->{sqlstate}, '42501', 'it takes quorum_admin');
is($replica->query("SELECT quorum.resync('$_')")->{sqlstate}, '22023', "$_ is no donor") foreach 'nobody', $replica->name;

$other->stop;
QuorumCluster::wait_until('the donor to be missed', sub {
	$replica->sql(q{SELECT count(*) FROM quorum.nodes WHERE trouble = 'unreachable'}) == 1 });
my $refused = $replica->query(sprintf(q{SELECT quorum.resync('%s')}, $other->name));
like($refused->{stderr}, qr/55000: could not resynchronize this node: no healthy donor/, 'a donor that is down is an error');
$other->start;
QuorumCluster::wait_until('writes', sub { $cluster->writer($replica)->query(q{INSERT INTO t (v) VALUES ('after a refusal')})->{ok} });

$replica->damage_table('t', { 'a sound row' => 'a wrong row' });
$replica->start;
$cluster->wait_applied;
is($replica->sql('SELECT v FROM t ORDER BY id LIMIT 1'), 'a wrong row', 'a row is damaged on the replica');
QuorumCluster::wait_until('all nodes to be healthy', sub {
	$replica->sql('SELECT count(*) FROM quorum.nodes WHERE trouble IS NULL AND role IS NOT NULL') == 3 });

# Clients write on every node that may, the one that is resynchronized included.  Each notes what it committed.
my $script = "$PostgreSQL::Test::Utils::tmp_check/resync_writer.$$.sql";
append_to_file($script, "INSERT INTO t (v) VALUES ('w') RETURNING id;\nSELECT FROM pg_sleep(0.01);\n" x 20_000);
my @writers = map {
	my $writer = { output => '' };
	$writer->{run} = IPC::Run::start([ 'psql', '-XAtq', '-f', $script, $_->load_connstr('postgres') ],
		'<', '/dev/null', '>', \$writer->{output}, '2>', '/dev/null');
	$writer
} $cluster->is_whole_server ? $leader : $cluster->nodes;

sub wait_for_more_commits
{
	my $goal = $leader->status('chosen_index') + 30;
	QuorumCluster::wait_until('commits', sub { $_->{run}->pump_nb foreach @writers; $leader->status('chosen_index') > $goal });
	return;
}

my $consensus_pid = $replica->worker_pid('consensus');
foreach my $donor ($other, $leader, undef)
{
	wait_for_more_commits();
	$replica->sql('SET ROLE quorum_operator; SELECT quorum.resync(' . ($donor ? "'" . $donor->name . "'" : '') . ')',
		timeout => 120);
	is($replica->sql('SELECT phase, donor_name FROM quorum.snapshot_progress'), 'done|' . ($donor // $other)->name,
		$donor ? 'the named donor is used' : 'by default the leader is spared');
}
is($replica->worker_pid('consensus'), $consensus_pid, 'the node has kept voting throughout');
is($replica->sql('SELECT v FROM t ORDER BY id LIMIT 1'), 'a sound row', 'the damaged row is right again');
wait_for_more_commits();
$replica->kill9(all => 1);
$replica->start;
$cluster->kill_load(map { $_->{run} } @writers);

$cluster->assert_same_digest('t', 'after a crash the node has the same rows as the others');
my %stored = map { $_ => 1 } split(/\n/, $replica->sql('SELECT id FROM t'));
my @acknowledged = map { $_->{output} =~ /^(\d+)\n/mg } @writers;
cmp_ok(scalar(@acknowledged), '>', 50, 'clients have committed');
is(join(' ', grep { !$stored{$_} } @acknowledged), '', 'no acknowledged row is lost');

$leader->sql(sprintf(q{SELECT quorum.transfer_leadership('%s')}, $replica->name));
is($cluster->wait_for_leader->name, $replica->name, 'the node can take over');

done_testing();
