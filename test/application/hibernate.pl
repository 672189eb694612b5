# Hibernate stores @Lob fields as large objects.  One running application reads them back across two
# failovers, and writes more on each new leader.  test/run/check-hibernate fetches the jars.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use ReplicatedDatabase;
use Test::More;

my $jars = "$ENV{TESTDIR}/build/hibernate";
my $database = ReplicatedDatabase->new;
my $cluster = $database->{cluster};
my ($leader) = $database->nodes;
my $log = "$PostgreSQL::Test::Utils::log_path/hibernate.log";
my ($input, $output) = ('', '');
my $application = IPC::Run::start(
	[ 'java', '-XX:TieredStopAtLevel=1', '-cp', "$jars:$jars/*", 'Archive', $leader->sql(q{SELECT quorum.connection_string('jdbc')}) ],
	'<', \$input, '>', \$output, '2>', $log, IPC::Run::timeout(900));

END { local $?; $application->kill_kill if $application; }

sub ask
{
	my ($command) = @_;
	($input, $output) = ("$command\n", '');
	until ($output =~ /\n/)
	{
		die "the application has ended:\n" . slurp_file($log) unless $application->pumpable;
		$application->pump;
	}
	return $output =~ s/\n//r;
}

# Returns the old leader, which is still down.
sub fail_over
{
	my $old = $leader;
	$old->kill9(all => 1);
	$leader = $cluster->wait_for_leader(not => $old);
	return $old;
}

ask('store 1 30 1');
is($leader->sql('SELECT count(*) FROM pg_largeobject_metadata'), 60, 'each field is a large object');

my $old = fail_over();
is(ask('check'), '30 of 30 right, revisions 30', 'the new leader has all documents');
ask('store 21 60 2');
is(ask('check'), '60 of 60 right, revisions 100', 'new and changed documents leave the others alone');

$old->start;
$cluster->wait_applied;
fail_over()->start;
is(ask('check'), '60 of 60 right, revisions 100', 'after the second failover');
ask('store 51 70 3');
is(ask('check'), '70 of 70 right, revisions 140', 'and more writes');

$database->assert_same('afterwards');
is($leader->sql(q{SELECT count(*) FROM quorum.verify('pg_largeobject') WHERE matches}, timeout => 120), 3,
	'all nodes have the same large objects');

done_testing();
