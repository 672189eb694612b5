# Tier: check; also pg17, pg18
# What the consumer of a cluster slot sees: an exact snapshot, the same transactions at the same positions
# on every node, and an error instead of a gap wherever a node cannot continue.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 3, conf => <<'CONF');
wal_level = logical
quorum.cluster_slots = on
quorum.slot_sync_interval = 1s
quorum.election_timeout = 10s
logical_decoding_work_mem = 64kB
wal_writer_delay = 10ms
wal_sender_timeout = 0
fsync = off
CONF
my $n1 = $cluster->wait_for_leader;
my ($n2, $n3) = $cluster->followers;

my $readers = 0;

# Each has its own name, so that none is refused for the failure of another.
sub reader { my ($node, %options) = @_; return SlotReader->new($node, application_name => 'r' . ++$readers, %options); }

if (!ClusterSlots::are_supported())
{
	my $reader = reader($n1);
	$reader->create_slot('s', 'test_decoding');
	like($reader->error, qr/^0A000 .*not supported on PostgreSQL/, 'an untested version refuses cluster slots');
	ok($n1->query(q{SET quorum.local_slot = on; SELECT pg_create_logical_replication_slot('s', 'test_decoding')})->{ok},
		'but not local ones');
	done_testing();
	exit;
}

wait_for_anchors($cluster);
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$n1->sql('CREATE TABLE t (id serial PRIMARY KEY); CREATE PUBLICATION p FOR ALL TABLES');

sub wait_for_slot
{
	my ($slot, @nodes) = @_;
	foreach my $node (@nodes)
	{
		QuorumCluster::wait_until($node->name . " to have slot $slot", sub {
			$node->sql(qq{SELECT confirmed_flush_lsn >= '40000000/0' FROM pg_replication_slots WHERE slot_name = '$slot'}) eq 't';
		});
	}
	return;
}

# The reader has the error, if any.
sub start { my ($reader, @arguments) = @_; $reader->start(@arguments); return $reader; }

sub ids { return map { /^table public\.t: INSERT: id\[integer\]:(\d+)/ } map { @{ $_->{changes} } } @_; }
sub insert { return $n1->sql('INSERT INTO t (id) VALUES (DEFAULT) RETURNING id'); }
sub row { my ($id) = @_; return qr/public\.t: INSERT: id\[integer\]:$id\b/; }

sub read_from
{
	my ($node, $slot, $position, $last_id, %options) = @_;
	my $reader = start(reader($node), $slot, $position, %options);
	my @transactions = $reader->read_until(row($last_id));
	die $reader->error if $reader->error;
	$reader->close;
	return @transactions;
}

# ---- a new slot beside writers: its snapshot and the stream of another node fit together
my $script = $n1->basedir . '/insert.sql';
append_to_file($script, "INSERT INTO t (id) VALUES (DEFAULT), (DEFAULT);\n");
my $writers = IPC::Run::start([ 'pgbench', '-n', '-c', 4, '-R', 300, '-T', 600, '-f', $script, $n1->load_connstr('postgres') ],
	'<', '/dev/null', '>', '/dev/null', '2>&1');
QuorumCluster::wait_until('the writers', sub { $n1->sql('SELECT count(*) FROM t') > 0 });
my %slots = (on_writer => { node => $n1 }, on_replica => { node => $n2 });
foreach my $name (sort keys %slots)
{
	my $slot = $slots{$name};
	my $reader = reader($slot->{node});
	($slot->{position}, my $snapshot) = $reader->create_slot($name, 'test_decoding') or die $reader->error;
	$slot->{ids} = [ split(' ', $slot->{node}->sql(
		"BEGIN ISOLATION LEVEL REPEATABLE READ; SET TRANSACTION SNAPSHOT '$snapshot'; TABLE t")) ];
	$reader->close;
}
$cluster->kill_load($writers);
$n2->sql(q{SELECT pg_create_logical_replication_slot('for_pgoutput', 'pgoutput')});
my $last = insert();
wait_for_slot($_, $cluster->nodes) foreach 'for_pgoutput', keys %slots;
foreach my $name (sort keys %slots)
{
	my $slot = $slots{$name};
	is(join("\n", sort { $a <=> $b } @{ $slot->{ids} }, ids(read_from($n3, $name, undef, $last))),
		$n1->sql('SELECT id FROM t ORDER BY id'), "the snapshot of slot $name and the stream have each row once");
}

# ---- the writer's transactions at the same positions, also where many were applied together
my $position = (read_from($n1, 'on_writer', undef, $last))[-1]{end};
$n3->without_apply(sub { insert() foreach 1 .. 3; });
$n1->sql('INSERT INTO t SELECT FROM generate_series(1, 2000)');
$n1->sql('ALTER TABLE t ADD COLUMN v int');
$last = $n1->sql('INSERT INTO t (id) VALUES (DEFAULT) RETURNING id; SELECT quorum.last_commit_index()');
($last, my $index) = split(' ', $last);
my @expected = read_from($n1, 'on_writer', $position, $last, 'stream-changes' => 'on');
is(join(' ', map { scalar @{ $_->{changes} } } @expected), '1 1 1 2000 1', 'each transaction comes whole, and none is empty');
is($expected[-1]{end}, SlotReader::lsn_text(SlotReader::position_of_index($index)), 'a position is made from the log index');
is_deeply([ read_from($_, 'on_writer', $position, $last) ], \@expected, 'another node sends the same') foreach $n2, $n3;
is_deeply([ read_from($n3, 'on_writer', $expected[1]{end}, $last) ], [ @expected[ 2 .. 4 ] ],
	'a stream can start within a local transaction');

my $raw = start(reader($n2), 'for_pgoutput', $expected[0]{end}, proto_version => 1, publication_names => 'p');
my @messages = map { [ $raw->read_data ] } 1 .. 4;
$raw->close;
is(join('', map { substr($_->[1], 0, 1) } @messages), 'BRIC', 'pgoutput sends the next transaction');
my ($begin, undef, $change, $commit) = map { SlotReader::lsn_number($_->[0]) } @messages;
my ($commit_lsn, $end_lsn) = unpack('x2 Q> Q>', $messages[3][1]);
my @rising = (SlotReader::lsn_number($expected[0]{end}), $begin, $change, $commit_lsn, $commit);
is(scalar(grep { $rising[$_] <= $rising[ $_ - 1 ] } 1 .. 4), 0, 'BEGIN, the change and the commit LSN lie between two positions');
is(unpack('x Q>', $messages[0][1]), $commit_lsn, 'BEGIN announces the commit LSN');
is_deeply([ $commit, $end_lsn ], [ (SlotReader::lsn_number($expected[1]{end})) x 2 ], 'COMMIT has the position');

# Debezium resumes after the first change that has the LSN which it has stored.
sub change_lsns
{
	my ($node) = @_;
	my $reader = start(reader($node), 'on_writer', $expected[2]{end});
	my (undef, @lsns) = map { SlotReader::lsn_number(($reader->read_data)[0]) } 0 .. 2000;
	$reader->close;
	return @lsns;
}
my @lsns = map { [ change_lsns($_) ] } $n1, $n2, $n3;
is(scalar(grep { $lsns[1][$_] <= $lsns[1][ $_ - 1 ] } 1 .. 1999), 0, 'rows that were applied together have ascending LSNs');
is(scalar(keys %{ { map { $_ => 1 } map { @$_ } @lsns } }), 6000, 'different nodes have no LSN of a change in common');
is_deeply([ change_lsns($n2) ], $lsns[1], 'a node sends a change at the same LSN each time');

# The large transaction fills the socket, so the request for a keepalive arrives in its middle.
$raw = start(reader($n2), 'on_writer', $expected[1]{end});
QuorumCluster::wait_until('the socket to be full',
	sub { $n2->sql(q{SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'WalSenderWriteData'}) });
$raw->send('d', pack('a Q> Q> Q> Q> C', 'r', 0, 0, 0, 0, 1));
$raw->read_transaction;
$raw->read_data;
my %within;
while (my ($kind, $at, $data) = $raw->read_any)
{
	$within{ SlotReader::lsn_number($at) } = 1 if $kind eq 'k';
	last if $kind eq 'w' && $data =~ /^COMMIT/;
}
$raw->close;

# Entries without changes, such as a slot's record, may lie between the two transactions.
my ($before, $own) = map { SlotReader::lsn_number($_->{end}) } @expected[ 2, 3 ];
is(join(' ', map { $_ >= $before && $_ < $own ? 'before' : "$_ not in [$before, $own)" } keys %within), 'before',
	'a keepalive within a transaction has a position before it');
$position = $expected[-1]{end};

# ---- keepalives, and tables that are not replicated
my $reader = start(reader($n2), 'on_writer', $position);
$index = $n1->sql('CREATE TABLE nothing_to_send (); SELECT quorum.last_commit_index()');
my @keepalives;
while (my ($kind, $at) = $reader->read_any)
{
	push @keepalives, $kind eq 'k' ? SlotReader::lsn_number($at) : 0;
	last if $keepalives[-1] >= SlotReader::position_of_index($index);
}
is(scalar(grep { $_ < SlotReader::lsn_number($position) } @keepalives) . $reader->error, '0',
	'keepalives carry positions, up to an entry that has no changes');
$n2->sql('SET quorum.ddl = local; CREATE TABLE only_here (id int); INSERT INTO only_here VALUES (1), (2)');
$n2->sql(q{SET quorum.ddl = local; INSERT INTO only_here VALUES (3)});
$last = insert();
is_deeply([ map { scalar @{ $_->{changes} } } $reader->read_until(row($last)) ], [1], 'a local table is left out');
is_deeply($reader->{warnings}, ['cluster slot "on_writer" leaves out the changes of table "public.only_here"'],
	'with one warning');
$reader->send('c');
1 while () = $reader->next_message;
is($reader->query('IDENTIFY_SYSTEM') . $reader->error, '00000 I', 'the consumer can end the stream and go on');
$reader->close;

# ---- refusals
like($n1->query(q{SELECT pg_logical_slot_peek_changes('on_writer', NULL, NULL)})->{stderr},
	qr/0A000: cannot read cluster slot/, 'SQL functions do not read a cluster slot');

sub refusal
{
	my ($reader, @arguments) = @_;
	start($reader, @arguments);
	1 while !$reader->error && $reader->read_any;
	$reader->close;
	return $reader->error;
}
like(refusal(reader($n1), 'pg_quorum_anchor'), qr/^42939 cannot read/, 'the anchor cannot be read');
like(refusal(reader($n1), 'on_writer', undef, 'only-local' => 'on'), qr/^0A000 .*by their origin/, 'origins cannot be filtered');
like(refusal(reader($n1, options => '-c quorum.commit_timeout=100'), 'on_writer', '40200000/0'),
	qr/^55000 .*beyond the end of this node's log/, 'a position that the log has not reached is an error');
$reader = reader($n1);
$reader->query(q{SET dynamic_library_path = '$libdir'});
like(refusal($reader, 'on_writer'), qr/^55000 .*without pg_quorum's plugin wrapper/, 'so is a stream without the wrapper');

$n2->sql(q{ALTER SYSTEM SET synchronous_standby_names = 'standby'; SELECT pg_reload_conf()});
QuorumCluster::wait_until('the reload', sub { $n2->sql('SHOW synchronous_standby_names') eq 'standby' });
like(refusal(reader($n2, application_name => 'standby'), 'on_writer'), qr/^0A000 .*synchronous standby/,
	'the consumer cannot be a synchronous standby');
$n2->sql(q{ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf()});
if (QuorumCluster::server_version() >= 17)
{
	like($n1->query(q{SELECT pg_create_logical_replication_slot('f', 'pgoutput', failover => true)})->{stderr},
		qr/0A000: .*physical standbys/, 'nor can the slot be synchronized to one');
}

# ---- local slots beside cluster slots
$_->sql(q{SET quorum.local_slot = on; SELECT pg_create_logical_replication_slot('mine', 'test_decoding')}) foreach $n2, $n3;
insert();
$cluster->wait_applied;
is( $n2->sql(q{CHECKPOINT; SELECT string_agg(substring(data FROM '^[^:]*'), ',')
		FROM pg_logical_slot_get_changes('mine', NULL, NULL) WHERE data !~ '^(BEGIN|COMMIT)'}),
	'table public.t', 'quorum.local_slot creates a local slot, which shows no markers');
QuorumCluster::wait_until('a local slot to be refused because of its twin', sub {
	my $twin = reader($n3);
	$twin->start('mine');
	$twin->close;
	return $twin->error =~ /^55000 .*also exists on node "@{[ $n2->name ]}"/;
});
pass('a local slot is not streamed while another node has one of its name');

# ---- a slot that is created again, while another node still has its copy of the old one
create_slot($n1, 'again');
wait_for_servers($n1, 'again', $cluster->nodes);
insert();

# The worker is stopped where it holds no lock.
my $worker = $n2->worker_pid('slots');
$n2->stop_at_rest($worker);
$n1->sql(q{SELECT pg_drop_replication_slot('again')});
wait_for_servers($n1, 'again');
like(refusal(reader($n2), 'again'), qr/^42704 .*about to drop its copy/, 'the copy of a dropped slot is not streamed');
create_slot($n1, 'again');
my $first_new = insert();
is(peek($n2, 'again', $first_new), $first_new, 'a stream starts where the new slot does');
kill('CONT', $worker);

# ---- a resync: the node serves a consumer only after the copy
$position = (read_from($n1, 'on_writer', $position, $last))[-1]{end};
$cluster->wait_applied;
wait_for_result($n3, 'SELECT count(trouble) FROM quorum.nodes', 0);
$n3->sql('SELECT quorum.resync(); CHECKPOINT', timeout => 120);
like($n3->query(q{SELECT count(*) FROM pg_logical_slot_peek_changes('mine', NULL, NULL)})->{stderr},
	qr/55000: local replication slot "mine" cannot continue after a resync/, 'a resync ends a local slot');

# Creating a slot waits until the node has an anchor again.
$reader = reader($n3);
my ($after_copy) = $reader->create_slot('later', 'test_decoding', 'NOEXPORT_SNAPSHOT') or die $reader->error;
$reader->close;
$last = insert();
wait_for_slot('on_writer', $n3);
$reader = start(reader($n3, application_name => 'diverted'), 'on_writer', $position);
is_deeply([ $reader->read_data ], [], 'a consumer from before the resync gets nothing there');
like($reader->error, qr/^55000 this node cannot continue .*HINT: List all nodes/, 'but an error');
$reader->close;
like(SlotReader->try_new($n3, application_name => 'diverted')->error, qr/^57P03 .*just failed to serve/,
	'its next login is refused');
my $hosts = sprintf('host=%s,%s port=%d,%d dbname=postgres replication=database application_name=diverted',
	$n3->host, $n2->host, $n3->port, $n2->port);
my ($port) = run_command([ 'psql', '-XAt', '-c', 'SHOW port', $hosts ]);
is($port, $n2->port, 'so that libpq goes on to the next host');
is_deeply([ ids(read_from($n3, 'on_writer', $after_copy, $last)) ], [$last], 'the node serves a later position');

# ---- a shutdown does not wait for the consumer
$reader = start(reader($n3), 'on_writer', $after_copy);
$reader->read_until(row($last));
$reader->confirm($after_copy);
$n3->stop('fast');
is_deeply([ $reader->read_data ], [], 'a fast shutdown ends the stream');

# ---- a node without a quorum
$_->append_conf('postgresql.conf', 'quorum.election_timeout = 1s') foreach $n2, $n3;
$n2->restart;
$cluster->wait_for_leader;
QuorumCluster::wait_until('the node to serve', sub {
	$reader = reader($n2, application_name => 'patient');
	return $reader->start('on_writer', $after_copy);
});
$n1->stop('immediate');
1 while () = $reader->read_any;
like($reader->error, qr/^57P03 .*no quorum/, 'a node without a quorum ends the stream');
like(SlotReader->try_new($n2)->error, qr/^57P03 .*no quorum/, 'and refuses consumers at login');
$n3->start;
QuorumCluster::wait_until('a quorum', sub { ($reader = SlotReader->try_new($n2, application_name => 'patient'))->error !~ /no quorum/ });
is($reader->error, '', 'but only until it has a quorum again');

done_testing();
