# Tier: extra
# A donor's local role cannot log in on a node that gets it by a logical copy, a resync or a physical copy.  The node's
# own roles keep their logins, and so do the roles that it needs in order to work.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use File::Path 'rmtree';
use PhysicalCopies;
use QuorumCluster;
use Test::More;

my $conf = "quorum.election_timeout = 10s\nfsync = off\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1, conf => $conf);
my $n1 = $cluster->wait_for_leader;
$cluster->wait_for_newest_log_format;

sub locally { my ($node, $sql) = @_; return $node->sql("SET quorum.ddl = 'local'; $sql"); }

# The roles of this test, with "+" after those that can log in.
sub logins
{
	my ($node) = @_;
	return $node->sql(q{SELECT string_agg(substr(rolname, 3) || CASE WHEN rolcanlogin THEN '+' ELSE '' END, ' ' ORDER BY rolname)
		FROM pg_roles WHERE rolname ^@ 'r_'});
}

# As a learner, so that the first node stays the only voter.  Returns the messages.
sub enter
{
	my ($node, $call, $peer_role) = @_;

	# Only a peer may add an address with a role for which the password file has no line.
	my $via = $n1->peer_conninfo(user => $peer_role ? 'quorum_link' : 'quorum_operator');
	my $result = $node->query(
		sprintf(q{%s('%s', '%s', via => '%s', as_voter => false)}, $call, $node->name,
			$node->peer_conninfo(user => $peer_role // 'quorum_link'), $via),
		timeout => 120);
	$result->{ok} or die $result->{stderr};
	delete $node->{outside};
	return $result->{stderr};
}

$n1->sql('CREATE ROLE r_shared LOGIN; CREATE TABLE t (id int PRIMARY KEY)');
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
locally($n1, q{CREATE ROLE r_guest LOGIN; CREATE ROLE r_reader LOGIN PASSWORD 'secret'; CREATE ROLE r_twin LOGIN;
	CREATE ROLE r_dba LOGIN SUPERUSER; CREATE ROLE r_link LOGIN REPLICATION IN ROLE quorum_peer});
$n1->sql('GRANT SELECT ON t TO r_reader, r_twin');

# ---- logical copies

my $n2 = $cluster->add_instance('n2', conf => $conf);
$n2->sql('CREATE ROLE r_own LOGIN; CREATE ROLE r_twin LOGIN');
enter($n2, 'SELECT quorum.join_cluster');
is(logins($n2), 'own+ reader shared+ twin+', "a logical copy brings the donor's role without its login");
ok($n2->log_contains(qr/WARNING: .*local role "r_reader" of another node cannot log in here/), 'and logs that');

locally($n2, 'ALTER ROLE r_reader LOGIN');
locally($n1, 'CREATE ROLE r_late LOGIN; CREATE SCHEMA AUTHORIZATION r_late');
$n2->sql('SELECT quorum.resync()', timeout => 120);
is(logins($n2), 'late own+ reader+ shared+ twin+', 'so does a resync, which keeps a login that was given here');

# ---- physical copies

my $n3 = copy_of($cluster, $n1, 'n3');
$n3->start;
like(enter($n3, 'SET SESSION AUTHORIZATION r_dba; SELECT quorum.join_cluster', 'r_link'),
	qr/WARNING: .*local role "r_guest" of another node cannot log in here.*HINT: .*ALTER ROLE/s, 'the join of a physical copy warns');
is(logins($n3), 'dba+ guest late link+ reader shared+ twin', 'only the caller and the peer role keep their logins');

my $n4 = copy_of($cluster, $n1, 'n4');
$n4->start;
enter($n4, 'CALL quorum.rejoin_cluster');
is(logins($n4), 'dba guest late link reader shared+ twin', 'a copy that joins by comparing rows gains no login either');

# ---- a node that comes back with its own data

my $own = 'dba+ guest+ late link+ reader shared+ twin';
locally($n3, 'ALTER ROLE r_guest LOGIN');
$n3->stop;
$n1->sql(q{SELECT quorum.remove_node('n3')});
rmtree($n3->data_dir . '/pg_quorum');
$n3->start;
enter($n3, 'SELECT quorum.join_cluster', 'r_link');
is(logins($n3), $own, 'a node that has lost its journal keeps its logins');
enter($n3, 'CALL quorum.rejoin_cluster', 'r_link');
is(logins($n3), $own, 'and so does a member that rejoins');

PhysicalCopies::wait_for_position($n3);
$n3->backup('own');
$n3->stop;
$n1->sql(q{SELECT quorum.remove_node('n3')});
rmtree($n3->data_dir);
rename($n3->backup_dir . '/own', $n3->data_dir) or die "could not restore the backup: $!\n";
$n3->start;
enter($n3, 'SELECT quorum.join_cluster', 'r_link');
is(logins($n3), $own, 'and a node that is restored from its own backup');

is(logins($n1), 'dba+ guest+ late+ link+ reader+ shared+ twin+', 'the donor is unchanged');
$cluster->wait_applied;
is($n1->sql('SELECT DISTINCT outcome FROM quorum.verify_schema()'), 'equal', 'the logins count as no difference');

done_testing();
