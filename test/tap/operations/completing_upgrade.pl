# Tier: long; also upgrade
# Release 1.1 leaves large objects and the rows of extensions on the node that wrote them.  After the
# upgrade such changes draw a warning, until replicate_database() is called again and sends them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $released = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension,
	conf => "quorum.election_timeout = '5s'\n");
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;

sub on_each
{
	my ($query) = @_;
	$cluster->wait_applied;
	return join(' / ', map { $_->sql($query) } $cluster->nodes);
}

sub wait_for_all
{
	my ($format) = @_;
	QuorumCluster::wait_until("all nodes to serve with log format $format",
		sub { !grep { join(',', $_->status('has_quorum', 'log_format')) ne "t,$format" } $cluster->nodes });
	return;
}

sub complete { return $n1->query('SET ROLE deployer; SELECT quorum.replicate_database()', timeout => 120); }

my $jobs = q{SELECT string_agg(name, ',' ORDER BY name) FROM job};
my $files = q{SELECT string_agg(oid || encode(lo_get(oid), 'escape'), ',' ORDER BY oid) FROM pg_largeobject_metadata};

wait_for_all(3);
$_->sql(q{CREATE EXTENSION tcn; CREATE TABLE job (id serial, name text); CREATE TABLE run (name text);
	ALTER EXTENSION tcn ADD TABLE job; ALTER EXTENSION tcn ADD SEQUENCE job_id_seq; ALTER EXTENSION tcn ADD TABLE run;
	INSERT INTO job (name) VALUES ('seed'); INSERT INTO run VALUES (current_setting('port'))})
  foreach $cluster->nodes;
$n1->sql('CREATE ROLE deployer; GRANT EXECUTE ON FUNCTION quorum.replicate_database() TO deployer');
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$n1->sql(q{INSERT INTO job (name) VALUES ('old'); SELECT lo_from_bytea(100, 'same'), lo_from_bytea(101, 'mine')});
$n2->sql(q{INSERT INTO job VALUES (1, 'seed'); SELECT lo_from_bytea(100, 'same'), lo_from_bytea(101, 'yours')});
$n3->sql(q{SELECT lo_from_bytea(102, 'lost')});

# ---- the upgrade changes nothing by itself

$_->stop foreach $cluster->nodes;
$released->remove($_) foreach $cluster->nodes;
wait_for_all(8);
OlderBuild::wait_for_update($_) foreach $cluster->nodes;
$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $cluster->nodes;
$cluster->wait_for_leader;
my $result = $n1->query(q{INSERT INTO job (name) VALUES ('warned'); SELECT lo_from_bytea(103, 'warned')});
ok($result->{ok}, 'what stays behind still commits');
like($result->{stderr}, qr/WARNING: .*job.*WARNING: .*large object/s, 'with a warning');
is($n1->sql('TABLE quorum.capture_status'), 'incomplete|2', 'which is counted');
is(on_each($jobs), 'old,seed,warned / seed,seed / seed', 'and the rows are as local as before');
is($n1->sql(q{SELECT string_agg(kind || ' ' || object, ', ' ORDER BY kind, object) FROM quorum.unreplicated_objects}),
	'database postgres, large objects 3 on this node, table public.job, table public.run', 'the view lists them');
like($n1->query('CREATE ROLE hired', dbname => 'template1')->{stderr}, qr/WARNING: .*role change outside database/,
	'a role statement in another database commits with a warning');
like($n1->query('ALTER DATABASE postgres CONNECTION LIMIT 80')->{stderr}, qr/WARNING: .*ALTER DATABASE/,
	'as does a connection limit');
$n2->sql('CREATE ROLE rescue', dbname => 'template1');

# ---- nothing is discarded unasked

$result = complete();
is($result->{sqlstate}, '55000', 'differing data is refused');
is(join("\n", $result->{stderr} =~ /(Node "[^,]*)/g), <<'LOSSES' =~ s/\n\z//r, 'naming the nodes and objects');
Node "n2" has large object 101
Node "n2" has 1 row in table public.job
Node "n2" has 1 row in table public.run
Node "n3" has large object 102
Node "n3" has 1 row in table public.run
LOSSES
is($n2->sql("SELECT state, ($files) FROM quorum.capture_status"), 'incomplete|100same,101yours', 'nothing has changed');

$n1->sql(q{SELECT quorum.keep_rows_local('run'), lo_from_bytea(102, 'lost')});
$n2->sql(q{DELETE FROM job; SELECT lo_unlink(101)});
$cluster->wait_applied;
$n3->stop;
$cluster->wait_for_leader;
like(complete()->{stderr}, qr/55000: cannot compare .* "n3"/, 'a node that is down is not assumed to be empty');
is($n1->query('SET ROLE deployer; SELECT quorum.replicate_database(overwrite => true)')->{sqlstate}, '42501',
	'the privilege on the released function does not allow discarding');
$n3->start;
wait_for_all(8);

# ---- completing

my ($open, $open_local) = map { WaitingSession->new($_, dbname => 'template1') } $n2, $n3;
$open->run('BEGIN; CREATE ROLE late');
$open_local->run(q{BEGIN; SET LOCAL quorum.ddl = 'local'; CREATE ROLE late});
is(complete()->{sqlstate}, '', 'the call succeeds when the other nodes lose nothing');
is(on_each('SELECT state FROM quorum.capture_status'), 'complete / complete / complete', 'on all nodes');
foreach my $session ($open, $open_local)
{
	$session->send('COMMIT');
	is($session->outcome, '40001', 'a role that was uncommitted meanwhile, and so has no label, is not committed');
	$session->finish;
}
$result = $n2->query(q{INSERT INTO job (name) VALUES ('new'); SELECT lo_put(100, 0, 'SAME')});
is($result->{stderr}, '', 'there are no more warnings');
is(on_each($jobs), join(' / ', ('new,old,seed,warned') x 3), "all nodes have the extension's old and new rows");
is($n1->sql('SELECT count(DISTINCT id) FROM job'), 4, 'its sequence has followed');
is(on_each($files), join(' / ', ('100SAME,101mine,102lost,103warned') x 3), 'and the large objects');
is(on_each(q{SELECT to_regrole('hired'), datconnlimit FROM pg_database WHERE datname = 'postgres'}),
	join(' / ', ('hired|80') x 3), 'and the role and the limit');
is($n2->sql(q{SELECT object FROM quorum.unreplicated_objects WHERE kind = 'role'}), 'rescue',
	'a role that only another node has is local now');
ok($n2->log_contains(qr/WARNING: .*role "rescue" is not a role of the cluster/), 'with a warning in its log');
$n2->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; DROP ROLE rescue});
is($n2->sql(q{SELECT to_regrole('rescue')}), '', 'and can be dropped there');
is(on_each('TABLE run'), join(' / ', map { $_->port } $cluster->nodes), 'local rows are untouched');
is($n1->sql('SELECT object FROM quorum.unreplicated_objects'), 'public.run', 'and are all that is left behind');
like(complete()->{stderr}, qr/55000: the database is already replicated/, 'another call is an error, as in 1.1');

done_testing();
