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
			(SELECT FROM pg_stat_activity WHERE backend_type IN ('quorum check', 'quorum visitor') AND wait_event_type = 'Lock')
		FROM quorum.check_result JOIN quorum.table_check USING (check_index) JOIN quorum.replicated_table USING (table_id)
		WHERE relation = '$name'::regclass})
	  or die 'the check of the leader does not wait';
	$migration->run('COMMIT');
	is($verification->outcome, '00000', "the check ends after a new $name");
	like($verification->output, qr/skipped/, 'and is skipped on the node that was late');
	is($leader->sql("SELECT count(*) FROM quorum.verify('$name') WHERE matches"), 3, 'the next check finds equal copies');
}

# ---- the comparison of a damaged copy with a donor's

my ($replica) = $cluster->followers;
$leader->sql(q{ALTER TABLE label ADD v text; UPDATE label SET v = 'a sound row'});
$cluster->wait_applied;
$replica->damage_table('label', { 'a sound row' => 'a wrong row' });
$replica->start;
QuorumCluster::wait_until('the quarantine', sub {
	$leader->sql(q{SELECT quorum.verify('label')});
	return $replica->sql(q{SELECT state FROM quorum.tables WHERE table_name = 'label'}) eq 'quarantined';
});

my ($blocker, $comparison) = map { WaitingSession->new($replica) } 1, 2;
$blocker->run('BEGIN READ WRITE; LOCK label_pair');
$comparison->send(q{SELECT quorum.diverging_keys('label')});
$replica->poll_query_until('postgres', q{SELECT count(*) = 1 FROM pg_locks WHERE relation = 'label_pair'::regclass AND NOT granted})
  or die 'the comparison does not wait';
$leader->sql(q{ALTER TYPE label_mood RENAME VALUE 'happy' TO 'merry'});
$cluster->wait_applied;
$blocker->run('ROLLBACK');
is($comparison->outcome, '40001', 'quorum.diverging_keys() fails if a label is renamed while it runs');
$replica->sql(q{SELECT quorum.repair('label')}, timeout => 60);
is($replica->sql('SELECT v FROM label'), 'a sound row', 'the table can be repaired afterwards');

done_testing();
