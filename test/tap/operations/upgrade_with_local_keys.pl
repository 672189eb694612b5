# Tier: extra; also upgrade
# Release 1.5 has notes for foreign key actions that it has yet to run.  The upgrade runs none, and reports the orphans.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', form => 0, extension => $released->extension,
	conf => 'max_prepared_transactions = 10');
my ($n1, $n2, $n3) = $cluster->nodes;
$released->install($_) foreach $cluster->nodes;
$cluster->form;
$n2->sql('ALTER SYSTEM SET quorum.foreign_key_actions = on');
$n2->restart;
$cluster->wait_for_leader;
$cluster->write_until_ok(q{SELECT quorum.set('ready', 'true')});
$n1->sql(q{CREATE TABLE users (id int PRIMARY KEY); INSERT INTO users SELECT generate_series(1, 5); SELECT quorum.replicate('users')});
$cluster->wait_applied;
$n2->sql('CREATE TABLE cart (owner int REFERENCES users ON DELETE CASCADE); INSERT INTO cart TABLE users');

sub carts
{
	$cluster->wait_applied;
	return $n2->sql(q{SELECT string_agg(owner::text, ' ' ORDER BY owner) FROM cart});
}

sub upgrade
{
	my ($node) = @_;
	$released->remove($node);
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('writes', sub { !grep { !$_->query(q{SELECT quorum.set('ready', 'true')})->{ok} } $cluster->nodes });
	return;
}

# A transaction that cannot be prepared could lose its rows and still commit its idempotency key.
sub keyed_twice
{
	my ($key) = @_;
	return join(' ', map { $n2->sqlstate("BEGIN; SET LOCAL quorum.token = '$key'; INSERT INTO cart VALUES (NULL); COMMIT") || 'ok' } 1, 2);
}

my $ORPHANS = q{SELECT count(*) FROM quorum.problems WHERE problem = 'orphaned_rows'};

# A lock keeps the notes pending.  The second is from a reload, for which no row must be deleted.
$n2->sql(q{BEGIN; SELECT FROM cart WHERE owner <= 2 FOR UPDATE; PREPARE TRANSACTION 'hold'});
$n1->sql($_) foreach 'DELETE FROM users WHERE id = 1', 'SET session_replication_role = replica; DELETE FROM users WHERE id = 2';
$cluster->wait_applied;
is($n2->sql('SELECT count(*) FROM quorum.removed_key'), 2, 'the release has pending notes');

upgrade($n2);
$n2->sql(q{COMMIT PREPARED 'hold'});
$n1->sql('DELETE FROM users WHERE id = 3');
ok($n2->poll_query_until('postgres', $ORPHANS, 1), 'the new library reports the orphans');
is(carts(), '1 2 3 4 5', 'and acts neither on the notes nor on the entries of the release');
is(keyed_twice('beside 1.5'), 'ok ok', 'beside the release, the idempotency key of local work is not recorded');

upgrade($_) foreach $n1, $n3;
$cluster->wait_for_newest_log_format;
$n1->sql('DELETE FROM users WHERE id = 4');
is(carts(), '1 2 3 5', 'with the new log format the keys act, also before the extension is updated');
$n1->refuses("an orphan's key", 'INSERT INTO users VALUES (1)', '23503', qr/orphaned rows/);
is(keyed_twice('old catalog'), 'ok ok', 'idempotency keys of local work wait for the update');

$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $cluster->nodes;
is(keyed_twice('updated'), 'ok 23505', 'and count after it');
$n2->refuses("an orphan's key after the update", 'INSERT INTO users VALUES (1)', '23503', qr/orphaned rows/);
is(carts(), '1 2 3 5', 'the update deletes no row');
$n2->sql('DELETE FROM cart WHERE owner <= 3');
ok($n2->poll_query_until('postgres', "SELECT ($ORPHANS), count(*) FROM quorum.doubtful_table", '0|0'),
	'the report and the doubt end with the orphans');

done_testing();
