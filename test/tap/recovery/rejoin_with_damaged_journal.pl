# Tier: extra
# The manual's steps to rejoin must work on a node whose consensus worker cannot read its files, and on one
# that has moved.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(all_databases => 0, nodes => 3);
$cluster->wait_for_leader->sql(q{CREATE TABLE t (damage text PRIMARY KEY)});
$cluster->wait_for_leader->replicate('t');
my ($node, $other) = $cluster->followers;
my $name = $node->name;
my $directory = $node->data_dir . '/pg_quorum/pgsql_tmp_journal';

sub corrupt
{
	my ($path) = @_;
	open(my $file, '+<', $path) or die "cannot open $path: $!";
	print $file 'x' x 16;
	close($file) or die "cannot write $path: $!";
	return;
}

my %damages = (
	'corrupted journal' => sub { corrupt($_) foreach glob("$directory/segment_*") },
	'corrupted identity' => sub { corrupt("$directory/identity") },
	'emptied journal' => sub { unlink(grep { !/identity$/ } glob("$directory/*")) },
	'missing journal' => sub { unlink(glob("$directory/segment_*")) or die 'there is no journal' });
foreach my $damage (sort keys %damages)
{
	$cluster->writer($other)->sql("INSERT INTO t VALUES ('before $damage')");
	$cluster->wait_applied;
	$node->stop('fast');
	$damages{$damage}->();
	$node->start;
	QuorumCluster::wait_until('the node to report it', sub { ($node->status('last_error IS NOT NULL') // '') eq 't' });
	note($node->status('last_error'));
	$cluster->write_until_ok("INSERT INTO t VALUES ('after $damage') ON CONFLICT DO NOTHING");
	like($node->query(q{SELECT quorum.set_server_setting('work_mem', '5MB')}, timeout => 90)->{stderr},
		qr/55000: this node has not started its part/, "$damage: an unknown log format is not blamed on an older member");
	like($node->query('SELECT quorum.leave_cluster()')->{sqlstate}, qr/^(55000|25006)$/, "$damage: leaving needs force");
	is($node->sql('SHOW in_hot_standby'), QuorumCluster::default_setup() eq 'server' ? 'on' : 'off',
		"$damage: the node looks like a standby in single-primary mode only");

	my $call = $node->query(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
		$name, $node->peer_conninfo, $other->peer_conninfo(user => 'quorum_operator')), timeout => 120);
	ok($call->{ok}, "$damage: it rejoins") or die $call->{stderr};
	my ($aside) = $call->{stderr} =~ /set aside in "([^"]+)"/;
	ok(-e $node->data_dir . "/$aside/identity", "$damage: its files are kept");
	like($call->{stderr}, qr/ [1-9]\d* rows kept, 1 copied, 0 deleted/, "$damage: so are its rows");
	$cluster->assert_same_digest('t', "$damage: it has caught up");
	is($node->sql('SELECT last_error FROM quorum.status'), '', "$damage: the error is gone");
}

# A node recognizes its old member by the current conninfo, not by the one that it joined with.
foreach my $when ('at once', 'after a restart')
{
	$cluster->switch_over($other);
	$other->sql(sprintf(q{SELECT quorum.alter_node('%s', '%s application_name=moved')}, $name, $node->peer_conninfo));
	$cluster->wait_applied;
	$node->restart if $when =~ /restart/;
	$cluster->wait_for_leader;
	my $call = $node->query(sprintf(q{CALL quorum.rejoin_cluster('%s', '%s', via => '%s')},
		$name, $node->peer_conninfo, $other->peer_conninfo(user => 'quorum_operator')), timeout => 120);
	ok($call->{ok}, "a node whose conninfo was altered rejoins with another one, $when") or diag($call->{stderr});
	is($other->sql(q{SELECT count(*), count(*) FILTER (WHERE conninfo ~ 'moved') FROM quorum.nodes}), '3|0',
		'and its old member is gone');
}

done_testing();
