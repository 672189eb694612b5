# Tier: extra
# The logins of a join and the requests of a migration, counted in the servers' logs.  Each costs round trips.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use List::Util qw(uniq);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', conf => <<'CONF');
fsync = off
quorum.election_timeout = 10s
log_statement = all
log_line_prefix = '%p <%a> '
CONF
my ($n1, $n2, $n3) = $cluster->nodes;

# The process of each statement that matches, from the log after that offset.
sub processes_of
{
	my ($node, $pattern, $offset) = @_;
	return slurp_file($node->logfile, $offset) =~ /^(\d+) $pattern/mg;
}

# ---- two joins, during which a server has no name yet

my @early = uniq(processes_of($n1, qr/<pg_quorum - admin> .*FROM quorum\.status/));
is(scalar(@early), 4, 'each join logs in twice at the server that it names: to ask, and to try the link');
is(scalar(my @back = processes_of($n2, qr/.*SELECT quorum\.try_link/)), 1, 'another member tries its link once');
is(scalar(my @trials = processes_of($n1, qr/.*SELECT quorum\.try_link/)), 2, 'and so does the leader, for each join');
is(scalar(uniq(processes_of($n3, qr/<pg_quorum n1 admin> .*(?:instance_id\(\)|newest_log_format)/))),
	1, 'the leader logs in once for the admission');
is(scalar(my @promotions = processes_of($n1, qr/<pg_quorum - admin> .*quorum\.request_voters/)),
	1, 'the promotion needs no login');

# ---- migrations

$cluster->wait_for_newest_log_format;
$n1->sql('CREATE TABLE plan (id int PRIMARY KEY, n int)');
$n1->replicate('plan');

sub lock_requests
{
	my ($action) = @_;
	$cluster->wait_applied;
	my @offsets = map { -s $_->logfile } $n1, $n3;
	$action->();
	return map { [ processes_of($_, qr/.*LOG: .*SELECT quorum\.hold_tables/, shift @offsets) ] } $n1, $n3;
}

is(join(' ', map { scalar(@$_) } lock_requests(sub { $n2->sql('ALTER TABLE plan ADD a int') })),
	'1 1', 'a migration asks each server once for all its locks');

my ($migration, $reader) = map { WaitingSession->new($_) } $n2, $n3;
my @requests = lock_requests(
	sub {
		$reader->run('BEGIN; TABLE plan');
		$migration->send('ALTER TABLE plan ADD b int');
		QuorumCluster::wait_until('the migration to wait for the reader',
			sub { $n3->sql(q{SELECT count(*) FROM pg_locks WHERE locktype = 'virtualxid' AND NOT granted}) });
		$n1->sql('INSERT INTO plan VALUES (1)');
		$cluster->all_show('SELECT count(*) FROM plan', 1, 'beside a long reader it has given its locks back');
		$reader->run('COMMIT');
		is($migration->outcome, '00000', 'and it commits after the reader');
	});
is(join(' ', map { scalar(uniq(@$_)) } @requests), '1 1', 'without a second login');

# The refused trial has raised an error in the session that now waits, which stops a server's timers.
$reader->run('BEGIN; TABLE plan');
$migration->send('ALTER TABLE plan ADD e int');
my $waiter;
QuorumCluster::wait_until('the migration to wait again', sub {
	$waiter = $n3->sql(q{SELECT pid FROM pg_locks JOIN pg_stat_activity USING (pid)
		WHERE locktype = 'virtualxid' AND NOT granted AND query_start < now() - interval '1 s'});
});
kill('TERM', $n3->worker_pid('apply'));
ok(eval { QuorumCluster::wait_until('its end', sub { !$n3->sql("SELECT count(*) FROM pg_stat_activity WHERE pid = $waiter") }, 20); 1 },
	'that session still ends with the apply worker, whose lock group it has joined');
$reader->send('ROLLBACK');
is($migration->outcome, '00000', 'and the migration commits') or diag($migration->error);

# The connections of the first statement are still open when the member freezes.
$migration->run('ALTER TABLE plan ADD c int');
my ($frozen) = grep { $_ != $n2 && $_ != $cluster->leader } $n1, $n3;
$frozen->sigstop;
$migration->send('ALTER TABLE plan ADD d int');
my $outcome = eval { $migration->outcome };
$frozen->sigcont;
is($outcome, '00000', 'a migration does not keep its locks while it waits for a frozen member') or diag($migration->error);

done_testing();
