# Settings with versions; notifications of all services on every node; and names that are reserved for some roles, of which others hear and see nothing.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1, $n2, $n3) = $cluster->nodes;

# As an ordinary role.
sub as { my ($role, $sql) = @_; return "SET ROLE $role; $sql"; }

# ---- settings
is($n2->sql(q{SELECT quorum.get('feature/cart')}), '', 'nothing is set');
my $version = $n1->sql(q{SELECT quorum.set('feature/cart', 'true')});
is($n2->sql(q{SELECT quorum.get('feature/cart')}), 'true', 'a value is read on another node at once');
my $next = $n3->sql(qq{SELECT quorum.set('feature/cart', 'false', $version)});
cmp_ok($next, '>', $version, 'it is changed by who knows its version, which grows');
is($n1->sqlstate(qq{SELECT quorum.set('feature/cart', 'true', $version)}), 'Q0001', 'and by nobody who knows an older one');
is($n1->sqlstate(q{SELECT quorum.set('feature/cart', 'true', 0)}), 'Q0001', 'nor by who wants to be the first');
is($n1->sqlstate(q{SELECT quorum.set('feature/cart', NULL, 0)}), 'Q0001', 'nor deleted by who thinks that there is none');
is($n1->sqlstate(q{SELECT quorum.set('feature/cart', 'true', -1)}), 'Q0001', 'a version that nothing can have is none');
is($n1->sql('SELECT * FROM quorum.settings'), "feature/cart|false|$next", 'the view shows all');
$n1->sql(q{SELECT quorum.set('feature/cart', NULL)});
is($n2->sql(q{SELECT quorum.get('feature/cart')}), '', 'NULL deletes it');
cmp_ok($n2->sql(q{SELECT quorum.set('feature/cart', '1', 0)}), '>', $next, 'the version grows over a deletion, too');

# ---- a key whose version is ahead of the log is deleted
{
	my $many_changes = q{SELECT max(quorum.set('busy', to_jsonb(i))) FROM generate_series(1, 500) AS i};
	my $old = $n1->sql($many_changes);
	my $deleted = $n2->sql(q{SELECT quorum.set('busy', NULL)});
	cmp_ok($deleted, '>', $old, 'a deletion has a higher version than 500 changes in one transaction');
	cmp_ok($n3->sql(q{SELECT quorum.set('busy', '1', 0)}), '>', $deleted, 'and the key that is created again has a higher one still');
	is($n3->sql(q{SELECT string_agg(key, ' ' ORDER BY key), quorum.get('') IS NULL FROM quorum.settings}),
		'busy feature/cart|t', 'users see only their own keys');

	my ($first, undef, $again) = split /\n/,
	  $n1->sql(q{BEGIN; SELECT quorum.set('brief', '1'); SELECT quorum.set('brief', NULL); SELECT quorum.set('brief', '2'); COMMIT});
	cmp_ok($again, '>', $first, 'the version grows across a deletion within one transaction');

	my $late = WaitingSession->new($n1);
	$n1->sql(q{SELECT quorum.set('busy', NULL)});
	$late->run('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
	$old = $n1->sql($many_changes);
	$n1->sql(q{SELECT quorum.set('busy', NULL)});
	cmp_ok($late->run(q{SELECT quorum.set('busy', '1')}), '>', $old, 'and across one that the snapshot does not see');
	$late->run('COMMIT');

	# The second session has chosen its version when it begins to wait for the key.
	my $waiting = WaitingSession->new($n1);
	$late->run(q{BEGIN; SELECT quorum.set('busy', '2')});
	$waiting->send(q{SELECT quorum.set('busy', '3')});
	QuorumCluster::wait_until('the second session to wait',
		sub { $n1->sql('SELECT cardinality(pg_blocking_pids(' . $waiting->backend_pid . '))') eq '1' });
	$old = $late->run($many_changes);
	$late->run(q{SELECT quorum.set('busy', NULL); COMMIT});
	is($waiting->outcome, '00000', 'a session waits for a key that is then deleted');
	cmp_ok($n2->sql(q{SELECT version FROM quorum.settings WHERE key = 'busy'}), '>', $old, 'and gives it a higher version');

	# The offset that such a deletion raises is internal.
	my $heard = $n1->sql(qq{LISTEN "quorum.settings"; BEGIN; $many_changes; SELECT quorum.set('busy', NULL); COMMIT});
	is_deeply([ $heard =~ /notification "quorum.settings" (.*)received/g ], ['with payload "busy" '], 'listeners hear only of the key');
	$n1->sql(q{SELECT quorum.set('busy', '1')});
	$_->finish foreach $late, $waiting;
}

# ---- each counts one up, on three nodes: nothing gets lost
{
	$n1->sql(q{SELECT quorum.set('count', '0')});
	my $acknowledged = 0;
	foreach my $round (1 .. 4)
	{
		my @sessions = map { WaitingSession->new($_) } $cluster->nodes;
		$_->send(q{SELECT quorum.set('count', to_jsonb(value::int + 1), version) FROM quorum.settings WHERE key = 'count'}) foreach @sessions;
		$acknowledged += grep { $_ eq '00000' } map { $_->outcome } @sessions;
		$_->finish foreach @sessions;
	}
	cmp_ok($acknowledged, '>=', 4, 'one at least gets through each time');
	is($n2->sql(q{SELECT quorum.get('count')}), $acknowledged, 'and whoever was told so was counted');
}

# ---- notifications
{
	my $listener = WaitingSession->new($n3);
	$listener->run('LISTEN "quorum.locks"; LISTEN "quorum.messages"; LISTEN "quorum.settings"');
	my $heard = sub {
		my ($pattern, $what) = @_;
		my $all = '';
		QuorumCluster::wait_until($what, sub { $listener->run('SELECT 1'); $all .= $listener->output; return $all =~ $pattern; }, 10);
		ok(1, $what);
	};
	my $token = $n1->sql(q{SELECT quorum.try_lock('watched', '1 min')});
	$heard->(qr/"quorum.locks" with payload "watched"/, 'who listens on another node hears of a lock that is taken');
	$n2->sql(qq{SELECT quorum.unlock('watched', $token)});
	$heard->(qr/"quorum.locks" with payload "watched"/, 'and that it is free');
	$n1->sql(q{SELECT quorum.send('watched queue', '1')});
	$heard->(qr/"quorum.messages" with payload "watched queue"/, 'of a message');
	$n1->sql(q{SELECT quorum.set('watched key', '1')});
	$heard->(qr/"quorum.settings" with payload "watched key"/, 'of a setting');
	$n3->sql(q{SELECT quorum.set('watched key', NULL)});
	$heard->(qr/"quorum.settings" with payload "watched key"/, 'that it is deleted, also on its own node');
	$listener->finish;
}

# ---- rights
$_->sql(q{CREATE ROLE clerk; CREATE ROLE payroll; CREATE ROLE stranger; GRANT quorum_client TO clerk, payroll}) foreach $cluster->nodes;
is($n1->sqlstate(as('stranger', q{SELECT quorum.try_lock('x')})), '42501', 'the services are for members of quorum_client');
is($n1->sqlstate(as('stranger', q{SELECT * FROM quorum.settings})), '42501', 'the views too');
is($n1->sqlstate(as('clerk', q{SELECT quorum.try_lock('clerk/x'); SELECT quorum.send('q', '1'); SELECT * FROM quorum.receive('q'); SELECT quorum.set('k', '1'); SELECT quorum.get('k');
	SELECT * FROM quorum.locks, quorum.messages, quorum.settings})), '', 'an ordinary one can use all of them');
is($n1->sqlstate(as('clerk', q{SELECT * FROM quorum.lease})), '42501', 'but not the tables beneath');
is($n1->sqlstate(as('clerk', q{SELECT quorum.reserve_names('pay', 'clerk')})), '42501', 'nor make rules');
$n1->sql(q{SELECT quorum.reserve_names('pay/', 'payroll')});
$n1->sql(as('payroll', q{SELECT quorum.try_lock('pay/run', '1 h'); SELECT quorum.set('pay/rate', '12'); SELECT quorum.send('pay/slips', '"secret"', id => 'a')}));
$cluster->wait_applied;
foreach my $sql (q{SELECT quorum.try_lock('pay/run')}, q{SELECT quorum.lock('pay/x')}, q{SELECT quorum.unlock('pay/run', 1)}, q{SELECT quorum.renew('pay/run', 1)},
	q{SELECT quorum.require_lock('pay/run', 1)}, q{SELECT quorum.send('pay/slips', '1')}, q{SELECT * FROM quorum.receive('pay/slips')},
	q{SELECT quorum.extend('pay/slips', 'a', 1)}, q{SELECT quorum.done('pay/slips', 'a', 1)}, q{SELECT quorum.set('pay/rate', '1')}, q{SELECT quorum.get('pay/rate')})
{
	is($n2->sqlstate(as('clerk', $sql)), '42501', "reserved names are for their role: $sql");
}
is($n2->sql(as('clerk', q{SELECT (SELECT count(*) FROM quorum.locks WHERE name LIKE 'pay%') + (SELECT count(*) FROM quorum.messages WHERE queue LIKE 'pay%')
	+ (SELECT count(*) FROM quorum.settings WHERE key LIKE 'pay%')})), 0, 'others do not see them');
is($n2->sql(as('payroll', q{SELECT quorum.get('pay/rate')})), 12, 'the role does');
{
	my $result = $n2->query(q{SET ROLE clerk; CREATE FUNCTION pg_temp.peep(text) RETURNS bool LANGUAGE plpgsql COST 0.0001 AS $$BEGIN RAISE NOTICE 'seen: %', $1; RETURN true; END$$;
SELECT * FROM quorum.settings WHERE pg_temp.peep(key)});
	like($result->{stderr}, qr/seen: k\b/, 'a condition with a side effect');
	unlike($result->{stderr}, qr/seen: pay/, 'is not shown them either');
	my $listener = WaitingSession->new($n3);
	$listener->run('LISTEN "quorum.settings"');
	$n1->sql(q{SELECT quorum.set('pay/rate', '13')});
	my $all = '';
	QuorumCluster::wait_until('a notification', sub { $listener->run('SELECT 1'); $all .= $listener->output; return $all =~ /quorum.settings/; }, 10);
	unlike($all, qr/pay/, 'and who listens is not told the name');
	$listener->finish;
}
$n2->sql('GRANT CREATE ON SCHEMA public TO clerk');
$n2->sql(as('clerk', q{CREATE FUNCTION pry(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN quorum.get('pay/rate'); EXCEPTION WHEN insufficient_privilege THEN RETURN 'hidden'; END$$;
	CREATE TABLE pried (v text); INSERT INTO pried SELECT i::text FROM generate_series(1, 50) AS i; CREATE INDEX pried_index ON pried (public.pry(v))}));
$n2->sql('REINDEX TABLE pried');
$n2->sql('ANALYZE pried');
is($n2->sql(as('clerk', q{SELECT most_common_vals FROM pg_stats WHERE tablename = 'pried_index'})), '{hidden}', 'nor does an index tell them when an administrator has the table analyzed');
$n1->sql(q{SELECT quorum.release_names('pay/', 'payroll')});
is($n1->sql(as('clerk', q{SELECT quorum.get('pay/rate')})), 13, 'until the names are free again');

# ---- ages
{
	# The views need that function, so whoever reads them may call it.
	$n2->sql(as('clerk', q{SELECT quorum.place_age(9223372036854775807), quorum.place_age(-1)}));
	usleep(6_000_000);
	$n1->sql(q{SELECT quorum.try_lock('asked about', '5 s')});
	is($n2->sql(q{SELECT quorum.try_lock('asked about')}), '', 'who asks for the age of a place that is none yet ends nobody\'s lock');
}

$cluster->wait_applied;
$cluster->assert_same_digest('quorum.setting');

# ---- in single-primary mode, SERIALIZABLE has PostgreSQL's own precision
{
	$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	$cluster->write_until_ok(q{SELECT quorum.set('first', '1')});
	my @sessions = map { WaitingSession->new($cluster->wait_for_leader) } 0, 1;
	$sessions[$_]->run(qq{BEGIN ISOLATION LEVEL SERIALIZABLE; SELECT quorum.set('new $_', '1')}) foreach 0, 1;
	$sessions[$_]->run(qq{SELECT quorum.set('newer $_', '1')}) foreach 0, 1;
	foreach my $session (@sessions)
	{
		$session->send('COMMIT');
		is($session->outcome, '00000', 'transactions that create different keys do not conflict');
		$session->finish;
	}
}

done_testing();
