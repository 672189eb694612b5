# Tier: check
# Across servers, serial numbers rise and never repeat, and advisory locks exclude.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;
use WireClient;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => "quorum.check_interval = 0\n");
my ($n1, $n2) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
my %options = (
	limited => 'MAXVALUE 999999',
	stepped => 'INCREMENT 1000000',
	falling => 'INCREMENT -3',
	cached => 'MAXVALUE 999999 CACHE 20',
	mixed => 'MAXVALUE 999999 CACHE 20',    # its transactions also write a local table
	cycling => 'MAXVALUE 3 CYCLE');
my @custom = sort keys %options;
$n1->sql(<<'SQL');
	CREATE TABLE event (id serial PRIMARY KEY);
	CREATE TABLE ident (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY);
	CREATE TABLE booking (id serial PRIMARY KEY, show int);
SQL
$_->sql(join('', 'CREATE TABLE own (id serial);', map { "CREATE SEQUENCE ${_}_seq $options{$_};" } @custom))
  foreach $cluster->nodes;
$n1->sql(join('', map { "CREATE TABLE $_ (id serial PRIMARY KEY, number int DEFAULT nextval('${_}_seq'));" } @custom));
$n1->sql(sprintf(q{SELECT quorum.replicate_tables('{event, ident, booking, %s}')}, join(',', @custom)));
$cluster->wait_applied;
$n2->sql(q{CREATE FUNCTION next_event() RETURNS int LANGUAGE plpgsql AS $$ BEGIN RETURN nextval('event_id_seq'); END $$});
my ($one, $neighbor, $two) = map { WaitingSession->new($_) } $n1, $n1, $n2;

sub outcome
{
	my ($session, $sql) = @_;
	$session->send($sql);
	return $session->outcome;
}

# ---- numbers rise

sub draw { my ($session, $table) = @_; return $session->run("INSERT INTO $table DEFAULT VALUES RETURNING id"); }

my @ids = map { draw($_, 'event') } ($one, $one, $two, $one, $two, $two) x 3;
is("@ids", join(' ', sort { $a <=> $b } @ids), 'each INSERT gets a higher number than the last, on any server');
cmp_ok($ids[-1], '<=', 4 * @ids, 'and changing the server wastes none');

foreach my $case (
	[ 'event', 'BEGIN', 'INSERT INTO event DEFAULT VALUES RETURNING id' ],
	[ 'ident', 'BEGIN', 'INSERT INTO ident DEFAULT VALUES RETURNING id' ],
	[ 'ident', 'BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1', 'INSERT INTO ident DEFAULT VALUES RETURNING id' ],
	[ 'event', 'BEGIN; SET LOCAL quorum.read_consistency = local', 'INSERT INTO event DEFAULT VALUES RETURNING id' ],
	[ 'event', 'BEGIN', 'SELECT next_event()' ],
	[ 'event', 'BEGIN', q{SELECT nextval('event_id_seq')} ])
{
	my ($table, $begin, $statement) = @$case;
	my $last;
	$cluster->wait_applied;
	$two->run($begin);
	$n2->without_apply(sub {
		$last = draw($one, $table) foreach 1 .. 3;
		$two->send($statement);
		$two->wait_until_waiting_or_done;
	});
	is($two->outcome, '00000', "$begin; $statement succeeds");
	cmp_ok(($two->output =~ /^(\d+)/)[0], '>', $last, 'and does not overtake apply');
	$two->run('COMMIT');
}

$n2->without_apply(sub {
	draw($one, 'event');
	is(outcome($two, 'SELECT pg_advisory_xact_lock(1); INSERT INTO own DEFAULT VALUES'), '00000', 'local work does not wait');
});

$one->run(q{BEGIN; INSERT INTO booking VALUES (1000); SELECT setval('booking_id_seq', 1001, false); COMMIT});
cmp_ok(draw($two, 'booking'), '>', 1000, 'a load can set the next number of all servers');

# ---- other writes that must not overtake apply

$cluster->wait_applied;
$n2->without_apply(sub {
	draw($one, 'ident');
	$two->send('TRUNCATE ident');
	$two->wait_until_waiting_or_done;
});
is($two->outcome, '00000', 'TRUNCATE follows an acknowledged write');

$n2->sql('CREATE TABLE visit (event int REFERENCES event INITIALLY DEFERRED)');
my $pipeline = WireClient->new($n2);
$pipeline->parse('INSERT INTO visit SELECT -1 FROM event LIMIT 1')->bind->execute->flush->wait_for('C');
$n2->without_apply(sub {
	$one->run('INSERT INTO event VALUES (-1)');
	$pipeline->send('S');
	QuorumCluster::wait_until('the check', sub {
		$n2->sql("SELECT wait_event_type FROM pg_stat_activity WHERE pid = $pipeline->{pid} AND (xact_start IS NULL OR wait_event_type = 'Extension')");
	});
});
is($pipeline->answer, '00000 I', "so do the deferred checks at a pipeline's end");
$pipeline->close;
$n2->sql('DROP TABLE visit');

# ---- an idempotency key holds for local work too

my $keyed = q{BEGIN; SET LOCAL quorum.token = 'local'; INSERT INTO own VALUES (-1); COMMIT};
is(join(' ', map { $n2->sqlstate($keyed) || 'ok' } 1, 2), 'ok 23505', 'a transaction on local tables commits once');
like($n1->sql(q{SELECT * FROM quorum.outcome('local')}), qr/^committed/, 'and another server knows that');
is($n2->sql('SELECT count(*) FROM own WHERE id = -1'), 1, 'its row is there once');
$n2->refuses('one that cannot be prepared', q{BEGIN; SET LOCAL quorum.token = 'other'; LISTEN news; INSERT INTO own VALUES (-2); COMMIT},
	'0A000', qr/HINT: .*quorum\.token/);
$n2->refuses('one in another database', qq{\\connect template1\nSET quorum.token = 'other'; CREATE TABLE own ()}, '0A000', qr/HINT: .*quorum\.token/);

# ---- numbers of sequences that are not interleaved never repeat

foreach my $table (@custom)
{
	my $insert = "INSERT INTO $table DEFAULT VALUES";
	$insert = "WITH own AS (INSERT INTO own DEFAULT VALUES) $insert" if $table eq 'mixed';
	$_->run("BEGIN; $insert") foreach $one, $two;
	$one->run('COMMIT');
	is(outcome($two, 'COMMIT'), '40001', "$table: of two servers that draw at once, one fails");
	like($two->error, qr/node "n1" has used sequence "${table}_seq"/, 'and is told why');
	$_->run($insert) foreach $two, $one, $two, $one, $two;
	my $numbers = $n1->sql("SELECT string_agg(number::text, ' ' ORDER BY id) FROM $table");
	my %expected = (
		limited => '1 2 3 4 5 6',
		stepped => '1 1000001 2000001 3000001 4000001 5000001',
		falling => '-1 -4 -7 -10 -13 -16',
		cached => '1 21 2 22 3 23',
		mixed => '1 21 2 22 3 23',
		cycling => '1 2 3 1 2 3');
	is($numbers, $expected{$table}, 'its retry and later rows get the numbers that one server would give');
}

$_->run(q{BEGIN; SELECT nextval('limited_seq')}) foreach $one, $two;
$one->run('COMMIT');
is(outcome($two, 'COMMIT'), '40001', 'the same goes for nextval() alone');
is(join(' ', map { $_->run(q{SELECT nextval('limited_seq')}) } $two, $one), '8 9', 'which wastes no values either');
$_->run('BEGIN ISOLATION LEVEL SERIALIZABLE; TABLE ident; INSERT INTO limited DEFAULT VALUES') foreach $one, $neighbor;
is(outcome($_, 'COMMIT'), '00000', 'sessions of one server do not conflict') foreach $neighbor, $one;

$_->sql('CREATE SEQUENCE free') foreach $cluster->nodes;
my $numbered = q{INSERT INTO booking (show) VALUES (nextval('free')) RETURNING show};
$n1->refuses('a sequence of no table', $numbered, '0A000', qr/values of local sequence "free"/);
$n1->sql(q{CREATE SEQUENCE later START 1000; CREATE TABLE numbered (id int PRIMARY KEY, number int);
	CREATE FUNCTION give_number() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.number := nextval(''free''); RETURN NEW; END';
	CREATE TRIGGER give_number BEFORE INSERT ON numbered FOR EACH ROW EXECUTE FUNCTION give_number();
	SELECT quorum.replicate('numbered')});
$n1->sql('INSERT INTO booking DEFAULT VALUES');
my $for_local_row = q{INSERT INTO own VALUES (nextval('free'))};
foreach my $case (
	[ 'in a trigger', 'INSERT INTO numbered VALUES (1)' ],
	[ 'in an earlier statement', q{BEGIN; SELECT nextval('free') \gset
		INSERT INTO booking (show) VALUES (:nextval); COMMIT} ],
	[ 'by a computed name', q{UPDATE booking SET show = nextval('free'::text)} ],
	[ 'with another start', q{INSERT INTO booking (show) VALUES (nextval('later'))} ],
	[ 'also for a local table', "BEGIN; $for_local_row; $numbered; COMMIT" ])
{
	$n1->refuses("the same $case->[0]", $case->[1], '0A000', qr/values of local sequence/);
}
is(outcome($one, "BEGIN; $for_local_row; INSERT INTO booking DEFAULT VALUES; COMMIT"), '00000', 'but it may feed a local table');
is(outcome($one, q{BEGIN; CREATE SEQUENCE scratch; UPDATE booking SET show = nextval('scratch'); DROP SEQUENCE scratch; COMMIT}),
	'00000', 'and a migration may number rows with one that it drops');
my $drawn = $n1->sql(q{SELECT nextval('free')});
$n1->sql('ALTER SEQUENCE free OWNED BY booking.show');
is(join(' ', map { $_->sql($numbered) - $drawn } $n2, $n1, $n2), '1 2 3', 'once a column owns it, the servers share it');

$n1->sql(q{CREATE TABLE loaded (id serial PRIMARY KEY, number int); CREATE SEQUENCE loaded_number OWNED BY loaded.number;
	INSERT INTO loaded SELECT g, nextval('loaded_number') FROM generate_series(1, 100) AS g;
	SELECT setval('loaded_id_seq', 101, false)});
$n1->sql(q{SELECT quorum.replicate('loaded')});
is($n2->sql(q{INSERT INTO loaded (number) VALUES (nextval('loaded_number')) RETURNING id > 100, number}), 't|101',
	'a marking shares the positions of all sequences that the table owns');

$_->sql('CREATE SEQUENCE prepared') foreach $cluster->nodes;
$n1->sql(q{SELECT setval('prepared', 501, false); ALTER TABLE loaded ALTER number SET DEFAULT nextval('prepared')});
cmp_ok($n2->sql('INSERT INTO loaded DEFAULT VALUES RETURNING number'), '>', 500, 'and a new default that of its sequence');

# ---- the MAXVALUE of interleaving is in no migration's way

my $shape = q{SELECT seqtypid::regtype, seqincrement FROM pg_sequence WHERE seqrelid = 'ident_id_seq'::regclass};
foreach my $type (qw(bigint integer smallint integer))
{
	is($n1->sqlstate("ALTER TABLE ident ALTER id TYPE $type"), '', "an identity becomes $type");
	$cluster->all_show($shape, "$type|4", 'and stays interleaved');
}
$n1->sql('ALTER TABLE ident ALTER id SET INCREMENT BY 8');
$cluster->wait_applied;
$_->sql('SELECT FROM ident; INSERT INTO ident DEFAULT VALUES') foreach $cluster->nodes;
$cluster->all_show($shape, 'integer|8', 'its own increment is not taken for a number of servers');

# ---- advisory locks

my ($count, $book) = ('SELECT count(*) FROM booking', 'INSERT INTO booking DEFAULT VALUES');

foreach my $case (
	[ 'xact_lock(7)', 'xact_lock(7)', '40001' ],
	[ 'xact_lock(1, -2)', 'lock(1, -2)', '40001' ],
	[ 'xact_lock_shared(7)', 'xact_lock(7)', '40001' ],
	[ 'xact_lock(7)', 'xact_lock_shared(7)', '40001' ],
	[ 'xact_lock_shared(7)', 'xact_lock_shared(7)', '00000' ],
	[ 'xact_lock(7)', 'xact_lock(8)', '00000' ],
	[ 'xact_lock(7)', 'xact_lock(0, 7)', '00000' ])
{
	my ($first, $second, $expected) = @$case;
	$one->run("BEGIN; SELECT pg_advisory_$first; $count");
	$two->run("BEGIN; SELECT pg_advisory_$second; $count");
	$one->run("$book; COMMIT");
	is(outcome($two, "$book; COMMIT"), $expected, "$second after $first on another server");
	like($two->error, qr/written under advisory lock (?:7|\(1, -2\))\n/, 'the error names the lock') if $expected ne '00000';
	$two->run('SELECT pg_advisory_unlock_all()');
}

# These are prepared before they are proposed.
my $mixed_booking = "INSERT INTO own DEFAULT VALUES; $book; COMMIT";
foreach my $lock ('xact_lock(7)', 'lock(7)')
{
	$_->run("BEGIN; SELECT pg_advisory_$lock; $count") foreach $one, $two;
	$one->run($mixed_booking);
	is(outcome($two, $mixed_booking), '40001', "$lock also excludes transactions with local changes");
	like($two->error, qr/written under advisory lock 7\n/, 'and is named');
	is(outcome($one, "BEGIN; $mixed_booking"), '00000', 'the winner goes on');
	$_->run('SELECT pg_advisory_unlock_all()') foreach $one, $two;
}

my $locked_booking = "BEGIN; SELECT pg_advisory_xact_lock(7); $count; $book; COMMIT";
$cluster->wait_applied;
$n2->without_apply(sub {
	$one->run($locked_booking);
	$two->run('BEGIN; SELECT pg_advisory_xact_lock(7)');
});
is(outcome($two, "$count; $book; COMMIT"), '00000', 'a transaction that has seen the other one commits');

$two->run("BEGIN ISOLATION LEVEL REPEATABLE READ; $count");
$one->run($locked_booking);
$cluster->wait_applied;
is(outcome($two, "SELECT pg_advisory_xact_lock(7); $book; COMMIT"), '40001', 'not if its snapshot is older than its lock');

$one->run("BEGIN; SELECT pg_advisory_xact_lock(7); $book");
$neighbor->send('INSERT INTO booking (show) SELECT 1 FROM pg_advisory_xact_lock(7)');
QuorumCluster::wait_until('the lock wait', sub { $n1->sql('SELECT count(*) FROM pg_locks WHERE NOT granted') });
$one->run('COMMIT');
is($neighbor->outcome, '00000', 'sessions of one server wait for each other, and both commit');

$two->run("SELECT pg_advisory_lock(7); $count");
is(outcome($two, $book), '00000', "a session's lock allows one write after another") foreach 1, 2;
$one->run($locked_booking);
is(outcome($two, $book), '40001', 'but not on a read from before the write of another server');
is(outcome($two, $book), '40001', 'nor if only the write is repeated');
is(outcome($two, 'INSERT INTO own DEFAULT VALUES'), '00000', 'local work goes on under that lock');
is(outcome($two, "$count; $book"), '00000', 'and so does a retry that reads again');
$one->run($locked_booking);
is(outcome($two, "SELECT pg_advisory_unlock(7); SELECT pg_advisory_lock(7); $book"), '00000', 'a new lock starts afresh');

$_->finish foreach $one, $neighbor, $two;
done_testing();
