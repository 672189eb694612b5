# Tier: long
# quorumctl init --all-databases, for a new cluster and for one that has more nodes already; join and status after it.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub create_first
{
	my ($first, @others) = @_;
	$first->create_server;
	$first->sql('CREATE DATABASE shop', 'postgres');
	$first->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)', $_) foreach qw(app shop);
	return ('init', $first->as_node, '-d', 'app', '--peers', join(',', map { $_->address } @others), '--tls', $Machine::tls, '--restart');
}

my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
my @init = (create_first($n1, $n2, $n3), '--all-databases');
$n1->ctl_is([ @init, '--no-adopt' ], 2, qr/not allowed with/, 'the option excludes --no-adopt');
$n1->ctl_is([ @init, '--writes', 'any' ], 2, qr/needs single-primary mode/, 'and multi-primary mode');
$n1->ctl_is([ @init, '--dry-run' ], 0, qr/would replicate all databases/, 'a dry run');
$n1->ctl_is(\@init, 0, qr/\A(?!.*(?:not replicated|^local:)).*replicate all databases/ms, 'init --all-databases');
is_deeply($n1->ctl_is([ @init, '--json' ], 0, qr/via/, 'init again')->{steps}, [], 'has nothing to do');

$n1->run_or_die($n1->psql(q{SET quorum.ddl = 'local'}), '-c', 'CREATE DATABASE scratch TEMPLATE template0');
$n1->ctl_is([ 'status', $n1->server ], 0, qr/local to n1, and do not fail over: scratch\.$/m, 'status names the local database');
$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/make the copies of scratch read-only/, 'a join by base backup names it too');
$n1->sql(q{ALTER ROLE CURRENT_USER PASSWORD 'changed'});
$n3->ctl_is([ $n3->join_through($n1), '--logical' ], 0, qr/n3 is a voter/, 'a join by rows');
my $secret = 'SELECT rolpassword FROM pg_authid WHERE rolname = current_user';
is($n3->sql($secret), $n1->sql($secret), "the new server has the superuser's password, as a clone has");
unlike(slurp_file("$n3->{data}/postgresql.auto.conf"), qr/unfinished/, 'and no setting of the join is left');
is($_->sql('SHOW max_worker_processes'), 96, 'init sets ample worker slots, and a join takes them over') foreach $n1, $n2, $n3;
foreach my $node ($n2, $n3)
{
	$node->ctl_is([ 'switchover', $node->server, $node->name ], 0, qr/leader/, 'a switchover to ' . $node->name);
	$node->sql('INSERT INTO t SELECT max(id) + 1 FROM t', 'shop');
}
is($_->sql('SELECT count(*) FROM t', 'shop'), 3, $_->name . ' has the rows of the other database') foreach $n1, $n2, $n3;
$n2->ctl_is([ 'resync', $n2->server, 'n2', '--donor', 'n3' ], 0, qr//, 'the peer role can copy every database');

# ---- a cluster of one database switches ----

my ($m1, $m2) = map { Machine->new($_) } qw(m1 m2);
@init = create_first($m1, $m2);
$m1->ctl_is(\@init, 3, qr/\AAssuming[^\n]*\n[^\n]*would not fail over: shop\n.*--all-databases/, 'init leaves no database behind, and takes no step');
$m1->ctl_is([ @init, '--no-adopt' ], 0, qr/not replicated, and do not fail over: shop/, 'init for marked tables');
$m1->ctl_is(\@init, 3, qr/would not fail over: shop/, 'a later adoption leaves no database behind either');
$m1->sql('CALL quorum.adopt_database()');
$m2->ctl_is([ $m2->join_through($m1) ], 0, qr/read-only/, 'a second node, with a copy of the other database');
is_deeply($m1->ctl_is([ @init, '--all-databases', '--json' ], 0, qr/is not empty/, 'init --all-databases on the leader')->{local_databases},
	['shop'], 'leaves local what the other node would lose');
$m2->run_or_die($m2->psql(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'}), '-c', 'DROP DATABASE shop');
is_deeply($m1->ctl_is([ @init, '--all-databases', '--json' ], 0, qr/replicate all databases/, 'once that copy is dropped')->{local_databases},
	[], 'all databases are replicated');

# A follower shows the database as empty until it has applied the copy.
$m2->sql('SELECT quorum.wait_for(' . $m1->sql('SELECT applied_index FROM quorum.status') . ')');
is($m2->sql('SELECT count(*) FROM t', 'shop'), 1, 'and the other node has the rows');

done_testing();
