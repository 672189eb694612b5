# Exclusion constraints, temporal keys and keys that have no usable hash: transactions of one node
# conflict only where one server would make them, and two nodes never commit conflicting rows.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', conf => "quorum.check_interval = 0\n");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
$leader->sql('CREATE SCHEMA app');
$leader->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 60);

# name, definition, two unrelated rows, two conflicting rows
my @cases = (
	[ 'bits', 'k bit(4) PRIMARY KEY', q{'0001'}, q{'0010'}, q{'0100'}, q{'0100'} ],
	[ 'price', 'id int PRIMARY KEY, k money UNIQUE', '1, 1', '2, 2', '3, 3', '4, 3' ],
	[ 'booking', 'id int PRIMARY KEY, k int4range, EXCLUDE USING gist (k WITH &&)',
		q{1, '[1,2)'}, q{2, '[2,3)'}, q{3, '[10,20)'}, q{4, '[15,25)'} ],
	[ 'late', 'k int4range, EXCLUDE USING gist (k WITH &&) DEFERRABLE INITIALLY DEFERRED',
		q{'[1,2)'}, q{'[2,3)'}, q{'[10,20)'}, q{'[15,25)'} ],
	[ 'login', 'id int PRIMARY KEY, a text, b text', q{1, 'x', 'y'}, q{2, 'y', 'x'}, q{3, 'z', 'u'}, q{4, 'Z', 'v'} ]);
push @cases,
  [ 'period', 'id int4range, k int4range, n int, PRIMARY KEY (id, k WITHOUT OVERLAPS)',
	q{'[1,2)', '[1,2)'}, q{'[1,2)', '[2,3)'}, q{'[1,2)', '[10,20)'}, q{'[1,2)', '[15,25)'} ]
  if $leader->sql('SHOW server_version_num') >= 180000;
$leader->sql("CREATE TABLE app.$_->[0] ($_->[1])") foreach @cases;
$leader->sql('CREATE UNIQUE INDEX ON app.login (lower(a)); CREATE UNIQUE INDEX ON app.login (lower(b))');

my $session = WaitingSession->new($leader);
foreach my $case (@cases)
{
	my ($name, undef, $first, $second) = @$case;
	$session->run("BEGIN; INSERT INTO app.$name VALUES ($first)");
	$leader->sql("INSERT INTO app.$name VALUES ($second)");
	$session->send('COMMIT');
	is($session->outcome, '00000', "$name: unrelated rows commit side by side") or diag($session->error);
}

my $second_session = WaitingSession->new($leader);
foreach my $case (@cases)
{
	my $name = $case->[0];
	my ($one, $two) = split /\n/, $leader->sql("SELECT ctid FROM app.$name");
	my $change = $name eq 'period' ? "UPDATE app.$name SET n = 1" : "DELETE FROM app.$name";
	$session->run("BEGIN; $change WHERE ctid = '$one'");
	$second_session->run("BEGIN; $change WHERE ctid = '$two'");
	$_->send('COMMIT') foreach $session, $second_session;
	is($session->outcome . ' ' . $second_session->outcome, '00000 00000', "$name: and are changed side by side");
}

# ---- multi-primary mode: the follower has not applied the leader's row when it commits its own
$leader->sql(q{SELECT quorum.set_writes('any')}, timeout => 60);
$cluster->wait_applied;
my $remote = WaitingSession->new($follower);
foreach my $case (@cases)
{
	my ($name, undef, undef, undef, $first, $second) = @$case;
	$remote->run("BEGIN; INSERT INTO app.$name VALUES ($second)");
	$follower->without_apply(sub {
		$leader->sql("INSERT INTO app.$name VALUES ($first)");
		my $index = $leader->status('chosen_index');
		$remote->send('COMMIT');
		QuorumCluster::wait_until('its entry', sub { $remote->is_done || $leader->status('chosen_index') > $index });
	});
	is($remote->outcome, '40001', "$name: of conflicting rows on two nodes the second is rejected") or diag($remote->error);
	$cluster->wait_applied;
	is(join(' ', map { $_->sql("SELECT count(*) FROM app.$name") } $cluster->nodes),
		$name eq 'period' ? '3 3 3' : '1 1 1', "$name: all nodes have the first");
}

done_testing();
