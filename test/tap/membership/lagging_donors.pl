# Tier: long
# A join waits for a donor that lags, and says so: quorumctl before it clones, and the server before it copies rows.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use IPC::Run;
use Lifecycle;
use Machine;
use QuorumCluster;
use Test::More;
use WaitingSession;

subtest 'a clone' => sub {
	my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
	Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases', '--tls', $Machine::tls);
	$n1->sql(q{SET quorum.ddl = 'local'; CREATE ROLE guest LOGIN});
	$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/role "guest" of another node cannot log in/, "join warns of the donor's local role");
	is($n2->sql(q{SELECT rolcanlogin FROM pg_roles WHERE rolname = 'guest'}), 'f', 'which has no login on the clone');
	$n1->sql($_) foreach q{ALTER SYSTEM SET quorum.log_keep_size = '16MB'}, 'SELECT pg_reload_conf()';
	$n1->sql(q{CREATE TABLE filler (id int PRIMARY KEY, body text); ALTER TABLE filler ALTER body SET STORAGE EXTERNAL;
		INSERT INTO filler VALUES (1)});
	$n2->sql('SELECT quorum.wait_for(' . $n1->sql('SELECT chosen_index FROM quorum.status') . ')');

	my $apply = $n2->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply'});
	my $output = '';
	local %ENV = $n3->environment;
	kill('STOP', $apply);
	my $join = eval {
		my $index = $n1->sql('SELECT chosen_index FROM quorum.status');
		QuorumCluster::wait_until('the leader to remove entries that the donor has not applied', sub {
			$n1->sql(q{UPDATE filler SET body = repeat(md5(random()::text), 65536)});
			return $n1->sql('SELECT first_held_index FROM quorum.stats') > $index + 10;
		}, 120);
		my $run = IPC::Run::start([ $Machine::tool, $n3->join_through($n2) ], '<', '/dev/null', '>&', \$output, IPC::Run::timeout(300));
		$run->pump while $run->pumpable && $output !~ /wait until node "n2" has applied/;
		$run;
	};
	kill('CONT', $apply);
	$join or die $@;
	like($output, qr/\Await until node "n2" has applied log index \d+\n/, 'join says that it waits, before any other step');
	ok($join->finish, 'and succeeds when the donor has caught up') or diag($output);
	is($n3->sql('SELECT count(*) FROM quorum.snapshot_progress'), 0, 'from the log alone');
	$_->kill9 foreach $n1, $n2, $n3;
};

subtest 'a logical copy' => sub {
	my $cluster = QuorumCluster->new(setup => 'tables', nodes => [qw(m1 m2 m3)], conf => "quorum.election_timeout = 3s\n");
	my $leader = $cluster->wait_for_leader;
	my @followers = $cluster->followers;
	$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
	my $new = $cluster->add_instance('m4');
	$new->{outside} = 1;
	$new->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (0)');
	$cluster->wait_applied;

	# The only node that has the last row fails after it has admitted the new one.
	my $join = WaitingSession->new($new);
	my $join_beside_lag = sub {
		$leader->sql('INSERT INTO t VALUES (1)');
		$new->without_apply(sub {
			$join->send(sprintf(q{SELECT quorum.join_cluster('m4', '%s', via => '%s', as_voter => false, overwrite => true)},
				$new->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')));
			QuorumCluster::wait_until('the admission', sub { $join->is_done || $join->error =~ /is a member now/ });
			$leader->stop('immediate');
		});
		QuorumCluster::wait_until('the join to wait', sub { $join->is_done || $join->error =~ /waiting for donor/ }, 180);
	};
	$followers[0]->without_apply(sub { $followers[1]->without_apply($join_beside_lag) });
	like($join->error, qr/NOTICE: .*waiting for donor node "m\d" to apply log index \d+/, 'the join says that it waits');
	is($join->outcome(120), '00000', 'and succeeds when a donor has caught up') or diag($join->error);
	my @failures = PostgreSQL::Test::Utils::slurp_file($new->logfile) =~ /ERROR: .*too old to be copied/g;
	cmp_ok(scalar(@failures), '<=', 1, 'it has not tried again and again');
	$join->finish;
	delete $new->{outside};
	$leader->start;
	$cluster->all_show('TABLE t', 1, "the new node has the cluster's row");
};

done_testing();
