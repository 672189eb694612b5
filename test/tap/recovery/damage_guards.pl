# Tier: extra
# A node whose files or tables were damaged stops and says why, instead of going on with wrong data.
# "make coverage" lists the errors that no test reaches.
use strict;
use warnings;
use lib 'test/lib';
use Guards;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "quorum.election_timeout = 10s\nquorum.check_interval = 0\n");
my $leader = $cluster->wait_for_leader;
my ($node) = $cluster->followers;
$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); SELECT quorum.replicate('t'); INSERT INTO t VALUES (1, 'one')});
$cluster->wait_applied;

sub path_on { my ($owner, $name) = @_; return $owner->data_dir . "/pg_quorum/pgsql_tmp_journal/$name"; }

# In place, because a running node has the file open.
sub overwrite
{
	my ($path, $offset, $bytes) = @_;
	open(my $file, '+<:raw', $path) or die "$path: $!";
	seek($file, $offset, 0);
	print $file $bytes;
	close($file) or die "$path: $!";
	return;
}

sub replace
{
	my ($path, $bytes) = @_;
	truncate($path, 0) or die "$path: $!";
	return overwrite($path, 0, $bytes);
}

sub reports
{
	my ($pattern, $name) = @_;
	my $error;
	QuorumCluster::wait_until("last_error to match $pattern",
		sub { ($error = $node->status(q{coalesce(last_error, '')}) // '') =~ $pattern }, 60, sub { $error });
	return like($error, $pattern, $name);
}

# ---- the log is damaged while the node runs

my $segment = 'segment_0000000000000001';
my $index = $node->sql('SELECT max(log_index) FROM quorum.log');
foreach my $case (
	[ 'a changed address in the journal', $segment, rindex(slurp_file(path_on($node, $segment)), 'host='), qr/value in the journal/ ],
	[ 'a changed entry in the index of the log', 'chosen_index_0000000000000001', 10, qr/of the chosen log cannot be read/ ])
{
	my ($name, $file, $offset, $message) = @$case;
	my $path = path_on($node, $file);
	my $byte = substr(slurp_file($path), $offset, 1);
	overwrite($path, $offset, chr(ord($byte) ^ 1));
	Guards::check($node, [ $name, "SELECT * FROM quorum.log_entries(1, $index)", 'XX001', $message ]);
	overwrite($path, $offset, $byte);
}

append_to_file(path_on($node, 'log_state'), 'x' x 200);
Guards::check($node, [ 'a damaged log snapshot', "SELECT quorum.log_state($index)", 'XX001', qr/log_state" cannot be read/ ]);
unlink(path_on($node, 'log_state')) or die "log_state: $!";

# ---- files are damaged while it is down

foreach my $case (
	[ 'a changed node name', 'identity', sub { s/^node_name = n/node_name = m/mr }, qr/identity file .* checksum is wrong/s ],
	[ 'a truncated identity', 'identity', sub { substr($_, 0, -5) }, qr/identity file .* ends too early/s ],
	[ 'a name that is too long', 'identity', sub { s/^node_name = \K/'x' x 100/emr }, qr/identity file .* is too long/s ],
	[ "another node's journal", $segment, sub { slurp_file(path_on($leader, $segment)) }, qr/another cluster or node/ ])
{
	my ($name, $file, $damage, $message) = @$case;
	my $path = path_on($node, $file);
	$node->stop('fast');
	my $intact = slurp_file($path);
	replace($path, map { $damage->() } $intact);
	$node->start;
	reports($message, "reported: $name");
	is($node->sqlstate(q{INSERT INTO t VALUES (0, 'lost')}), '25006', 'the node takes no write');
	is($node->sqlstate('SELECT quorum.force_new_cluster(true)'), '55000', 'and begins no new cluster');
	$node->stop('fast');
	replace($path, $intact);
	$node->start;
}
$cluster->wait_applied;

# ---- a copy that is known to be wrong

my $OVERRIDE = 'SET quorum.read_consistency = local; SET allow_system_table_mods = on;';
my $table_id = $node->sql(q{SELECT table_id FROM quorum.replicated_table WHERE relation = 't'::regclass});
my $copy = q{BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY; CALL quorum.send_tables(2, '} . Guards::cluster_id($leader) . q{')};
$node->sql("$OVERRIDE INSERT INTO quorum.table_health (table_id, quarantined_index) VALUES ($table_id, $index)");
Guards::check($node,
	[ 'a quarantined table for a resync', "$OVERRIDE $copy", '55000', qr/known to differ/ ],
	[ 'a quarantined table for a repair', "$OVERRIDE SELECT quorum.bucket_sums($table_id, 1)", '55000', qr/quarantined on this node/ ]);
$node->sql("$OVERRIDE DELETE FROM quorum.table_health");
$node->restart;

# ---- the log does not fit the node's tables

sub edit_list
{
	my ($change) = @_;
	return $node->sql("$OVERRIDE UPDATE quorum.replicated_table SET $change WHERE relation = 't'::regclass; SELECT pg_reload_conf()");
}

foreach my $case (
	[ q{INSERT INTO t VALUES (2, 'two')}, 'table_id = ~table_id', 'table_id = ~table_id', qr/changes unknown table/ ],
	[ q{INSERT INTO t VALUES (3, 'three')}, q{state = 'c'}, q{state = 'a'}, qr/in state "c" here/ ],
	[ 'TRUNCATE t', 'table_id = ~table_id', 'table_id = ~table_id', qr/truncates unknown table/ ])
{
	my ($statement, $damage, $repair, $message) = @$case;
	edit_list($damage);
	$leader->sql($statement);
	reports($message, "not skipped: $statement after $damage");
	edit_list($repair);
	$cluster->assert_same_digest('t', 'the node resumes after the repair');
}

# The infomask and the values of a row.  With HEAP_XMIN_INVALID for HEAP_XMIN_COMMITTED, it is invisible.
my ($visible, $invisible) = map { pack('v C C V C a*', $_, 24, 0, 1, 15, 'needle') } 0x0902, 0x0a02;
$leader->sql(q{INSERT INTO t VALUES (1, 'needle')});
$cluster->wait_applied;
$node->sql('CHECKPOINT; SELECT count(*) FROM t');    # sets the hint bit
$node->damage_table('t', { $visible => $invisible });
$node->start;
$leader->sql(q{UPDATE t SET v = 'changed'});
reports(qr/row that the log changes is missing/, 'an update of a missing row is not skipped');
Guards::check($node,
	[ 'a stopped node as a donor', "$OVERRIDE $copy", '55000', qr/cannot be a donor/ ],
	[ 'a stopped node as a new cluster', 'SELECT quorum.force_new_cluster(true)', '55000', qr/could not lead a new cluster/ ]);

done_testing();
