# quorum.init() and quorum.join(): the database that they choose, the password, missing links, and quorumctl afterwards.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $cluster = QuorumCluster->new(nodes => [], setup => 'tables', namespaces => 1, network => '10.0.0', form => 0);
my $settings = "shared_preload_libraries = 'pg_quorum'\nwal_level = replica\nmax_wal_senders = 10\nlisten_addresses = '*'\n"
  . "log_statement = none\nrestart_after_crash = on\nquorum.election_timeout = 3s\n";
my $rules = "host all all 10.0.0.0/24 scram-sha-256\nhost all all 127.0.0.1/32 scram-sha-256\n";
my ($n1, $n2, $n3) = map { Manual::machine($cluster, $_, $settings, $rules) } 'n1', 'n2', 'n3';
my $password = q{password => 'hush:a\b ''c'};

sub join_call
{
	my ($number, $more) = @_;
	return "SELECT quorum.join('n$number', 'host=10.0.0.$number', via => 'host=10.0.0.1', " . ($more // $password) . ')';
}

foreach my $node ($cluster->nodes)
{
	Shell::as_account_of($node, sub { Manual::set_up($node) });
	$node->sql('CREATE EXTENSION pg_quorum');
}
my $passfile = $n1->basedir . '/.pgpass';
append_to_file($passfile, "elsewhere:*:*:someone:kept\n");

# ---- the first node

$n1->refuses('a transaction block', "BEGIN; SELECT quorum.init('n1', 'host=localhost', $password)", '25001', qr/transaction block/);
$n1->sql('CREATE ROLE taken');
$n1->refuses('a role that is no peer', "SELECT quorum.init('n1', 'host=localhost user=taken', $password)", '42710', qr/GRANT quorum_peer/);
$n1->sql("SELECT quorum.init('n1', 'host=127.0.0.1', $password)");
is(slurp_file($passfile), "elsewhere:*:*:someone:kept\n", 'the password file stays as it is');
is((stat $n1->data_dir . '/pg_quorum/pgsql_tmp_passwords')[2] & oct(777), oct(600), 'only its owner can read the stored password');

# ---- joins that cannot succeed

$n2->refuses('a mistyped password', join_call(2, q{password => 'hush'}), '08001', qr/"quorum_link" exists there with this password/);
is($n2->sql(q{SELECT to_regrole('quorum_link')}), '', 'which is not stored');
$n2->refuses('no password at all', q{SELECT quorum.join_cluster('n2', 'host=10.0.0.2 user=quorum_link', 'host=10.0.0.1')},
	'08001', qr/has no password for role "quorum_link"/);
$n2->refuses('a first node with a loopback address', join_call(2), '08001', qr/"n2" cannot connect to node "n1".*127\.0\.0\.1.*alter_node/s);
is($n1->sql('SELECT count(*) FROM quorum.nodes'), 1, 'the cluster has not changed');
$n1->sql(q{SELECT quorum.alter_node('n1', 'host=10.0.0.1')});

# ---- a join names all that the server lacks; an owner verifies only its own tables
my $needed = q{CREATE ROLE shop; CREATE TYPE mood AS ENUM ('fine'); CREATE FUNCTION one() RETURNS int RETURN 1};
$n1->sql(qq{$needed; CREATE TABLE a (id int PRIMARY KEY, m mood); CREATE TABLE b (id int PRIMARY KEY DEFAULT one());
	ALTER TABLE b OWNER TO shop; GRANT EXECUTE ON FUNCTION quorum.verify TO shop; SELECT quorum.replicate_tables('{a, b}')});
$n2->refuses('missing objects', join_call(2), '55000', qr/lacks function public\.one\(\), type public\.mood, role shop\./);
$_->sql($needed) foreach $n2, $n3;
is($n1->sql(q{SET ROLE shop; SELECT matches FROM quorum.verify('b')}), 't', 'an owner verifies its table');
$n1->refuses('but no other', q{SET ROLE shop; SELECT quorum.verify('a')}, '42501', qr/verify table "a"/);

$n2->sql(join_call(2));
is($n1->sql('SELECT voters FROM quorum.status'), 1, 'the second node waits for the third');
$cluster->cut($n2, $n3);
$n3->refuses('a join without a link to the second node', join_call(3), '08006', qr/"n3" cannot connect to node "n2"/);
$cluster->heal;
$n3->sql(join_call(3, "$password, as_voter => false"));
$cluster->cut($n2, $n3);
QuorumCluster::wait_until('the link to fail', sub { $n1->sql(q{SELECT count(*) FROM quorum.nodes WHERE link_state <> 'up'}) == 2 });
$n1->refuses('a promotion without that link', q{SELECT quorum.promote_nodes('n2', 'n3')}, '55000', qr/"n2" has no link to node "n3"/);
$cluster->heal;
QuorumCluster::wait_until('the link to return', sub { $n1->sql(q{SELECT count(*) FROM quorum.nodes WHERE link_state <> 'up'}) == 0 });
$n1->sql(q{SELECT quorum.promote_nodes('n2', 'n3')});

# ---- the result

my $state = q{SELECT string_agg(concat_ws(' ', setting, pending_restart), ', ' ORDER BY name) FROM pg_settings
	WHERE name IN ('quorum.database', 'quorum.read_lease')};
$cluster->all_show($state, 'app f, 500 f', 'all nodes have the settings of a new cluster, and no restart is pending');
QuorumCluster::wait_until('no problem to be left', sub { $n1->sql('SELECT count(*) FROM quorum.problems') == 0 },
	60, sub { $n1->sql('TABLE quorum.problems') });
unlike(slurp_file($_->logfile), qr/hush/, $_->name . ' has not logged the password') foreach $cluster->nodes;

# The postmaster creates shared memory again, but does not read these settings again.
$n1->sql(q{CREATE TABLE flag (id int PRIMARY KEY); SELECT quorum.replicate('flag')});
my $worker = q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'};
my $pid = $n3->sql($worker);
kill('KILL', $pid);
QuorumCluster::wait_until('n3 to recover', sub { (eval { $n3->sql($worker) } || $pid) != $pid });
$n1->sql('INSERT INTO flag VALUES (1)');
is($n3->sql($state), 'app f, 500 f', 'the settings survive a crash');
$cluster->all_show('SELECT id FROM flag', 1, 'and the node goes on applying');

unlike(Shell::run($n1, 'quorumctl init --cluster 15/main -d app --name n1 --host 10.0.0.1 --independent --dry-run'),
	qr/set up role|restart/, 'quorumctl finds the role and the settings in place');
Shell::run($n2, 'quorumctl config -D ' . $n2->data_dir . ' quorum.lock_grace_period 2s');
$cluster->all_show(q{SELECT setting FROM pg_file_settings WHERE name = 'quorum.lock_grace_period'}, '2s', 'and can manage the cluster');

done_testing();
