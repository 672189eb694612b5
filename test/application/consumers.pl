# The common consumers of cluster slots miss no change, side by side on one cluster of clones that release
# 1.5's quorumctl has made: through the rolling upgrade, in which they move between nodes of both releases,
# and then through failovers (FAILOVERS=n) and crashes of their own.  test/run/check-consumers builds them.
#
# Each row has a key such as <17,2>.  A consumer appends the keys that it receives to a file, in batches,
# and confirms a batch after that.  It exits when it loses its node, and is started again.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use Machine;
use Manual;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SteadyWrites;
use Test::More;

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;
my $released = OlderBuild->released('1.5');
my $directory = PostgreSQL::Test::Utils::tempdir;
my $page = Manual->new('docs/LOGICAL-REPLICATION.md', 'debezium');
my @nodes = my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);

# ---- a cluster of release 1.5

my $old_programs = $released->installation . ":$ENV{PATH}";
append_to_file($Machine::password_file, "secret\n");
{
	local $ENV{PATH} = $old_programs;
	local $Machine::tool = $released->quorumctl;
	$n1->create_server;
	append_to_file("$n1->{data}/pg_hba.conf", "host app feed,shop 127.0.0.1/32 trust\n");
	append_to_file("$n1->{data}/postgresql.conf", <<'CONF');
wal_level = logical
quorum.cluster_slots = on
quorum.slot_sync_interval = 3s
max_replication_slots = 20
max_wal_senders = 40
fsync = off
CONF
	$n1->sql(q{ALTER SYSTEM SET output_plugin_libraries = pgoutput, wal2json})
	  if $n1->sql(q{SELECT current_setting('output_plugin_libraries', true) IS NOT NULL}) eq 't';
	$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--peers', $n2->address . ',' . $n3->address, '--tls', $Machine::tls, '--restart' ],
		0, qr/./, "release 1.5's quorumctl creates a cluster");
	$_->ctl_is([ $_->join_through($n1), '--bindir', $released->installation ], 0, qr/clone/, 'and clones ' . $_->name)
	  foreach $n2, $n3;
}

# An error gives an empty text.
sub ask { my ($node, $sql) = @_; return $node->run($node->psql($sql))->{out} =~ s/\n\z//r; }

sub wait_for
{
	my ($node, $sql, $expected) = @_;
	return QuorumCluster::wait_until("\"$expected\" from $sql on " . $node->name,
		sub { supervise(); ask($node, $sql) eq $expected }, $TIMEOUT, sub { ask($node, 'TABLE quorum.slots') });
}

my $VERSIONS = q{SELECT log_format, extversion FROM quorum.status, pg_extension WHERE extname = 'pg_quorum'};
is(join(' ', map { $_->sql($VERSIONS) } @nodes), '7|1.5 7|1.5 7|1.5', 'all nodes run release 1.5');

# Some transactions are long, and some have a row that is longer than the range of an entry.
my $TABLE = 'CREATE TABLE event (key text PRIMARY KEY, payload text); ALTER TABLE event ALTER payload SET STORAGE EXTERNAL';
$n1->sql("$TABLE; CREATE ROLE shop LOGIN;" . $page->block(qr/CREATE PUBLICATION/) . q{
	CREATE FUNCTION emit(id bigint) RETURNS void LANGUAGE sql SECURITY DEFINER AS $$
		INSERT INTO event SELECT format('<%s,%s>', id, line), repeat('x', CASE WHEN id % 29 = line THEN 150000 ELSE 10 END)
		FROM generate_series(1, CASE WHEN id % 50 = 0 THEN 200 ELSE 3 END) AS line
	$$});

# ---- the consumers

sub conninfo
{
	my ($name, @hosts) = @_;
	return sprintf('host=%s port=%s dbname=app user=feed sslmode=disable connect_timeout=10 application_name=%s',
		join(',', map { $_->host } @hosts), join(',', map { $_->port } @hosts), $name);
}

my %consumers;

sub add_consumer
{
	my ($slot, $plugin, @command) = @_;
	$n1->sql("SELECT pg_create_logical_replication_slot('$slot', '$plugin')");
	append_to_file("$directory/$slot", '');
	$consumers{$slot} = { slot => $slot, command => \@command, offset => 0, keys => {},
		log => "$PostgreSQL::Test::Utils::log_path/consumer_$slot.log" };
	return;
}

my $build = "$ENV{TESTDIR}/build";
my @java = ('java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-cp', "$build/consumers:$build/debezium:$build/debezium/*");
my @ports = map { $_->port } @nodes;
my $settings = $page->block(qr/^driver\.port/m) =~ s/5432/shift @ports/ger =~ s/10\.0\.0\.\d/127.0.0.1/gr;
append_to_file("$directory/settings", $settings . <<"SETTINGS");
name=test
topic.prefix=shop
snapshot.mode=no_data
offset.storage=org.apache.kafka.connect.storage.FileOffsetBackingStore
offset.storage.file.filename=$directory/offsets
offset.flush.interval.ms=0
max.batch.size=50
SETTINGS
add_consumer('debezium', 'pgoutput', @java, 'ChangeFeed', "$directory/settings", "$directory/debezium", "$directory/crash");
add_consumer('jdbc', 'pgoutput', @java, 'JdbcConsumer',
	'jdbc:postgresql://' . join(',', map { $_->address } @nodes) . '/app?user=feed&sslmode=disable', 'jdbc', "$directory/jdbc");

my %WAL2JSON = (
	wal2json_1 => ['data_start'],
	wal2json_1_nextlsn => [ 'nextlsn', 'include-lsn=on' ],
	wal2json_2 => [ 'data_start', 'format-version=2' ],
	wal2json_2_changes_only => [ 'data_start', 'format-version=2', 'include-transaction=off' ]);
add_consumer($_, 'wal2json', '/usr/bin/python3', "$FindBin::Bin/consumers/wal2json_consumer.py", conninfo($_, @nodes), $_,
	"$directory/$_", @{ $WAL2JSON{$_} })
  foreach sort keys %WAL2JSON;
add_consumer($_, 'pgoutput', "$build/consumers/go_consumer", conninfo($_, $n3, $n1, $n2), $_, "$directory/$_")
  foreach 'go', 'go_paused';

my $subscriber = QuorumNode->new('subscriber');
$subscriber->init(template => 'plain');
$subscriber->append_conf('postgresql.conf', "wal_retrieve_retry_interval = 500ms\nwal_receiver_status_interval = 1s\nfsync = off");
$subscriber->start;
$subscriber->sql($TABLE);
$subscriber->sql("CREATE SUBSCRIPTION subscriber CONNECTION '" . conninfo('subscriber', @nodes)
	  . "' PUBLICATION everything WITH (copy_data = off)", timeout => $TIMEOUT);

sub running { return grep { $_->{process} } @consumers{ sort keys %consumers }; }

sub start_consumer
{
	my ($consumer) = @_;
	$consumer->{process} = IPC::Run::start($consumer->{command}, '<', '/dev/null', '>>', $consumer->{log}, '2>&1');
	$consumer->{started_at} = time();
	return;
}

# Does what a service manager would, and reads what the consumers have stored.
sub supervise
{
	foreach my $consumer (running())
	{
		$consumer->{process}->reap_nb;
		if (!$consumer->{process}->pumpable && time() > $consumer->{started_at})
		{
			delete($consumer->{process})->finish;
			start_consumer($consumer) unless $consumer->{stays_down};
		}
		my ($lines) = slurp_file("$directory/$consumer->{slot}", $consumer->{offset}) =~ /\A(.*\n)/s or next;
		$consumer->{offset} += length $lines;
		$consumer->{keys}{$_}++ foreach $lines =~ /<\d+,\d+>/g;
	}
	return;
}

sub kill_consumer
{
	my ($consumer) = @_;
	my $process = delete $consumer->{process} or return;
	$process->signal('KILL');
	$process->finish;
	return;
}

END { local $?; kill_consumer($_) foreach running(); }

sub crash
{
	my (@slots) = @_;
	kill_consumer($_) foreach @consumers{@slots};
	$subscriber->stop('immediate');
	$subscriber->start;
	start_consumer($_) foreach @consumers{@slots};
	return;
}

my $writes;

# Until all have a transaction that begins from now on.
sub progress
{
	my ($when) = @_;
	$writes->wait_for_more;
	my $key = '<' . ($writes->acknowledged)[-1]{id} . ',3>';
	my $late = sub { grep { !$_->{keys}{$key} } running() };
	QuorumCluster::wait_until("the consumers to have $key $when",
		sub { supervise(); !$late->() && $subscriber->sql("SELECT count(*) FROM event WHERE key = '$key'") },
		$TIMEOUT, sub { join("\n", map { "$_->{slot}: " . substr(slurp_file($_->{log}), -1000) } $late->()) });
	return pass("changes arrive $when");
}

# ---- faults of nodes

# With this release.  IPC::Run remembers where it has found pg_ctl, so the path has to be given.
sub start_node
{
	my ($node) = @_;
	$node->run_or_die(`pg_config --bindir` =~ s{\n}{/pg_ctl}r, qw(-s -w -t 180 start -D), $node->{data}, '-l', $node->{log});
	wait_for($node, 'SELECT quorum.is_ready()', 't');
	return;
}

sub failover
{
	my ($node) = @_;
	my $name = $node->name;
	QuorumCluster::wait_until("$name to lead", sub {
		ask($node, "SELECT quorum.transfer_leadership('$name')");
		return ask($node, 'SELECT quorum.is_writer()') eq 't';
	}, $TIMEOUT);
	$writes->wait_for_more;
	$node->kill9;
	progress("after the loss of $name");
	start_node($node);
	return;
}

sub upgrade
{
	my ($node) = @_;
	$node->run_or_die(qw(pg_ctl -s -w -t 180 -m fast stop -D), $node->{data});
	progress('while ' . $node->name . ' is upgraded');
	start_node($node);
	$node->sql('SHOW quorum.newest_log_format') > 7 or die $node->name . " still runs release 1.5\n";
	return;
}

sub serves { my ($node, $slot) = @_; return wait_for($node, "SELECT active FROM pg_replication_slots WHERE slot_name = '$slot'", 't'); }

# ---- the upgrade

wait_for($n1, q{SELECT count(*) FROM quorum.slots WHERE kind = 'cluster' AND can_serve}, 3 * (keys(%consumers) + 1));
start_consumer($_) foreach values %consumers;
$writes = SteadyWrites->start(nodes => \@nodes, statement => 'SELECT emit({id})', pause => 0.1);
progress('in release 1.5');

$consumers{go}{stays_down} = 1;
kill_consumer($consumers{go_paused});

upgrade($n1);
crash(grep { !/^go/ } sort keys %consumers);
progress('on a node of this release');
failover($n1);
serves($n2, 'wal2json_2');
upgrade($n2);
upgrade($n3);
wait_for($_, 'SELECT log_format FROM quorum.status', 8) foreach @nodes;
$_->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT') foreach @nodes;
is(join(' ', map { $_->sql($VERSIONS) } @nodes), '8|1.6 8|1.6 8|1.6', 'all nodes are upgraded');

# One Go consumer has the whole upgrade to catch up on, and crashes each time that it has stored a batch.
delete $consumers{go}{stays_down};
start_consumer($consumers{go}) unless $consumers{go}{process};
foreach my $round (1 .. 5)
{
	my $size = -s "$directory/go_paused";
	start_consumer($consumers{go_paused});
	QuorumCluster::wait_until('a batch', sub { supervise(); -s "$directory/go_paused" > $size }, $TIMEOUT);
	kill_consumer($consumers{go_paused});
}
start_consumer($consumers{go_paused});
progress('after the upgrade');

# ---- failovers, and crashes of all consumers

foreach my $round (1 .. $ENV{FAILOVERS} // 4)
{
	crash(keys %consumers);
	progress('after crashes of the consumers');
	failover($round % 2 ? $n1 : $n3);
}

# ---- a cut-over as the manual describes it, and the result

$writes->stop;
wait_for($_, q{SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop'}, 0) foreach @nodes;
QuorumCluster::wait_until('the last write', sub {
	grep { $_->run($_->psql(q{INSERT INTO event VALUES ('<0,0>') ON CONFLICT DO NOTHING}))->{status} == 0 } @nodes;
}, $TIMEOUT);
my $position = $n2->sql('SELECT quorum.current_position()');
wait_for($n2, "SELECT slot_name FROM pg_replication_slots WHERE confirmed_flush_lsn < '$position' AND slot_name <> 'pg_quorum_anchor'
	UNION ALL SELECT 'none else'", 'none else');
supervise();

my %rows = map { $_ => 1 } split(/\n/, $n2->sql('SELECT key FROM event'));
is(join(' ', grep { !$rows{"<$_->{id},3>"} } $writes->acknowledged), '', 'the cluster has all acknowledged writes');
$consumers{subscriber} = { keys => { map { $_ => 1 } split(/\n/, $subscriber->sql('SELECT key FROM event')) } };
foreach my $slot (sort keys %consumers)
{
	my $keys = $consumers{$slot}{keys};
	is(join(' ', (map { "-$_" } grep { !$keys->{$_} } sort keys %rows), map { "+$_" } grep { !$rows{$_} } sort keys %$keys),
		'', "$slot has exactly the " . keys(%rows) . ' rows');
	note(scalar(grep { $_ > 1 } values %$keys) . ' of them came again');
}
unlike(slurp_file($subscriber->logfile), qr/duplicate key/, 'the subscriber has received none twice');
is(scalar(keys %{ { map { $_->sql('SELECT md5(string_agg(e::text, NULL ORDER BY key)) FROM event AS e') => 1 } @nodes } }), 1,
	'the nodes are equal');
$subscriber->stop('immediate');

done_testing();
