# Tier: long; starts early
# quorumctl heal, with TLS and under a writing client: what it refuses, and that it survives kills, reboots, a second
# run and an operator.  PARTS="kills witness" runs only those parts.
use strict;
use warnings;
use lib 'test/lib';
use ClusterSlots ();
use Healing;
use IPC::Run;
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SmallDisk;
use Test::More;

my $WAITING = qr/^waiting for a clone$/;
my $LOCAL = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local';};

FinalChecks::expect_automatic_resync();
my $has_small_disks = SmallDisk::can_be_made();
my $has_slots = ClusterSlots::are_supported();
my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
if ($has_small_disks)
{
	SmallDisk::leave_mount_namespace();
	SmallDisk::mount("$n3->{home}/disk", 1000);
	$n3->{data} = "$n3->{home}/disk/data";
}
Lifecycle::prepare($n1);
append_to_file("$n1->{data}/postgresql.auto.conf", "fsync = off\nquorum.leader_priority = 10\n"
	  . ($has_slots ? "wal_level = logical\nquorum.cluster_slots = on\n" : ''));
Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases', '--tls', $Machine::tls);
$_->ctl_is([ $_->join_through($n1), '--set', 'quorum.resync_by_clone=on' ], 0, qr/is a/, "$_->{name} joins") foreach $n2, $n3;
my $writes = Lifecycle::write_to('shop', $n1);

sub wait_for_cluster
{
	Lifecycle::wait_for_health($n1, 3);
	return QuorumCluster::wait_until('n1 to lead', sub { $n1->sql('SELECT quorum.is_writer()') eq 't' });
}

sub lose_state
{
	my ($machine) = @_;
	wait_for_cluster();
	Healing::lose_state($machine, $n1);
	return Healing::wait_for_status($machine, $WAITING);
}

sub outlast_retention
{
	wait_for_cluster();
	return Healing::outlast_retention($n3, $n1, $n2);
}

sub refuses
{
	my ($pattern, $what, @options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	return $n3->ctl_is([ Healing::command($n3, @options) ], 3, $pattern, $what);
}

sub interrupt { my ($step, @options) = @_; return Lifecycle::interrupt($n3, [ Healing::command($n3, @options) ], $step); }
sub locally { my ($sql, @database) = @_; return $n3->run_or_die($n3->psql($LOCAL, @database), '-c', $sql); }
sub identifier { return $n3->sql('SELECT system_identifier FROM pg_control_system()'); }

# A killed run may be stopping it.
sub restart_old_server
{
	return QuorumCluster::wait_until('the old server',
		sub { $n3->run(qw(pg_ctl -s -w restart -D), $n3->{data}, '-l', $n3->{log})->{status} == 0 });
}

sub is_back
{
	my ($when, @data_nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	wait_for_cluster();
	is($n1->voters, 'n1 n2 n3', "all nodes vote $when");
	Lifecycle::assert_nothing_lost($writes, $when, @data_nodes ? @data_nodes : $n3);
	is_deeply([ map { glob("$_->{data}/{quorumctl.,pgsql_tmp_heal}*") } @machines ], [], "nothing is left over $when");
	return;
}

sub refusals
{
	wait_for_cluster();
	$n1->sql('CREATE DATABASE dropped');
	my $dropped = $n1->sql(q{SELECT oid FROM pg_database WHERE datname = 'dropped'});
	$n1->sql('DROP DATABASE dropped');
	QuorumCluster::wait_until('its removal', sub { $n1->sql("SELECT count(*) FROM pg_database WHERE oid = $dropped") eq '0' });
	is($n1->sql("SELECT quorum.local_data($dropped) IS NULL"), 't',
		'a database that was dropped after heal had listed it has no local data');

	$n1->sql('CREATE DATABASE blank');
	QuorumCluster::wait_until('the new database', sub { Healing::answer($n3, 'SELECT 1', 'blank') });
	locally('CREATE TABLE mine ()', 'blank');
	$n1->sql('CREATE UNLOGGED TABLE cache AS SELECT 1', 'blank');
	$n1->sql('ALTER DATABASE blank ALLOW_CONNECTIONS false');
	is($n1->sql(q{SELECT quorum.local_data(oid) FROM pg_database WHERE datname = 'blank'}), '',
		'unlogged rows, which a failover would delete, do not count as local data');
	QuorumCluster::wait_until('it to be closed', sub { !Healing::answer($n3, 'SELECT 1', 'blank') });
	lose_state($n3);
	my $identifier = identifier();

	refuses(qr/only this node has table public\.mine in database blank/, 'a local table in a closed database stops heal');
	Healing::wait_for_status($n3, qr/^no clone: only this node has table public\.mine/);
	like($n3->sql(q{SELECT detail FROM quorum.problems WHERE problem = 'clone_refused'}), qr/public\.mine/,
		'quorum.problems names it');
	locally('UPDATE pg_database SET datallowconn = true WHERE datname = $$blank$$');
	locally('DROP TABLE mine', 'blank');

	Lifecycle::stop($n2);
	refuses(qr/has a quorum|voters are healthy|no leader/, 'heal needs a healthy majority');
	$n2->start;

	Lifecycle::wait_for_health($n1, 2);

	my $copy = Machine->new('copy');
	$n3->take_snapshot($copy->{data});
	append_to_file("$copy->{data}/postgresql.auto.conf", $copy->settings);
	$copy->run_or_die('cp', '-p', "$n3->{home}/.pgpass", $copy->{home});
	$copy->start;
	Healing::wait_for_status($copy, $WAITING);
	$copy->ctl_is([ Healing::command($copy) ], 3, qr/another server has the address of node "n3"/,
		'a copy of the disk does not take the place of its original');
	$copy->kill9;

  SKIP:
	{
		skip('no mount namespaces', 2) unless $has_small_disks;
		my $ballast = SmallDisk::fill_directory("$n3->{home}/disk");
		truncate($ballast, (-s $ballast) - 30 * 2**20) or die "$ballast: $!\n";
		refuses(qr/no room to keep the old data/, 'the old data must be kept');
		unlink($ballast);
	}
	$n3->ctl_is([ Healing::command($n3, '--dry-run') ], 0, qr/would clone n2.*would remove the old node n3/s,
		'a dry run shows the steps, and that a follower is the donor');
	is(identifier() . ' ' . $n1->voters, "$identifier n1 n2 n3", 'none of this has changed the node');

	my @results = Lifecycle::at_once(map { [ $n3, Healing::command($n3) ] } 1 .. 2);
	is(join(' ', map { $_->{exit_code} } @results), '0 0', 'two runs at once succeed');
	is(scalar(grep { /^clone/ } map { @{ $_->{steps} } } @results), 1, 'and clone once');
	is_back('after the loss of durable state');
	return $n1->sql('DROP DATABASE blank');
}

sub kills
{
	my $renewals = "$n3->{home}/renewals";
	my @after = ('--after', "echo renewing; sleep 1; echo renewed >> $renewals");
	Healing::configure($n3, archive_mode => 'on', archive_command => 'true');
	outlast_retention();
	Healing::wait_for_status($n3, $WAITING);
	my $identifier = identifier();

	interrupt($_, @after) foreach qr/^keep the log/m, qr/^clone/m;
	is($n1->voters, 'n1 n2 n3', 'the node is a member until its clone is complete');
	interrupt($_, @after) foreach qr/^remove the old node/m, qr/^stop the server/m;
	refuses(qr/cannot continue this node's WAL archive/, 'a node that archives needs --after');

	# After a reboot the old server runs, and may be used.
	restart_old_server();
	locally('CREATE TABLE mine ()');
	Lifecycle::stop($n3);
	refuses(qr/only this node has table public\.mine/, 'a resumed run examines the old data again', @after);
	locally('DROP TABLE mine');

	foreach my $step (qr/^start the server/m, qr/^join the cluster/m)
	{
		interrupt($step, @after);
		ok(-e "$n3->{data}/quorumctl.old/PG_VERSION", 'the old data is still there');
		QuorumCluster::wait_until('the new server', sub { $n3->postmaster || $n3->run(qw(pg_ctl -s -w start -D),
					$n3->{data}, '-l', $n3->{log})->{status} == 0 });
		$n3->kill9;
	}
	interrupt($_, @after) foreach qr/^discard the old data/m, qr/^renewing/m;
	$n3->ctl_is([ Healing::command($n3, '--after', 'false') ], 1, qr/--after has failed/, 'a failure of --after shows');
	like(Healing::until_done($n3, @after), qr/\Arun the command of --after\nrenewing\n\z/, 'and only that is repeated');
	like(slurp_file($renewals), qr/^renewed$/m, 'until it has run to its end');
	isnt(identifier(), $identifier, 'the node is a clone');
	is($n3->sql('SHOW archive_mode'), 'on', 'and still archives');
	is_back('after kills at every stage');
	Healing::configure($n3, archive_mode => 'off');
	Lifecycle::stop($n3);
	return $n3->start;
}

sub fallbacks
{
	wait_for_cluster();
	my $identifier = identifier();
	locally('CREATE TABLE mine AS SELECT 42');
	outlast_retention();
	Healing::wait_for_status($n3, $WAITING);
	refuses(qr/only this node has table public\.mine/, 'a local table stops heal');
	is_back('after the logical copy that follows');
	is($n3->sql('TABLE mine'), 42, 'which keeps the table');
	locally('DROP TABLE mine');

	Healing::configure($n3, 'quorum.clone_timeout' => '1s');
	$n1->sql(q{CREATE TYPE mood AS ENUM ('glad')}, 'shop');
	QuorumCluster::wait_until('the type', sub { Healing::answer($n3, q{SELECT mood 'glad'}, 'shop') });
	locally(q{CREATE TABLE diary AS SELECT mood 'glad'}, 'shop');
	Lifecycle::stop($n3);
	$n1->sql(q{ALTER TYPE mood ADD VALUE 'sad'}, 'shop');
	Healing::outlast_retention($n3, $n1, $n2);
	QuorumCluster::wait_until('the timeout', sub { slurp_file($n3->{log}) =~ /no clone: "quorumctl heal" has not run/ });
	QuorumCluster::wait_until('the local column to stop the copy', sub {
		Healing::answer($n3, q{SELECT detail FROM quorum.problems WHERE problem = 'local_object_blocks'}) =~ /diary/ }, 120);
	is(locally('TABLE diary', 'shop'), 'glad', 'the logical copy drops no local column unasked');
	$n3->sql('SELECT quorum.resync(drop_local_objects => true)');
	locally('DROP TABLE diary', 'shop');
	is_back('although nobody has run heal');
	is(identifier(), $identifier, 'the node still has its files');
	return Healing::configure($n3, 'quorum.clone_timeout' => undef);
}

sub failing_donors
{
	my @unreadable = map { "$_->{data}/unreadable" } $n1, $n2;
	my $identifier = identifier();
	outlast_retention();
	Healing::wait_for_status($n3, $WAITING);
	append_to_file($_, '') foreach @unreadable;
	chmod(0, @unreadable) == 2 or die "chmod: $!\n";
	$n3->ctl_is([ Healing::command($n3) ], 1, qr/\A(?!.*remove the old).*^clone n2.*^clone n1/ms, 'no donor can be cloned');
	QuorumCluster::wait_until('the resync', sub { Healing::answer($n3, 'SELECT quorum.is_ready()') eq 't' }, 120);
	Healing::wait_for_status($n3, qr/^$/);
	like(Healing::until_done($n3), qr/\Agive up .* no longer waits/, 'so the node has resynced');
	is(identifier(), $identifier, 'in its own files');
	is_back('after all donors have failed');
	return unlink(@unreadable);
}

sub forced
{
	wait_for_cluster();
	my $identifier = identifier();
	foreach my $machine ($n2, $n3)
	{
		$machine->run_or_die('mkdir', "$machine->{home}/space");
		$machine->run_or_die($machine->psql($LOCAL), '-c', "CREATE TABLESPACE space LOCATION '$machine->{home}/space'");
	}
	$n3->ctl_is([ Healing::command($n3, '--dry-run') ], 0, qr/would clone n2/, 'a tablespace that the donor has is no obstacle');
	locally('CREATE TABLE mine AS SELECT 42');
	refuses(qr/only this node has table public\.mine [^,]*$/m, 'a dry run tells of a refusal in time', '--dry-run');
	$n1->ctl_is([ Healing::command($n1, '--force') ], 3, qr/is the leader/, 'the leader is not rebuilt');
	$n3->ctl_is([ Healing::command($n3, '--force') ], 0, qr/forced, although only this node has table public\.mine/,
		'--force names what is lost');
	isnt(identifier(), $identifier, 'and rebuilds a healthy node');
	is($n3->sql(q{SELECT pg_tablespace_location(oid) FROM pg_tablespace WHERE spcname = 'space'}), "$n3->{home}/space",
		'whose tablespace keeps its place');
	my @kept = map { glob("$_/pgsql_tmp_old_data_*") } $n3->{data}, "$n3->{home}/space";
	is(scalar(@kept), 2, 'the old files are kept');
	$n3->run_or_die('rm', '-r', @kept);
	$_->run_or_die($_->psql($LOCAL), '-c', 'DROP TABLESPACE space') foreach $n2, $n3;
	return is_back('after a forced rebuild');
}

sub quarantine
{
	wait_for_cluster();
	$n1->sql('CREATE TABLE disputed AS SELECT 1 AS v', 'shop');
	QuorumCluster::wait_until('the table', sub { Healing::answer($n3, 'TABLE disputed', 'shop') });
	locally(q{SET allow_system_table_mods = on; INSERT INTO quorum.table_health (table_id, quarantined_index, reason)
		SELECT table_id, 1, 'its rows differ' FROM quorum.tables WHERE table_name = 'disputed'}, 'shop');
	Healing::outlast_retention($n3, $n1, $n2);    # n3 no longer counts as healthy
	Healing::wait_for_status($n3, qr/^no automatic resync: .*quarantined table/);
	is($n3->sql('SELECT count(*) FROM quorum.snapshot_progress'), 0, 'a node with a quarantined table begins no copy');
	is($n3->run($n3->psql('SELECT quorum.resync()'))->{status}, 0, 'until it is told to');
	$n1->sql('DROP TABLE disputed', 'shop');
	Healing::wait_for_status($n3, qr/^$/);
	return is_back('after the resync of a quarantined table');
}

# In a container, "run" does the join after heal has removed the member.
sub container
{
	return unless $has_small_disks;
	lose_state($n3);
	interrupt(qr/^stop the server/m);
	restart_old_server();
	rename("$n3->{data}/quorumctl.ready", "$n3->{data}/clone") or die "no clone is staged: $!\n";
	my $ballast = SmallDisk::fill_directory("$n3->{home}/disk");
	truncate($ballast, (-s $ballast) - 30 * 2**20) or die "$ballast: $!\n";
	my $identifier = identifier();
	Lifecycle::stop($n3);
	my @run = ('run', $n3->as_node, '--peers', join(',', map { $_->address } @machines), '-d', 'app', '--tls', $Machine::tls,
		'--log', $n3->{log}, '--set', 'listen_addresses=127.0.0.1');
	like(Lifecycle::kill_at($n3, \@run, qr/Trying again|^delete the data/m), qr/no room to keep the old data.*Trying again/s,
		'without the clone, run waits if the room for the old data has gone');
	is(identifier(), $identifier, 'and keeps that data');
	unlink($ballast);
	rename("$n3->{data}/clone", "$n3->{data}/quorumctl.ready") or die "clone: $!\n";
	like(Lifecycle::kill_at($n3, \@run, qr/Trying again|^clone|ready to accept/m), qr/n3 is a voter.*^run the server/ms,
		'run joins with the clone of heal');
	QuorumCluster::wait_until('the new server',
		sub { $n3->run(qw(pg_ctl -s -w start -D), $n3->{data}, '-l', $n3->{log})->{status} == 0 });
	Healing::until_done($n3);
	return is_back('after run has taken over');
}

sub fail_entry
{
	my ($table) = @_;
	wait_for_cluster();
	$n1->sql("CREATE TABLE $table (v text)");
	$n3->sql("TABLE $table");
	locally(qq{SET session_replication_role = replica; UPDATE pg_attribute SET atttypid = 'varbit'::regtype,
		attcollation = 0 WHERE attrelid = '$table'::regclass AND attname = 'v'});
	return $n1->sql("INSERT INTO $table VALUES ('no bit string')");
}

sub failing_entry
{
	Healing::configure($n3, 'quorum.resync_after' => '1s');
	fail_entry('once');
	Healing::wait_for_status($n3, $WAITING);
	is($n3->sql(q{SELECT is_pending, entry_fails, detail FROM quorum.clone_request(), quorum.node_problems()
		WHERE (node_name, problem) = ('n3', 'needs_clone')}), 't|t|a log entry keeps failing',
		'the request has its cause, also in the words that quorumctl 1.4 looks for');
	like(Healing::until_done($n3), qr/^clone/m, 'heal rebuilds a node whose entry keeps failing');
	is_back('after an entry that failed');

	fail_entry('twice');
	Healing::wait_for_status($n3, qr/^no automatic resync: there was one less than 24 hours ago/);
	$n3->ctl_is([ Healing::command($n3) ], 0, qr/\A\z/, 'but only once a day');
	$n3->ctl_is([ 'resync', $n3->server, 'n3' ], 0, qr/is resynchronized/, 'an operator can do more');
	return is_back('after the resync');
}

sub damaged_journal
{
	wait_for_cluster();
	Lifecycle::stop($n3);
	unlink(glob("$n3->{data}/pg_quorum/pgsql_tmp_journal/segment_*")) or die "no segment of the journal: $!\n";
	$n3->start;
	Healing::wait_for_status($n3, $WAITING);
	like(Healing::until_done($n3), qr/^clone/m, 'heal finds the cluster without the journal');
	return is_back('after the loss of the journal');
}

sub operator
{
	lose_state($n3);
	interrupt(qr/^discard the old data/m);
	$n1->ctl_is([ 'remove', $n1->server, 'n3' ], 0, qr/remove n3/, 'the operator removes the new member');
	$n3->ctl_is([ Healing::command($n3) ], 0, qr/\Agive up the unfinished rebuild/, 'heal gives up');
	$n3->ctl_is([ Healing::command($n3) ], 0, qr/\A\z/, 'for good');
	is($n1->sql('SELECT count(*) FROM quorum.nodes'), 2, 'so the node stays out');
	$n3->ctl_is([ $n3->join_through($n1), '--rebuild' ], 0, qr/is a voter/, 'until it is told to join');

	lose_state($n3);
	my $identifier = identifier();
	interrupt(qr/^stop the server/m);
	restart_old_server();
	$n3->sql('SELECT quorum.leave_cluster(force => true)');
	$n3->ctl_is([ Healing::command($n3) ], 0, qr/\Agive up the unfinished rebuild/, 'a server that has left is not rebuilt');
	is(identifier(), $identifier, 'and keeps its data');
	$n3->ctl_is([ $n3->join_through($n1), '--rebuild' ], 0, qr/is a voter/, 'the operator rebuilds it');
	return is_back('after the operator has taken over');
}

sub witness
{
	wait_for_cluster();
	$n2->ctl_is([ $n2->join_through($n1), '--rebuild', '--witness' ], 0, qr/is a witness/, 'n2 becomes a witness');
	$n1->sql(q{SELECT FROM pg_create_logical_replication_slot('feed', 'test_decoding')}) if $has_slots;
	lose_state($n2);

	# All databases of a witness are local.
	$n2->run_or_die($n2->psql($LOCAL, 'postgres'), '-c', 'CREATE FUNCTION mine() RETURNS int RETURN 1', '-c', 'CREATE EXTENSION citext',
		'-c', 'ALTER DATABASE template1 ALLOW_CONNECTIONS false');
	$n2->ctl_is([ Healing::command($n2) ], 3, qr/only this node has (?=.*database postgres)(?=.*database template1)/,
		'a function in postgres stops heal, and so does a closed template1');
	$n2->run_or_die($n2->psql($LOCAL, 'postgres'), '-c', 'DROP FUNCTION mine', '-c', 'ALTER DATABASE template1 ALLOW_CONNECTIONS true');
	like(Healing::until_done($n2), qr/^create an empty server.*n2 is a witness and a voter/ms, 'a witness is healed as one');

	lose_state($n3);
	like(Healing::until_done($n3), qr/^clone n1/m, 'beside a witness, the leader is the donor');
	is_back('in a cluster with a witness');
	return unless $has_slots;
	my $consumer = IPC::Run::start([ qw(pg_recvlogical --start --slot=feed --fsync-interval=1), "--file=$n1->{home}/changes",
		qw(--status-interval=1 --no-loop -d app -h), $n1->{home}, '-p', $n1->port ]);
	ok(QuorumCluster::wait_until('the healed node to serve the slot', sub {
		$n1->sql(q{SELECT can_serve FROM quorum.slots WHERE (slot_name, node_name) = ('feed', 'n3')}) eq 't' }),
		'the healed node can serve a cluster slot');
	return $consumer->kill_kill;
}

my @parts = split(' ', $ENV{PARTS} || 'refusals kills fallbacks failing_donors forced quarantine container failing_entry damaged_journal operator witness');
main->can($_)->() foreach @parts;
$writes->stop;

done_testing();
