# Debezium, with the settings of docs/LOGICAL-REPLICATION.md, misses nothing: it takes its initial
# snapshot under load, and streams through migrations, 20 failovers and switchovers (FAILOVERS=n), a rolling
# restart, the replacement of a node, and crashes of its own within a transaction.  Triggers record each
# change in the table "history", with which its events are compared.  WRITES=any runs it in multi-primary
# mode.  test/run/check-debezium fetches the jars.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use ChangeLoad;
use ClusterSlots;
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;
my $jars = "$ENV{TESTDIR}/build/debezium";
my $directory = PostgreSQL::Test::Utils::tempdir;
my $log = "$PostgreSQL::Test::Utils::log_path/debezium_engine.log";
my $events = "$PostgreSQL::Test::Utils::log_path/debezium_events.log";
my $page = Manual->new('docs/LOGICAL-REPLICATION.md', 'debezium');

my $cluster = QuorumCluster->new(nodes => 3, conf => $ClusterSlots::conf . "quorum.election_timeout = '2s'\n");
my $load = ChangeLoad->new($cluster, writes => $ENV{WRITES} // 'leader');

# No two changes are alike.  They have the format of ChangeFeed's lines.
$load->write(q{
	BEGIN;
	CREATE TABLE bulk (round int, line int, PRIMARY KEY (round, line));
	ALTER TABLE item REPLICA IDENTITY FULL;
	CREATE TABLE history (change text NOT NULL);
	CREATE FUNCTION record_change() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		INSERT INTO history VALUES (format('%s %s %s', TG_TABLE_NAME, translate(left(TG_OP, 1), 'IUD', 'cud'),
			coalesce(NEW::text, OLD::text)));
		RETURN NULL;
	END $$;}
	  . join('', map { "CREATE TRIGGER record AFTER INSERT OR UPDATE OR DELETE ON $_ FOR EACH ROW EXECUTE FUNCTION record_change();" }
		  @ChangeLoad::TABLES, 'bulk')
	  . $page->block(qr/CREATE PUBLICATION/) . 'COMMIT');
$cluster->wait_applied;
wait_for_servers($cluster->wait_for_leader, 'pg_quorum_anchor', $cluster->nodes);

# ---- the consumer

my @ports = map { $_->port } $cluster->nodes;
my $settings = $page->block(qr/^driver\.port/m);
$settings =~ s/5432/shift @ports/ge;
$settings =~ s/10\.0\.0\.\d/127.0.0.1/g;
$settings =~ s/=app$/=postgres/m;

# It stores its offset after each small batch, so mostly in the middle of a transaction.
append_to_file("$directory/settings", $settings . <<"SETTINGS");
name=test
topic.prefix=shop
skipped.operations=none
offset.storage=org.apache.kafka.connect.storage.FileOffsetBackingStore
offset.storage.file.filename=$directory/offsets
offset.flush.interval.ms=0
max.batch.size=50
poll.interval.ms=100
SETTINGS

my $engine;

sub start_engine
{
	$engine = IPC::Run::start(
		[ 'java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Dorg.slf4j.simpleLogger.showDateTime=true',
			'-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS', '-cp', "$jars:$jars/*",
			'ChangeFeed', "$directory/settings", $events, "$directory/crash" ],
		'<', '/dev/null', '>>', $log, '2>&1');
	return;
}

END { local $?; $engine->kill_kill if $engine; }

sub log_errors { return join("\n", grep { defined } (slurp_file($log) =~ /^(.* ERROR .*|Caused by.*)$/mg)[ -8 .. -1 ]); }

# Debezium gives up if it loses its node while it is starting, as it does with any server.  Then a
# service manager would start it again.
my $exits = 0;

# Returns whether the engine has crashed as it was asked to.
sub supervise
{
	$engine->reap_nb;
	return 0 if $engine->pumpable;
	$engine->finish;
	return 1 if ($engine->full_result >> 8) == 3;
	note("Debezium has exited:\n" . log_errors());
	die "Debezium keeps exiting\n" if ++$exits > 4;
	start_engine();
	return 0;
}

# ---- what it has delivered

my %KEY_COLUMNS = (account => 1, transfer => 1, journal => 1, item => 2, bulk => 2);
my %rows;           # table => key => row: the result of applying all events in order
my %streamed;       # change => how often it was delivered
my %in_snapshot;    # the changes that were in "history" at the snapshot
my $offset = 0;

sub apply_event
{
	my ($table, $operation, $values) = @_;
	if ($table eq 'history')
	{
		$in_snapshot{$values} = 1 if $operation eq 'r';
		return;
	}
	die "an event of the table $table\n" unless $KEY_COLUMNS{$table};
	return delete $rows{$table} if $operation eq 't';
	$streamed{"$table $operation ($values)"}++ if $operation ne 'r';
	my $key = join(',', (split(/,/, $values))[ 0 .. $KEY_COLUMNS{$table} - 1 ]);
	return delete $rows{$table}{$key} if $operation eq 'd';
	return $rows{$table}{$key} = "($values)";
}

sub read_events
{
	return unless -e $events;
	foreach my $line (slurp_file($events, $offset) =~ /^.*\n/mg)
	{
		$offset += length($line);
		apply_event("$1", "$2", "$3") if $line =~ /^(\w+) (\w) \((.*)\);$/;
	}
	return;
}

sub wait_for_row
{
	my ($table, $key) = @_;
	QuorumCluster::wait_until("Debezium to deliver $table $key",
		sub { supervise(); read_events(); return $rows{$table}{$key}; }, $TIMEOUT, \&log_errors);
	return;
}

sub wait_for_transfer { my ($id) = @_; return wait_for_row('transfer', $id); }

# ---- crashes of the consumer

my $round = 0;

sub crash_after_line
{
	my ($line, $action) = @_;
	append_to_file("$directory/crash.new", "bulk c ($round,$line);");
	rename("$directory/crash.new", "$directory/crash") or die "rename: $!";
	$action->();
	QuorumCluster::wait_until('Debezium to crash', \&supervise, $TIMEOUT, \&log_errors);
	unlink("$directory/crash");
	return;
}

# A new engine connects to the first host.  So after the second crash it resumes on the same node, a
# follower, which has applied the rows in batches.  After the third it has to resume on another node.
sub crash_within_transaction
{
	my ($first, $second) = $cluster->nodes;
	$round++;
	$load->make_leader($second);
	crash_after_line(200, sub { $load->write("INSERT INTO bulk SELECT $round, generate_series(1, 1000)") });
	crash_after_line($_, \&start_engine) foreach 500, 800;
	read_events();
	ok(!$rows{bulk}{"$round,1000"}, 'Debezium has crashed three times within a transaction');

	$first->stop('fast');
	start_engine();
	wait_for_row('bulk', "$round,1000");
	note('deliveries of its rows 1, 400, 700 and 1000: ' . join(' ', map { $streamed{"bulk c ($round,$_)"} // 0 } 1, 400, 700, 1000));
	$load->start_node($first);
	return;
}

# ---- the run

$load->start(writers => 2, pause => 0.2);
start_engine();
wait_for_transfer(($load->acknowledged)[-1]{id});

my @faults = ChangeLoad::all_faults($ENV{FAILOVERS} // 20);
foreach my $number (0 .. $#faults)
{
	$load->run([ $faults[$number] ], progress => \&wait_for_transfer);
	crash_within_transaction() if $number % 18 == 0;
}
wait_for_transfer($load->stop);

# Otherwise an idle database would retain WAL, and a new node could never serve the slot.
$load->write('CREATE TABLE nothing_to_send ()');
my $index = $cluster->wait_for_leader->sql('SELECT chosen_index FROM quorum.status');
ok(QuorumCluster::wait_until('the idle slot to advance', sub {
		supervise();
		return $cluster->wait_for_leader->sql(
			"SELECT bool_and(can_serve AND confirmed_index >= $index) FROM quorum.slots WHERE slot_name = 'debezium'") eq 't';
	}, $TIMEOUT, sub { $cluster->wait_for_leader->sql('TABLE quorum.slots') }),
	'the slot advances without changes, and every node can serve it');

# ---- the result

sub none { my ($name, @found) = @_; return is(scalar(@found), 0, $name) || diag(join("\n", splice(@found, 0, 10))); }

my $leader = $cluster->wait_for_leader;
$load->assert_no_write_lost;

my @history = split(/\n/, $leader->sql('TABLE history'));
my %expected = map { $_ => 1 } grep { !$in_snapshot{$_} } @history;
cmp_ok(scalar(keys %in_snapshot), '>', 0, 'the initial snapshot was taken under load');
is(keys(%in_snapshot) + keys(%expected), scalar(@history), 'no two changes are alike');
none('each of the ' . keys(%expected) . ' changes after the snapshot was delivered', grep { !$streamed{$_} } keys %expected);

# An election can interrupt the snapshot.  The next one is then newer than the slot.
my $attempts = () = slurp_file($log) =~ /Snapshot step 1 /g;
none('and no other', grep { !$expected{$_} && !($attempts > 1 && $in_snapshot{$_}) } keys %streamed);
note(scalar(grep { $_ > 1 } values %streamed) . " changes were delivered again, and Debezium has exited $exits times");

# This also depends on the rows of the snapshot, on TRUNCATE, and on the order of the events.
foreach my $table (sort keys %KEY_COLUMNS)
{
	my %count;
	$count{$_}++ foreach split(/\n/, $leader->sql("SELECT t::text FROM $table AS t"));
	$count{$_}-- foreach values %{ $rows{$table} };
	none("the events add up to the table $table", grep { $count{$_} } keys %count);
}
is(scalar(() = slurp_file($log) =~ /Snapshot ended with SnapshotResult \[status=COMPLETED/g), 1, 'there was only one snapshot');
$page->assert_all_used;

done_testing();
