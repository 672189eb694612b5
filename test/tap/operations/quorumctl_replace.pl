# Tier: long
# The old data during a join that fails, with tablespaces and on a small disk; and new-identifier.
use strict;
use warnings;
use lib 'test/lib';
use ClusterSlots;
use File::Path qw(remove_tree);
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

my $identifier = 'SELECT system_identifier FROM pg_control_system()';

sub stop { my ($machine) = @_; return $machine->run_or_die(qw(pg_ctl -s -w stop -D), $machine->{data}); }

# The way back from a failed join, without deleting what quorumctl has left.
sub move_old_files_up
{
	my ($directory) = @_;
	remove_tree(grep { !m{/(quorumctl\.\w+|\w+\.conf)$} } glob("$directory/*"));
	rename($_, s{/quorumctl\.old/}{/}r) or die "$_: $!" foreach glob("$directory/quorumctl.old/*");
	return;
}

{
	my $has_small_disks = SmallDisk::can_be_made();
	SmallDisk::leave_mount_namespace() if $has_small_disks;
	my ($n1, $n2, $n3, $n4, $n5) = my @machines = map { Machine->new($_) } qw(n1 n2 n3 n4 n5);
	foreach my $machine ($n1, $n2)
	{
		$machine->create_server;
		mkdir("$machine->{home}/space");
		$machine->sql($_) foreach "CREATE TABLESPACE space LOCATION '$machine->{home}/space'",
		  "CREATE TABLE t TABLESPACE space AS SELECT text '$machine->{name}' AS origin";
	}
	$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers', join(',', map { $_->address } $n3, $n4, $n5) ],
		0, qr/n1 is ready/, 'init');

	# ---- The base backup fails, then the join fails in several ways, and then it works.
	my @join = ($n2->join_through($n1), '--learner', '--tablespace-mapping', "$n1->{home}/space=$n2->{home}/space");
	my $file = $n2->sql(q{SELECT pg_relation_filepath('t')}) =~ s{^pg_tblspc/\d+/}{}r;
	append_to_file("$n1->{data}/unreadable", '');
	chmod(0, "$n1->{data}/unreadable");
	$n2->ctl_is([ @join, '--replace-data' ], 1, qr/database app .*tablespace space.*is unchanged.*base backup failed/s, 'the base backup fails');
	unlink("$n1->{data}/unreadable");
	is(join(' ', glob("$n2->{data}/quorumctl.* $n2->{home}/space/quorumctl.*")), '', 'and leaves nothing');
	$n2->start;
	is($n2->sql('TABLE t'), 'n2', 'the old server starts, and has its rows');

	# A dangling link ends the run when the clone is complete, before any old file has moved.
	symlink('absent', "$n2->{data}/quorumctl.old") or die "symlink: $!";
	$n2->ctl_is([ @join, '--replace-data' ], 1, qr/clone n1.*File exists/s, 'a run ends with staged data');
	unlink("$n2->{data}/quorumctl.old");
	$n2->start;
	$n2->sql('CREATE DATABASE later');
	$n2->ctl_is(\@join, 3, qr/\A[^\n]*neither empty nor/, 'which replaces nothing without --replace-data');
	is($n2->sql('TABLE t'), 'n2', 'the old server still runs');
	$n2->ctl_is([ @join, '--replace-data' ], 1, qr/\A(?!.*clone n1).*database later .*old data is kept in/s,
		'with it, the losses are listed again');

	stop($n2);
	move_old_files_up($_) foreach $n2->{data}, "$n2->{home}/space";
	rmdir("$n2->{home}/space/quorumctl.old");
	$n2->start;
	ok(-e "$n2->{data}/quorumctl.$_", "going back leaves quorumctl.$_") foreach qw(old joining);
	$n2->ctl_is(\@join, 3, qr/\A[^\n]*neither empty nor/, 'the restored data is not taken for the clone');
	$n2->ctl_is([ @join, '--replace-data' ], 1, qr/old data is kept in.*quorumctl allow/s, 'the clone cannot join');
	like(slurp_file("$n2->{home}/space/quorumctl.old/$file"), qr/n2/, 'and the restored data is kept again');

	rename("$n2->{data}/quorumctl.joining", "$n2->{home}/mark") or die "rename: $!";
	$n2->ctl_is([ @join, '--replace-data' ], 3, qr/\A[^\n]*is not from that join/, 'beside unknown data, neither is deleted');
	rename("$n2->{home}/mark", "$n2->{data}/quorumctl.joining") or die "rename: $!";
	$n2->sql(q{SET quorum.ddl = 'local'; ALTER ROLE quorum_link RENAME TO renamed}, 'postgres');
	$n2->ctl_is(\@join, 3, qr/older than the cluster/, 'the clone is given up');
	$n2->ctl_is([ @join, '--logical', '--replace-data' ], 1, qr/create an empty server.*old data is kept in/s, 'nor can the server that replaces it');
	like(slurp_file("$n2->{home}/space/quorumctl.old/$file"), qr/n2/, 'the first data is still kept, with its tablespace');
	$n1->ctl_is([ 'allow', $n1->server, $n2->address ], 0, qr/\.pgpass/, 'allow');
	$n2->ctl_is([ @join, '--replace-data' ], 0, qr/clone n1.*join the cluster.*discard the old data/s, 'until a join has worked');
	is($n2->sql(q{SELECT origin, pg_tablespace_location(oid) FROM t, pg_tablespace WHERE spcname = 'space'}),
		"n1|$n2->{home}/space", 'the tablespace is in the same directory');
	is(join(' ', glob("$n2->{data}/quorumctl.* $n2->{home}/space/quorumctl.*")), '', 'and nothing else is left');
	$n1->sql($_) foreach 'ALTER TABLE t SET TABLESPACE pg_default', 'DROP TABLESPACE space';

	# ---- A backup of a member joins although no member has its identifier.
	$n2->sql('DROP TABLESPACE space', 'postgres');
	$n1->sql(q{SELECT quorum.hold_log('n4')});
	$n4->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -h), $n2->{home}, '-p', $n2->{port}, '-D', $n4->{data});
	my $removed = $n2->sql($identifier);
	$n1->ctl_is([ 'remove', $n1->server, 'n2' ], 0, qr/^remove n2/, 'remove');
	$n2->kill9;
	$n4->ctl_is([ $n4->join_through($n1), '--learner' ], 0, qr/\A(?!.*clone).*system identifier.*n4 is a learner/s, 'a backup of a removed node joins');
	isnt($n4->sql($identifier), $removed, 'with a new identifier');

	# ---- A standby needs the identifier of the server that it follows.
	$n5->create_standby($n1);
	my $cascaded = Machine->new('reports');
	$cascaded->create_standby($n5);
	my @renew = ('new-identifier', $n5->server);
	$n5->ctl_is(\@renew, 3, qr/until it has left recovery/, 'a standby keeps its identifier');
	$n5->ctl_is([ $n5->join_through($n1), '--learner' ], 0, qr/keeps the system identifier.*cut off: reports/, 'and so does a node with a standby');
	$n5->ctl_is(\@renew, 3, qr/cut off: reports/, 'new-identifier refuses too');
	stop($cascaded);
	$n5->ctl_is(\@renew, 0, qr/identifier is now.*slot reports cannot follow/s, 'until that has stopped');
	$_->kill9 foreach $n4, $n5;

  SKIP:
	{
		skip('no mount namespaces', 4) unless $has_small_disks;
		SmallDisk::mount("$n3->{home}/disk", 200);
		$n3->{data} = "$n3->{home}/disk/data";
		$n3->create_server;
		$n3->sql('CREATE TABLE precious (id int)');
		stop($n3);
		my $ballast = SmallDisk::fill_directory("$n3->{home}/disk");
		$n1->sql(q{CREATE TABLE big (pad text); ALTER TABLE big ALTER pad SET STORAGE PLAIN});
		$n1->sql(q{INSERT INTO big SELECT repeat('x', 1000) FROM generate_series(1, 30000)});
		my @replace = ($n3->join_through($n1), '--replace-data', '--learner');
		$n3->ctl_is(\@replace, 3, qr/\A[^\n]*lacks \d+ MB/, 'nothing is deleted for a clone that cannot fit');
		ok(-e "$n3->{data}/global/pg_control", 'the data is there');
		$n1->sql('DROP TABLE big');
		truncate($ballast, (-s $ballast) - 50 * 2**20);
		$n3->ctl_is(\@replace, 0, qr/n3 is a learner.*database app.*no room to keep the old data/s, 'with room for one copy, the old data goes first');
		is($n3->sql('TABLE t'), 'n1', 'and the clone works');
	}
	$_->kill9 foreach @machines;
}

# ---- A voter that is stopped cannot say whether its cluster has a quorum, but the other members can.
{
	my ($n1, $n2, $n3, $other) = my @machines = map { Machine->new($_) } qw(n1 n2 n3 other);
	foreach my $first ($other, $n1)
	{
		$first->create_server;
		$first->ctl_is([ 'init', $first->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers', join(',', map { $_->address } $n2, $n3) ],
			0, qr/is ready/, 'init on ' . $first->name);
	}
	$_->ctl_is([ $_->join_through($n1) ], 0, qr/n\d is a/, $_->name . ' joins') foreach $n2, $n3;
	stop($n3);
	$n3->ctl_is([ $n3->join_through($other), '--rebuild' ], 3, qr/\A[^\n]*of another cluster, which has a quorum/, 'a stopped voter is spared');

	# With certificate authentication, the password file has no addresses.
	my $own_line = join('', grep { /:$n3->{port}:/ } split(/^/, slurp_file("$n3->{home}/.pgpass")));
	foreach my $case ([ '', '--replace-data' ], [ '', '--rebuild' ], [ $own_line, '--rebuild' ])
	{
		my ($lines, $option) = @$case;
		truncate("$n3->{home}/.pgpass", 0);
		append_to_file("$n3->{home}/.pgpass", $lines);
		$n3->ctl_is([ $n3->join_through($other), $option ], 3, qr/\A(?!.*--rebuild)[^\n]*may have a quorum.*Start the server/s,
			"and by $option if " . ($lines ? 'only its own' : 'no') . ' address is known');
	}
	$_->kill9 foreach @machines;
}

# ---- Members with one identifier, as release 1.2 made them.  Their slots need the WAL from before.
SKIP:
{
	skip('no cluster slots on this version', 1) unless ClusterSlots::are_supported();
	my $cluster = QuorumCluster->new(nodes => 3, conf => $ClusterSlots::conf . "quorum.election_timeout = 3s\n");
	my $leader = $cluster->wait_for_leader;
	my ($one, $two) = $cluster->followers;
	my $operator = Machine->new('operator');
	my $renew = sub { my ($node) = @_; return [ 'new-identifier', '-D', $node->data_dir, '--log', $node->logfile ] };
	my $shared = $leader->sql($identifier);
	is($_->sql($identifier), $shared, $_->name . " has the leader's identifier") foreach $one, $two;
	$leader->sql(q{CREATE TABLE t (id int PRIMARY KEY); SELECT quorum.replicate('t')});
	wait_for_anchors($cluster);
	create_slot($leader, 'feed');
	wait_for_servers($leader, 'feed', $cluster->nodes);
	foreach my $id (1 .. 3)
	{
		$leader->sql("INSERT INTO t VALUES ($id)");
		$cluster->wait_applied;
		$_->sql('SELECT pg_switch_wal()') foreach $one, $two;
	}

	$operator->ctl_is($renew->($leader), 3, qr/is the leader/, 'the leader is refused');
	$operator->ctl_is([ @{ $renew->($one) }, '--dry-run' ], 0, qr/would stop/, 'a dry run');
	is($one->sql($identifier), $shared, 'changes nothing');
	$operator->ctl_is($renew->($one), 0, qr/identifier is now/, 'new-identifier on a follower');
	$one->_update_pid(1);
	$operator->ctl_is($renew->($one), 0, qr/\ANo other member/, 'a second run has nothing to do');

	# The run stops at a segment that it cannot write, after pg_control and the later segments.
	QuorumCluster::wait_until('all voters', sub { ($two->status('voters_reachable') // 0) == 3 });
	my $segment = $two->data_dir . '/pg_wal/' . $two->sql('SELECT pg_walfile_name(pg_current_wal_insert_lsn())');
	my ($oldest) = glob($two->data_dir . '/pg_wal/0*');
	isnt($oldest, $segment, 'the slots keep older segments');
	chmod(0400, $oldest);
	$operator->ctl_is($renew->($two), 1, qr/Permission denied/, 'an interrupted run');
	chmod(0600, $oldest);
	$operator->ctl_is($renew->($two), 0, qr/identifier is now/, 'is finished by the next');
	$two->_update_pid(1);
	$operator->ctl_is($renew->($leader), 0, qr/\ANo other member/, 'the last node keeps the identifier');

	my $own = $two->sql($identifier);
	is(unpack('x24 Q', slurp_file($_)), $own, 'a segment has the new identifier') foreach $oldest, $segment;
	$leader->sql('INSERT INTO t VALUES (4)');
	wait_for_servers($leader, 'feed', $cluster->nodes);
	$two->kill9(all => 1);
	$two->start;
	wait_for_servers($two, 'feed', $cluster->nodes);
	is(peek($_, 'feed', 4), '1 2 3 4', $_->name . ' serves the changes from before') foreach $one, $two;
	$cluster->cleanup;
}
done_testing();
