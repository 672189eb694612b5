# Whatever a consumer of a cluster slot confirms, it skips no transaction that it does not have whole.
# It can ask whether it has caught up, and skip a transaction on purpose.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;

ClusterSlots::skip_all_if_unsupported();

my $cluster = QuorumCluster->new(nodes => 1, conf => $ClusterSlots::conf . <<'CONF');
wal_writer_delay = 10ms
wal_sender_timeout = 0
CONF
my $node = $cluster->wait_for_leader;
my $has_wal2json = ClusterSlots::allow_wal2json($cluster);
$node->sql('SELECT quorum.replicate_database()', timeout => 120);
$node->sql('CREATE TABLE t (id int PRIMARY KEY, v text); CREATE PUBLICATION p FOR TABLE t');
wait_for_anchors($cluster);
create_slot($node, $_, $_) foreach 'pgoutput', 'test_decoding', $has_wal2json ? 'wal2json' : ();

sub number { my ($text) = @_; return SlotReader::lsn_number($text); }
sub current_position { return number($node->sql('SELECT quorum.current_position()')); }

# Each row says which transaction it is from, and whether it is the last of that transaction.
my $transactions = 0;

sub write_rows
{
	my (@lengths) = @_;
	my $first = ++$transactions * 100000;
	$node->sql("INSERT INTO t SELECT $first + n, format('<$transactions%s>', CASE n WHEN " . @lengths . " THEN '.' END)
		|| repeat('x', length) FROM unnest('{" . join(',', @lengths) . "}'::int[]) WITH ORDINALITY AS l (length, n)");
	return $transactions;
}

my %FORMATS = (
	pgoutput => [ 'pgoutput', proto_version => 1, publication_names => 'p' ],
	test_decoding => ['test_decoding'],
	$has_wal2json ? (
		'wal2json 1' => [ 'wal2json', 'include-lsn' => 'on' ],
		'wal2json 1 in chunks' => [ 'wal2json', 'include-lsn' => 'on', 'write-in-chunks' => 'on' ],
		'wal2json 2' => [ 'wal2json', 'include-lsn' => 'on', 'format-version' => 2 ],
		'wal2json 2 without transactions' =>
		  [ 'wal2json', 'include-lsn' => 'on', 'format-version' => 2, 'include-transaction' => 'off' ]) : ());

my $readers = 0;

sub start
{
	my ($format, $position) = @_;
	my ($slot, %options) = @{ $FORMATS{$format} };
	my $reader = SlotReader->new($node, application_name => 'reader' . ++$readers);
	$reader->start($slot, SlotReader::lsn_text($position), %options) or die $reader->error;
	return $reader;
}

# The number of the first transaction that comes after the position.
sub first_after
{
	my ($format, $position) = @_;
	my $reader = start($format, $position);
	while (my (undef, $data) = $reader->read_data)
	{
		my ($transaction) = $data =~ /<(\d+)/ or next;
		$reader->close;
		return $transaction;
	}
	die $reader->error;
}

# ---- all that a consumer could confirm

write_rows(1) foreach 1 .. 6;
write_rows(@$_) foreach [200000], [ 1, 70000, 64000 ], [3000000];
my $small = write_rows(1, 1, 1);
my $many = write_rows((1) x 11000);
my $last = write_rows(1);

sub confirmable
{
	my ($format, $reader, $start, $data) = @_;
	return ($start, $start + length($data), $reader->{wal_end}, (map { number($_) } $data =~ /lsn":"([^"]+)"/g),
		$format ne 'pgoutput' ? () : $data =~ /^B/ ? unpack('x Q>', $data) : $data =~ /^C/ ? unpack('x2 Q> Q>', $data) : ());
}

foreach my $format (sort keys %FORMATS)
{
	my $reader = start($format, 0);
	my (@highest, %tried);    # by the number of whole transactions; position => that number
	my ($whole, $previous, $falls) = (0, 0, 0);
	while ($whole < $last)
	{
		my ($kind, $at, $data) = $reader->read_any or die $reader->error;
		my $start = number($at);
		$whole = $1 while $kind eq 'w' && $data =~ /<(\d+)\.>/g;
		$highest[$whole] = max($highest[$whole] // 0, $kind eq 'k' ? $start : confirmable($format, $reader, $start, $data));
		next if $kind eq 'k' || $start == 0;    # pgoutput's description of a table
		if (length($data) > 60000) { $tried{$_} //= $whole foreach $start, $start + length($data); }
		elsif ($whole < $small) { $falls++ if $start <= $previous; }
		$previous = $start;
	}
	$reader->close;
	$tried{ $highest[$_] } //= $_ foreach grep { $highest[$_] } 5 .. $many;
	is(join(' ', map { SlotReader::lsn_text($_) } grep { first_after($format, $_) > $tried{$_} + 1 } keys %tried),
		'', "$format: no position skips a transaction");
	is($falls, 0, "$format: the positions of short messages rise");
	next if $format =~ /without/;
	is(first_after($format, $highest[$small]), $many, "$format: a stream resumes right after a transaction");
}

SKIP:
{
	skip('the server lacks wal2json', 6) unless $has_wal2json;

	my $read = sub {
		my ($reader, $pattern) = @_;
		while (my ($at, $data) = $reader->read_data) { return (number($at), $data) if $data =~ $pattern; }
		die $reader->error;
	};
	my $reader = start('wal2json 1', 0);
	my ($next_lsn) = ($read->($reader, qr/<$small\.>/))[1] =~ /"nextlsn":"([^"]+)"/;
	$reader->close;
	is(first_after('wal2json 1', number($next_lsn)), $many, 'nextlsn resumes right after its transaction');

	my $format = 'wal2json 2 without transactions';
	$reader = start($format, 0);
	my ($end_of_many) = $read->($reader, qr/<$many\.>/);
	$read->($reader, qr/<$last\.>/);

	# psycopg2 confirms a keepalive by itself if the last message does not lie above what was confirmed.
	my $keepalive = sub {
		my ($reader) = @_;
		$reader->send('d', pack('a Q> Q> Q> Q> C', 'r', 0, 0, 0, 0, 1));
		return number(($reader->read_any)[1]);
	};
	my $before = current_position();
	$read->($reader, qr/<@{[ write_rows(1, 100000) ]}\.>/);
	$node->sql('CREATE TABLE nothing_to_send ()');
	cmp_ok(max(map { $keepalive->($reader) } 1 .. 20), '<=', $before, 'no keepalive confirms a message that starts low');
	$before = current_position();
	$read->($reader, qr/<@{[ write_rows(1) ]}\.>/);
	ok(QuorumCluster::wait_until('a keepalive', sub { $keepalive->($reader) > $before }), 'until a later message has come');
	write_rows(1) foreach 1 .. 3;
	$before = current_position();
	my ($start) = $read->($reader, qr/<@{[ write_rows(100000) ]}\.>/);
	cmp_ok($start, '>', $end_of_many, 'a consumer of long rows advances too');
	$reader->close;
	is(first_after($format, $end_of_many), $last, 'and so does one whose transaction has used up its range');

	$reader = start('wal2json 1', $before);
	$read->($reader, qr/<$transactions\.>/);
	$node->sql('DROP TABLE nothing_to_send');
	cmp_ok(($read->($reader, qr/"change":\[\]/))[0], '>', $before, 'an empty transaction follows a long message');
	$reader->close;
}

# ---- skipping with quorum.advance_slot()

sub advance { my ($lsn) = @_; return $node->query("SELECT quorum.advance_slot('test_decoding', '$lsn')"); }

my $reader = start('test_decoding', 0);
my ($begin) = $reader->read_data;
my @read = map { $reader->read_transaction } 1 .. 3;
$reader->close;
advance($begin);
is(first_after('test_decoding', 0), 2, "the position of a transaction's BEGIN skips that transaction");
advance($read[2]{end});
is(first_after('test_decoding', 0), 4, 'that of its COMMIT skips no more');
advance($begin);
is(first_after('test_decoding', 0), 4, 'a slot does not move back');

# A change of the configuration is an entry without a marker, at which no stream could start.
$node->sql("SELECT quorum.set_writes('$_')") foreach 'leader', 'any';
advance($node->sql('SELECT quorum.current_position()'));
my $next = write_rows(1);
is(first_after('test_decoding', 0), $next, 'the current position skips all');
is(advance('0/16B3748')->{sqlstate}, '22023', 'an LSN is refused');
is(advance('40000000/10')->{sqlstate}, '55000', 'so is a position whose WAL is gone');
is($node->query(q{SELECT quorum.advance_slot('none', quorum.current_position())})->{sqlstate}, '42704', 'and an unknown slot');

# ---- a subscriber skips a transaction, and catches up

my $subscriber = QuorumNode->new('subscriber');
$subscriber->init(template => 'plain');
$subscriber->append_conf('postgresql.conf', "wal_retrieve_retry_interval = 100ms\nwal_receiver_status_interval = 1s\nfsync = off");
$subscriber->start;
$subscriber->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); INSERT INTO t VALUES (1, 'own')});
$subscriber->sql("CREATE SUBSCRIPTION s CONNECTION '" . $node->connstr('postgres') =~ s/'//gr
	  . "' PUBLICATION p WITH (copy_data = off, disable_on_error)", timeout => 120);
$node->sql("INSERT INTO t VALUES ($_)") foreach 0, 1, 2;
my $caught_up = "SELECT confirmed_flush_lsn >= '" . $node->sql('SELECT quorum.current_position()')
  . "' FROM pg_replication_slots WHERE slot_name = 's'";
wait_for_result($subscriber, 'SELECT subenabled FROM pg_subscription', 'f');
is($node->sql($caught_up), 'f', 'a subscriber that is stuck has not caught up');
my ($finish) = slurp_file($subscriber->logfile) =~ /finished at (\S+)/;
$subscriber->sql("ALTER SUBSCRIPTION s SKIP (lsn = '$finish'); ALTER SUBSCRIPTION s ENABLE");
wait_for_result($node, $caught_up, 't');
is($subscriber->sql('SELECT id, v FROM t ORDER BY id'), "0|\n1|own\n2|", 'it has caught up after ALTER SUBSCRIPTION SKIP');
$subscriber->stop('immediate');

done_testing();
