# In multi-primary mode a joining node commits no sequence value that another node has generated,
# neither during its join nor after it.  The tables have no key that would catch a duplicate.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 1,
	conf => "quorum.election_timeout = 10s\nquorum.commit_timeout = 120s\nfsync = off\n");
my $source = $cluster->wait_for_leader;
my @tables = qw(locked busy created);
$source->sql('CREATE TABLE locked (id serial); CREATE TABLE busy (id int GENERATED ALWAYS AS IDENTITY)');
$source->sql('SELECT quorum.replicate_database()', timeout => 60);

sub insert { my ($table, $rows) = @_; return "INSERT INTO $table SELECT FROM generate_series(1, $rows)"; }

# The last values are odd, so they are not in the share of the second node.
$source->sql(insert('busy', 1));
my $copy = copy_of($cluster, $source, 'copy');
$source->sql(insert('busy', 100));
$source->sql('CREATE TABLE created (id serial)');
$source->sql(insert('created', 11));
$copy->start;

# The lock keeps the apply worker from giving that table's sequence the node's own share.
my ($brake, $client, $joiner) = map { WaitingSession->new($copy) } 1 .. 3;
$brake->run(q{SET quorum.read_consistency = 'local'});
$brake->run('BEGIN; LOCK locked IN SHARE MODE');
$joiner->send(sprintf(q{SELECT quorum.join_cluster('copy', '%s', via => '%s', as_voter => false)},
		$copy->peer_conninfo, $source->peer_conninfo(user => 'quorum_operator')));
QuorumCluster::wait_until('the copy to take writes', sub { $copy->query('INSERT INTO created VALUES (-1)')->{ok} }, 120);

is($copy->query(q{SELECT nextval('locked_id_seq')})->{sqlstate}, '40001', "a value of the source's share is refused");
$client->run(q{BEGIN; SELECT nextval('locked_id_seq')});
$brake->run('ROLLBACK');
is($joiner->outcome, '00000', 'the join ends');
delete $copy->{outside};
$client->send(q{INSERT INTO locked VALUES (currval('locked_id_seq')); COMMIT});
is($client->outcome, '40001', 'also in a transaction that commits after the join');

QuorumCluster::wait_until("the source's new share", sub { $source->sql('SELECT min(seqincrement) FROM pg_sequence') == 2 }, 120);
foreach my $table (@tables)
{
	$_->sql(insert($table, 10), timeout => 120) foreach $copy, $source;
	is($source->sql("SELECT count(*) - count(DISTINCT id) FROM $table WHERE id > 0"), 0, "no value is repeated in table $table");
}

$cluster->cleanup;
done_testing();
