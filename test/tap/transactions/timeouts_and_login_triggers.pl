# Tier: check; also pg17, pg18
# What PostgreSQL 17 added around a transaction and a login: transaction_timeout does not make a commit look failed, and event triggers for logins do not
# shut out those who bring the quorum back.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use WaitingSession;
use Test::More;
use Time::HiRes qw(sleep);

QuorumCluster::skip_all_before(17);

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3);
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE TABLE t (id int PRIMARY KEY); CREATE TABLE logins (id uuid PRIMARY KEY DEFAULT gen_random_uuid(), who name);
	GRANT INSERT ON logins TO PUBLIC');
$leader->sql(qq{SELECT quorum.replicate('$_')}, timeout => 60) foreach qw(t logins);
$cluster->wait_applied;
my ($follower) = $cluster->followers;

# ---- a_transaction_that_is_committing_has_no_timeout
my $session = WaitingSession->new($follower);
$follower->without_apply(sub {
	$session->run('BEGIN; INSERT INTO t VALUES (2)');
	$leader->sql('INSERT INTO t VALUES (1)');
	$session->send(q{SET LOCAL transaction_timeout = '1500ms'; COMMIT});
	$session->wait_until_waiting;
	sleep(2);    # longer than the limit
});
is($session->outcome, '00000', 'COMMIT that waited longer than transaction_timeout succeeds') or diag($session->error);
is($session->run('SELECT count(*) FROM t'), '2', 'and its session lives on');
$session->run(q{SET transaction_timeout = '500ms'});
$session->send(q{BEGIN; INSERT INTO t VALUES (3); SELECT pg_sleep(10); COMMIT});
is($session->outcome, '25P04', 'one that is not at its COMMIT by then is ended');
is($leader->sql('SELECT count(*) FROM t'), '2', 'and is not committed');
$session->finish;

# ---- a_login_trigger_that_writes_needs_no_quorum_for_links_and_superusers
$_->sql(q{
	CREATE ROLE somebody LOGIN;
	CREATE FUNCTION note_login() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO public.logins (who) VALUES (session_user); END';
	CREATE EVENT TRIGGER on_login ON login EXECUTE FUNCTION note_login()}) foreach $cluster->nodes;
sub by_somebody { my ($node) = @_; local $ENV{PGUSER} = 'somebody'; return $node->query('SELECT 1'); }
ok(by_somebody($leader)->{ok}, 'a login trigger writes a replicated table');
is($leader->sql(q{SELECT count(*) FROM logins WHERE who = 'somebody'}), '1', 'for somebody');
is($leader->sql(q{SELECT count(*) FROM logins WHERE who = 'quorum_link'}), '0', 'not for links');

$_->stop('fast') foreach $cluster->nodes;
$leader->start;
my $login = $leader->query('SELECT has_quorum FROM quorum.status');
is($login->{rows}, 'f', 'without a quorum a superuser gets in');
like($login->{stderr}, qr/event triggers for this login are skipped/, 'and is told what was left out');
like(by_somebody($leader)->{stderr}, qr/FATAL:.* no quorum/, 'somebody does not');
$_->start foreach grep { $_ != $leader } $cluster->nodes;
ok($cluster->wait_for_leader, 'the nodes link to each other, and have a quorum again');
ok(by_somebody($cluster->wait_for_leader)->{ok}, 'and everybody gets in');

done_testing();
