# Tier: extra
# An entry of the log that no node can apply: reads and writes are refused everywhere, nobody leads; quorum.skip_entry() says what is lost, and leads past it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "quorum.check_interval = 0\n");
my ($first, $second, $third) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
$_->sql(q{CREATE TYPE mood AS ENUM ('sad', 'glad')}) foreach $cluster->nodes;
$first->sql(q{CREATE TABLE person (id int PRIMARY KEY, m mood); SELECT quorum.replicate('person'); INSERT INTO person VALUES (1, 'sad')});
$cluster->wait_applied;

# Behind the back of the servers a label has another name on each node by the time that the row with it is applied.  The session that has written it gave up, so that
# it is not on its own node either.
my $break = q{SET quorum.read_consistency = local; SET allow_system_table_mods = on; UPDATE pg_enum SET enumlabel = 'other' WHERE enumlabel = 'glad'};
$first->without_apply(sub {
	$second->sql(q{INSERT INTO person VALUES (2, 'sad')});
	$_->sql($break) foreach $second, $third;
	my $given_up = $first->query(q{SET quorum.read_consistency = local; SET quorum.commit_timeout = '1s'; INSERT INTO person VALUES (3, 'glad'), (4, 'glad')});
	is($given_up->{sqlstate}, '08007', 'the session does not know what becomes of its rows') or diag($given_up->{stderr});
	$first->sql($break);
});
QuorumCluster::wait_until('all nodes to stand still', sub { !grep { ($_->status(q{last_error IS NOT NULL}) // '') ne 't' } $cluster->nodes }, 60);
like($_->status('last_error'), qr/table public\.person: invalid input value for enum public\.mood/, $_->name . ' says why') foreach $cluster->nodes;
is($_->query('SELECT count(*) FROM person', timeout => 60)->{sqlstate}, '25006', 'reads are refused on ' . $_->name) foreach $second;
is($_->query(q{INSERT INTO person VALUES (9, 'sad')})->{sqlstate}, '25006', 'writes are refused on ' . $_->name) foreach $cluster->nodes;

# ---- the_call says what is lost, and loses nothing that it was not told to
my $index = $second->sql('SELECT applied_index + 1 FROM quorum.status');
my $example = Manual->new('docs/MONITORING.md', 'skip_entry')->block(qr/skip_entry/);
my $asked = $second->query($example =~ s/\d+/$index/r);
is($asked->{sqlstate}, '55000', 'it wants to be told that the loss is accepted');
like($asked->{stderr}, qr/public\.person: 2 rows inserted, 0 updated, 0 deleted.*accept_data_loss => true/s, 'and says what is lost');
is($second->query("SELECT * FROM quorum.skip_entry($index - 1, true)")->{sqlstate}, '22023', 'another entry is not skipped');
is($second->query("SET ROLE quorum_peer; SELECT * FROM quorum.skip_entry($index, true)")->{sqlstate}, '42501', 'nor by anybody');
my $skipped = $second->query("SELECT table_name, inserted_rows FROM quorum.skip_entry($index, accept_data_loss => true)", timeout => 120);
is($skipped->{rows}, 'public.person|2', 'then a majority agrees to skip it') or diag($skipped->{stderr});

# ---- afterwards all go on
$cluster->wait_for_leader;
$cluster->write_until_ok(q{INSERT INTO person VALUES (5, 'sad')});
$cluster->assert_same_digest('person', 'all nodes go on, and have the same rows');
is($third->sql('SELECT string_agg(id::text, $$,$$ ORDER BY id) FROM person'), '1,2,5', 'without those that were given up');
is(join(',', map { $_->sql('SELECT last_error IS NULL FROM quorum.status') } $cluster->nodes), 't,t,t', 'nobody complains any more');
is($first->query("SELECT * FROM quorum.skip_entry(1, true)")->{sqlstate}, '55000', 'a node that goes on skips nothing');

done_testing();
