# A type may change while one node is still reading a table for a check.  Its copy is not taken for a wrong one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = 10s\nquorum.lock_grace_period = 60s");
my $leader = $cluster->wait_for_leader;
my ($migration, $verification) = map { WaitingSession->new($leader) } 1, 2;

# Each change keeps the row type locked until it commits, and so delays the leader's check alone.
my %changes = (
	attribute => 'ALTER TABLE attribute_pair ADD b int',
	label => q{LOCK label_pair; ALTER TYPE label_mood RENAME VALUE 'glad' TO 'happy'});
foreach my $name (sort keys %changes)
{
	$leader->sql("CREATE TABLE ${name}_pair (a int); CREATE TYPE ${name}_mood AS ENUM ('glad');"
		  . "CREATE TABLE $name (p ${name}_pair, m ${name}_mood[]); INSERT INTO $name VALUES (ROW (1), '{glad}')");
	$migration->run("BEGIN; $changes{$name}");
	$verification->send("SELECT string_agg(outcome, ' ' ORDER BY outcome) FROM quorum.verify('$name')");
	$leader->poll_query_until('postgres', qq{SELECT count(*) = 2 AND EXISTS
			(SELECT FROM pg_stat_activity WHERE backend_type = 'quorum check' AND wait_event_type = 'Lock')
		FROM quorum.check_result JOIN quorum.table_check USING (check_index) JOIN quorum.replicated_table USING (table_id)
		WHERE relation = '$name'::regclass})
	  or die 'the check of the leader does not wait';
	$migration->run('COMMIT');
	is($verification->outcome, '00000', "the check ends after a new $name");
	like($verification->output, qr/skipped/, 'and is skipped on the node that was late');
	is($leader->sql("SELECT count(*) FROM quorum.verify('$name') WHERE matches"), 3, 'the next check finds equal copies');
}

done_testing();
