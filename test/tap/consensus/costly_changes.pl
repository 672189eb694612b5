# Tier: long
# Flow control when a change costs the replicas far more than its size suggests, in the home database
# and in a tagged one.  The rates themselves are tested in test/unit/test_flow_rule.c.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use QuorumCluster;
use Test::More;

my $cluster = Instance->new(conf => "quorum.election_timeout = '10s'\n");
$cluster->add_database_by_hand('a');
my $leader = $cluster->wait_for_leader;
my @replicas = $cluster->followers;

# The cost is a sequence, so that it can be changed in the middle of a transaction.  Each node has
# its own.
sub set_delay_ms
{
	my ($database, $delay_ms) = @_;
	$_->sql("SET default_transaction_read_only = off; SET quorum.read_consistency = local;
		SELECT setval('delay_ms', $delay_ms)", dbname => $database) foreach @replicas;
	return;
}

sub throttled { return $leader->sql('SELECT transactions_throttled FROM quorum.stats'); }

sub is_delayed
{
	my ($database, $rows) = @_;
	my $before = throttled();
	$leader->sql("SET quorum.commit_timeout = '2s';" . "INSERT INTO cheap SELECT generate_series(1, $rows);" x 3,
		dbname => $database);
	return throttled() > $before;
}

sub applied { return join(',', map { $_->status('applied_index') } @replicas); }

foreach my $database ('postgres', 'a')
{
	$_->sql(q{SET default_transaction_read_only = off; SET quorum.ddl = local;
		CREATE SEQUENCE delay_ms MINVALUE 0}, dbname => $database) foreach $cluster->nodes;
	$leader->sql(q{
		CREATE FUNCTION delayed(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$
			BEGIN PERFORM pg_catalog.pg_sleep(pg_catalog.pg_sequence_last_value('public.delay_ms') / 1000.0); RETURN i; END $$;
		CREATE TABLE costly (id serial PRIMARY KEY, i int); CREATE INDEX ON costly (delayed(i));
		CREATE TABLE cheap (i int)}, dbname => $database, timeout => 120);
	$leader->sql('INSERT INTO costly (i) SELECT generate_series(1, 1000)', dbname => $database);
	$cluster->wait_applied;

	# ---- One entry that takes minutes
	set_delay_ms($database, 200);
	my $applied = applied();
	$leader->sql('UPDATE costly SET i = i + 1', dbname => $database);
	QuorumCluster::wait_until('large commits to be delayed', sub {
		is_delayed($database, 3000) && $leader->sql('SELECT write_limit > 0 FROM quorum.status') eq 't' }, 120);
	is(applied(), $applied, "$database: the work within one entry limits commits of its size");
	ok(!is_delayed($database, 1), "$database: small ones pass");
	set_delay_ms($database, 0);
	$cluster->wait_applied;

	# ---- Many small entries, of which the replicas apply four a second
	QuorumCluster::wait_until('the limit to end', sub {
		!is_delayed($database, 3000) && $leader->sql('SELECT write_limit FROM quorum.status') eq '' }, 120);
	set_delay_ms($database, 250);
	QuorumCluster::wait_until('a low limit', sub {
		$leader->sql("SET quorum.commit_timeout = '2s';" . 'INSERT INTO costly (i) VALUES (1);' x 5, dbname => $database);
		return $leader->sql('SELECT write_limit < 2000 FROM quorum.status') eq 't';
	}, 120);
	pass("$database: the limit falls to a few commits a second");

	# ---- The replicas get stuck with that backlog.
	$replicas[0]->without_apply(sub { $replicas[1]->without_apply(sub {
		QuorumCluster::wait_until('commits to pass', sub { !is_delayed($database, 1) }, 120);
		pass("$database: replicas that make no progress set no limit");
	}) });
	set_delay_ms($database, 0);
	$cluster->wait_applied;
}

$cluster->assert_same_databases;

$cluster->cleanup;
done_testing();
