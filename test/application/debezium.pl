# Debezium, with the settings of docs/CDC.md, misses nothing: it takes its initial snapshot under
# load, and streams through migrations, FAILOVERS failovers and switchovers, a rolling restart, the
# replacement of a node, and crashes of its own.  WRITES=any runs it in multi-primary mode.
# test/run/check-debezium fetches the jars.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use ChangeLoad;
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $jars = "$ENV{TESTDIR}/build/debezium";
my $directory = PostgreSQL::Test::Utils::tempdir;
my $log = "$PostgreSQL::Test::Utils::log_path/debezium_engine.log";
my $events = "$PostgreSQL::Test::Utils::log_path/debezium_events.log";
my $page = Manual->new('docs/CDC.md', 'debezium');

my $cluster = QuorumCluster->new(nodes => 3,
	conf => "wal_level = logical\nquorum.cluster_slots = on\nquorum.election_timeout = '2s'\nmax_worker_processes = 16");
my $load = ChangeLoad->new($cluster, writes => $ENV{WRITES} // 'leader');
$load->write($page->block(qr/CREATE PUBLICATION/));
$cluster->wait_applied;

# ---- the consumer

# Debezium appends database.port to the last host.
my @addresses = map { $_->{peer_address} . ':' . $_->port } $cluster->nodes;
my ($hosts, $last_port) = join(',', @addresses) =~ /^(.*):(\d+)$/;
my $settings = $page->block(qr/^driver\.hostname/m);
$settings =~ s/=n1,n2,n3$/=$hosts/m;
$settings =~ s/=n1$/=127.0.0.1/m;
$settings =~ s/=5432$/=$last_port/m;
$settings =~ s/=app$/=postgres/m;

# Small batches and frequent commits make it stop, and resume, in the middle of transactions.
append_to_file("$directory/settings", $settings . <<"SETTINGS");
name=test
topic.prefix=shop
skipped.operations=none
offset.storage=org.apache.kafka.connect.storage.FileOffsetBackingStore
offset.storage.file.filename=$directory/offsets
offset.flush.interval.ms=100
max.batch.size=100
poll.interval.ms=50
SETTINGS

my $engine;

sub start_engine
{
	$engine = IPC::Run::start(
		[ 'java', '-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC', '-Dorg.slf4j.simpleLogger.showDateTime=true', '-cp', "$jars:$jars/*",
			'ChangeFeed', "$directory/settings", $events ],
		'<', '/dev/null', '>>', $log, '2>&1');
	return;
}

sub kill_engine
{
	$engine->signal('KILL');
	$engine->finish;
	undef $engine;
	return;
}

END { local $?; kill_engine() if $engine; }

# ---- what it has delivered

my %KEYS = (account => ['id'], transfer => ['id'], journal => ['transfer_id'], item => [ 'transfer_id', 'line' ]);
my %rows;             # table => key => row: the result of applying all events in order
my %in_snapshot;      # ids of transfers
my %parts;            # id of a transfer => its inserts and updates that were streamed
my ($offset, $repeated) = (0, 0);

sub apply_event
{
	my ($table, $operation, @columns) = @_;
	my %row = map { split(/=/, $_, 2) } @columns;
	die "an event of the table $table\n" unless $KEYS{$table};
	return delete $rows{$table} if $operation eq 't';
	my $key = join('|', @row{ @{ $KEYS{$table} } });
	return delete $rows{$table}{$key} if $operation eq 'd';
	$repeated++ if $table eq 'transfer' && $rows{$table}{$key};
	$rows{$table}{$key} = \%row;

	my $transfer = $table eq 'transfer' ? $row{id} : $row{transfer_id} // $row{last_transfer};
	if ($operation eq 'r') { $in_snapshot{$transfer} = 1 if $table eq 'transfer'; }
	else { $parts{$transfer}{"$table $key"} = 1; }
	return;
}

sub read_events
{
	return unless -e $events;
	foreach my $line (slurp_file($events, $offset) =~ /^.*\n/mg)
	{
		$offset += length($line);
		apply_event(split(/ /, $1)) if $line =~ /^(.*) ;$/;
	}
	return;
}

sub log_errors { return join("\n", (grep { defined } (slurp_file($log) =~ /^(.* ERROR .*|Caused by.*)$/mg)[ -8 .. -1 ])); }

sub wait_for_transfer
{
	my ($id) = @_;
	QuorumCluster::wait_until(
		"Debezium to deliver transfer $id",
		sub {
			$engine->reap_nb;
			die "Debezium has given up:\n" . log_errors() . "\n" unless $engine->pumpable;
			read_events();
			return $rows{transfer}{$id};
		},
		300,
		\&log_errors);
	return;
}

# ---- the run

$load->start(pause => 0.2);
start_engine();
wait_for_transfer(($load->acknowledged)[-1]{id});

my $calls = 0;
$load->run(
	[ ChangeLoad::all_faults($ENV{FAILOVERS} // 20) ],
	progress => sub {
		my ($id) = @_;
		if (++$calls % 7 == 0)
		{
			kill_engine();
			start_engine();
		}
		wait_for_transfer($id);
	});
wait_for_transfer($load->stop);
kill_engine();

# ---- the result

my $leader = $cluster->wait_for_leader;
$load->assert_no_write_lost;

foreach my $table (@ChangeLoad::TABLES)
{
	my @columns = split(/\n/,
		$leader->sql("SELECT attname FROM pg_attribute WHERE attrelid = '$table'::regclass AND attnum > 0 ORDER BY attnum"));
	my %count;
	$count{$_}++ foreach split(/\n/, $leader->sql("SELECT * FROM $table"));
	$count{ join('|', map { $_ // '' } @$_{@columns}) }-- foreach values %{ $rows{$table} };
	my @different = grep { $count{$_} } sort keys %count;
	is(scalar(@different), 0, "the events add up to the table $table (" . keys(%count) . ' rows)')
	  or diag(join("\n", map { "$count{$_}: $_" } splice(@different, 0, 10)));
}

# The final state would not show the loss of a change that a later one has overwritten.
my @streamed = grep { $_ > 0 && !$in_snapshot{$_} } split(/\n/, $leader->sql('SELECT id FROM transfer'));
my @incomplete = grep { keys(%{ $parts{$_} }) != ChangeLoad::rows_written_by($_) } @streamed;
is("@incomplete", '', 'every insert and update of the ' . @streamed . ' streamed transfers was delivered');

cmp_ok(scalar(keys %in_snapshot), '>', 0, 'the initial snapshot had transfers');
is(scalar(() = slurp_file($log) =~ /Snapshot ended with SnapshotResult \[status=COMPLETED/g), 1, 'and was the only one');
note("$repeated transfers were delivered again");
$page->assert_all_used;

done_testing();
