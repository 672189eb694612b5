# Tier: extra
# A token takes effect once, and what became of it is told, long after certification has forgotten it: a table of the extension has it.  Nor does an attempt take effect that
# was under way meanwhile.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use TokenLoad;
use WaitingSession;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

# Long intervals: a node whose messages are lost must believe for a while that all is well.
my $cluster = TokenLoad::cluster(setup => 'tables', nodes => 3, namespaces => 1,
	conf => "quorum.heartbeat_interval = '400ms'\nquorum.election_timeout = '1500ms'\nquorum.commit_timeout = 0\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;

sub outcome { my ($node, @arguments) = @_; return $node->sql('SELECT * FROM quorum.outcome(' . join(', ', @arguments) . ')'); }

# ---- before_the_table_is_there: it comes with the first token, and is waited for by nobody
$leader->sql(TokenLoad::transaction('early', 1, 'x'));
my $early = outcome($leader, q{'early'});
like($early, qr/^committed\|\d+$/, 'the first token of a cluster is known');
QuorumCluster::wait_until('the table of tokens', sub {
	my $ready = 0;
	foreach my $node ($cluster->nodes)
	{
		$ready += $node->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name::text LIKE '%transaction_token' AND state = 'active'});
	}
	return $ready == 3;
});
QuorumCluster::wait_until('it to be looked after', sub { $leader->sql('SELECT count(*) FROM quorum.transaction_token WHERE token = 0') eq '1' });

# ---- tokens_outlast_the_memory_of_certification
$_->sql('CREATE ROLE somebody') foreach $cluster->nodes;
$_->sql('GRANT ALL ON t TO somebody') foreach $cluster->nodes;
$leader->sql(TokenLoad::transaction('first', 2, 'x'));
my $first = outcome($leader, q{'first'});
is(outcome($other, q{'given up'}), 'rejected|', 'one that was not used is given up');
my $begun = $leader->sql('SELECT chosen_index FROM quorum.status');
ok(TokenLoad::put($leader, 1, 1100)->{ok}, 'others use more tokens than certification remembers');
$cluster->wait_applied;
foreach my $node ($cluster->nodes)
{
	my $again = $node->query(TokenLoad::transaction('first', 3, 'x'));
	is($again->{sqlstate}, '23505', 'a retry on ' . $node->name . ' is told that its work is done');
	is(outcome($node, q{'first'}), $first, 'its outcome is known, and where it stands');
	is($node->query(TokenLoad::transaction('given up', 3, 'x'))->{sqlstate}, '40000', 'what was given up stays so');
}
my $theft = $other->query('SET SESSION AUTHORIZATION somebody; ' . TokenLoad::transaction('first', 3, 'x'));
is($theft->{sqlstate}, '40000', 'another role is not told that its work is done');
is(outcome($leader, q{'never used'}, $begun), 'rejected|', 'what is not known was not committed since');
is(outcome($leader, q{'never used, nor is anything said'}), 'unknown|', 'of what came before the table nothing is claimed');

# ---- attempts_that_are_under_way: nothing that the follower says reaches the others
sub attempt
{
	my ($token, $id) = @_;
	my $session = WaitingSession->new($follower);
	$session->run("BEGIN; SET LOCAL quorum.token = '$token'; INSERT INTO t VALUES ($id, 'late')");
	$session->send('COMMIT');
	$session->wait_until_waiting;
	return $session;
}
$cluster->cut_one_way($follower, [ $leader, $other ]);
my $cancelled = attempt('overtaken', 4);
my $waiting = attempt('overtaken as well', 5);
$cancelled->wait_until_taken;
$follower->sql('SELECT pg_cancel_backend(' . $cancelled->backend_pid . ')');
is($cancelled->outcome, '08007', 'the client of an attempt that is under way is told that nobody knows');
my ($hint) = $cancelled->error =~ /(quorum\.outcome\('overtaken', \d+\))/;
ok($hint, 'and how to ask') or diag($cancelled->error);
$leader->sql(TokenLoad::transaction('overtaken', 6, 'x'));
$leader->sql(TokenLoad::transaction('overtaken as well', 7, 'x'));
ok(TokenLoad::put($leader, 1101, 2200)->{ok}, 'other attempts come first, and are forgotten by certification');
$cluster->heal;
is($waiting->outcome, '40001', 'the late attempt is rejected') or diag($waiting->error);
$cluster->wait_for_leader;
$cluster->wait_applied;
is($_->sql('SELECT string_agg(id::text, $$,$$ ORDER BY id) FROM t WHERE id < 10'), '1,2,6,7', 'each token has taken effect once, on ' . $_->name) foreach $cluster->nodes;
like($cluster->wait_for_leader->sql("SELECT * FROM $hint"), qr/^committed\|\d+$/, 'and so the client learns that its work is done');

# ---- they_survive_restarts_and_are_deleted_when_they_are_old
foreach my $node ($cluster->nodes)
{
	$node->restart;
	$cluster->wait_for_leader;
}
$cluster->wait_applied;
$cluster->assert_same_digest('quorum.transaction_token');
$leader = $cluster->wait_for_leader;
is($leader->query(TokenLoad::transaction('first', 3, 'x'))->{sqlstate}, '23505', 'after a restart of every node they are known');
is($leader->sql(q{SELECT quorum.sweep_services(100)}), '0', 'young ones are not deleted');
is($leader->sql(q{SELECT quorum.sweep_tokens(100, '0 s')}), '100', 'old ones are, the oldest first');
is(outcome($leader, q{'first'}), 'unknown|', 'what may be forgotten is not called rejected');
is($leader->sql(q{SELECT outcome FROM quorum.outcome('filler 500')}), 'committed', 'younger ones are known');
my ($stated) = $first =~ /(\d+)/;
$stated--;
my $late = $leader->query("BEGIN; SET LOCAL quorum.token_after_index = '$stated'; SET LOCAL quorum.token = 'again'; INSERT INTO t VALUES (3); COMMIT");
is($late->{sqlstate}, '55000', 'a retry is refused if its first attempt may be forgotten');
my $floor = $leader->sql('SELECT forgotten_up_to_index FROM quorum.token_memory');
ok($leader->query("BEGIN; SET LOCAL quorum.token_after_index = '$floor'; SET LOCAL quorum.token = 'again'; INSERT INTO t VALUES (3); COMMIT")->{ok}, 'and takes effect if not');
is($leader->query(q{SELECT * FROM quorum.outcome('x', -1)})->{sqlstate}, '22023', 'an index that is none is refused');
is($leader->query(q{SELECT * FROM quorum.outcome('x', 9000000000000000000)})->{sqlstate}, '22023', 'and one that is not chosen yet');
is($leader->query(q{SET quorum.token_after_index = '12 monkeys'})->{sqlstate}, '22023', 'or no number');
$cluster->assert_same_digest($_) foreach qw(t quorum.transaction_token);
done_testing();
