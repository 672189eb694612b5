# Tier: extra
# Dumps, columns that are added, indexes of large tables, reference data that is renewed all the time: what everybody does with tables loses nothing and holds up
# nobody else.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use QuietTime;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.check_interval = 0\n");
my ($first, $second, $third) = $cluster->nodes;

# ---- a_dump can be restored anywhere
$first->sql(q{CREATE TABLE stock (id serial PRIMARY KEY, v text); INSERT INTO stock (v) SELECT 'item' FROM generate_series(1, 10); SELECT quorum.replicate('stock')});
my $file = $first->basedir . '/stock.sql';
run_log([ 'pg_dump', '-t', 'stock', '-f', $file, $first->connstr('postgres') ]);
my $dump = slurp_file($file);
unlike($dump, qr/quorum/, 'a dump of a replicated table says nothing of that');
$first->sql('CREATE DATABASE bare');
ok(run_log([ 'psql', '-X', '-q', '-v', 'ON_ERROR_STOP=1', '-f', $file, $first->connstr('bare') ]), 'it can be restored where the extension is not');

# One that was made with release 1.0 has its triggers.
my $other = $cluster->add_instance('other');
$other->{outside} = 1;
append_to_file($file, <<'SQL');
CREATE TRIGGER "!quorum_capture" AFTER INSERT OR DELETE OR UPDATE ON public.stock FOR EACH ROW EXECUTE FUNCTION quorum.capture();
ALTER TABLE public.stock ENABLE ALWAYS TRIGGER "!quorum_capture";
CREATE TRIGGER "!quorum_truncate" BEFORE TRUNCATE ON public.stock FOR EACH STATEMENT EXECUTE FUNCTION quorum.capture_truncate();
ALTER TABLE public.stock ENABLE ALWAYS TRIGGER "!quorum_truncate";
SQL
ok(run_log([ 'psql', '-X', '-q', '-v', 'ON_ERROR_STOP=1', '-f', $file, $other->connstr('postgres') ]), 'or where it is');
ok($other->query(q{INSERT INTO stock (v) VALUES ('local'); UPDATE stock SET v = 'b'; DELETE FROM stock WHERE id = 1; TRUNCATE stock})->{ok}, 'there it is an ordinary table');
$other->sql("SELECT quorum.create_cluster('other', '" . $other->peer_conninfo . "')");
ok($other->query(q{INSERT INTO stock (v) VALUES ('before'); SELECT quorum.replicate('stock'); INSERT INTO stock (v) VALUES ('after')})->{ok}, 'that can be replicated');
$other->stop('immediate');

# ---- a_column_is_added by the documented way, while an application writes through another node
$first->sql(q{CREATE TABLE orders (id int PRIMARY KEY, node text); SELECT quorum.replicate('orders')});
$cluster->wait_applied;
my $acknowledged = '';
my $attempts = $second->basedir . '/orders.sql';
append_to_file($attempts, join('', map { "INSERT INTO orders (id, node) VALUES ($_, 'n2') RETURNING 'acknowledged ' || id;\n" } 1 .. 3000));
my $application = IPC::Run::start([ 'psql', '-XAtq', '-f', $attempts, '-d', $second->connstr('postgres') ], '<', '/dev/null', '>', \$acknowledged, '2>', '/dev/null');
QuorumCluster::wait_until('the application to write', sub { $application->pump_nb; $acknowledged =~ /acknowledged 50\n/ }, 60);
my $unreplicated;
do { $unreplicated = $first->query(q{SELECT quorum.unreplicate('orders')}) } while ($unreplicated->{sqlstate} // '') eq '40001';
ok($unreplicated->{ok}, 'a table that others write is unreplicated, as a transaction that is retried') or diag($unreplicated->{stderr});
$first->sql('ALTER TABLE orders ADD COLUMN more int');
my $refused;    # with 40001 while that node has not got the change yet
do { $refused = $second->query(q{INSERT INTO orders VALUES (-1, 'x')}) } while ($refused->{sqlstate} // '') eq '40001';
is($refused->{sqlstate}, '25006', 'the copies that are left take no writes');
like($refused->{stderr}, qr/copy left by quorum\.unreplicate\(\)/, 'and say why');
$cluster->wait_applied;
$_->sql('DROP TABLE orders') foreach $second, $third;
$first->sql(q{SELECT quorum.replicate('orders')});
$application->finish;
my $count = () = $acknowledged =~ /^acknowledged/mg;
is($first->sql(q{SELECT count(*) FROM orders WHERE node = 'n2'}), $count, "none of $count acknowledged rows is lost");
$cluster->assert_same_digest('orders');

# Where somebody wants such a copy as a table of its own.
$first->sql(q{SELECT quorum.unreplicate('orders')});
$cluster->wait_applied;
ok($second->query(q{SELECT quorum.unreplicate('orders'); INSERT INTO orders VALUES (-2, 'own')})->{ok}, 'quorum.unreplicate() there makes it an ordinary one');
$second->sql('DROP TABLE orders');

# ---- a_large_index holds up nobody
$first->sql(q{CREATE TABLE large (id int PRIMARY KEY, v text); CREATE TABLE small (id int PRIMARY KEY, v int); INSERT INTO small VALUES (1, 0);
	INSERT INTO large SELECT i, repeat('x', 400) FROM generate_series(1, 25000) AS i; SELECT quorum.replicate('large')}, timeout => 120);
$first->sql(q{SELECT quorum.replicate('small')});
$_->sql(q{CREATE FUNCTION slow(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.0001); RETURN left($1, 10); END'}) foreach $first;
$cluster->wait_applied;
my $builder = $first->session;
$builder->query_until(qr/begun/, "\\echo begun\nCREATE INDEX slow_index ON large (slow(v));\n\\echo built\n");
QuorumCluster::wait_until('the index to be built', sub { $first->sql('SELECT count(*) FROM pg_stat_progress_create_index') eq '1' }, 30);
$second->sql(q{INSERT INTO large VALUES (0, 'meanwhile')});
my $started = time();
$second->sql('UPDATE small SET v = 1');
is($first->sql('SELECT v FROM small'), '1', 'other tables are read and written meanwhile');
my $waited = time() - $started;
is($first->sql('SELECT count(*) FROM pg_stat_progress_create_index'), '1', sprintf('after %.1f s, and the index is still being built', $waited));
$builder->query_until(qr/built/, '');
$builder->quit;
is($first->sql(q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'slow_index'::regclass}), 't', 'in the end it is there');
$first->sql('DROP INDEX slow_index');

# ---- reference_data is renewed all the time, and others read it
$first->sql(q{CREATE TABLE rates (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, v int); INSERT INTO rates (v) SELECT 0 FROM generate_series(1, 100); SELECT quorum.replicate('rates')});
$cluster->wait_applied;
my $renewal = $first->basedir . '/rates.sql';
append_to_file($renewal, join('', map { "BEGIN; TRUNCATE rates RESTART IDENTITY; INSERT INTO rates (v) SELECT $_ FROM generate_series(1, 100); COMMIT; SELECT pg_sleep(0.05);\n" } 1 .. 60));
my $renewer = IPC::Run::start([ 'psql', '-XAtq', '-f', $renewal, '-d', $first->connstr('postgres') ], '<', '/dev/null', '>', '/dev/null', '2>', '/dev/null');
my ($reads, $errors, $longest) = (0, '', 0);
my $reader = $second->session;
while ($renewer->pumpable)    # it has no pipes, so this is all that looks whether it has ended
{
	my $begun = quiet_time();
	my ($rows) = $reader->query('SELECT count(*), count(DISTINCT v) FROM rates');
	$longest = max($longest, quiet_time() - $begun);
	$reads++;
	$errors .= "$rows; " unless defined $rows && $rows eq '100|1';
}
$renewer->finish;
is($errors, '', "each of $reads reads on another node sees all rows of one renewal");
cmp_ok($longest, '<', 2, sprintf('and none waits for long: %.1f s', $longest));
$reader->quit;
$cluster->assert_same_digest('rates');
is($second->sql('SELECT max(id) <= 400 FROM rates'), 't', 'sequences start again');    # 100 rows, each fourth number

done_testing();
