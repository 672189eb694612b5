# What an application leaves to one server holds through changes of the leader under load: a queue with SKIP LOCKED gives each job to one worker, invoices under an advisory lock have no number
# twice and none left out, a number that the application drew with nextval() is never given again, and a listener that looks and listens after each connect misses nothing.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);

my $cluster = QuorumCluster->new(nodes => 3);
my ($n1) = $cluster->nodes;
my $jobs = 20_000;
$_->sql('CREATE ROLE app LOGIN; CREATE SEQUENCE ticket_number') foreach $cluster->nodes;
$n1->sql(qq{
	CREATE TABLE job (id int PRIMARY KEY);
	CREATE TABLE work_done (id serial PRIMARY KEY, job int);
	CREATE TABLE invoice (number int PRIMARY KEY);
	CREATE TABLE ticket (number int PRIMARY KEY);
	CREATE TABLE news (id serial PRIMARY KEY);
	INSERT INTO job SELECT generate_series(1, $jobs);
	GRANT ALL ON ALL TABLES IN SCHEMA public TO app;
	GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO app});
$n1->sql("SELECT quorum.replicate('$_')") foreach qw(job work_done invoice ticket news);
$cluster->wait_applied;
$_->sql('GRANT ALL ON ALL TABLES IN SCHEMA public TO app; GRANT ALL ON ALL SEQUENCES IN SCHEMA public TO app') foreach $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
my $conninfo = $n1->sql('SELECT quorum.connection_string()') . ' user=app';

my @workers;
foreach my $kind (('queue') x 4, ('invoices') x 3, ('tickets') x 3, 'news', 'listener')
{
	my %worker = (kind => $kind, output => '', errors => '');
	$worker{run} = IPC::Run::start([ '/usr/bin/python3', "$FindBin::Bin/work.py", $kind, $conninfo ], '<', '/dev/null', '>', \$worker{output}, '2>', \$worker{errors});
	push @workers, \%worker;
}

# All kinds get on: this many more rows of each.
sub work_goes_on
{
	my ($name) = @_;
	my $count = 'SELECT (SELECT count(*) FROM work_done), (SELECT count(*) FROM invoice), (SELECT count(*) FROM ticket), (SELECT count(*) FROM news)';
	my @before = split(/\|/, $cluster->wait_for_leader->sql($count));
	ok(eval {
		QuorumCluster::wait_until('more of everything', sub {
			$_->{run}->pump_nb foreach @workers;
			my $leader = $cluster->leader or return 0;
			my @now = split(/\|/, $leader->query($count)->{rows});
			return @now == 4 && !grep { $now[$_] < $before[$_] + 20 } 0 .. 3;
		}, 90);
	}, "$name: all work goes on") or diag($@, map { "$_->{kind}: " . substr($_->{errors}, -300) } @workers);
	return;
}

work_goes_on('one writer');
foreach my $round (1 .. 2)
{
	my $leader = $cluster->wait_for_leader;
	$leader->sql('SELECT quorum.transfer_leadership()', timeout => 30);
	$cluster->wait_for_leader(not => $leader);
	work_goes_on('transfer_leadership()');
	$leader = $cluster->wait_for_leader;
	$leader->kill9;
	$cluster->wait_for_leader(not => $leader);
	work_goes_on('kill -9');
	$leader->start;
}

my ($listener) = grep { $_->{kind} eq 'listener' } @workers;
$_->{run}->kill_kill(grace => 2) foreach grep { $_ != $listener } @workers;
$cluster->wait_applied;
my $leader = $cluster->wait_for_leader;
my @news = split(/\n/, $leader->sql('SELECT id FROM news'));
my @missed;
eval {
	QuorumCluster::wait_until('the listener', sub {
		$listener->{run}->pump_nb;
		my %heard = map { $_ => 1 } split(/\n/, $listener->{output});
		@missed = grep { !$heard{$_} } @news;
		return !@missed;
	}, 10);
};
is("@missed", '', scalar(@news) . ' rows: the listener has heard of each');
$listener->{run}->kill_kill(grace => 2);

is($leader->sql('SELECT count(*) - count(DISTINCT job) FROM work_done'), '0', 'no job was done twice');
is($leader->sql("SELECT (SELECT count(*) FROM job) + (SELECT count(*) FROM work_done)"), $jobs, 'and none was lost');
is($leader->sql('SELECT max(number) - count(*) FROM invoice'), '0', 'invoices have all numbers from 1 on');
is(scalar(grep { $_->{errors} =~ / 23505 / } @workers), 0, 'no number was drawn twice') or diag(map { $_->{errors} } @workers);
my $errors = join('', map { $_->{errors} } @workers);
my %codes;
$codes{"$1 $2"}++ while $errors =~ /^[\d.]+ (\w+) (\w+) /mg;
note(join(', ', map { "$_: $codes{$_}" } sort keys %codes));
$cluster->assert_same_digest($_) foreach qw(job work_done invoice ticket news);
done_testing();
