# An application with an ORM and its admin pages (Django, in this folder), made for one server, runs unchanged on three with one writer: it has one connection string, and visitors go
# on clicking while the leader is killed four times.  What they were told to be done is there once; only pages that were under way at a kill may fail; and forms are accepted
# again within 1.5 s.  APPLICATION_SECONDS=n for how long it takes.  test/run/check-application installs what it needs.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use List::Util qw(max);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(clock_gettime usleep CLOCK_MONOTONIC);

my $seconds = $ENV{APPLICATION_SECONDS} || 600;
my $kills = 4;
my $visitors = 6;
my $longest_pause = 1.5;
my $password = 'of a test';

# ---- the cluster, and the application as its makers would install it -----------------------------------------------------

# The default lease of single-primary mode.  The cluster is formed in the other mode, which would set a longer one.
my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.read_lease = 200ms\n");
$_->sql('CREATE ROLE app LOGIN; GRANT CREATE ON SCHEMA public TO app') foreach $cluster->nodes;
my ($n1) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);

$ENV{DATABASE} = $n1->sql('SELECT quorum.connection_string()') . ' user=app';
$ENV{DJANGO_SUPERUSER_PASSWORD} = $password;
$ENV{PYTHONDONTWRITEBYTECODE} = 1;
my @manage = ('/usr/bin/python3', "$FindBin::Bin/manage.py");
command_ok([ @manage, 'migrate', '--run-syncdb', '--verbosity', 0 ], 'the application makes its tables');
command_ok([ @manage, 'createsuperuser', '--noinput', '--username', 'admin', '--email', 'admin@example.org' ], 'and a user');

# Those that others refer to come first.
my $leader = $cluster->wait_for_leader;
my @tables = split(/\n/, $leader->sql(q{SELECT format('%I', relname) FROM pg_class WHERE relnamespace = 'public'::regnamespace AND relkind = 'r'}));
my $replicated = 1;
while (@tables && $replicated)
{
	my @left = grep { !$leader->query("SELECT quorum.replicate('$_')", timeout => 60)->{ok} } @tables;
	$replicated = @left < @tables;
	@tables = @left;
}
is("@tables", '', 'all tables are replicated');

my $port = PostgreSQL::Test::Cluster::get_free_port();
my $log = "$PostgreSQL::Test::Utils::log_path/application.log";    # not a pipe: when one is full the threads stand still, with their connections
my $lines = '';
my $server = IPC::Run::start([ @manage, 'runserver', '--noreload', "127.0.0.1:$port" ], '<', '/dev/null', '>&', $log);
QuorumCluster::wait_until('the pages', sub {
	return IPC::Run::run([ '/usr/bin/python3', '-c', 'import sys, urllib.request; urllib.request.urlopen(sys.argv[1])', "http://127.0.0.1:$port/" ], '>&', \my $ignored);
}, 60, sub { slurp_file($log) });

# ---- visitors, and four kills --------------------------------------------------------------------------------------------

my $clients = IPC::Run::start([ '/usr/bin/python3', "$FindBin::Bin/visitors.py", "http://127.0.0.1:$port", $password, $visitors, $seconds ],
	'<', '/dev/null', '>', \$lines, '2>', \my $errors);
my $began = clock_gettime(CLOCK_MONOTONIC);
my @kills;

sub go_on_until
{
	my ($moment) = @_;
	while (clock_gettime(CLOCK_MONOTONIC) < $moment)
	{
		$clients->pump_nb;
		usleep(50_000);
	}
	return;
}

foreach my $number (1 .. $kills)
{
	go_on_until($began + $seconds * $number / ($kills + 1));
	my $victim = $cluster->wait_for_leader;
	my $before = clock_gettime(CLOCK_MONOTONIC);
	$victim->kill9;				# looks for its processes first
	push @kills, [ $before, clock_gettime(CLOCK_MONOTONIC) ];
	go_on_until($before + $seconds / ($kills + 1) / 2);
	$victim->start;
}
$clients->finish;
is($errors, '', 'the visitors had nothing but pages to complain of');
$server->kill_kill(grace => 5);

# ---- what they were told -------------------------------------------------------------------------------------------------

my @forms = map { my %form; @form{qw(began ended what name outcome)} = split(/\t/); \%form } split(/\n/, $lines);
my @done = grep { $_->{outcome} eq 'done' } @forms;
my @failed = grep { $_->{outcome} ne 'done' } @forms;
my @without_cause = grep { my $form = $_; !grep { $form->{began} <= $_->[1] && $form->{ended} >= $_->[0] } @kills } @failed;
is(scalar(@without_cause), 0, 'no page fails but those that were under way at a kill')
  or diag(map { sprintf("%.3f to %.3f: %s %s: %s\n", $_->{began} - $began, $_->{ended} - $began, @$_{qw(what name outcome)}) } @without_cause);

my @pauses;
foreach my $moment (map { $_->[1] } @kills)
{
	my ($first) = sort { $a <=> $b } map { $_->{ended} } grep { $_->{began} > $moment && $_->{what} ne 'page' } @done;
	push @pauses, defined $first ? $first - $moment : $seconds;
}
@pauses = sort { $a <=> $b } @pauses;
cmp_ok($pauses[-1], '<=', $longest_pause, 'forms are accepted again within 1.5 s');
cmp_ok(($pauses[1] + $pauses[2]) / 2, '<', 1, 'mostly within a second');

my %what = (question => 'SELECT text FROM polls_question', vote => 'SELECT voter FROM polls_ballot');
$cluster->wait_applied;
$leader = $cluster->wait_for_leader;
foreach my $what (sort keys %what)
{
	my %rows;
	$rows{$_}++ foreach split(/\n/, $leader->sql($what{$what}));
	my @acknowledged = grep { $_->{what} eq $what } @done;
	my @wrong = grep { ($rows{ $_->{name} } || 0) != 1 } @acknowledged;
	cmp_ok(scalar(@acknowledged), '>', 10, "visitors have sent forms: $what");
	is(scalar(@wrong), 0, "each acknowledged $what is there once") or diag(map { "$_->{name}: " . ($rows{ $_->{name} } || 0) . "\n" } @wrong);
	is(scalar(grep { $_ > 1 } values %rows), 0, "no $what is there twice");
}
is($leader->sql('SELECT (SELECT sum(votes) FROM polls_choice) - (SELECT count(*) FROM polls_ballot)'), '0', 'votes were counted with their ballots');
$cluster->assert_same_digest($_) foreach 'polls_question', 'polls_choice', 'polls_ballot', 'django_admin_log', 'django_session';
diag(sprintf('%d forms and %d failed pages in %d s; pauses %s s', scalar(@done), scalar(@failed), $seconds, join(', ', map { sprintf('%.2f', $_) } @pauses)));
done_testing();
