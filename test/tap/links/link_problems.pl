# A link that could not be made again, and a peer password that expires soon, are problems of a node.
use strict;
use warnings;
use lib 'test/lib';
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = '10s'\n");
my $leader = $cluster->wait_for_leader;
my ($follower, $other) = $cluster->followers;

sub problems
{
	return $leader->sql(q{SELECT string_agg(node_name || ' ' || problem, ', ' ORDER BY node_name) FROM quorum.problems
		WHERE problem IN ('cannot_relink', 'credential_expires', 'credential_expired')});
}

# A reload makes a node look at once.
sub reload { $_->sql('SELECT pg_reload_conf()') foreach $cluster->awake_nodes; return; }

sub all_report
{
	my ($problem, $what) = @_;
	my $expected = $problem && join(', ', map { $_->name . " $problem" } $cluster->nodes);
	QuorumCluster::wait_until($what, sub { reload(); problems() eq $expected });
	return pass($what);
}

sub expires_in
{
	my ($time) = @_;
	$leader->sql(q{ALTER ROLE quorum_link VALID UNTIL '} . $leader->sql("SELECT now() + '$time'") . q{'});
	return;
}

$leader->sql('ALTER SYSTEM SET log_connections = on');
expires_in('6 days');
all_report('credential_expires', 'an expiry within a week is announced');
like($leader->sql(q{SELECT detail FROM quorum.problems WHERE problem = 'credential_expires'}), qr/"quorum_link" is valid until \d/, 'with its date');
is($leader->sql('SELECT count(trouble) FROM quorum.nodes WHERE last_error ~ $$valid until$$'), 0, 'but is no trouble yet');
expires_in('-1 day');
QuorumCluster::wait_until('the past date', sub { reload(); $leader->sql(q{SELECT count(*) FROM quorum.problems
	WHERE substring(detail FROM 'valid until (.*)')::timestamptz < now()}) == 3 });
is(problems(), join(', ', map { $_->name . ' credential_expires' } $cluster->nodes),
	'a past one is no worse while the links need no password');
expires_in('8 days');
all_report('', 'a later one is not');
sub logs_in { return scalar(slurp_file($leader->logfile) =~ /authorized: .*pg_quorum ${\ $_[0]->name} admin/); }
QuorumCluster::wait_until('a trial login', sub { reload(); logs_in($follower) });
ok(!logs_in($leader), 'a node need not be able to log in to itself');

$leader->sql('CREATE TABLE t (id int PRIMARY KEY)');
my $session = WaitingSession->new($leader);
kill('STOP', $follower->{_pid});
$leader->sql('SELECT pg_reload_conf(), pg_sleep(0.3)');    # the trial then hangs for 5 s
$session->send(q{SELECT FROM quorum.verify('t')});
my $checked = eval {
	QuorumCluster::wait_until('the results', sub { $leader->sql('SELECT count(*) FROM quorum.check_result') >= 3 }, 4);
	1;
};
kill('CONT', $follower->{_pid});
ok($checked, 'a trial login to a hung postmaster does not hold up a table check');
is($session->outcome, '00000', 'which succeeds');
$session->finish;

my $file = $follower->data_dir . '/pg_hba.conf';
rename($file, "$file.good") or die "rename: $!";
append_to_file($file, "host all quorum_link all reject\n" . slurp_file("$file.good"));
all_report('cannot_relink', 'a rule that rejects the next link is reported');
like($leader->sql(q{SELECT detail || ' ' || remedy FROM quorum.problems WHERE problem = 'cannot_relink'}),
	qr/^to ${\ $follower->name}: .*pg_hba.conf rejects.*Correct the/, 'with the node, the reason and the remedy');
my $links_up = q{SELECT count(*) FROM quorum.nodes WHERE link_state = 'up'};
ok(eval { QuorumCluster::wait_until('the links', sub { $leader->sql($links_up) == 3 }, 30); 1 },
	'while the links are still up');

$follower->stop;
QuorumCluster::wait_until('the reports to end', sub { reload(); problems() !~ /${\ $leader->name}|${\ $other->name}/ });
pass('a node that is merely down is no problem of the others');
rename("$file.good", $file) or die "rename: $!";
$follower->start;
all_report('', 'all is well after the correction');

# The manual's cure for a node that has missed a change of the password.
is($follower->sqlstate(q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';
	ALTER ROLE quorum_link PASSWORD NULL}), '', "a follower's own password for the peer role can be set");

done_testing();
