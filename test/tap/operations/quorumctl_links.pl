# Tier: long
# quorumctl join succeeds only if the new node is linked to every voter.  It waits 30 s for a link.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

SmallDisk::leave_mount_namespace() if SmallDisk::can_be_made();
my ($n1, $n2, $n3, $n4) = map { Machine->new($_) } qw(n1 n2 n3 n4);
$n1->create_server;
append_to_file("$n1->{home}/shared.conf", "timezone = 'Asia/Tokyo'\nmax_pred_locks_per_transaction = 70\nwal_recycle = off\n"
	  . "basic_archive.archive_directory = '/n1'\napp.secret = 'hidden'\n");
append_to_file("$n1->{data}/postgresql.conf", "include '../shared.conf'\n");
$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers', join(',', map { $_->address } $n2, $n3) ],
	0, qr/n1 is ready/, 'init');
$n2->ctl_is([ $n2->join_through($n1), '--voter' ], 0, qr{includes "\.\./shared\.conf", which this machine lacks.*two voters tolerate no failure}s,
	'the second voter gets a warning, and so does a missing include file');
is($n2->sql(q{SELECT current_setting('wal_recycle'), current_setting('basic_archive.archive_directory', true), current_setting('app.secret')}),
	'on||hidden', 'custom settings are taken over, but not those of the machine');
is($n2->sql(q{SELECT current_setting('timezone'), current_setting('max_pred_locks_per_transaction')}), 'Asia/Tokyo|70',
	'a clone has the settings of an included file that its machine lacks, also one that needs a restart');
$n3->ctl_is([ $n3->join_through($n1) ], 0, qr/\A(?!.*tolerate).*n3 is a voter/s, 'the third does not');

my $address = $n4->address;
$_->ctl_is([ 'allow', $_->server, $address ], 0, qr/\.pgpass/, 'allow') foreach $n1, $n3;
my @join = $n4->join_through($n1);
$n4->ctl_is(\@join, 1, qr/node "n2" has no link to node "n4".*password.*"quorumctl allow $address" on n2/s,
	'join names the voter on which allow was forgotten, and the remedy');
is($n1->voters, 'n1 n2 n3', 'the node does not vote');
$n2->ctl_is([ 'allow', $n2->server, $address ], 0, qr/\.pgpass/, 'the remedy');

$n3->kill9;
$n4->ctl_is(\@join, 6, qr/n4 is a voter.*"n3" is unreachable.*one more voter stops the cluster.*quorumctl remove n3/s,
	'while a voter is down, the node votes, but join reports that the cluster is degraded');
$n3->start;
QuorumCluster::wait_until('all nodes to be healthy', sub { $n1->ctl('status', $n1->server)->{status} == 0 });
$n4->ctl_is(\@join, 0, qr/\An4 is a voter\.\n\z/, 'with all links up, join succeeds');

# The role is replicated, so it expires on all nodes.
my ($leader) = grep { $_->sql('SELECT role FROM quorum.status') eq 'leader' } $n1, $n2, $n3, $n4;
$leader->sql(q{SET client_min_messages = error; DO $$BEGIN
	EXECUTE format('ALTER ROLE quorum_link VALID UNTIL %L', now() + '1 day'); END$$});
QuorumCluster::wait_until('the report of n4',
	sub { $leader->sql(q{SELECT count(*) FROM quorum.problems WHERE problem = 'credential_expires'}) == 4 });
$n4->ctl_is(\@join, 0, qr/\A(?!.*n1 has).*n4 has a password or certificate that expires soon/s,
	"join names the lesser problems of its own node, and succeeds");

SKIP:
{
	skip('a full disk needs mounts, and these root or sudo', 1) unless SmallDisk::can_be_made();
	my $disk = "$n2->{home}/small";
	SmallDisk::mount($disk, 20);
	symlink($disk, "$n2->{data}/pg_tblspc/99999") or die "symlink: $!";
	SmallDisk::fill_directory($disk);
	QuorumCluster::wait_until('the full disk',
		sub { $n1->sql(q{SELECT count(*) FROM quorum.problems WHERE problem = 'cannot_write'}) == 1 });
	$n4->ctl_is(\@join, 6, qr/n2 cannot write/, 'join does not claim success while a voter cannot serve');
	unlink("$n2->{data}/pg_tblspc/99999");
}

done_testing();
