# Tier: extra
# pg_xact_status() gives the cluster's outcome or NULL, also after abandoned commits, crashes and
# failovers.  A duplicate key is 23505, and verify() does not take a skipped check for a difference.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use TransactionIds;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '5s'\n");
my $primary = $cluster->wait_for_leader;
$primary->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
switch_to($cluster, $primary);
$primary->sql('SELECT quorum.replicate_database()', timeout => 120);
$primary->sql(q{
	CREATE TABLE payment (id serial PRIMARY KEY, x xid8 DEFAULT pg_current_xact_id());
	CREATE FUNCTION inlined(xid8) RETURNS text LANGUAGE sql AS 'SELECT pg_xact_status($1)';
	CREATE PROCEDURE ignore(text) LANGUAGE sql AS ''});

sub commit_on { my ($node) = @_; return $node->sql('INSERT INTO payment DEFAULT VALUES RETURNING x'); }
sub abort_on { my ($node) = @_; return $node->sql('BEGIN; SELECT pg_current_xact_id(); ROLLBACK'); }

# The answers for these IDs.  All three ways to ask must agree.
sub status_on
{
	my ($node, @ids) = @_;
	return $node->sql(qq{SELECT string_agg(CASE
			WHEN a IS DISTINCT FROM txid_status(x) OR a IS DISTINCT FROM inlined(x::text::xid8) THEN 'differs'
			ELSE coalesce(a, 'unknown') END, ' ' ORDER BY n)
		FROM unnest('{${\ join(',', @ids)}}'::bigint[]) WITH ORDINALITY AS u (x, n),
			pg_xact_status(x::text::xid8) AS a});
}

# Commits transactions until the node's counter is past that ID.
sub commit_past
{
	my ($node, $xid) = @_;
	$node->sql(qq{SET synchronous_commit = off;
		DO \$\$ BEGIN WHILE pg_current_xact_id() <= '$xid' LOOP COMMIT; END LOOP; END \$\$}, timeout => 60);
	return;
}

my @ids = (commit_on($primary), abort_on($primary));
is(status_on($primary, @ids), 'committed aborted', 'the primary knows its own transactions');
$cluster->wait_applied;
is(status_on($_, @ids), 'unknown unknown', 'a replica does not') foreach $cluster->followers;
is($primary->query("CALL ignore(pg_xact_status('$ids[0]'))")->{sqlstate}, '0A000',
	'a call that the planner does not see is refused');

# ---- a duplicate key
$primary->sql(q{INSERT INTO payment (id) SELECT max(id) + i FROM payment, generate_series(1, 2) AS i GROUP BY i;
	SELECT setval('payment_id_seq', 1)});
is($primary->query('INSERT INTO payment DEFAULT VALUES')->{sqlstate}, '23505', 'a sequence that is behind its rows');
is($primary->query("COPY payment (x) FROM PROGRAM 'echo 1'")->{sqlstate}, '23505', 'also in COPY');
$primary->sql(q{SELECT setval('payment_id_seq', 100)});

# ---- skipped checks; which result comes first depends on the node that is asked
foreach my $asked ($cluster->nodes)
{
	$cluster->wait_applied;    # a lock that holds up apply would be taken away
	my @holders = map { $_->session } grep { $_ != $asked } $cluster->nodes;
	$_->query_safe('BEGIN READ WRITE; LOCK payment') foreach @holders;
	my $result = $asked->query(q{SELECT count(*) FILTER (WHERE outcome = 'skipped') FROM quorum.verify('payment'); SELECT});
	is(($result->{rows} =~ s/\s+$//r) . $result->{stderr}, '2', 'verify() reports no difference if two nodes skip the check');
	$_->query_safe('ROLLBACK') foreach @holders;
	$_->quit foreach @holders;
}

# The SQLSTATE of a statement that times out while the replicas are stopped.  The session is prepared
# before, because the leader stops proposing soon after they fall silent.
sub abandon
{
	my ($preparation, $statement) = @_;
	my @followers = $cluster->followers;
	my $session = WaitingSession->new($primary);
	$session->run("SET quorum.commit_timeout = '1s'; $preparation");
	$_->sigstop foreach @followers;
	$session->send($statement);
	my $sqlstate = $session->outcome;
	$_->sigcont foreach @followers;
	$session->finish;
	return $sqlstate;
}

# ---- a commit that is abandoned, and takes effect
is(abandon('BEGIN; INSERT INTO payment (id) VALUES (-1)', 'COMMIT'), '08007', 'a commit is abandoned');
QuorumCluster::wait_until('its row', sub { $primary->query('SELECT count(*) FROM payment WHERE id = -1')->{rows} eq '1' });
switch_to($cluster, $primary);
is(status_on($primary, $ids[0], $primary->sql('SELECT x FROM payment WHERE id = -1'), abort_on($primary)),
	'committed unknown aborted', 'it is not called aborted, and other answers remain');

# ---- a reservation of IDs that is abandoned; subtransactions use up those that are reserved
$primary->sql(q{CREATE TEMP TABLE scratch (i int); DO $$ BEGIN FOR i IN 1..5000 LOOP
	BEGIN INSERT INTO scratch VALUES (i); EXCEPTION WHEN OTHERS THEN RAISE; END; END LOOP; END $$});
is(abandon('BEGIN', 'SELECT pg_current_xact_id()'), '40001', 'it is not an unknown outcome of the transaction');
switch_to($cluster, $primary);

# ---- a failover, when the last IDs were far beyond those of any commit
@ids = (commit_on($primary));
commit_past($primary, $ids[0] + 11000);
push @ids, abort_on($primary);
$primary->kill9(all => 1);
my $old = $primary;
$primary = $cluster->wait_for_leader(not => $old);
switch_to($cluster, $primary);
commit_past($primary, $ids[-1]);
is(status_on($primary, @ids), 'unknown unknown', "a new primary does not answer for the old one's transactions");
is(status_on($primary, commit_on($primary), abort_on($primary)), 'committed aborted', 'but for its own');

# ---- a crash that loses local commits, and IDs that never reached the WAL
$old->start;
$primary->stop_walwriter;
@ids = ((map { commit_on($primary) } 1 .. 3), abort_on($primary));
$primary->kill9(all => 1);
$primary->start;
switch_to($cluster, $primary);
commit_past($primary, $ids[-1]);
is(status_on($primary, @ids), 'unknown unknown unknown unknown', 'nothing is claimed of the time before a crash');

# ---- multi-primary mode
$primary->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
is(status_on($primary, commit_on($primary)), 'unknown', 'in multi-primary mode an ID may be that of any node');
is($primary->sql('SELECT pg_xact_status(pg_current_xact_id())'), 'in progress', "except the transaction's own");

done_testing();
