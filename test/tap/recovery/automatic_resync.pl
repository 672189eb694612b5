# Tier: extra; also monitoring; starts early
# A replica that cannot apply an entry which another node has applied resynchronizes by itself, or says
# why it does not.  While no replica can take over, the leader says so.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use File::Copy qw(copy);
use Monitoring;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;
use WaitingSession;

FinalChecks::expect_automatic_resync();
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.check_interval = 0\nallow_in_place_tablespaces = on\n");
my ($n1, $n2, $n3) = $cluster->nodes;
$n1->sql('ALTER SYSTEM SET quorum.leader_priority = 10; SELECT pg_reload_conf()');
QuorumCluster::wait_until('n1 to lead', sub { $cluster->wait_for_leader == $n1 });

sub set_resync_after
{
	my ($value, @nodes) = @_;
	$_->sql("ALTER SYSTEM SET quorum.resync_after = '$value'; SELECT pg_reload_conf()") foreach @nodes;
	return;
}

# A reload makes a stopped node retry at once, instead of after five seconds.
sub wait_with_retries
{
	my ($what, $condition, @nodes) = @_;
	QuorumCluster::wait_until($what, sub { $_->sql('SELECT pg_reload_conf()') foreach @nodes; $condition->() }, 60,
		sub { join('; ', map { $_->status(q{concat_ws(': ', node_name, last_error, resync_status)}) } @nodes) });
	return;
}

sub says
{
	my ($node, $pattern, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $status;
	eval { wait_with_retries($name, sub { ($status = $node->status('resync_status')) =~ $pattern }, $node) };
	like($status, $pattern, $name) or BAIL_OUT($@);
	return;
}

sub wait_for_apply
{
	my (@nodes) = @_;
	wait_with_retries('apply to resume',
		sub { !grep { $_->status('last_error IS NULL AND resync_status IS NULL') ne 't' } @nodes }, @nodes);
	$cluster->wait_applied;
	return;
}

sub copies { my ($node) = @_; return scalar(() = slurp_file($node->logfile) =~ /copied \d+ replicated tables/g); }

sub while_n3_is_down
{
	my ($sql) = @_;
	$cluster->wait_applied;
	$n3->stop;
	$n1->sql($sql, timeout => 60);
	$n3->start;
	return;
}

my $next_id = 0;
sub insert { my ($mood) = @_; return $n1->query(sprintf(q{INSERT INTO person VALUES (%d, '%s')}, ++$next_id, $mood)); }

# Damages the nodes' catalogs, and commits a row that they cannot read.
sub stop_apply
{
	my (@nodes) = @_;
	$cluster->wait_applied;
	$_->sql(q{SET quorum.ddl = local; SET allow_system_table_mods = on;
		UPDATE pg_enum SET enumlabel = 'other' WHERE enumlabel = 'glad'}) foreach @nodes;
	insert('glad')->{ok} or die 'could not commit';
	return;
}

# ---- a table of the node's own is in the way of a schema that begins to be replicated

set_resync_after('1s', $n3);
$n3->sql('CREATE TABLE precious (id int); INSERT INTO precious VALUES (7)');
while_n3_is_down(q{CREATE TYPE mood AS ENUM ('sad', 'glad'); CREATE TABLE person (id int PRIMARY KEY, m mood);
	CREATE TABLE precious (id int); SELECT quorum.replicate_database(overwrite => true)});
says($n3, qr/^automatic resync failed, .*would drop local objects: public\.precious/,
	'no resync discards a table that was never replicated');
is($n3->sql('TABLE precious'), '7', 'the table keeps its rows');
$n3->sql('DROP TABLE precious');
wait_for_apply($n3);

# ---- errors that a copy cannot cure

$_->sql(q{CREATE TABLESPACE fast LOCATION ''}) foreach $n1, $n2;
while_n3_is_down('CREATE TABLE placed (id int) TABLESPACE fast');
says($n3, qr/^no automatic resync: .*default tablespace/, 'a missing tablespace is not cured by a resync');
$n3->sql(q{CREATE TABLESPACE fast LOCATION ''});
wait_for_apply($n3);

my $library = $n1->sql(q{SELECT setting FROM pg_config WHERE name = 'PKGLIBDIR'}) . '/autoinc.so';
copy($library, $_->data_dir . '/package.so') or die "$library: $!" foreach $n1, $n2;
while_n3_is_down(q{CREATE FUNCTION autoinc() RETURNS trigger LANGUAGE C AS './package.so'});
says($n3, qr/^no automatic resync: .*missing package/, 'nor is a missing package');
copy($library, $n3->data_dir . '/package.so') or die "$library: $!";
wait_for_apply($n3);
$n1->sql('DROP FUNCTION autoinc()');

# ---- both replicas stop

set_resync_after(0, $n3);
$n1->sql('CREATE ROLE watcher LOGIN IN ROLE pg_monitor');
$cluster->wait_applied;
my $monitoring = Monitoring->new($cluster);
$n3->sql(q{SET quorum.ddl = local; CREATE TABLE notes (note text); INSERT INTO notes VALUES ('mine')});
is($n1->status('failover_problem IS NULL'), 't', 'the leader of a healthy cluster reports no failover problem');
is(insert('sad')->{stderr}, '', 'and warns no writer');

stop_apply($n2, $n3);
says($_, qr/^no automatic resync: quorum\.resync_after is 0/, $_->name . ' says that resync is off') foreach $n2, $n3;
QuorumCluster::wait_until('the leader to notice', sub { $n1->status('failover_problem IS NOT NULL') eq 't' });
is($n1->status('failover_problem'),
	'node "n2" has stopped applying the log, node "n3" has stopped applying the log',
	'the leader says why no replica can take over');
my @writes = map { insert('sad') } 1 .. 3;
is(join('', map { $_->{sqlstate} } @writes), '', 'writes still commit');
like($writes[0]{stderr}, qr/WARNING: .*no replica can take over.*"n2" has stopped applying/s, 'a writer is warned');
is($writes[1]{stderr} . $writes[2]{stderr}, '', 'but only once in a minute');
$monitoring->wait_for('QuorumNoFailover, QuorumNodeNotApplying') if $monitoring;

set_resync_after('1h', $n2);
says($n2, qr/^automatic resync in 3\d{3} s$/, 'a node waits for quorum.resync_after');

# The table in the tablespace prevents a resync, so the catalogs are repaired by hand this time.
set_resync_after('1s', $n2);
says($n2, qr/could move public\.placed to the default tablespace/, 'no resync moves a table out of its tablespace');
set_resync_after(0, $n2);
is(copies($n2) + copies($n3), 0, 'nothing has been copied so far');
$n1->sql('SET quorum.confirm_ddl = off; DROP TABLE placed');
foreach my $node ($n2, $n3)
{
	$node->sql(q{SET quorum.ddl = local; SET quorum.read_consistency = local;
		UPDATE pg_enum SET enumlabel = 'glad' WHERE enumlabel = 'other'});
}
wait_for_apply($n2, $n3);

# ---- they heal one after the other

stop_apply($n2, $n3);
says($_, qr/is 0/, $_->name . ' has stopped again') foreach $n2, $n3;
QuorumCluster::wait_until('the leader to notice', sub { $n1->status('failover_problem IS NOT NULL') eq 't' });
$n1->sql('SET quorum.confirm_ddl = off; ALTER TABLE person ADD note text');

# A reader keeps the resync of n2 waiting, so that an overlap could not be missed.
$n2->sql(q{ALTER SYSTEM SET quorum.lock_grace_period = '10min'});
my $reader = $n2->session;
$reader->query_safe('SET quorum.read_consistency = local; BEGIN; SELECT count(*) FROM person');

# The ids decide only between nodes that have both announced a resync.  Otherwise the first one to be due starts.
set_resync_after('1s', $n2);
says($n2, qr/^automatic resync is (?:about to start|running)/, 'a node announces its resync');
set_resync_after('1s', $n3);
says($n3, qr/^automatic resync waits for that of node "n2"/, 'the node with the higher id waits');
says($n2, qr/^automatic resync is running/, 'the node with the lower id starts');
$n3->sql('SELECT pg_reload_conf()');
insert('glad');
is($n3->sql('SELECT count(*) FROM quorum.snapshot_progress'), '0', 'the other keeps its copy meanwhile');
$reader->query_safe('COMMIT');
$reader->quit;
wait_with_retries('both to be copied', sub { insert('glad'); copies($n2) && copies($n3) }, $n2, $n3);
wait_for_apply($n2, $n3);
is($n3->sql('TABLE notes'), 'mine', 'a local table has survived');
$n3->sql('SET quorum.ddl = local; DROP TABLE notes');
$_->sql('DROP TABLESPACE fast') foreach $cluster->nodes;
SameDatabase::assert_same_schemas('after the resyncs', $cluster->nodes);
SameDatabase::assert_same_rows('after the resyncs', $cluster->nodes);
QuorumCluster::wait_until('the leader to notice', sub { $n1->status('failover_problem IS NULL') eq 't' });
if ($monitoring)
{
	$monitoring->wait_for('');
	$monitoring->stop;
}

# ---- a quarantined table may have the only correct rows

$n1->sql(q{CREATE TABLE ledger (id int PRIMARY KEY, note text); INSERT INTO ledger VALUES (1, 'majority')});
$cluster->wait_applied;
$n3->damage_table('ledger', { majority => 'minority' });
$n3->start;
$cluster->wait_applied;
$n1->sql(q{SELECT quorum.verify('ledger')}, timeout => 60);
stop_apply($n3);
says($n3, qr/^no automatic resync: .*quarantined table, and the majority can be wrong/, 'no resync replaces them unasked');
$n3->sql(q{SET quorum.ddl = local; SET quorum.read_consistency = local;
	UPDATE pg_enum SET enumlabel = 'glad' WHERE enumlabel = 'other'});
wait_with_retries('apply to resume', sub { $n3->status('resync_status IS NULL') eq 't' }, $n3);
$n1->sql('DROP TABLE ledger');
wait_for_apply($n3);

# ---- the other limits

$n3->sql('SET quorum.ddl = local; CREATE VIEW moods AS SELECT m FROM person');
my $segment = $n3->data_dir . '/' . $n3->sql(q{SELECT pg_relation_filepath('person')}) . '.1';
$n3->restart;
stop_apply($n3);
says($n3, qr/^no automatic resync: .*less than 24 hours ago/, 'not twice in a day, even after a restart');
$n2->stop;
says($n3, qr/^no automatic resync: no third data node.*quorum\.resync\(\)/, 'not without a third copy');
$n2->start;

# A sparse file counts toward the table's size, and the server never reads it.
open(my $file, '>', $segment) or die "$segment: $!";
truncate($file, 15 << 40) or die "$segment: $!";
close($file);
my ($last_resync) = glob($n3->data_dir . '/pg_quorum/*/last_resync');
utime(time() - 25 * 3600, time() - 25 * 3600, $last_resync) or die "last_resync: $!";
says($n3, qr/^automatic resync failed, .*not enough disk space/, 'not without room for a second copy');
unlink($segment) or die "$segment: $!";
says($n3, qr/would drop local objects: view (?:public\.)?moods/, 'not if a local object would be dropped');
like($n3->status('last_error'), qr/invalid input value for enum/, 'last_error still names the entry that fails');

set_resync_after(0, $n3);
is($n3->query('SELECT quorum.resync()', timeout => 120)->{sqlstate}, '2BP01',
	'quorum.resync() does not drop the object either');
is($n3->sql(q{SET quorum.read_consistency = local; SELECT to_regclass('moods')}), 'moods', 'the failed attempts have changed nothing');
$n3->sql('SELECT quorum.resync(drop_local_objects => true)', timeout => 120);
is($n3->status('last_error IS NULL AND resync_status IS NULL'), 't', 'unless it is told to; then apply resumes');
is(copies($n3), 2, 'the node was copied twice so far');

# ---- a request just after the failure, before the donor has applied the entry

$cluster->wait_applied;
my $blocker = WaitingSession->new($n2);    # n2 still has the long quorum.lock_grace_period
$blocker->run('BEGIN; LOCK TABLE person IN SHARE MODE');
stop_apply($n3);
says($n3, qr/^no automatic resync: quorum\.resync_after is 0/, 'n3 stops at an entry that n2 has yet to apply');
my $requester = WaitingSession->new($n3);
$requester->send(q{SELECT quorum.resync('n2')});
QuorumCluster::wait_until('the request to wait or end',
	sub { $requester->is_done || $n3->status(q{resync_status LIKE 'requested resync waits%' IS TRUE}) eq 't' });
$blocker->finish;
is($requester->outcome(120), '00000', 'a requested resync waits for a donor that only lags') or diag($requester->error);
$requester->finish;

insert('glad');
$cluster->wait_applied;
SameDatabase::assert_same_schemas('at the end', $cluster->nodes);
SameDatabase::assert_same_rows('at the end', $cluster->nodes);
unlike(slurp_file($n3->logfile), qr/Apply is retried every.*\n(?:.*CONTEXT:.*\n)?.*no healthy donor/,
	'the first failure of an entry never reports a lack of donors, whose reports may be older');

done_testing();
