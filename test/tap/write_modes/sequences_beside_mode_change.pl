# A sequence that is defined while the cluster switches to multi-primary mode gets interleaved like
# any other.  The tables have no key that would catch a duplicate.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, database => 1,
	conf => "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s\n");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE TABLE older (id serial)');

sub wait_for_step
{
	my ($table, $step) = @_;
	my $query = "SELECT seqincrement FROM pg_sequence WHERE seqrelid = '${table}_id_seq'::regclass";
	$cluster->wait_applied;
	foreach my $node ($cluster->nodes)
	{
		QuorumCluster::wait_until("step $step for $table on " . $node->name, sub { $node->sql($query) == $step }, 60);
	}
	return;
}

sub set_writes { my ($mode) = @_; $leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60); return; }

sub single_primary
{
	set_writes('leader');
	wait_for_step('older', 1);
	return WaitingSession->new($leader);
}

sub no_value_twice
{
	my ($table, $name) = @_;
	my @sessions = map { WaitingSession->new($_) } $cluster->nodes;
	$_->run("BEGIN; INSERT INTO $table SELECT FROM generate_series(1, 200)") foreach @sessions;
	$_->run('COMMIT') foreach @sessions;
	return is($leader->sql("SELECT count(*) - count(DISTINCT id) FROM $table"), 0, $name);
}

my $create = 'CREATE TABLE ticket (id bigserial); INSERT INTO ticket SELECT FROM generate_series(1, 200)';

my $migration = single_primary();
$migration->run("BEGIN; $create");
set_writes('any');
$migration->send('COMMIT');
is($migration->outcome, '40001', 'a transaction that defined a sequence before the switch is refused');

$migration = single_primary();
$follower->without_apply(
	sub {
		$migration->run("BEGIN; $create");
		$migration->send('COMMIT');
		$migration->wait_until_waiting($leader);
		set_writes('any');
	});
is($migration->outcome, '40001', 'also if it was waiting for confirmation');

$leader->sql($create);
no_value_twice('ticket', 'its retry succeeds, and no value is repeated');

# The follower hears of the switch before it applies the last values of single-primary mode.
single_primary();
$follower->without_apply(
	sub {
		$leader->sql('INSERT INTO older SELECT FROM generate_series(1, 1000)');
		set_writes('any');
	});
wait_for_step('older', 2);
no_value_twice('older', 'nor is one that a lagging node had not applied at the switch');

# A sequence can also become fit for interleaving long after the switch.
$leader->sql('CREATE TABLE altered (id serial); ALTER SEQUENCE altered_id_seq INCREMENT BY 5 NO MAXVALUE');
$leader->sql('ALTER SEQUENCE altered_id_seq INCREMENT BY 1');
wait_for_step('altered', 2);
no_value_twice('altered', 'sequences are reconciled after DDL');

done_testing();
