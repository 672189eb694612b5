# Transactions that would lock the peer role out are refused, whatever their statements are.
use strict;
use warnings;
use lib 'test/lib';
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, by_hand => 1, conf => "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;

sub locks_out
{
	my ($node, $sql, $why) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return $node->refuses($sql, $sql, '55006', qr/cannot lock out role "quorum_link".*$why/s);
}

my %mistakes = (
	'ALTER ROLE quorum_link NOLOGIN' => 'log in',
	'ALTER ROLE quorum_link CONNECTION LIMIT 0' => 'connection limit',
	'ALTER ROLE quorum_link CONNECTION LIMIT 1' => 'connection limit',
	q{ALTER ROLE quorum_link NOLOGIN VALID UNTIL '2020-01-01'} => 'log in',
	'ALTER ROLE quorum_link RENAME TO other' => 'that name',
	'DROP ROLE quorum_link' => 'that name',
	'REVOKE quorum_peer FROM quorum_link' => 'quorum_peer',
	'REVOKE CONNECT ON DATABASE postgres FROM PUBLIC, quorum_peer' => 'CONNECT',
	'ALTER DATABASE postgres CONNECTION LIMIT 0' => 'enough connections',
	'DO $$BEGIN ALTER ROLE quorum_link NOLOGIN; END$$' => 'log in');

# ---- each node has its own roles
locks_out($follower, $_, $mistakes{$_}) foreach sort keys %mistakes;
locks_out($follower, q{UPDATE pg_authid SET rolcanlogin = false WHERE rolname = 'quorum_link'}, 'log in');
is($follower->query($_, dbname => 'template1')->{sqlstate}, '55006', "from another database: $_")
  foreach 'ALTER ROLE quorum_link NOLOGIN', 'ALTER DATABASE postgres ALLOW_CONNECTIONS false';

# ---- the roles are replicated
$cluster->set_writes('leader');
$cluster->replicate_database;
locks_out($leader, $_, $mistakes{$_}) foreach sort keys %mistakes;
is($leader->sqlstate(q{BEGIN; REVOKE quorum_peer FROM quorum_link; CREATE ROLE links IN ROLE quorum_peer ROLE quorum_link;
	REVOKE CONNECT ON DATABASE postgres FROM PUBLIC; COMMIT}), '', 'only the result counts');
locks_out($leader, 'DROP ROLE links', 'quorum_peer');

# ---- a role that is disabled already
my $expiry = $leader->query(q{ALTER ROLE quorum_link VALID UNTIL '2020-01-01'});
is($expiry->{sqlstate}, '', 'an expiry in the past is accepted');
like($expiry->{stderr}, qr/WARNING.*the password of role "quorum_link" has expired/, 'with a warning');
is($leader->sqlstate('CREATE ROLE unrelated'), '', 'an expired password prevents no other work');
locks_out($leader, 'ALTER ROLE quorum_link NOLOGIN', 'log in');
is($leader->sqlstate(q{ALTER ROLE quorum_link VALID UNTIL 'infinity'}), '', 'and can be renewed');

done_testing();
