# Tier: check; also pg17, pg18
# What else of a transaction there is than its rows means the same as on one server: numbers, messages, subscriptions, foreign tables, isolation levels,
# notifications.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use OlderBuild;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => [ 'n1', 'n2' ], conf => "quorum.check_interval = 0\nwal_level = logical\nwal_writer_delay = 10s\nwal_writer_flush_after = 0\n");
my ($first, $second) = $cluster->nodes;

sub crash
{
	my ($node) = @_;
	$node->kill9(all => 1);
	$node->start;
	$cluster->wait_applied;
	return;
}

# ---- isolation_levels as defaults of whoever replicates a table
foreach my $level ('repeatable read', 'serializable')
{
	(my $table = $level) =~ tr/ /_/;
	my $result = $first->query(qq{SET default_transaction_isolation = '$level'; CREATE TABLE "$table" (id int PRIMARY KEY, v text); INSERT INTO "$table" VALUES (1, 'a');
		SELECT quorum.replicate('$table'); INSERT INTO "$table" VALUES (2, 'b')});
	ok($result->{ok}, "quorum.replicate() with default_transaction_isolation = $level") or diag($result->{stderr});
	$cluster->assert_same_digest($table);
}
my $third = $cluster->add_instance('n3', conf => "quorum.check_interval = 0\n");
$third->{outside} = 1;
$cluster->join_node($third, $first);
foreach my $level ('repeatable read', 'serializable')
{
	my $result = $second->query(qq{SET default_transaction_isolation = '$level'; SELECT count(*) FROM serializable});
	is($result->{rows}, '2', "a single SELECT at $level after a change of the members") or diag($result->{stderr});
}

# ---- numbers_and_messages survive a crash
$first->sql(q{CREATE TABLE bill (no int PRIMARY KEY, v text); CREATE SEQUENCE invoice INCREMENT 2; SELECT quorum.replicate('bill')});
$first->sql(q{SELECT pg_create_logical_replication_slot('decoder', 'test_decoding')});
$first->stop_walwriter;	# or it writes what a commit has failed to flush
$first->sql(q{INSERT INTO bill SELECT nextval('invoice'), 'first'});
$first->sql(q{DO $$ BEGIN INSERT INTO bill VALUES (nextval('invoice') + 100, 'by PL/pgSQL'); END $$});
$first->sql(q{BEGIN; INSERT INTO bill VALUES (50, 'with a message'); SELECT pg_logical_emit_message(true, 'test', 'acknowledged'); COMMIT});
crash($first);
cmp_ok($first->sql(q{SELECT nextval('invoice')}), '>', 3, 'a number that a replicated row has is not drawn again after a crash');
like($first->sql(q{SELECT string_agg(data, ' ') FROM pg_logical_slot_peek_changes('decoder', NULL, NULL)}), qr/acknowledged/, 'a logical message is not lost');

# Here the number alone makes the commit flush.  The second case has more locks than a process has fast-path slots.
$first->sql(join(' ', map { "CREATE SEQUENCE number_$_ INCREMENT 2;" } 1 .. 200));
foreach my $case ([ 'among many sequences', 7, 0 ], [ 'behind many locks', 150, 100 ])
{
	my ($name, $number, $locks) = @$case;
	my $take_locks = join(' ', map { "SELECT FROM number_$_;" } 1 .. $locks);
	$first->stop_walwriter;
	$first->sql(qq{BEGIN; $take_locks INSERT INTO bill SELECT nextval('number_$number') + 200 + $number, '$name'; COMMIT});
	crash($first);
	cmp_ok($first->sql("SELECT nextval('number_$number')"), '>', 1, "nor is a number drawn again $name");
}

# Messages fill the WAL until its last record ends with a page.  The server's position is then behind the 24 bytes of the next page's header.
my $at_page_end = $first->query(q{DO $$ BEGIN
	INSERT INTO bill VALUES (nextval('invoice') + 500, 'at the end of a page');
	WHILE (pg_current_wal_insert_lsn() - '0/0') % 8192 <> 24 LOOP
		PERFORM pg_logical_emit_message(false, 'filler', repeat('x', (random() * 64)::int));
	END LOOP; END $$});
ok($at_page_end->{ok}, 'a transaction that drew a number commits where the WAL ends with a page') or diag($at_page_end->{stderr});

# ---- truncate_is_decoded, also where it is applied
$second->sql(q{SELECT pg_create_logical_replication_slot('decoder', 'test_decoding')});
$first->sql(q{INSERT INTO bill SELECT i, repeat('large', 380) FROM generate_series(1000, 8000) AS i});
$first->sql('TRUNCATE bill');
$cluster->wait_applied;
like($second->sql(q{SELECT data FROM pg_logical_slot_get_changes('decoder', NULL, NULL) WHERE data LIKE '%TRUNCATE%'}), qr/table public\.bill: TRUNCATE/, 'logical decoding of another node shows a TRUNCATE');
$first->sql(q{INSERT INTO bill VALUES (1, 'small')});
$first->sql('TRUNCATE bill');
$cluster->wait_applied;
like($second->sql(q{SELECT string_agg(data, ' ') FROM pg_logical_slot_get_changes('decoder', NULL, NULL)}), qr/table public\.bill: DELETE: no\[integer\]:1/, 'of a small table, its rows');
$_->sql(q{SELECT pg_drop_replication_slot('decoder')}) foreach $first, $second;

# ---- foreign_tables beside replicated ones
my $port = $second->port;
$second->sql('CREATE TABLE remote (id int); CREATE ROLE foreigner SUPERUSER LOGIN');
$first->sql(<<"SQL");
CREATE EXTENSION postgres_fdw;
CREATE SERVER other FOREIGN DATA WRAPPER postgres_fdw OPTIONS (host '127.0.0.1', port '$port', dbname 'postgres');
CREATE USER MAPPING FOR CURRENT_USER SERVER other OPTIONS (user 'foreigner');
CREATE FOREIGN TABLE remote (id int) SERVER other;
CREATE TABLE split (id int) PARTITION BY LIST (id);
CREATE FOREIGN TABLE split_remote PARTITION OF split DEFAULT SERVER other OPTIONS (table_name 'remote');
SQL
my $both = qr/cannot write replicated tables and foreign table/;
$first->refuses('a foreign table, then a replicated one', q{BEGIN; INSERT INTO remote VALUES (1); INSERT INTO bill VALUES (1, 'a'); COMMIT}, '0A000', $both);
$first->refuses('a replicated table, then a foreign one', q{BEGIN; INSERT INTO bill VALUES (1, 'a'); DELETE FROM remote; COMMIT}, '0A000', $both);
$first->refuses('by a partition', q{BEGIN; INSERT INTO split VALUES (1); INSERT INTO bill VALUES (1, 'a'); COMMIT}, '0A000', $both);
is($second->sql('SELECT count(*) FROM remote'), '0', 'and nothing stays there');
ok($first->query(q{BEGIN; SAVEPOINT s; INSERT INTO remote VALUES (1); ROLLBACK TO s; INSERT INTO bill SELECT 1, count(*) FROM remote; COMMIT})->{ok},
	'what a savepoint has taken back does not count, nor does reading');

# ---- a_subscription goes on where it was
my $publisher = PostgreSQL::Test::Cluster->new('publisher');
$publisher->init(allows_streaming => 'logical');
$publisher->start;
$publisher->safe_psql('postgres', 'CREATE TABLE feed (id int PRIMARY KEY, v text); CREATE PUBLICATION news FOR TABLE feed');
$first->sql(q{CREATE TABLE feed (id int PRIMARY KEY, v text); SELECT quorum.replicate('feed')});
$first->sql(q{CREATE SUBSCRIPTION news CONNECTION '} . 'host=' . $publisher->host . ' port=' . $publisher->port . q{ dbname=postgres' PUBLICATION news});

# PostgreSQL drops the slot of a table's first copy before it has flushed the copy's end, and is stuck after a crash in between.
QuorumCluster::wait_until('the first copy', sub { $first->sql('SELECT srsubstate FROM pg_subscription_rel') eq 'r' });
$first->sql('CHECKPOINT');
my $writes = $publisher->background_psql('postgres');
foreach my $round (1 .. 3)
{
	$publisher->safe_psql('postgres', "INSERT INTO feed VALUES ($round * 1000 + $_, 'row')") foreach 1 .. 5;
	$writes->query_safe("DO \$\$ BEGIN FOR i IN 10..200 LOOP INSERT INTO feed VALUES ($round * 1000 + i, 'row'); COMMIT; END LOOP; END \$\$");
	crash($first);
}
$writes->quit;
my $wanted = $publisher->safe_psql('postgres', 'SELECT count(*), sum(id) FROM feed');
QuorumCluster::wait_until('the subscription to catch up', sub { ($first->query('SELECT count(*), sum(id) FROM feed')->{rows} // '') eq $wanted }, 90,
	sub { $first->query('SELECT count(*), sum(id) FROM feed')->{rows} . " instead of $wanted" });
$cluster->assert_same_digest('feed', 'after crashes a subscription has brought each row once');

# ---- where one node writes, a subscription on another one waits until its own node is the writer
OlderBuild::make_leader($cluster, $second);
$first->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('the other node to write', sub { $second->sql('SELECT quorum.is_writer()') eq 't' });
my $refusals = () = slurp_file($first->logfile) =~ /this node does not lead/g;
$publisher->safe_psql('postgres', q{INSERT INTO feed VALUES (9999, 'for the writer')});
QuorumCluster::wait_until('the subscription to be refused', sub { (() = slurp_file($first->logfile) =~ /this node does not lead/g) > $refusals });
is($second->sql('SELECT count(*) FROM feed WHERE id = 9999'), '0', 'a subscription does not write beside the writer');
$second->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 30);
QuorumCluster::wait_until('the row', sub { ($first->query('SELECT count(*) FROM feed WHERE id = 9999')->{rows} // '') eq '1' }, 90);
$first->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
$cluster->assert_same_digest('feed', 'and goes on when its node is the writer');
$first->sql('ALTER SUBSCRIPTION news DISABLE; ALTER SUBSCRIPTION news SET (slot_name = NONE); DROP SUBSCRIPTION news');

# ---- notifications that nobody takes: only who notifies is refused
SKIP:
{
	skip('the size of the queue can be set from PostgreSQL 17 on', 2) if $first->sql('SHOW server_version_num') < 170000;
	$first->append_conf('postgresql.conf', 'max_notify_queue_pages = 64');
	$first->restart;
	QuorumCluster::wait_until('the node to accept writes', sub { $first->sql('SELECT quorum.is_writer()') eq 't' });
	my $listener = $first->session;
	$listener->query_safe('LISTEN news; BEGIN; SELECT 1');
	$first->sql(q{SELECT pg_notify('news', repeat('x', 7900) || i) FROM generate_series(1, 62) AS i});	# equal ones would be sent once
	$first->refuses('a transaction that notifies while the queue is full', q{BEGIN; INSERT INTO bill VALUES (70, 'n'); NOTIFY news; COMMIT}, '54000', qr/too many notifications/);
	ok($first->query(q{INSERT INTO bill VALUES (71, 'n')})->{ok}, 'one that does not is committed');
	$listener->quit;
}

done_testing();
