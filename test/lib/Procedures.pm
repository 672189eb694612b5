
=head1 NAME

Procedures - the tasks of docs/RUNBOOK.md and docs/BACKUP.md, as steps that can follow each other in any order

=head1 SYNOPSIS

  RandomSteps::test(procedures => Procedures::table(), run => \&Procedures::run,
      fixed => 'tls:n2 rebuild:n1:kill=4 rotate:n3:twice', ...);

=head1 DESCRIPTION

A step names a procedure and the machine that it works on, or begins with.  With C<kill=4>, each of its quorumctl
commands is killed after its fourth line of output, and run again.  With C<twice>, each is repeated after it has
succeeded.  A rejoin, which is an SQL call, is canceled after four times 200 ms, or repeated.

Every procedure begins and ends with three healthy voters of an OperatedCluster, of which one may be a witness.  It
does what the manual says and no more; anything else is the workaround of a known fault.

=cut

package Procedures;

use strict;
use warnings;

use File::Path qw(remove_tree);
use Healing;
use IPC::Run;
use KnownFaults;
use Lifecycle;
use Machine;
use MixedCommits;
use OperatedCluster;
use PostgreSQL::Test::Utils;
use Service;
use Test::More;

my $GUEST_RULE = 'host shop guest 127.0.0.0/8 scram-sha-256';

# lines: about how many its longest command prints.  needs_data: in place of a witness, it takes a data node.
my %procedures = (
	'switchover' => { run => \&switch_over, lines => 1, needs_data => 1 },
	'restart' => { run => \&restart, lines => 2 },
	'restart-all' => { run => \&restart_all },
	'crash' => { run => \&crash, lines => 1 },
	'interrupt-commits' => { run => \&interrupt_commits, needs_data => 1 },
	'smart-shutdown' => { run => \&shut_down_smartly, lines => 1, needs_data => 1 },
	'late-mount' => { run => \&mount_late },
	'setting' => { run => \&change_setting, lines => 4, needs_data => 1 },
	'limit' => { run => \&change_limit, lines => 4, needs_data => 1 },
	'rule' => { run => \&change_login_rule, needs_data => 1 },
	'tls' => { run => \&renew_certificates, lines => 4 },
	'new-ca' => { run => \&change_authority, lines => 4 },
	'rotate' => { run => \&rotate_password, lines => 5 },
	'witness' => { run => \&add_or_retire_witness, lines => 12 },
	'replace' => { run => \&replace, lines => 12 },
	'rebuild' => { run => \&rebuild, lines => 12 },
	'heal' => { run => \&heal, lines => 12 },
	'failing-donor' => { run => \&heal_despite_donor, lines => 12, needs_data => 1 },
	'resync' => { run => \&resync, lines => 1, needs_data => 1 },
	'rejoin' => { run => \&rejoin, lines => 8, needs_data => 1 },
	'leave' => { run => \&leave_and_return, lines => 10 },
	'backup' => { run => \&back_up, needs_data => 1 },
	'rollback' => { run => \&roll_back_disk, lines => 12 },
	'restore' => { run => \&restore, lines => 12, needs_data => 1 },
	'recover' => { run => \&recover, lines => 14, needs_data => 1 });

# ---- steps

sub table { return \%procedures; }

sub run
{
	my ($cluster, $step) = @_;
	my $procedure = $step->{procedure};
	my $machine = $cluster->machine($step->{machine});
	($machine) = $cluster->data_nodes if $procedure->{needs_data} && $cluster->is_witness($machine);
	$cluster->start_client($machine);
	$cluster->wait_for_write;
	$procedure->{run}->($cluster, $machine);
	return;
}

# ---- switchovers and restarts

sub switch_over
{
	my ($cluster, $machine) = @_;
	return $cluster->ctl($machine, [ 'switchover', $machine->name ]);
}

sub _switch_away_from
{
	my ($cluster, $machine) = @_;
	return if $cluster->leader != $machine;
	my ($successor) = grep { $_ != $machine } $cluster->data_nodes;
	return switch_over($cluster, $successor);
}

sub restart { my ($cluster, $machine) = @_; return $cluster->ctl($machine, ['restart']); }

sub restart_all
{
	my ($cluster) = @_;
	my @results = Lifecycle::at_once(map { [ $_, OperatedCluster::command_line($_, 'restart') ] } $cluster->machines);
	die "quorumctl restart exits with $_->{exit_code}: $_->{error}{message}\n" foreach grep { $_->{exit_code} } @results;
	return;
}

sub crash
{
	my ($cluster, $machine) = @_;
	$machine->kill9;
	$cluster->wait_for_write;
	return restart($cluster, $machine);
}

sub interrupt_commits
{
	my ($cluster, $machine) = @_;
	return MixedCommits::interrupt($machine, q{SELECT quorum.keep_rows_local('local_half')}, sub {
		OperatedCluster::await("$machine->{name} to lead", sub {
			return if $cluster->leader == $machine;
			return ($cluster->try_ctl($machine, [ 'switchover', $machine->name ]))[1];
		});
	});
}

# The leader admits no new client, while an idle connection of a pool would keep it running.
sub shut_down_smartly
{
	my ($cluster, $machine) = @_;
	switch_over($cluster, $machine) if $cluster->leader != $machine;
	my ($input, $output) = ('', '');
	my $pool = do {
		local %ENV = $machine->environment;
		IPC::Run::start([ $machine->psql(q{SELECT 'connected'}, 'shop'), '-f', '-' ], '<', \$input, '>&', \$output);
	};
	$pool->pump until $output =~ /connected/;
	$machine->run_or_die(qw(pg_ctl -s -W -m smart stop -D), $machine->{data});
	OperatedCluster::await('another leader', sub { $cluster->leader == $machine ? 'the old one still writes' : () });
	$cluster->wait_for_write;
	$pool->finish;
	OperatedCluster::await('the end of the shutdown', sub { $machine->postmaster // () });
	return restart($cluster, $machine);
}

sub _system_identifier { my ($machine) = @_; return $machine->sql('SELECT system_identifier FROM pg_control_system()'); }

# All machines reboot.  On this one, a service with "quorumctl run" starts before the disk is mounted.
sub mount_late
{
	my ($cluster, $machine) = @_;
	my ($identifier, $disk) = (_system_identifier($machine), "$machine->{home}/disk");
	Lifecycle::stop($_) foreach $cluster->machines;
	$machine->run_or_die('mv', '-T', $machine->{data}, $disk);
	Service::spawn($machine, 'run', $machine->as_node, '-d', 'app', '--set', 'listen_addresses=127.0.0.1',
		'--peers', join(',', map { $_->address } $machine, $cluster->others($machine)));
	Service::says($machine, qr/^waiting for its peers/m, 'run waits with an empty directory');

	# As with a mount, the path leads to another directory afterwards.
	$machine->run_or_die('mv', '-T', $disk, $machine->{data});
	$_->start foreach $cluster->others($machine);
	Service::says($machine, qr/^run the server/m, 'run starts the server');
	$cluster->check('under quorumctl run');
	is(_system_identifier($machine), $identifier, 'run has kept the data on the disk');

	# The other steps start the server with pg_ctl.
	Healing::configure($machine, 'quorumctl.declared_settings' => undef);
	Service::halt('INT', $machine);
	return $machine->start;
}

# ---- settings and login rules

# An undefined value resets the setting.  Returns whether the nodes must restart.
sub _configure
{
	my ($cluster, $machine, $name, $value) = @_;
	my ($status, $output) = $cluster->try_ctl($machine, [ 'config', $name, $value // '--reset' ]);
	die "quorumctl config exits with $status:\n$output" if $status != 0 && $status != 4;
	return $status == 4;
}

# Sets it, changes it and resets it, in turn.
sub change_setting
{
	my ($cluster, $machine) = @_;
	my $value = { 0 => '5min', '5min' => '7min' }->{ $cluster->{settings}{statement_timeout} };
	_configure($cluster, $machine, 'statement_timeout', $value);
	$cluster->{settings}{statement_timeout} = $value // 0;
	return;
}

sub _set_limit
{
	my ($cluster, $machine, $value) = @_;
	ok(_configure($cluster, $machine, 'max_connections', $value), 'quorumctl config asks for a restart');
	my $leader = $cluster->leader;
	$cluster->ctl($_, [ 'restart', '--if-pending' ]) foreach $cluster->others($leader), $leader;
	$cluster->{settings}{max_connections} = $value;
	return;
}

# Raises and lowers a setting that needs a restart.
sub change_limit
{
	my ($cluster, $machine) = @_;
	return _set_limit($cluster, $machine, $cluster->{settings}{max_connections} == 120 ? 80 : 120);
}

# A server that joins keeps a limit that is higher than the cluster's, which "quorumctl config" then lists.
sub _lower_limits
{
	my ($cluster) = @_;
	my $limit = $cluster->{settings}{max_connections};
	return unless grep { $_->sql('SHOW max_connections') > $limit } $cluster->data_nodes;
	return _set_limit($cluster, $cluster->leader, $limit);
}

# Adds the rule, or removes it.
sub change_login_rule
{
	my ($cluster, $machine) = @_;
	$cluster->{has_guest} = !$cluster->{has_guest};
	my $rule = $cluster->{has_guest} ? "'$GUEST_RULE'" : 'NULL';
	return $machine->sql("SELECT quorum.set_login_rule('50 guest', $rule)");
}

# ---- certificates and passwords

sub _create_certificate
{
	my ($machine, $path, $subject, @options) = @_;
	$machine->run_or_die(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30),
		'-subj', "/CN=$subject", '-keyout', "$path.key", '-out', "$path.crt", @options);
	chmod(0600, "$path.key");
	return;
}

sub _certificate_settings
{
	my ($machine) = @_;
	return ("ssl_cert_file='$machine->{home}/server.crt'", "ssl_key_file='$machine->{home}/server.key'");
}

# The first time, this turns on the verification of certificates.
sub renew_certificates
{
	my ($cluster, $first) = @_;
	my $authority = $cluster->{authority} or return change_authority($cluster, $first);
	foreach my $machine ($first, $cluster->others($first))
	{
		my $path = "$machine->{home}/server";
		_create_certificate($machine, $path, $machine->host, '-CA', "$authority.crt", '-CAkey', "$authority.key");
		$cluster->ctl($machine, [ 'tls', '--cert', "$path.crt", '--key', "$path.key", '--ca', "$authority.crt" ]);
	}
	return;
}

sub change_authority
{
	my ($cluster, $first) = @_;
	$cluster->{authority} = PostgreSQL::Test::Utils::tempdir_short() . '/ca';
	_create_certificate($first, $cluster->{authority}, 'authority ' . ++$cluster->{authorities});
	return renew_certificates($cluster, $first);
}

sub _write_file
{
	my ($path, $text) = @_;
	unlink($path);
	append_to_file($path, $text);
	chmod(0600, $path);
	return;
}

sub rotate_password
{
	my ($cluster) = @_;
	my $leader = $cluster->leader;
	my @unfinished = ($leader, $cluster->others($leader));
	my $command = [ 'rotate-password', '--password-file', $Machine::password_file ];
	_write_file($Machine::password_file, 'password ' . ++$cluster->{passwords} . "\n");

	# The first round distributes the password, and the second retires the old one on the leader and on a witness.
	# Whichever of these two came first learns of the other in a third.
	foreach my $accepted ([6], [6], [])
	{
		@unfinished = grep { $cluster->ctl($_, $command, @$accepted) } @unfinished;
	}
	return;
}

# ---- new and rebuilt nodes

sub _join
{
	my ($cluster, $machine, $option) = @_;
	return $cluster->ctl($machine, [ $cluster->join_command($machine), $option ]);
}

# The new machine has the address and the certificate files of the old one, and a server as a package leaves it.
sub replace
{
	my ($cluster, $machine) = @_;
	$machine->kill9;
	remove_tree($machine->{data}, map { "$machine->{home}/$_" } '.pgpass', 'snapshot');
	$cluster->wait_for_write;
	$machine->create_server;
	_join($cluster, $machine, '--rebuild');
	return _lower_limits($cluster);
}

sub rebuild
{
	my ($cluster, $machine) = @_;
	_switch_away_from($cluster, $machine);
	return _join($cluster, $machine, '--rebuild');
}

# Rebuilds a data node as a witness or, if there is one, the witness as a data node.
sub add_or_retire_witness
{
	my ($cluster, $machine) = @_;
	$machine = $cluster->{witness} // $machine;
	_switch_away_from($cluster, $machine);
	$cluster->{witness} = $cluster->{witness} ? undef : $machine;
	$cluster->start_client($machine);
	_join($cluster, $machine, '--rebuild');
	return _lower_limits($cluster);
}

sub resync
{
	my ($cluster, $machine) = @_;
	_switch_away_from($cluster, $machine);
	return $cluster->ctl($machine, [ 'resync', $machine->name ]);
}

# A data node is away for longer than the log is kept.  That needs no clone on a witness, whose disk is rolled back.
sub _await_request_for_clone
{
	my ($cluster, $machine) = @_;
	_switch_away_from($cluster, $machine);
	my $leader = $cluster->leader;
	Healing::configure($machine, 'quorum.resync_by_clone' => 'on');
	if ($cluster->is_witness($machine))
	{
		Healing::lose_state($machine, $leader);
	}
	else
	{
		Healing::outlast_retention($machine, $leader, grep { $_ != $leader } $cluster->others($machine));
	}
	Healing::wait_for_status($machine, qr/^waiting for a clone$/);
	return $cluster->check_passed_over($machine, 'while it waits for a clone');
}

sub heal
{
	my ($cluster, $machine) = @_;
	_await_request_for_clone($cluster, $machine);
	$cluster->ctl($machine, ['heal']);

	# No timer calls heal in the other steps.
	return Healing::configure($machine, 'quorum.resync_by_clone' => undef);
}

# The donor that heal prefers has a file that its server cannot read.  Beside a witness it is the only donor.
sub heal_despite_donor
{
	my ($cluster, $machine) = @_;
	my $identifier = _system_identifier($machine);
	_await_request_for_clone($cluster, $machine);
	my $leader = $cluster->leader;
	my ($follower) = grep { $_ != $machine && $_ != $leader } $cluster->data_nodes;
	my $unreadable = ($follower // $leader)->{data} . '/postgresql.auto.conf.bak';
	append_to_file($unreadable, '');
	chmod(0, $unreadable) or die "$unreadable: $!\n";
	if ($follower)
	{
		$cluster->ctl($machine, ['heal']);
		isnt(_system_identifier($machine), $identifier, 'heal has cloned the other donor');
	}
	else
	{
		$cluster->ctl($machine, ['heal'], 1);
		OperatedCluster::await('the resync',
			sub { grep { $_ ne 't' } OperatedCluster::answer($machine, 'SELECT quorum.is_ready()') });
		Healing::wait_for_status($machine, qr/^$/);
		Healing::until_done($machine);
		is(_system_identifier($machine), $identifier, 'without a donor to clone, the node has resynced');
	}
	unlink($unreadable);
	return Healing::configure($machine, 'quorum.resync_by_clone' => undef);
}

sub _databases
{
	my ($machine) = @_;
	return split(/\n/, $machine->sql(q{SELECT datname FROM pg_database WHERE datname !~ '^pg_quorum_'}));
}

sub _call_rejoin
{
	my ($cluster, $machine, $arguments) = @_;
	my $call = "CALL quorum.rejoin_cluster($arguments)";
	if ($cluster->{kill_after})
	{
		my $timeout_ms = 200 * $cluster->{kill_after};
		my $result = $machine->run($machine->psql("SET statement_timeout = $timeout_ms"), '-c', $call);
		note("the first call: $result->{err}");
		$cluster->check_passed_over($machine, 'after an interrupted rejoin');
	}
	$machine->sql($call) foreach 1 .. ($cluster->{twice} ? 2 : 1);
	return;
}

sub rejoin
{
	my ($cluster, $machine) = @_;
	_switch_away_from($cluster, $machine);
	my $leader = $cluster->leader;
	my ($own, $via) = map { $cluster->conninfo_of($_) } $machine, $leader;
	_call_rejoin($cluster, $machine, "'$machine->{name}', '$own', via => '$via'");

	my %is_replicated = map { $_ => 1 } _databases($leader);
	is_deeply([ grep { !$is_replicated{$_} } _databases($machine) ], [], 'the rejoin leaves no duplicate databases');
	return;
}

sub leave_and_return
{
	my ($cluster, $machine) = @_;
	$cluster->ctl($machine, [ 'leave', '--restart' ]);
	$cluster->check_passed_over($machine, 'as a plain server');
	return _join($cluster, $machine, '--replace-data');
}

# ---- backups and disasters

# A rolled-back node learns that it has lost state only if it can log in, and if it and one other node are still the
# same members.  A disk from before a recovery is refused for that reason instead.
sub _identity
{
	my ($cluster, $machine) = @_;
	return join("\n", slurp_file("$machine->{data}/pg_quorum/pgsql_tmp_journal/identity"),
		slurp_file($Machine::password_file), $cluster->{authority} // '', $cluster->{recoveries} // 0);
}

sub _take_snapshot
{
	my ($cluster, $machine) = @_;
	remove_tree("$machine->{home}/snapshot");
	$machine->take_snapshot("$machine->{home}/snapshot");
	$machine->{snapshot_identities} = { map { $_->name => _identity($cluster, $_) } $cluster->machines };
	return;
}

# The nightly job: a base backup of one node, and a snapshot of every disk.
sub back_up
{
	my ($cluster, $machine) = @_;
	my $directory = $cluster->{backup}{directory} // PostgreSQL::Test::Utils::tempdir_short() . '/backup';
	$cluster->{backup} = {
		directory => $directory, rows => [ $cluster->acknowledged ], settings => { %{ $cluster->{settings} } },
		has_guest => $cluster->{has_guest} };

	# A backup has the commits that its node has applied, and a read waits for those.
	$machine->sql('SELECT count(*) FROM ledger', 'shop');
	remove_tree($directory);
	$machine->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -D), $directory,
		'-h', $machine->{home}, '-p', $machine->port);
	_take_snapshot($cluster, $_) foreach $cluster->machines;
	return;
}

sub _replace_data
{
	my ($machine, $directory) = @_;
	remove_tree($machine->{data});
	return $machine->run_or_die('cp', '-a', $directory, $machine->{data});
}

sub roll_back_disk
{
	my ($cluster, $machine) = @_;
	_take_snapshot($cluster, $machine) unless -d "$machine->{home}/snapshot";
	my @unchanged = grep { $machine->{snapshot_identities}{ $_->name } eq _identity($cluster, $_) } $cluster->machines;
	my $learns_of_loss = @unchanged > 1 && grep { $_ == $machine } @unchanged;

	# The others remember that the node has started, so the snapshot is out of date however recent it is.
	restart($cluster, $machine);
	$machine->kill9;
	_replace_data($machine, "$machine->{home}/snapshot");
	$machine->start;
	$cluster->check_passed_over($machine, 'on an old disk');
	if ($learns_of_loss)
	{
		OperatedCluster::await('the refusal of the old disk', sub {
			grep { !/lost durable state/ } OperatedCluster::answer($machine, 'SELECT last_error FROM quorum.status');
		});
		my $leader = $cluster->leader;
		OperatedCluster::await('the leader to name the cause', sub {
			grep { !/has lost durable state.*heal --force/ } $leader->ctl('status', $leader->server)->{out};
		});
		$cluster->ctl($machine, [qw(heal --force)]);
	}
	else
	{
		_join($cluster, $machine, '--rebuild');
	}
	return _lower_limits($cluster);
}

# The whole cluster returns to the last backup, on the same machines.
sub restore
{
	my ($cluster, $machine) = @_;
	my $backup = $cluster->{backup};
	$cluster->stop_client;
	Lifecycle::stop($_) foreach $cluster->machines;
	$cluster->require_only(@{ $backup->{rows} });
	$cluster->{settings} = { %{ $backup->{settings} } };
	$cluster->{has_guest} = $backup->{has_guest};

	_replace_data($machine, $backup->{directory});
	my @tls = $cluster->{authority}
	  ? ('--cert', "$machine->{home}/server.crt", '--key', "$machine->{home}/server.key", '--ca', "$cluster->{authority}.crt") : ();
	$cluster->ctl($machine, [ 'restore', '--name', $machine->name, '--host', $machine->address,
			'--password-file', $Machine::password_file, '--peers', join(',', map { $_->address } $cluster->others($machine)),
			'--set', "unix_socket_directories=$machine->{home}", @tls ]);
	$cluster->start_client($machine);
	foreach my $other ($cluster->others($machine))
	{
		remove_tree("$other->{data}/pg_quorum");
		_join($cluster, $other, '--replace-data');
	}
	return _lower_limits($cluster);
}

# The two other nodes are lost, and return after the recovery.
sub recover
{
	my ($cluster, $survivor) = @_;
	my @lost = $cluster->others($survivor);

	# The survivor may lack the last commits, but none that a read on it has seen.
	my @seen = split(/\n/, $survivor->sql('SELECT id FROM ledger', 'shop'));
	$_->kill9 foreach @lost;
	$cluster->stop_client;
	$cluster->require_only(@seen);
	$cluster->start_client($lost[0]);
	OperatedCluster::await('the loss of the quorum',
		sub { grep { $_ ne 'f' } OperatedCluster::answer($survivor, 'SELECT has_quorum FROM quorum.status') });
	$cluster->{recoveries}++;
	$cluster->ctl($_, [ 'recover', '--accept-data-loss', '--rebuild' ]) foreach $survivor, @lost;
	return;
}

1;
