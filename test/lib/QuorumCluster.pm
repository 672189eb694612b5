
=head1 NAME

QuorumCluster - a pg_quorum cluster of real instances for one test

=head1 SYNOPSIS

  use lib 'test/lib';
  use QuorumCluster;
  use Test::More;

  my $cluster = QuorumCluster->new(nodes => 3);      # n1, n2, n3: running, joined, all of them voters
  my $leader  = $cluster->wait_for_leader;           # a QuorumNode

  $leader->sql('CREATE TABLE t (id int PRIMARY KEY, v text)');
  $leader->sql("SELECT quorum.replicate('t')");
  $leader->sql("INSERT INTO t VALUES (1, 'a')");     # dies on an error
  $cluster->assert_same_digest('t');                 # waits until all have applied, compares every row

  my $result = ($cluster->followers)[0]->query("INSERT INTO t VALUES (2, 'b')", timeout => 5);
  is($result->{sqlstate}, '25006', 'a follower refuses');
  like($result->{stderr}, qr/HINT/);

  $leader->kill9;                                    # the postmaster; all => 1 for each of its processes
  $cluster->wait_for_leader(not => $leader);
  $leader->start;                                    # waits until what the crash left behind is gone

  $cluster->cleanup;                                 # done at the end of the test in any case
  done_testing();

There are two set-ups.  The whole server (WholeServer.pm) is the default in test/tap/consensus, recovery, schema and
transactions:

  my $cluster = QuorumCluster->new(nodes => 3, setup => 'server');
  $cluster->all_show('SELECT count(*) FROM t', 1, 'all nodes have the row');
  $follower->refuses('a follower refuses DDL', 'CREATE TABLE u ()', '25006', qr/read-only/);
  $cluster->switch_over($follower);

Independent servers, which share only the tables that are marked, are the default elsewhere:

  my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables');
  $cluster->mark('t');                               # each node also builds on the table: LocalObjects.pm

QUORUM_SETUP replaces the default.  So a test that names no set-up must pass in both:

  $leader->replicate('t');                           # quorum.replicate(), unless the table is replicated already
  $cluster->writer($follower)->sql('INSERT ...');    # on the leader if $cluster->is_whole_server

With C<< namespaces => 1 >> each node lives in a network namespace of its own, and links can be cut:

  QuorumCluster->skip_all_without_namespaces;        # first; a clear reason, or a failure where CI demands them
  my $cluster = QuorumCluster->new(nodes => 3, namespaces => 1);
  $cluster->cut('n1', 'n2');                         # both ways
  $cluster->cut_one_way('n1', 'n3');                 # what n1 sends does not reach n3; n3 to n1 works
  $cluster->isolate('n1');                           # from all others
  $cluster->heal;                                    # everything

With C<< power_loss => 1 >> the power of nodes can be cut: what they have not synced is lost (PowerLoss.pm).

  my $cluster = QuorumCluster->new(nodes => 3, power_loss => 1);
  $leader->power_cut(keep => 'random', seed => 42);  # keep => 'none' is the default
  $cluster->power_cut([ $cluster->nodes ]);          # of all at the same moment
  $leader->{power_loss}->lie_about('/pg_wal/');      # its fsyncs of these files do nothing from now on
  $leader->start;

=head1 DESCRIPTION

The nodes are PostgreSQL::Test::Cluster objects of the subclass QuorumNode, so that everything of that class works on them.
C<test/run/check-tap> sets the environment that these need and runs the tests as somebody who may run a server.

The test talks to the servers through Unix sockets, which neither a cut link nor a namespace touches. The servers talk to
each other through TCP, as the role quorum_link.

Independent servers are set up with quorum.init() and quorum.join(), and each stores the password.  Other
clusters use create_cluster() and join_cluster(), and quorum_link is then a member of quorum_peer alone.  A joining node
asks for its membership as quorum_operator, a member of quorum_admin and nothing else.

Different from PostgreSQL::Test::Cluster: fsync is on, restart_after_crash is on (a crashed process is to be recovered from
without a hand), and statements are not logged.  quorum.resync_after is 0, so that a node whose apply has stopped stays
stopped for the test to find.

A test of a replicated database ends with a comparison of its nodes: see FinalChecks.pm.

=cut

package QuorumNode;

use strict;
use warnings;

use DirectQuery;
use FinalChecks;
use IPC::Run;
use POSIX qw(:sys_wait_h);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuietTime;
use Test::More;
use Time::HiRes qw(time usleep);
use WholeServer;

our @ISA = ('PostgreSQL::Test::Cluster');

# Servers that a test killed are adopted by the test, which reaps them: a container's first process may not, and a
# postmaster refuses to start as long as its predecessor is even a zombie.
sub adopt_orphans
{
	my %prctl_number = (x86_64 => 157, aarch64 => 167);
	my $machine = (POSIX::uname())[4];
	my $set_child_subreaper = 36;
	syscall($prctl_number{$machine}, $set_child_subreaper, 1, 0, 0, 0) if $prctl_number{$machine};
	return;
}

sub process_state
{
	my ($pid) = @_;
	open(my $file, '<', "/proc/$pid/stat") or return '';
	my $line = <$file>;
	return '' unless defined $line && $line =~ /^\d+ \(.*\) (\S) (\d+)/s;
	return wantarray ? ($1, $2) : $1;
}

# $node->processes: the postmaster's pid and those of its children, while it runs.
sub processes
{
	my ($self) = @_;
	my $postmaster = $self->{_pid};
	return () unless defined $postmaster;
	my @children;
	foreach my $pid (map { m{/proc/(\d+)$} } glob('/proc/[0-9]*'))
	{
		my ($state, $parent) = process_state($pid);
		push @children, $pid if $state && $parent == $postmaster;
	}
	return ($postmaster, @children);
}

# $node->worker_pid('consensus'): a background worker's pid, by its process title; undef if it does not run.
sub worker_pid
{
	my ($self, $worker) = @_;
	return $self->process_pid(qr/: quorum \Q$worker\E\b/);
}

# $node->process_pid(qr/checkpointer/): the first of its processes with such a title; undef if there is none.
sub process_pid
{
	my ($self, $pattern) = @_;
	my ($pid) = grep { process_title($_) =~ $pattern } $self->processes;
	return $pid;
}

sub process_title
{
	my ($pid) = @_;
	open(my $file, '<', "/proc/$pid/cmdline") or return '';
	my $title = <$file> // '';
	$title =~ s/[\s\0]+\z//;
	return $title;
}

# $node->init: like the parent's, for whatever locale the machine has, or has not.  Instead of running initdb for each node a data directory of
# test/run/data-templates is copied; so all nodes have one system identifier, like those that were made from one base backup.
sub init
{
	my ($self, %params) = @_;
	my @options = ('--encoding=UTF8', '--locale=C');
	my $template = $self->install_path ? undef : template($params{template} || 'plain');
	$template or return $self->SUPER::init(extra => \@options);
	my $run = \&PostgreSQL::Test::Utils::system_or_bail;
	no warnings 'redefine';
	local *PostgreSQL::Test::Utils::system_or_bail = sub {
		my @command = @_;
		@command = ('cp', '-a', $template, $self->data_dir) if $command[0] eq 'initdb';
		return $run->(@command);
	};
	return $self->SUPER::init;
}

# QuorumNode::template('plain'): the folder to copy; undef where nobody has made it.
sub template { my ($name) = @_; return $ENV{QUORUM_DATA_TEMPLATES} ? "$ENV{QUORUM_DATA_TEMPLATES}/$name" : undef; }

# PostgreSQL's bug #17731: if a crash loses the rollback of a new unlogged relation, recovery restores its init fork,
# and then fails once because the main fork is still there.
sub needs_second_start
{
	my ($self, $log_offset) = @_;
	return 0 unless -e $self->logfile;
	my ($file) = PostgreSQL::Test::Utils::slurp_file($self->logfile, $log_offset) =~ /FATAL: .*could not create file "(.+)": File exists/;
	return defined $file && -e $self->data_dir . "/${file}_init";
}

# $node->start(fail_ok => 1): like the parent's, in the node's namespace, and after a crash too.
sub start
{
	my ($self, %params) = @_;
	$self->wait_for_remains;
	BAIL_OUT('node "' . $self->name . '" is already running') if defined $self->{_pid};
	FinalChecks::watch_log($self->logfile);
	local %ENV = $self->_get_env(PGAPPNAME => undef);
	local $ENV{PGPASSFILE} = $ENV{PGPASSFILE} // $self->basedir . '/.pgpass';
	my @watched = $self->{power_loss} ? $self->{power_loss}->environment : ();
	my $log_offset = -s $self->logfile || 0;
	my @command = (
		$self->in_namespace, @{ $self->{wrapped} || [] }, @watched, 'pg_ctl', '-w', '-t', 60,
		'-D', $self->data_dir, '-l', $self->logfile,
		'-o', '--cluster-name=' . $self->name, 'start');
	my $status = PostgreSQL::Test::Utils::system_log(@command);
	$status = PostgreSQL::Test::Utils::system_log(@command) if $status != 0 && $self->needs_second_start($log_offset);
	$self->_update_pid($status == 0 ? 1 : -1);
	if ($status != 0 && !$params{fail_ok})
	{
		print PostgreSQL::Test::Utils::slurp_file($self->logfile);
		BAIL_OUT('could not start node "' . $self->name . '"');
	}
	return $status == 0;
}

sub restart
{
	my ($self) = @_;
	$self->stop('fast');
	return $self->start;
}

# $node->kill9: SIGKILL for the postmaster; its children notice and leave.  all => 1: for each of them as well.
sub kill9
{
	my ($self, %params) = @_;
	return unless defined $self->{_pid};
	print '### Killing node "' . $self->name . "\" using signal 9\n";
	kill_together([$self], $params{all});
	return;
}

# $node->power_cut(keep => 'none' or 'random', seed => n): all its processes die at once, and what they had not synced is lost.  Also for a
# node that was stopped or killed before.
sub power_cut
{
	my ($self, %params) = @_;
	kill_at_once($self);
	return $self->lose_unsynced(%params);
}

# QuorumNode::kill_at_once(@nodes): kill -9 of every process of all these nodes, as near to the same moment as can be.
sub kill_at_once { my @nodes = grep { defined $_->{_pid} } @_; return kill_together(\@nodes, 1); }

# The postmasters stand still first: so no process is born that nobody knows of, which would be in the way of the next start.
sub kill_together
{
	my ($nodes, $with_children) = @_;
	my %node_of = map { $_->{_pid} => $_ } @$nodes;
	kill('STOP', keys %node_of);
	QuorumCluster::wait_until('the postmasters to stand still', sub { !grep { process_state($_) !~ /^[TZ]?\z/ } keys %node_of }, 30);
	my %remains = map { $_ => $node_of{$_} } keys %node_of;
	foreach my $pid (map { m{/proc/(\d+)$} } glob('/proc/[0-9]*'))
	{
		my ($state, $parent) = process_state($pid);
		$remains{$pid} = $node_of{$parent} if $state && $node_of{$parent};
	}

	# The postmasters come last.  A child that saw its postmaster die would clean up, as no crashed process does.
	kill('KILL', grep { !$node_of{$_} } keys %remains) if $with_children;
	kill('KILL', keys %node_of);
	push @{ $remains{$_}{remains} }, $_ foreach keys %remains;
	foreach my $node (@$nodes)
	{
		$node->{_pid} = undef;
		$node->{stopped_by_signal} = 0;
	}
	return;
}

sub lose_unsynced
{
	my ($self, %params) = @_;
	die $self->name . ' was not started with power_loss' unless $self->{power_loss};
	$self->wait_for_remains;
	my $done = $self->{power_loss}->cut(%params);
	print '### Power cut of node "' . $self->name . "\": $done\n";
	return $done;
}

# $node->damage_table($table, { $text => $wrong_text, ... }, dbname => ...): replaces these bytes in the table's file, as
# a faulty disk would, and leaves the node stopped.  Data checksums, the default from PostgreSQL 18 on, are turned off.
sub damage_table
{
	my ($self, $table, $changes, %params) = @_;
	my $path = $self->data_dir . '/' . $self->sql("SELECT pg_relation_filepath('$table')", %params);
	my $has_checksums = $self->sql('SHOW data_checksums') eq 'on';
	$self->stop('fast');
	PostgreSQL::Test::Utils::system_or_bail('pg_checksums', '--disable', '--no-sync', $self->data_dir) if $has_checksums;

	open(my $file, '+<:raw', $path) or die "$path: $!";
	my $bytes = do { local $/; <$file> };
	foreach my $text (sort keys %$changes)
	{
		die 'the lengths differ' unless length($text) == length($changes->{$text});
		$bytes =~ s/\Q$text\E/$changes->{$text}/g or die unpack('H*', $text) . " is not in $path";
	}
	seek($file, 0, 0);
	print $file $bytes;
	close($file) or die "$path: $!";
	return;
}

# Waits until all processes of a killed instance are gone, and reaps those that the test has adopted.
sub wait_for_remains
{
	my ($self) = @_;
	my @remains = @{ delete $self->{remains} || [] };
	QuorumCluster::wait_until(
		'processes of ' . $self->name . ' to end',
		sub {
			waitpid($_, WNOHANG) foreach @remains;
			@remains = grep { process_state($_) } @remains;
			return !@remains;
		},
		30);
	return;
}

# $node->sigstop, $node->sigcont: the whole instance stands still, as on a machine that hangs; its sockets stay open.
sub sigstop
{
	my ($self) = @_;
	my ($postmaster) = $self->processes;
	kill('STOP', $postmaster);    # first, so that it starts no more children
	kill('STOP', $self->processes);
	$self->{stopped_by_signal} = 1;
	return;
}

sub sigcont
{
	my ($self) = @_;
	kill('CONT', reverse $self->processes);
	$self->{stopped_by_signal} = 0;
	return;
}

# $node->without_apply(sub { ... }): meanwhile its apply worker stands still, as on a machine that is slow just now.
sub without_apply
{
	my ($self, $code) = @_;
	my $pid = $self->worker_pid('apply');
	kill('STOP', $pid);
	eval { $code->(); };
	my $error = $@;
	kill('CONT', $pid);
	die $error if $error;
	return;
}

# $node->stop_at_rest($pid): stops a background process while it waits for work.  Elsewhere it could hold a lock that others need.
sub stop_at_rest
{
	my ($self, $pid) = @_;
	my $rests = "SELECT wait_event_type IN ('Activity', 'Extension') AND backend_xmin IS NULL AND xact_start IS NULL FROM pg_stat_activity WHERE pid = $pid";
	QuorumCluster::wait_until("process $pid of " . $self->name . ' to rest', sub {
		return 0 unless $self->sql($rests) eq 't';
		kill('STOP', $pid);
		QuorumCluster::wait_until('it to stand still', sub { (process_state($pid) // '') eq 'T' });
		return 1 if $self->query($rests, timeout => 5)->{rows} eq 't';
		kill('CONT', $pid);
		return 0;
	});
	return;
}

# $node->set_follower_lease('on' or 'off'): returns when the node holds a lease, or holds none.
sub set_follower_lease
{
	my ($self, $value) = @_;
	$self->append_conf('postgresql.conf', "quorum.follower_lease = $value");
	$self->reload;
	my $is_set = "SELECT holds_lease = '$value' FROM quorum.nodes WHERE node_name = '" . $self->name . "'";
	QuorumCluster::wait_until("the lease to be $value", sub { $self->sql($is_set) eq 't' });
	return;
}

# $node->stop_walwriter, until the node is killed.
sub stop_walwriter { my ($self) = @_; return $self->stop_at_rest($self->process_pid(qr/walwriter/)); }

sub is_running { my ($self) = @_; return defined $self->{_pid}; }

# Does it run, and not stand still?
sub is_awake { my ($self) = @_; return defined $self->{_pid} && !$self->{stopped_by_signal}; }

# conda-forge builds PostgreSQL 16 without ICU.
sub has_icu { my ($self) = @_; return $self->sql(q{SELECT count(*) FROM pg_collation WHERE collname = 'und-x-icu'}) > 0; }

sub in_namespace
{
	my ($self) = @_;
	return () unless $self->{namespace_pid};
	return ('nsenter', "--net=/proc/$self->{namespace_pid}/ns/net");
}

# How the other nodes reach this one.
sub peer_conninfo
{
	my ($self, %params) = @_;
	my $user = $params{user} || 'quorum_link';
	my $dbname = $params{dbname} || $self->{home} || $self->{database} || 'postgres';
	my $host = $self->{peer_name} || $self->{peer_address};
	return "host=$host port=" . ($self->{peer_port} || $self->port) . " dbname=$dbname user=$user";
}

# $node->{asks_as_walsender} = 1: from then on the test needs no ordinary connection slot.
sub connstr
{
	my ($self, $dbname) = @_;
	my $text = $self->SUPER::connstr($dbname);
	return defined $dbname && $self->{asks_as_walsender} ? "$text replication=database" : $text;
}

# $node->query($sql, timeout => seconds): { ok, rows, stderr, sqlstate, seconds, timed_out }; never dies for an error of SQL.
# sqlstate is that of the first error, '' if there was none; a connection that fails or breaks gives '08006'.
# So does a timeout, which also shows in stderr, so that no test can take it for a statement without messages.
#
# Several statements go to psql (a single one: see DirectQuery.pm) in a file: fed through a pipe they would break IPC::Run when psql ends because it can't connect.
#
# A former primary terminates its sessions once, a moment after it has stepped down.  A read that this interrupts is
# repeated, as a client would do.
sub query
{
	my ($self, $sql, %params) = @_;
	my $result = $self->query_once($sql, %params);
	return $result
	  if $result->{stderr} !~ /57P01: .*not the cluster's writer any more/
	  || $sql !~ /\A\s*(?:SET [^;]*;\s*)*(?:SELECT|SHOW|TABLE)\b[^;]*\z/;
	return $self->query_once($sql, %params);
}

sub query_once
{
	my ($self, $sql, %params) = @_;
	$params{dbname} //= $self->{home} if WholeServer::manages_cluster($sql);
	$params{timeout} = QuorumCluster::time_limit($params{timeout} || 30);
	if (!$self->{asks_as_walsender} && DirectQuery::can_run($sql))
	{
		my $asked = quiet_time();
		my $result = DirectQuery::run($self, $sql, dbname => $params{dbname} || $self->{database} || 'postgres', timeout => $params{timeout},
			repeated => $params{repeated});
		$result->{seconds} = quiet_time() - $asked;
		return $result;
	}
	my $file = "$PostgreSQL::Test::Utils::tmp_check/query.$$.sql";
	open(my $handle, '>', $file) or die "$file: $!";
	print $handle "$sql\n";
	close($handle);

	my ($stdout, $stderr, $timed_out, $status) = ('', '', 0, undef);
	my $timer = IPC::Run::timeout($params{timeout}, exception => 'query timed out');
	my $started = quiet_time();
	eval {
		IPC::Run::run(
			[ 'psql', '-XAtq', '-v', 'ON_ERROR_STOP=1', '-v', 'VERBOSITY=verbose', '-f', $file,
				'-d', $self->connstr($params{dbname} || $self->{database} || 'postgres') ],
			'<', '/dev/null', '>', \$stdout, '2>', \$stderr, $timer);
		$status = $?;
	};
	die $@ if $@ && $@ !~ /^query timed out/;
	$timed_out = 1 if $@;
	$stderr .= "no answer within $params{timeout} s" if $timed_out;
	unlink($file);
	chomp($stdout, $stderr);

	my ($sqlstate) = $stderr =~ /(?:ERROR|FATAL|PANIC):\s+([0-9A-Z]{5}):/;
	my $ok = defined $status && $status == 0;
	$sqlstate = $ok ? '' : '08006' unless defined $sqlstate;
	return {
		ok => $ok,
		rows => $stdout,
		stderr => $stderr,
		sqlstate => $sqlstate,
		seconds => quiet_time() - $started,
		timed_out => $timed_out };
}

# $node->sql($sql): its output; dies on an error.
sub sql
{
	my ($self, $sql, %params) = @_;
	my $result = $self->query($sql, %params);
	die $self->name . ": $sql\nfailed: $result->{stderr}\n" unless $result->{ok};
	return $result->{rows};
}

# $node->replicate(@tables): in a replicated database they are replicated already.
sub replicate
{
	my ($self, @tables) = @_;
	$self->sql("SELECT quorum.replicate('$_') WHERE '$_'::regclass NOT IN (SELECT relation FROM quorum.replicated_table)", timeout => 120)
	  foreach @tables;
	return;
}

# $node->sqlstate($sql): that of its first error, or '' if it succeeds.
sub sqlstate
{
	my ($self, $sql) = @_;
	return $self->query($sql, timeout => 60)->{sqlstate};
}

# $node->refuses($name, $sql, $sqlstate, qr/message/): two tests; returns the result of query().
sub refuses
{
	my ($self, $name, $sql, $sqlstate, $message) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $self->query($sql, timeout => 90);
	is($result->{sqlstate}, $sqlstate, $name) or diag($result->{stderr});
	like($result->{stderr}, $message, "$name: the error says why");
	return $result;
}

# $node->status('role', 'leader_name', ...): columns of quorum.status, or an empty list if the node does not answer.
sub status
{
	my ($self, @columns) = @_;
	return () unless $self->is_awake;
	my $result = $self->query('SELECT ' . join(', ', @columns) . ' FROM quorum.status', dbname => $self->{home},
		timeout => 10, repeated => 1);
	return () unless $result->{ok};
	my @values = split(/\|/, $result->{rows}, -1);
	return wantarray ? @values : $values[0];
}

# All rows of a table in the order of their text, as "count:md5".
sub digest
{
	my ($self, $table) = @_;
	return $self->sql(
		qq{SELECT count(*) || ':' || md5(coalesce(string_agg(t::text, E'\\n' ORDER BY t::text COLLATE "C"), '')) FROM $table AS t},
		repeated => 1);
}

# $node->load_connstr($database): for clients that $cluster->kill_load() will end.
sub load_connstr { my ($self, $database) = @_; return $self->connstr($database) . ' application_name=load'; }

# $node->session: a psql that stays connected (PostgreSQL::Test::BackgroundPsql); errors don't end it.
sub session
{
	my ($self, %params) = @_;
	return $self->background_psql($self->{database} || 'postgres', on_error_stop => 0, %params);
}

package QuorumCluster;

use strict;
use warnings;

use IPC::Run;
use LocalObjects;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use PowerLoss;
use Test::More;
use Time::HiRes qw(time usleep);

my @clusters;
my $PASSWORD = 'secret';

# QuorumCluster->new(%options)
#  nodes => 3			how many, or a list of names
#  namespaces => 0		a network namespace for each
#  network => '10.213.0'	its first three numbers
#  power_loss => 0		what the nodes write is watched, so that power_cut can lose what they have not synced
#  install_path => ...	the server that they run, where it is not the one that is tested
#  form => 1			create the cluster on the first and let the others join; 0: only start instances with the extension
#  by_hand => 0		use create_cluster() and join_cluster() for independent servers too
#  setup => ...			'server' or 'tables'; see default_setup()
#  writes => ...		'any' or 'leader'; the default depends on the set-up
#  database => ...		whether all of quorum.database is replicated; likewise
#  all_databases => 0	makes 'server' replicate quorum.database alone, for what works only there
#  conf => ''			more lines for postgresql.conf
#  extension => ''		more words for CREATE EXTENSION, say, VERSION '1.0'
sub new
{
	my ($class, %options) = @_;
	my $names = $options{nodes} || 3;
	$names = [ map { "n$_" } 1 .. $names ] unless ref $names;
	my $self = bless { nodes => [], namespaces => $options{namespaces}, network => $options{network}, power_loss => $options{power_loss}, cuts => {} }, $class;
	my $setup = $options{setup} // default_setup();
	die "there is no set-up \"$setup\"" unless $setup =~ /^(?:server|tables)\z/;
	if ($setup eq 'server')
	{
		# A test whose options rule out the whole server gets the rest of it.
		%options = (writes => 'leader', database => 1, all_databases => 1, %options);
		$self->{is_whole_server} = $options{writes} eq 'leader' && $options{database} && $options{all_databases}
		  && !$options{extension} && !$options{install_path};
		$self->{awaits_writer} = $options{writes} eq 'leader';
	}
	$self->{setup} = { %options{ 'writes', 'database' } };
	$self->{by_hand} = grep { $options{$_} } qw(by_hand database extension install_path);
	push @clusters, $self;
	QuorumNode::adopt_orphans();

	$self->_make_hub if $self->{namespaces};
	my $forms = $options{form} // 1;
	$self->{cloned_from} = $names->[0] if $forms && $self->{is_whole_server};
	$self->add_instance($_, clone_of => $self->{cloned_from}, %options{qw(conf extension install_path)}) foreach @$names;
	$self->form if $forms;
	return $self;
}

# The set-up of a test that names none.
sub default_setup
{
	return $ENV{QUORUM_SETUP} || ($0 =~ m{\btap/(?:consensus|recovery|schema|transactions)/} ? 'server' : 'tables');
}

sub is_whole_server { my ($self) = @_; return $self->{is_whole_server}; }

sub replicates_database { my ($self) = @_; return $self->{setup}{database}; }

sub node_conf
{
	my ($node) = @_;
	return <<"CONF";
shared_preload_libraries = 'pg_quorum'
quorum.database = 'postgres'
listen_addresses = '$node->{peer_address}'
fsync = on
restart_after_crash = on
wal_level = replica
max_wal_senders = 10
shared_buffers = 32MB
log_statement = none
quorum.resync_after = 0
CONF
}

sub extension_sql
{
	my ($more_words) = @_;
	return 'CREATE EXTENSION pg_quorum ' . ($more_words // '') . '; CREATE ROLE quorum_link LOGIN REPLICATION IN ROLE quorum_peer;'
	  . 'CREATE ROLE quorum_operator LOGIN IN ROLE quorum_admin';
}

# Makes and starts one more instance that has the extension and the link role, and is no member of the cluster yet.
sub add_instance
{
	my ($self, $name, %options) = @_;
	my $node = QuorumNode->new($name, install_path => $options{install_path});
	push @{ $self->{nodes} }, $node;
	$node->{peer_address} = '127.0.0.1';
	$self->_make_namespace($node) if $self->{namespaces};

	my $has_extension = QuorumNode::template('with_extension') && !$options{extension} && !$options{install_path};
	if ($self->{is_whole_server})
	{
		my $original = $options{clone_of};
		$node->{home} = $WholeServer::HOME;
		$node->init(template => $original ? WholeServer::cluster_template($original) : WholeServer::empty_template());
		WholeServer::remove_journal($node) if $original && $original ne $name;
	}
	else
	{
		$node->init(template => $has_extension ? 'with_extension' : 'plain');
	}
	$node->append_conf('postgresql.conf', node_conf($node) . ($node->{home} ? $WholeServer::CONF : ''));

	# On a busy machine, a stall of 400 ms would move the writes away from the node that the test has chosen.
	$node->append_conf('postgresql.conf', 'quorum.election_timeout = 2s') if $self->{awaits_writer} && $0 !~ m{\btap/consensus/};
	$node->append_conf('postgresql.conf', $options{conf}) if $options{conf};
	$node->append_conf('pg_hba.conf', 'host all all 10.213.0.0/16 trust') if $self->{namespaces};
	$node->{power_loss} = PowerLoss->new(data_dir => $node->data_dir, log_dir => $node->basedir) if $self->{power_loss};
	$node->start;
	$node->sql(extension_sql($options{extension})) unless $has_extension;
	return $node;
}

# Creates the cluster on the first node, and joins the others as voters; then the options writes and database.
sub form
{
	my ($self) = @_;
	my ($first, @others) = $self->nodes;
	my $arguments = "'" . $first->name . "', '" . $first->peer_conninfo . "'";
	if ($self->{cloned_from})
	{
		$self->wait_for_leader(agreed_by => [$first]);
		$first->sql("SELECT quorum.alter_node($arguments)", timeout => 60);
	}
	elsif ($self->{is_whole_server})
	{
		WholeServer::create_cluster($first, $first->name);
	}
	elsif ($self->{by_hand})
	{
		$first->sql("SELECT quorum.create_cluster($arguments)");
	}
	else
	{
		my $writes = $self->{setup}{writes} || 'any';
		_allow_all_addresses($first);
		$first->sql("SELECT quorum.init($arguments, '$PASSWORD', writes => '$writes')", timeout => 120);
		$self->{has_passwords} = 1;
	}
	$self->wait_for_leader(agreed_by => [$first]);
	$self->join_node($_, $first, more_follow => $_ != $others[-1]) foreach @others;
	$self->wait_for_leader;
	# A join returns when the joining node knows of it; the others hear of the last voter a moment later.
	foreach my $node ($self->nodes)
	{
		wait_until($node->name . ' to know all voters', sub { ($node->status('voters') // '') eq scalar($self->nodes) });
	}
	return if $self->{is_whole_server};
	$self->set_writes($self->{setup}{writes}) if $self->{setup}{writes};
	$self->replicate_database if $self->{setup}{database};
	return;
}

# Makes the node a voter.  quorum.join() leaves a second node a learner until a third has joined.
sub join_node
{
	my ($self, $node, $via, %params) = @_;
	my $name = $node->name;
	my $arguments = sprintf(q{'%s', '%s', via => '%s'}, $name, $node->peer_conninfo,
		$via->peer_conninfo(user => 'quorum_operator'));
	if ($self->{has_passwords})
	{
		_allow_all_addresses($node);
		$node->sql("SELECT quorum.join($arguments, password => '$PASSWORD')", timeout => 120);
		$node->sql("SELECT quorum.promote_nodes('$name')", timeout => 120)
		  if !$params{more_follow} && $node->status('voters') == 1;
	}
	else
	{
		$node->sql("SELECT quorum.join_cluster($arguments)", timeout => 120);
	}
	delete $node->{outside};
	return;
}

# quorum_operator is no peer, so it may add only the addresses that the server's password file allows.
sub _allow_all_addresses
{
	my ($node) = @_;
	my $file = $ENV{PGPASSFILE} // $node->basedir . '/.pgpass';
	PostgreSQL::Test::Utils::append_to_file($file, "*:*:*:quorum_link:$PASSWORD\n");
	chmod(0600, $file) or die "$file: $!";
	return;
}

# Those that the set-up allows.
sub write_modes { my ($self) = @_; return $self->{is_whole_server} ? ('leader') : ('any', 'leader'); }

sub set_writes
{
	my ($self, $mode) = @_;
	$self->wait_for_leader->sql("SELECT quorum.set_writes('$mode')", timeout => 60);
	wait_until('a writer', sub { $self->wait_for_leader->sql('SELECT quorum.is_writer()') eq 't' });
	return;
}

# Until that node has built and rebuilt the indexes that the log asks for, and has left nothing behind.
sub wait_for_index_builder
{
	my ($self, $node) = @_;
	$self->wait_applied;
	my $notes = $node->data_dir . '/pg_quorum/pgsql_tmp_journal/indexes';

	# The note of an unbuilt index says nothing here: it stays until the next pass if the index was locked.
	my $unfinished = q{SELECT count(*) FROM pg_index JOIN pg_class c ON c.oid = indexrelid
		WHERE relname ~ '_cc(new|old)' OR (NOT indisvalid AND NOT indisready AND indislive AND indcheckxmin)};
	wait_until('the index builder', sub { !(() = glob("$notes/[rlv].*")) && $node->sql($unfinished) == 0 });
	return;
}

sub replicate_database
{
	my ($self) = @_;
	return if $self->{is_whole_server};
	$self->wait_for_newest_log_format;
	$self->wait_for_leader->sql('SELECT quorum.replicate_database()', timeout => 120);
	return;
}

# Marks tables that the leader has, and lets each node build on them.  In the whole server they are replicated already.
sub mark
{
	my ($self, @tables) = @_;
	return if $self->{is_whole_server};
	$self->wait_for_leader->replicate(@tables);
	$self->wait_applied;
	foreach my $node ($self->awake_nodes)
	{
		LocalObjects::create($node, $_) foreach @tables;
	}
	return;
}

# A switchover to that node; returns when it accepts writes.
sub switch_over
{
	my ($self, $node) = @_;
	my $call = "SELECT quorum.transfer_leadership('" . $node->name . "')";
	wait_until($node->name . ' to lead',
		sub { $node->status('role') eq 'leader' || $node->query($call, timeout => 60)->{ok} }, 120);
	wait_until($node->name . ' to accept writes', sub { $node->sql('SELECT quorum.is_writer()') eq 't' });
	return $node;
}

# Waits until all nodes use the newest log format that this build understands.
sub wait_for_newest_log_format
{
	my ($self) = @_;
	my $is_newest = q{log_format = current_setting('quorum.newest_log_format')::int};
	wait_until('the newest log format', sub { !grep { ($_->status($is_newest) // '') ne 't' } $self->nodes });
	return;
}

# ---- who is who -----------------------------------------------------------------------------------------------------

sub nodes { my ($self) = @_; return @{ $self->{nodes} }; }

sub node
{
	my ($self, $name) = @_;
	return $name if ref $name;
	my ($node) = grep { $_->name eq $name } $self->nodes;
	die "there is no node $name" unless $node;
	return $node;
}

# Those that take part: they run, do not stand still, and are not `outside` the cluster (a test may set that for an instance that is no
# member yet; join_node takes it away).
sub awake_nodes { my ($self) = @_; return grep { $_->is_awake && !$_->{outside} } $self->nodes; }

# The node that calls itself leader and has a quorum; undef if there is none right now.
sub leader
{
	my ($self) = @_;
	foreach my $node ($self->awake_nodes)
	{
		my ($role, $has_quorum) = $node->status('role', 'has_quorum');
		return $node if defined $role && $role eq 'leader' && $has_quorum eq 't';
	}
	return;
}

# Waits for a leader that all awake nodes (or those of `agreed_by`) name; not => $node: another one than that.
# In the whole server it also waits until that leader accepts writes, or says why it cannot.
sub wait_for_leader
{
	my ($self, %params) = @_;
	my $leader;
	wait_until(
		'a leader',
		sub {
			$leader = $self->leader or return 0;
			return 0 if $params{not} && $leader == $self->node($params{not});
			return 0 if $self->{awaits_writer} && ($leader->status('quorum.is_writer() OR last_error IS NOT NULL') // '') ne 't';
			my @asked = $params{agreed_by} ? map { $self->node($_) } @{ $params{agreed_by} } : $self->awake_nodes;
			foreach my $node (@asked)
			{
				my $named = $node->status('leader_name');
				return 0 unless defined $named && $named eq $leader->name;
			}
			return 1;
		},
		$params{timeout} || 60);
	return $leader;
}

# Where a write goes that a test would like to run on this node.
sub writer { my ($self, $node) = @_; return $self->{awaits_writer} ? $self->wait_for_leader : $node; }

sub followers
{
	my ($self) = @_;
	my $leader = $self->wait_for_leader;
	return grep { $_ != $leader } $self->awake_nodes;
}

# ---- the same everywhere --------------------------------------------------------------------------------------------

# Waits until the given nodes (default: all that are awake) have applied all that the leader knows to be chosen.
sub wait_applied
{
	my ($self, @nodes) = @_;
	@nodes = @nodes ? map { $self->node($_) } @nodes : $self->awake_nodes;
	local $DirectQuery::open_sessions = $DirectQuery::open_sessions || {};
	my $leader = $self->wait_for_leader;
	my $chosen = $leader->sql('SELECT chosen_index FROM quorum.status', repeated => 1);
	foreach my $node (@nodes)
	{
		wait_until(
			$node->name . " to apply up to $chosen",
			sub { my $applied = $node->status('applied_index'); return defined $applied && $applied ne '' && $applied >= $chosen; },
			120);
	}
	return $chosen;
}

# $cluster->kill_load(@runs): a killed client's last statement can still commit, so this waits for the sessions to end.
sub kill_load
{
	my ($self, @runs) = @_;
	$_->kill_kill(grace => 1) foreach @runs;
	foreach my $node ($self->awake_nodes)
	{
		wait_until('the sessions of the load to end on ' . $node->name,
			sub { ($node->query(q{SELECT count(*) FROM pg_stat_activity WHERE application_name = 'load'})->{rows} // '') eq '0' }, 60);
	}
	return;
}

# The answer of each awake node to a query, after all have applied what is chosen.
sub on_each
{
	my ($self, $query) = @_;
	$self->wait_applied;
	return map { $_->sql($query, timeout => 60) } $self->awake_nodes;
}

# One test: all awake nodes give that answer.
sub all_show
{
	my ($self, $query, $expected, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @answers = $self->on_each($query);
	return is_deeply(\@answers, [ ($expected) x (@answers || 1) ], $name);
}

# One test: every row of the table is the same on all awake nodes.
sub assert_same_digest
{
	my ($self, $table, $name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	local $DirectQuery::open_sessions = $DirectQuery::open_sessions || {};
	$self->wait_applied;
	my %digests = map { $_->name => $_->digest($table) } $self->awake_nodes;
	my %different = map { $_ => 1 } values %digests;
	is(scalar(keys %different), 1, $name || "$table is the same on all nodes")
	  or diag(explain(\%digests));
	return;
}

# Tries the statement on whoever leads until it succeeds; returns the seconds that it took.  Only for statements that may be
# repeated after an error: a 08007 says that nobody knows whether the first attempt took effect.
sub write_until_ok
{
	my ($self, $sql, %params) = @_;
	my $started = time();
	my $last_error = '';
	wait_until(
		"success of $sql",
		sub {
			foreach my $node ($self->awake_nodes)
			{
				my $result = $node->query($sql, timeout => 10);
				return 1 if $result->{ok};
				$last_error = $node->name . ": $result->{stderr}";
			}
			return 0;
		},
		$params{timeout} || 60,
		sub { $last_error });
	return time() - $started;
}

# wait_until('what', sub { ... }, seconds): looks every 20 ms, and less often the longer it takes; dies after `seconds`, with what `explain` says.
sub wait_until
{
	my ($what, $condition, $timeout_seconds, $explain) = @_;
	my $deadline = time() + time_limit($timeout_seconds || 60);
	my $pause_us = 20_000;
	local $DirectQuery::open_sessions = $DirectQuery::open_sessions || {};    # for `status`
	until ($condition->())
	{
		die "timed out waiting for $what" . ($explain ? ': ' . $explain->() : '') . "\n" if time() > $deadline;
		usleep($pause_us);
		$pause_us = 100_000 if ($pause_us *= 1.2) > 100_000;
	}
	return 1;
}

# ---- short and long runs --------------------------------------------------------------------------------------------

# `make check` runs a part of some tests; `make check-release` sets QUORUM_LONG, and runs all of them.
sub is_long_run { return $ENV{QUORUM_LONG} ? 1 : 0; }

# How often a test repeats a fault: that often in a short and in a long run, unless ROUNDS says otherwise.
sub rounds
{
	my ($short, $long) = @_;
	return $ENV{ROUNDS} || (is_long_run() ? $long : $short);
}

# ---- versions of the server -----------------------------------------------------------------------------------------

# The major version that the tests run with.
sub server_version
{
	my ($version) = `postgres --version` =~ / (\d+)/ or die 'postgres does not tell its version';
	return $version;
}

my $has_assertions;

sub has_assertions
{
	local $? = 0;    # the checks at a test's end must keep its exit status
	return $has_assertions //= `pg_config --configure` =~ /--enable-cassert/ ? 1 : 0;
}

# A limit of a minute or more only ends a hang.  With assertions, copying a database takes several times as long.
sub time_limit
{
	my ($seconds) = @_;
	return $seconds >= 60 && has_assertions() ? 3 * $seconds : $seconds;
}

sub skip_all_before
{
	my ($version) = @_;
	plan(skip_all => "needs PostgreSQL $version or later") if server_version() < $version;
	return;
}

# ---- namespaces and links -------------------------------------------------------------------------------------------

sub skip_all_without_namespaces
{
	return if ($ENV{QUORUM_NAMESPACES} || '') eq 'yes';
	my $reason = 'network namespaces need root, or sudo without a password, and CAP_SYS_ADMIN and CAP_NET_ADMIN';
	BAIL_OUT($reason) if $ENV{QUORUM_REQUIRE_NAMESPACES};
	plan(skip_all => $reason);
	return;
}

# A namespace lives as long as a process in it: a `cat` that reads from a pipe of this test, so that it goes with the test.
sub _hold_namespace
{
	my ($self) = @_;
	my ($input, $output) = ('', '');
	my $holder = IPC::Run::start([ 'unshare', '--net', 'sh', '-c', 'echo $$; exec cat >/dev/null' ], '<', \$input, '>', \$output);
	$holder->pump until $output =~ /^(\d+)\n/;
	my ($pid) = $output =~ /^(\d+)\n/;
	push @{ $self->{holders} }, { run => $holder, input => \$input, output => \$output };
	_run('nsenter', "--net=/proc/$pid/ns/net", 'ip', 'link', 'set', 'lo', 'up');
	return $pid;
}

sub _run
{
	my (@command) = @_;
	my ($output, $status) = ('', 0);
	IPC::Run::run(\@command, '<', '/dev/null', '>&', \$output) or die "@command failed: $output\n";
	return;
}

# All nodes' links meet at a bridge in a namespace that holds nothing else.
sub _make_hub
{
	my ($self) = @_;
	$self->{hub} = $self->_hold_namespace;
	my @in_hub = ('nsenter', "--net=/proc/$self->{hub}/ns/net");
	_run(@in_hub, 'ip', 'link', 'add', 'hub', 'type', 'bridge');
	_run(@in_hub, 'ip', 'link', 'set', 'hub', 'up');
	return;
}

sub _make_namespace
{
	my ($self, $node) = @_;
	my $number = scalar(@{ $self->{nodes} });
	my $pid = $self->_hold_namespace;
	my @in_hub = ('nsenter', "--net=/proc/$self->{hub}/ns/net");
	$node->{namespace_pid} = $pid;
	$node->{peer_address} = ($self->{network} || '10.213.0') . ".$number";
	_run(@in_hub, 'ip', 'link', 'add', "port$number", 'type', 'veth', 'peer', 'name', 'eth0', 'netns', $pid);
	_run(@in_hub, 'ip', 'link', 'set', "port$number", 'master', 'hub', 'up');
	_run($node->in_namespace, 'ip', 'address', 'add', "$node->{peer_address}/24", 'dev', 'eth0');
	_run($node->in_namespace, 'ip', 'link', 'set', 'eth0', 'up');
	return;
}

# Packets are dropped where they arrive, silently: a sender sees no error, only that no answer comes.  Either end may be a list of nodes: all these
# links at one moment, however long a command takes to start.
sub cut_one_way
{
	my ($self, $from, $to) = @_;
	my %at;
	foreach my $receiver (map { $self->node($_) } ref $to eq 'ARRAY' ? @$to : $to)
	{
		$self->_note_cut($_, $receiver) foreach ref $from eq 'ARRAY' ? @$from : $from;
		$at{ $receiver->name } = $receiver;
	}
	$self->_apply_cuts(values %at);
	return;
}

sub cut
{
	my ($self, $one, $other) = @_;
	$self->_apply_cuts($self->_note_cut($one, $other), $self->_note_cut($other, $one));
	return;
}

# From all others, at one moment.
sub isolate
{
	my ($self, $node) = @_;
	$node = $self->node($node);
	my @others = grep { $_ != $node } $self->nodes;
	foreach my $other (@others)
	{
		$self->_note_cut($node, $other);
		$self->_note_cut($other, $node);
	}
	$self->_apply_cuts($node, @others);
	return;
}

sub heal
{
	my ($self) = @_;
	$self->{cuts} = {};
	$self->_apply_cuts($self->nodes);
	return;
}

# Returns the node at which the packets are to be dropped.
sub _note_cut
{
	my ($self, $from, $to) = @_;
	($from, $to) = ($self->node($from), $self->node($to));
	$self->{cuts}{ $to->name }{ $from->{peer_address} } = 1;
	return $to;
}

sub has_cuts { my ($self) = @_; return scalar(%{ $self->{cuts} }) ? 1 : 0; }

# All at the same time.
sub _apply_cuts
{
	my ($self, @nodes) = @_;
	my @runs;
	foreach my $node (@nodes)
	{
		my $rules = "table inet cuts {}\ndelete table inet cuts\ntable inet cuts {\n\tchain arriving {\n"
		  . "\t\ttype filter hook input priority 0; policy accept;\n";
		$rules .= "\t\tip saddr $_ drop\n" foreach sort keys %{ $self->{cuts}{ $node->name } || {} };
		$rules .= "\t}\n}\n";
		my $run = { rules => $rules, output => '' };
		$run->{run} = IPC::Run::start([ $node->in_namespace, 'nft', '-f', '-' ], '<', \$run->{rules}, '>&', \$run->{output});
		push @runs, $run;
	}
	foreach my $run (@runs)
	{
		$run->{run}->finish or die "nft failed: $run->{output}\n$run->{rules}";
	}
	return;
}

# ---- power ----------------------------------------------------------------------------------------------------------

# All these nodes lose power before any of them has come back; parameters as for a node's power_cut.
sub power_cut
{
	my ($self, $nodes, %params) = @_;
	my @victims = map { $self->node($_) } @$nodes;
	QuorumNode::kill_at_once(@victims);
	return map { $_->lose_unsynced(%params, seed => ($params{seed} || 0) + $_->port) } @victims;
}

# ---- the end --------------------------------------------------------------------------------------------------------

# Leaves these nodes, or all, out of the comparison at the end.
sub skip_final_comparison
{
	my ($self, $reason, @nodes) = @_;
	note("not compared at the end: $reason");
	$_->{is_not_compared} = 1 foreach @nodes ? @nodes : $self;
	return;
}

sub _compare_nodes
{
	my ($self) = @_;
	return if $self->{is_not_compared}++ || !Test::More->builder->is_passing;
	FinalChecks::assert_equal_nodes($self);
	LocalObjects::assert_intact($_) foreach grep { !$_->{is_not_compared} } $self->awake_nodes;
	return;
}

# Tests cannot be added after the plan has been printed, so an END block would be too late.
{
	my $done_testing = \&Test::Builder::done_testing;
	no warnings 'redefine';
	*Test::Builder::done_testing = sub {
		if (!$_[0]->parent)    # not in a subtest
		{
			$_->_compare_nodes foreach @clusters;
			FinalChecks::assert_no_automatic_resync();
		}
		goto &$done_testing;
	};
}

# Compares the nodes, stops all instances and drops the namespaces.
sub cleanup
{
	my ($self) = @_;
	$self->_compare_nodes if ${^GLOBAL_PHASE} eq 'RUN';
	foreach my $node ($self->nodes)
	{
		$node->sigcont if $node->{stopped_by_signal};
		$node->stop('immediate', fail_ok => 1);
		$node->wait_for_remains;
	}
	foreach my $holder (@{ delete $self->{holders} || [] })
	{
		$holder->{run}->kill_kill;
	}
	@clusters = grep { $_ != $self } @clusters;
	return;
}

# Runs before the END block of PostgreSQL::Test::Cluster, which can't stop an instance that stands still.
END
{
	my $exit_code = $?;
	eval { $_->cleanup } foreach my @left = @clusters;
	diag($@) if $@;
	$? = $exit_code;
}

$SIG{INT} = $SIG{TERM} = sub { exit 1 };

# What a test died of belongs into its output; PostgreSQL::Test::Utils has sent stderr to the log.
$SIG{__DIE__} = sub { diag(substr($_[0], 0, 2000)) unless $^S; };

1;
