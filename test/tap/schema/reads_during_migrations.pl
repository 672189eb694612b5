# Tier: extra
# A linearizable read on a follower uses the definitions of every migration that was acknowledged
# before it. First each kind of migration with each way to read, on a follower that lags; then a
# workload with a checker. ROUNDS=n makes that longer, SEED=n repeats its choices.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time);
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1, conf => 'quorum.election_timeout = 2s');
my $leader = $cluster->wait_for_leader;
my ($follower, $other_follower) = $cluster->followers;

# After its migration number N, a kind's query returns N.
my @kinds = (
	{ name => 'ATTACH PARTITION',
	  setup => 'CREATE TABLE a (k int) PARTITION BY LIST (k); CREATE TABLE a_0 PARTITION OF a FOR VALUES IN (0); INSERT INTO a VALUES (0)',
	  migration => 'CREATE TABLE a_N (LIKE a); ALTER TABLE a ATTACH PARTITION a_N FOR VALUES IN (N); INSERT INTO a VALUES (N)',
	  query => 'SELECT max(k) FROM a' },
	{ name => 'a partition that the old plan cannot have pruned to',
	  setup => 'CREATE TABLE b (k int) PARTITION BY LIST (k)',
	  migration => 'CREATE TABLE b_N (LIKE b); ALTER TABLE b ATTACH PARTITION b_N FOR VALUES IN (N); INSERT INTO b VALUES (N)',
	  query => 'SELECT coalesce(max(k), N - 1) FROM b WHERE k = N' },
	{ name => 'INHERITS',
	  setup => 'CREATE TABLE c (k int); INSERT INTO c VALUES (0)',
	  migration => 'CREATE TABLE c_N () INHERITS (c); INSERT INTO c_N VALUES (N)',
	  query => 'SELECT max(k) FROM c' },
	{ name => 'REPLACE FUNCTION',
	  setup => q{CREATE FUNCTION rate() RETURNS int LANGUAGE sql AS 'SELECT 0'},
	  migration => q{CREATE OR REPLACE FUNCTION rate() RETURNS int LANGUAGE sql AS 'SELECT N'},
	  query => 'SELECT rate()' },
	{ name => 'a schema swap',
	  setup => 'CREATE SCHEMA live; CREATE TABLE live.t (k int); INSERT INTO live.t VALUES (0)',
	  migration => 'CREATE SCHEMA next; CREATE TABLE next.t (k int); INSERT INTO next.t VALUES (N);'
		. 'ALTER SCHEMA live RENAME TO old_N; ALTER SCHEMA next RENAME TO live',
	  query => 'SELECT max(k) FROM live.t' });
my $migrator = WireClient->new($leader);
$migrator->value($_->{setup}) foreach @kinds;
$cluster->wait_applied;

sub numbered { my ($text, $number) = @_; return $text =~ s/(?<![A-Z])N(?![A-Z])/$number/gr; }

# The first column of the last row, or the SQLSTATE.
sub result
{
	my ($client) = @_;
	my $value;
	while (my ($type, $body) = $client->read_message)
	{
		$value = substr($body, 6) if $type eq 'D';
		$value = $body =~ s/\n//r if $type eq 'd';
		($value) = $body =~ /\0C(\w{5})\0/ if $type eq 'E';
		return $value if $type eq 'Z';
	}
	return 'lost';
}

# Each way sends its query without waiting. `before` runs before the migration.
my %ways = (
	'a simple query' => { send => sub { $_[0]->ask($_[1]) } },
	'one of several statements' => { send => sub { $_[0]->ask("SELECT -1; $_[1]; RESET work_mem") } },
	'the extended protocol' => { send => sub { $_[0]->parse($_[1])->bind->execute->send('S') } },
	'a cached plan' => {
		before => sub { $_[0]->query('DEALLOCATE ALL'); $_[0]->parse($_[1], 'q')->bind(statement => 'q')->execute->sync },
		send => sub { $_[0]->bind(statement => 'q')->execute->send('S') } },
	'EXECUTE' => {
		before => sub { $_[0]->value("DEALLOCATE ALL; PREPARE q(int) AS SELECT (($_[1]) + \$1)::int; EXECUTE q(0)") },
		send => sub { $_[0]->ask('EXECUTE q(0)') } },
	'READ COMMITTED' => { send => sub { $_[0]->ask("BEGIN; SELECT -1; $_[1]; COMMIT") } },
	'REPEATABLE READ' => { send => sub { $_[0]->ask("BEGIN ISOLATION LEVEL REPEATABLE READ; $_[1]; COMMIT") } },
	'a cursor' => { send => sub { $_[0]->ask("BEGIN; DECLARE c SCROLL CURSOR FOR $_[1]; FETCH LAST FROM c; COMMIT") } },
	'COPY' => { send => sub { $_[0]->ask("COPY ($_[1]) TO STDOUT") } },
	'CREATE TABLE AS' => {
		send => sub { $_[0]->ask("BEGIN READ WRITE; CREATE TEMP TABLE r ON COMMIT DROP AS $_[1]; TABLE r; COMMIT") } },
	'a DO block' => {
		send => sub { $_[0]->ask("DO \$\$ BEGIN PERFORM set_config('my.result', ($_[1])::text, false); END \$\$; SHOW my.result") } });

# Runs the first code while the node applies nothing, and resumes once all readers wait or are done.
sub while_lagging
{
	my ($node, $code, @readers) = @_;
	my $observer = WireClient->new($node);
	$node->without_apply(
		sub {
			$code->();
			foreach my $reader (@readers)
			{
				QuorumCluster::wait_until('a reader to wait', sub {
					$observer->value("SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Extension' AND pid = $reader->{pid}")
					  || WireClient::can_read_before($reader->{socket}, time() + 0.001) });
			}
		});
	$observer->close;
	return;
}

# ---- Each kind of migration, with each way to read.

my @pairs = map { my $kind = $_; map { { kind => $kind, way => $_, client => WireClient->new($follower) } } sort keys %ways } @kinds;
foreach my $pair (@pairs)
{
	my $before = $ways{ $pair->{way} }{before};
	$before->($pair->{client}, numbered($pair->{kind}{query}, 1)) if $before;
}
while_lagging($follower,
	sub {
		$migrator->value(numbered($_->{migration}, 1)) foreach @kinds;
		$ways{ $_->{way} }{send}->($_->{client}, numbered($_->{kind}{query}, 1)) foreach @pairs;
	},
	map { $_->{client} } @pairs);
is(result($_->{client}), 1, "$_->{kind}{name}: $_->{way}") foreach @pairs;
$_->{client}->close foreach @pairs;
$_->{done} = 1 foreach @kinds;

# ---- A cached plan is made again after the wait, and the planner calls a function.

my $insisting = q{CREATE OR REPLACE FUNCTION newest() RETURNS int STABLE LANGUAGE plpgsql AS
	'BEGIN ASSERT EXISTS (SELECT FROM gauge WHERE k = N); RETURN N; END'; INSERT INTO gauge VALUES (N)};
$migrator->value('CREATE TABLE gauge (k int); ' . numbered($insisting, 1));
$cluster->wait_applied;
my $cached = WireClient->new($follower);
$cached->parse('SELECT k FROM gauge WHERE k = newest()', 'q')->bind(statement => 'q')->execute->sync;
$cached->query('BEGIN ISOLATION LEVEL REPEATABLE READ');
while_lagging($follower,
	sub {
		$migrator->value(numbered($insisting, 2));
		$cached->bind(statement => 'q')->execute->send('S');
	},
	$cached);
is(result($cached), 2, 'that function reads under the new snapshot in REPEATABLE READ');
$cached->close;

# ---- The wait is inside the planner, in a function that is dropped and created again meanwhile.

my $estimated = q{CREATE FUNCTION estimated() RETURNS int STABLE LANGUAGE plpgsql AS 'BEGIN RETURN (SELECT max(k) FROM gauge); END'};
my $estimating = 'SELECT count(*) FROM pg_am WHERE oid::bigint > -estimated() AND amhandler::oid::bigint > -estimated()';
$migrator->value($estimated);
$cluster->wait_applied;
my $planning = WireClient->new($follower);
while_lagging($follower,
	sub {
		$migrator->value("DROP FUNCTION estimated(); $estimated");
		$planning->ask($estimating);
	},
	$planning);
is(result($planning), '40001', 'a statement that loses a function while it is planned can be retried');
is($planning->value($estimating), $planning->value('SELECT count(*) FROM pg_am'), 'and then succeeds');
$planning->close;

# ---- Statements that are resolved outside the planner, and a query whose columns change.

$migrator->value(q{
	CREATE SCHEMA api; CREATE TABLE api.t (k int); INSERT INTO api.t VALUES (1);
	CREATE PROCEDURE api.p(INOUT v int) LANGUAGE sql AS 'SELECT 1';
	CREATE TABLE wide (a int); INSERT INTO wide VALUES (1)});
$cluster->wait_applied;
my ($calls, $copies, $copies_new, $selects) = map { WireClient->new($follower) } 1 .. 4;
while_lagging($follower,
	sub {
		$migrator->value(q{
			ALTER SCHEMA api RENAME TO old_api; CREATE SCHEMA api; CREATE TABLE api.t (k int); INSERT INTO api.t VALUES (2);
			CREATE PROCEDURE api.p(INOUT v int) LANGUAGE sql AS 'SELECT 2';
			CREATE TABLE fresh AS SELECT 2; ALTER TABLE wide ADD b int DEFAULT 2, DROP a});
		$calls->ask('CALL api.p(0)');
		$copies->ask('COPY api.t TO STDOUT');
		$copies_new->ask('COPY fresh TO STDOUT');
		$selects->ask('SELECT * FROM wide');
	},
	$calls, $copies, $copies_new, $selects);
is(result($calls), 2, 'CALL runs the procedure that has the name now');
is(result($copies), 2, 'COPY reads the table that has the name now');
is(result($copies_new), 2, 'COPY finds a new table');
is(result($selects), 2, 'SELECT * has the new columns');

# ---- New names can be used on every follower as soon as the migration is acknowledged.

my @readers = map { WireClient->new($_) } $follower, $other_follower;
my @missing;
$cluster->wait_applied;
foreach my $number (1 .. 15)
{
	my $began = time();
	$migrator->value("ALTER TABLE wide ADD c$number int DEFAULT $number; CREATE SCHEMA s$number; CREATE TABLE s$number.t AS SELECT 0 AS k");
	if (time() - $began >= 1)    # COMMIT waits no longer than that for a follower
	{
		$cluster->wait_applied;
		next;
	}
	push @missing, grep { $_ ne $number } map { result($_->ask("SELECT c$number + k FROM s$number.t, wide")) } @readers;
}
is("@missing", '', 'no 42703 or 42P01 right after a migration');

# ---- The workload: random migrations, read while they run and after they are acknowledged.

my $seed = $ENV{SEED} // int(rand(1_000_000));
note("SEED=$seed");
srand($seed);
my @way_names = sort keys %ways;
my @anomalies;
foreach my $round (1 .. QuorumCluster::rounds(20, 60))
{
	my $kind = $kinds[ rand(@kinds) ];
	my $way = $way_names[ rand(@way_names) ];
	my $number = ++$kind->{done};
	my ($migration, $query) = map { numbered($_, $number) } @$kind{qw(migration query)};
	my ($reader, $concurrent) = @readers[ $round % 2, 1 - $round % 2 ];
	my $step = sub {
		$migrator->ask($migration);
		$concurrent->ask($query);
		$migrator->answer eq '00000 I' or die "$migration: $migrator->{error}{M}";
		$ways{$way}{send}->($reader, $query);
	};
	$ways{$way}{before}->($reader, $query) if $ways{$way}{before};
	$round % 20 == 0 ? while_lagging($follower, $step, $reader) : $step->();

	# The checker: a read after the acknowledgment has the new state, a concurrent one either state.
	my ($after, $during) = map { result($_) } $reader, $concurrent;
	push @anomalies, "$kind->{name} $number, $way: $after" if $after ne $number;
	push @anomalies, "$kind->{name} $number, concurrent: $during" if $during ne $number && $during ne $number - 1;
}
is(join("\n", @anomalies), '', 'no read missed a migration');
is($_->status('last_error') // '', '', $_->name . ' is healthy') foreach $cluster->nodes;

done_testing();
