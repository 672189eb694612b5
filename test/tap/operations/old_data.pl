# Tier: extra
# What a release before the previous one (UPGRADE_FROM) has stored opens with this build: a cluster
# that crashed with one node behind, its standby and its base backup, in both set-ups.  The nodes
# update their extension by themselves, and link with no old library.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use ClusterSlots;
use File::Basename qw(dirname);
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SlotReader;
use Test::More;

my $released = OlderBuild->released($ENV{UPGRADE_FROM} || '1.3');
my $old_path = dirname($released->installation);
my $VERSION = q{SELECT extversion FROM pg_extension WHERE extname = 'pg_quorum'};
my $ROWS = q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM t};
my $LOCAL = 'SET quorum.read_consistency = local;';

# What that release could do.
sub features
{
	my ($is_server) = @_;
	my $release = $released->version;
	return (
		keys => $release >= 1.1,
		slots => $release >= 1.2,
		settings => $is_server && $release >= 1.3,
		databases => $is_server && $release >= 1.3,
		ddl => $is_server || $release >= 1.4);
}

sub create_cluster
{
	my ($setup, %has) = @_;
	my $cluster = QuorumCluster->new(nodes => [ map { "${setup}_$_" } 1 .. 3 ], form => 0, setup => 'tables',
		install_path => $old_path, conf => "quorum.election_timeout = 2s\n" . ($has{slots} ? $ClusterSlots::conf : ''));
	foreach my $node ($cluster->nodes)
	{
		my $counters = $node->sql(q{SELECT max(proname) FROM pg_proc WHERE proname ~ '^node_counters'});
		$node->sql("CREATE ROLE reader; REVOKE ALL ON FUNCTION quorum.$counters() FROM PUBLIC;
			GRANT EXECUTE ON FUNCTION quorum.$counters() TO quorum_admin, quorum_peer");
	}
	$cluster->form;
	$cluster->wait_for_newest_log_format if $has{keys};
	$cluster->set_writes('leader') if $setup eq 'server';

	my $leader = $cluster->wait_for_leader;
	$leader->sql('CREATE TABLE t (id serial PRIMARY KEY, v text)');
	$leader->sql($setup eq 'server' ? 'SELECT quorum.replicate_database()' : q{SELECT quorum.replicate('t')}, timeout => 120);
	if ($has{databases})
	{
		$leader->sql($_, timeout => 120) foreach 'SELECT quorum.replicate_instance()', 'CREATE DATABASE shop';
		$leader->sql('CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)', dbname => 'shop');
	}
	$leader->sql(q{SELECT quorum.set('key', '1'); SELECT quorum.send('queue', '1', id => 'kept')}, timeout => 60) if $has{keys};
	$leader->sql(q{SELECT quorum.set_server_setting('lock_timeout', '7h')}, timeout => 60) if $has{settings};
	if ($has{slots})
	{
		wait_for_anchors($cluster);
		create_slot($leader, 'feed');
		wait_for_servers($leader, 'feed', $cluster->nodes);
	}
	$leader->sql("INSERT INTO t VALUES ($_)") foreach 1, 2;
	$cluster->wait_applied;
	return $cluster;
}

# Returns the ids up to the given one, and the position after it.
sub read_feed
{
	my ($node, $position, $last_id) = @_;
	my $reader = SlotReader->new($node);
	$reader->start('feed', $position, 'skip-empty-xacts' => 1) or die $reader->error;
	my @transactions = $reader->read_until(qr/public\.t: INSERT: id\[integer\]:$last_id\b/);
	$reader->close;
	my @ids = map { /public\.t: INSERT: id\[integer\]:(\d+)/ } map { @{ $_->{changes} } } @transactions;
	return (join(' ', @ids, $reader->error || ()), $transactions[-1]{end});
}

sub restore
{
	my ($original, $role, %options) = @_;
	my $node = QuorumNode->new($original->name . "_$role", %options{'install_path'});
	$node->init_from_backup($original, 'old', %options{'has_streaming'});
	$node->{peer_address} = '127.0.0.1';
	$node->start;
	return $node;
}

sub start_upgraded
{
	my ($node) = @_;
	$node->{_install_path} = undef;
	$node->start;
	return;
}

# To the same major version, which checks all the same that the library has the catalog's functions.
sub run_pg_upgrade
{
	my ($node) = @_;
	my ($old_data, $new_data) = ($node->data_dir, $node->data_dir . '.new');
	my $programs = `pg_config --bindir` =~ s/\n//r;
	system_or_bail('cp', '-a', QuorumNode::template('plain'), $new_data);
	system_or_bail('cp', "$old_data/$_", $new_data) foreach 'postgresql.conf', 'pg_hba.conf';
	my $is_done = IPC::Run::run(
		[ "$programs/pg_upgrade", '--no-sync', '-b', $programs, '-B', $programs, '-d', $old_data, '-D', $new_data,
			'-p', $node->port, '-P', $node->port, '-s', $node->host ],
		'<', '/dev/null', '>&', \my $output, init => sub { chdir($node->basedir) or die "chdir: $!" });
	ok($is_done, 'pg_upgrade takes the old catalog') or die $output;
	system_or_bail('mv', @$_) foreach [ "$old_data/pg_quorum", $new_data ], [ $old_data, "$old_data.old" ], [ $new_data, $old_data ];
	return;
}

# The update cannot create a table whose name is taken.
sub check_failing_update
{
	my ($node) = @_;
	QuorumCluster::wait_until('the error', sub { ($node->status('last_error') // '') =~ /could not update extension.*already exists/ });
	$node->refuses('a read before the update', "$LOCAL $ROWS", '55000', qr/has not been updated/);
	$node->refuses('a new cluster before the update', q{SELECT quorum.create_cluster('x', '} . $node->peer_conninfo . q{')},
		'55000', qr/has not been updated/);
	$node->sql('DROP TABLE quorum.suspended_table');
	return;
}

sub check_backup
{
	my ($copy, $setup, %has) = @_;
	OlderBuild::wait_for_update($copy);
	$copy->sql(sprintf(q{SELECT quorum.create_cluster_from_backup('copy', '%s')}, $copy->peer_conninfo), timeout => 120);
	QuorumCluster::wait_until('a write', sub { $copy->query('INSERT INTO t VALUES (9) ON CONFLICT DO NOTHING')->{ok} });
	is($copy->sql($ROWS), '1 2 9', "$setup: the backup becomes a cluster");
	is($copy->sql("INSERT INTO t VALUES (9); $ROWS", dbname => 'shop'), '1 9', 'with its other database') if $has{databases};
	$copy->stop('immediate');
	return;
}

sub check_node
{
	my ($node, %has) = @_;
	my $name = $node->name;
	is($node->sql($VERSION), '1.5', "$name has updated its extension");
	is($node->sql($ROWS), '1 2 3 4', 'it has the rows');
	is($node->sql('SELECT min(added) FROM t'), 7, 'and the new column') if $has{ddl};
	is($node->sql(q{SELECT quorum.get('key')}), 2, 'and the key') if $has{keys};

	# A node writes it to its files within seconds, and may have crashed before that.
	ok($node->poll_query_until('postgres', 'SHOW lock_timeout', '7h'), 'and the stored setting') if $has{settings};
	is($node->sql("$ROWS; $VERSION", dbname => 'shop'), "1 2\n1.5", 'and the other database') if $has{databases};
	is($node->sqlstate('SET ROLE reader; TABLE quorum.stats'), '42501', 'what was revoked stays revoked');
	unlike(slurp_file($node->logfile), qr/resync\b/, 'without a resync');
	return;
}

sub check_setup
{
	my ($setup) = @_;
	my %has = features($setup eq 'server');
	my $cluster = create_cluster($setup, %has);
	my $leader = $cluster->wait_for_leader;
	my ($follower, $behind) = $cluster->followers;
	my (undef, $position) = $has{slots} ? read_feed($leader, '0/0', 2) : ();

	$follower->sql('CREATE TABLE quorum.suspended_table ()') if $setup eq 'tables';
	$follower->backup('old');
	$follower->sql('DROP TABLE quorum.suspended_table') if $setup eq 'tables';
	my $standby = restore($follower, 'standby', install_path => $old_path, has_streaming => 1);

	# ---- one node misses the last entries, and all crash
	$behind->kill9;
	$leader->sql('INSERT INTO t VALUES (3)');
	$leader->sql('ALTER TABLE t ADD added int DEFAULT 7', timeout => 120) if $has{ddl};
	$leader->sql(q{SELECT quorum.set('key', '2')}) if $has{keys};
	$leader->sql('INSERT INTO t VALUES (2)', dbname => 'shop') if $has{databases};
	QuorumNode::kill_at_once($leader, $follower, $standby);

	# ---- two nodes of this build take writes
	start_upgraded($standby);
	$standby->refuses("$setup: a read on a standby with the old catalog", "$LOCAL $ROWS", '55000', qr/Upgrade the primary/);
	start_upgraded($_) foreach $leader, $follower;
	$cluster->write_until_ok('INSERT INTO t VALUES (4) ON CONFLICT DO NOTHING');
	$cluster->wait_applied;
	check_node($_, %has) foreach $leader, $follower;
	wait_for_result($standby, "$LOCAL $ROWS", '1 2 3 4');
	$standby->stop('immediate');
	is((read_feed($follower, $position, 4))[0], '3 4', 'a consumer resumes at its old position') if $has{slots};

	# ---- the third one is refused with its old library, and catches up with the new one
	my $offset = -s $behind->logfile;
	$behind->start;
	$behind->wait_for_log(qr/runs a release of pg_quorum before 1\.5/, $offset);
	is($behind->sql("$LOCAL $ROWS"), '1 2', 'an old library learns nothing, and is told why');
	$behind->stop;
	run_pg_upgrade($behind) if $setup eq 'tables';
	start_upgraded($behind);
	$cluster->wait_applied;
	check_node($behind, %has);

	# ---- the last step is the administrator's
	$cluster->wait_for_newest_log_format;
	$_->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT') foreach $cluster->nodes;
	is($behind->sqlstate('SET ROLE reader; TABLE quorum.stats'), '42501', 'the next update grants nothing either');
	is($cluster->wait_for_leader->sql(q{SELECT id FROM quorum.receive('queue')}), 'kept', 'the message is delivered') if $has{keys};
	is($leader->sql(q{SELECT bool_and(matches) FROM quorum.verify('t')}, timeout => 120), 't', 'the nodes are equal');
	$cluster->cleanup;

	my $copy = restore($follower, 'copy');
	check_failing_update($copy) if $setup eq 'tables';
	check_backup($copy, $setup, %has);
	return;
}

check_setup('tables');
check_setup('server') if $released->version >= 1.1;
done_testing();
