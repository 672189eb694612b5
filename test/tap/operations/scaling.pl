# Tier: long
# The manual's recipes for read replicas, a delayed standby and sharding work as written, and its warnings are
# true.  Only the addresses and the database's name are replaced.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WireClient;

my ($applications, $backup) = map { Manual->new($_, 'scaling') } 'docs/APPLICATIONS.md', 'docs/BACKUP.md';
my %nodes;

sub new_cluster
{
	my (@names) = @_;
	my $cluster = QuorumCluster->new(nodes => \@names, conf => "quorum.election_timeout = '2s'");
	$nodes{ $_->name } = $_ foreach $cluster->nodes;
	$cluster->write_until_ok($_) foreach q{SELECT quorum.set_writes('leader')}, 'SELECT quorum.replicate_database()';
	return $cluster;
}

sub addresses
{
	my @listed = @nodes{ split(/,/, shift) };
	return (join(',', map { $_->{peer_address} } @listed), join(',', map { $_->port } @listed));
}

sub on_loopback
{
	my ($text) = @_;
	$text =~ s/host=([\w,]+)/sprintf('host=%s port=%s', addresses($1))/ge;
	$text =~ s/host '([\w,]+)'/sprintf("host '%s', port '%s'", addresses($1))/ge;
	$text =~ s/(dbname[= ]'?)app\b/${1}postgres/g;
	return $text;
}

sub block
{
	my ($pattern, $page) = @_;
	return on_loopback(($page // $applications)->block($pattern));
}

sub shell
{
	my ($command) = @_;
	my $output;
	IPC::Run::run([ 'sh', '-ec', $command ], '<', '/dev/null', '>&', \$output) or die "$command: $output";
	return $output;
}

# ---- read replicas

my $router = new_cluster(qw(n1 n2 n3));
$router->wait_for_leader->sql('CREATE TABLE product (id int PRIMARY KEY); CREATE ROLE shop LOGIN;'
	  . 'CREATE ROLE replicator LOGIN REPLICATION; GRANT SELECT ON product TO shop; INSERT INTO product VALUES (1)');
{
	local $ENV{PGUSER} = 'shop';
	my $command = block(qr/prefer-standby/);
	like(shell($command), qr/^\s+1$/m, 'a read replica sees the last commit');
	like(shell($command =~ s/-c .*/-c 'SELECT quorum.is_writer()'/r), qr/^ f$/m, 'and is not the leader');
}

$router->wait_for_leader->sql('GRANT quorum_admin TO quorum_link');
$nodes{n4} = $router->add_instance('n4', conf => "quorum.election_timeout = '2s'");
$nodes{n4}->sql(on_loopback(q{SELECT quorum.join_cluster('n4', 'host=n4 dbname=app user=quorum_link',
	via => 'host=n1 dbname=app user=quorum_link', as_voter => false)}), timeout => 120);
is($nodes{n4}->sql('SELECT count(*) FROM product'), 1, 'a learner serves reads');
is($nodes{n1}->status('voters'), 3, 'and does not vote');

# ---- a physical standby, through two failovers, and then delayed

{
	my $standby = QuorumNode->new('standby');
	{
		local $ENV{PGDATA} = $standby->data_dir;
		shell(block(qr/pg_basebackup/, $backup));
	}
	$standby->append_conf('postgresql.conf', 'port = ' . $standby->port);
	$standby->start;
	my $products = sub { $standby->sql('SELECT count(*) FROM product') };

	QuorumCluster::wait_until('n1 to lead', sub {
		my $leader = $router->wait_for_leader;
		$leader->query(q{SELECT quorum.transfer_leadership('n1')}) if $leader != $nodes{n1};
		return $leader == $nodes{n1};
	});
	$nodes{n1}->kill9(all => 1);
	$router->write_until_ok('INSERT INTO product VALUES (2) ON CONFLICT DO NOTHING');
	ok(QuorumCluster::wait_until('the standby', sub { $products->() == 2 }), 'a standby follows its node through a failover');
	$nodes{n1}->start;

	$nodes{n3}->kill9(all => 1);
	$router->write_until_ok('INSERT INTO product VALUES (3) ON CONFLICT DO NOTHING');
	is($products->(), 2, 'while its node is down it serves an earlier state');
	$nodes{n3}->start;
	ok(QuorumCluster::wait_until('the standby', sub { $products->() == 3 }), 'and then catches up');

	$standby->append_conf('postgresql.conf', $backup->block(qr/recovery_min_apply_delay/));
	$standby->restart;
	$router->write_until_ok('DELETE FROM product');
	is($nodes{n3}->sql('SELECT count(*) FROM product'), 0, "a mistake reaches the standby's node");
	my $lsn = $nodes{n3}->sql('SELECT pg_switch_wal()');
	QuorumCluster::wait_until('the WAL of the mistake', sub { $standby->sql("SELECT pg_last_wal_receive_lsn() >= '$lsn'") eq 't' });
	$standby->sql($backup->block(qr/pg_wal_replay_pause/));

	# As if the hour had passed.  The pause takes effect only then.
	$standby->append_conf('postgresql.conf', 'recovery_min_apply_delay = 0');
	$standby->reload;
	QuorumCluster::wait_until('the pause', sub { $standby->sql('SELECT pg_get_wal_replay_pause_state()') eq 'paused' });
	like(shell('pg_dump --table=product -d "' . $standby->connstr('postgres') . '"'), qr/^1\n2\n3$/m,
		'a delayed standby still has the rows');
	$standby->stop;
}

# ---- shards

my @shards = (new_cluster(qw(a1 a2 a3)), new_cluster(qw(b1 b2 b3)));
foreach my $node (map { $_->nodes } @shards)
{
	my $rules = slurp_file($node->data_dir . '/pg_hba.conf');
	unlink($node->data_dir . '/pg_hba.conf');
	$node->append_conf('pg_hba.conf', "host all router 127.0.0.1/32 scram-sha-256\n$rules");
	$node->reload;
}
my $shard_sql = block(qr/CREATE ROLE router/);
$shards[0]->wait_for_leader->sql($shard_sql);
$shards[1]->wait_for_leader->sql($shard_sql =~ s/customer < 1000/customer >= 1000/r);
$router->wait_for_leader->sql(block(qr/CREATE SERVER/) . 'GRANT INSERT ON product TO shop');

sub application { return WireClient->new($router->wait_for_leader, user => 'shop'); }
sub on_shards { my ($sql) = @_; return join(' ', map { $_->wait_for_leader->sql($sql) } @shards); }

my $client = application();
$client->value("INSERT INTO orders (customer, total) VALUES ($_)") foreach '7, 20', '1007, 30';
is(join(' ', map { $client->value("SELECT sum(total) FROM orders WHERE $_") } 'customer = 7', 'true'), '20 50', 'queries find the rows');
is(on_shards('SELECT customer FROM orders'), '7 1007', 'each of which is on its shard');
is(WireClient->new(($router->followers)[0], user => 'shop')->value('SELECT sum(total) FROM orders'),
	50, 'a follower of the router reads them too');

is($client->query('UPDATE orders SET customer = 1008 WHERE customer = 7'), '23514 I', 'the CHECK keeps a row on its shard');
is($client->query('INSERT INTO product VALUES (4); INSERT INTO orders (customer) VALUES (8)'),
	'0A000 I', 'a transaction cannot write the router and a shard');

# ---- a failover of shard A, under one session of the application

{
	my $idle = application();
	$idle->value('SELECT count(*) FROM orders');
	$client->value("INSERT INTO orders (customer, total) VALUES (10, $_)") foreach 1 .. 20;
	$client->value('BEGIN; INSERT INTO orders (customer) VALUES (11)');
	my $old = $shards[0]->wait_for_leader;
	$old->kill9(all => 1);
	like($client->query('COMMIT'), qr/^08... I$/, 'an open transaction fails with its shard');
	is($client->query('INSERT INTO orders (customer) VALUES (1010)'), '00000 I', 'the other shard goes on');
	$shards[0]->wait_for_leader(not => $old);
	QuorumCluster::wait_until('a new writer', sub { grep { $_->sql('SELECT quorum.is_writer()') eq 't' } $shards[0]->awake_nodes });
	is($client->query('INSERT INTO orders (customer, total) VALUES (10, 21)'), '00000 I', 'the same session finds the new leader');
	is($idle->value('SELECT sum(total) FROM orders WHERE customer = 10'), 231, 'an idle one gets no error, and no commit is lost');
	is($idle->value('SELECT count(*) FROM orders WHERE customer = 11'), 0, 'the failed transaction left nothing');
	$idle->close;
	$old->start;
}

# ---- what is not atomic

# The order in which the router commits is not defined, so each shard fails once.
my @left;
foreach my $failing (0, 1)
{
	$client->value("BEGIN; INSERT INTO orders (customer, total) VALUES (20, $failing), (1020, $failing)");
	$shards[$failing]->wait_for_leader->sql(q{SELECT pg_terminate_backend(pid, 60000) FROM pg_stat_activity WHERE usename = 'router'});
	isnt($client->query('COMMIT'), '00000 I', 'COMMIT fails if a shard does');
	push @left, $client->value("SELECT count(*) FROM orders WHERE customer IN (20, 1020) AND total = $failing");
}
is(join(' ', sort @left), '0 1', 'and the shard that came first has committed');

$client->value('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT FROM orders WHERE customer = 30');
application()->value('INSERT INTO orders (customer) VALUES (30), (1030)');
is($client->value('SELECT count(*) FROM orders WHERE customer IN (30, 1030)'), 1, 'a reader can see half a transaction');
$client->value('COMMIT');

$client->value('BEGIN; SELECT FROM orders WHERE customer = 7');
application()->value('UPDATE orders SET total = 21 WHERE customer = 7');
is($client->query('UPDATE orders SET total = 22 WHERE customer = 7'), '40001 E', 'concurrent updates fail as in REPEATABLE READ');

$_->assert_all_used foreach $applications, $backup;
done_testing();
