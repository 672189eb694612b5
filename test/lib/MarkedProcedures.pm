
=head1 NAME

MarkedProcedures - the tasks of docs/MARKED-TABLES.md, as steps that can follow each other in any order

=head1 SYNOPSIS

  RandomSteps::test(procedures => MarkedProcedures::table(), run => \&MarkedProcedures::run,
      fixed => 'dump:n1:retype rejoin:n2:drop-column:kill=3', ...);

=head1 DESCRIPTION

A step names a procedure, the machine that it works on, and a MarkedChange that the next machine commits meanwhile.
Every procedure begins and ends with three healthy voters of an IndependentCluster.

The operator also tries the commands that are meant for replicas, but never passes an option that names the loss of
local data.  Such a command may be refused or succeed: the cluster's checks judge what it leaves.

With C<kill=3>, the command that repairs the node is interrupted and run again: quorumctl after three lines of output,
and an SQL call after three times 100 ms.  With C<twice>, it is repeated.

=cut

package MarkedProcedures;

use strict;
use warnings;

use File::Path qw(remove_tree);
use Healing;
use IPC::Run;
use Lifecycle;
use Machine;
use MarkedChange;
use MixedCommits;
use OperatedCluster;
use PostgreSQL::Test::Utils;
use Region;
use Test::More;

my ($REFUSED, $DEGRADED) = (3, 6);    # exit codes of quorumctl
my ($ALL, $HARMLESS) = (MarkedChange::all(), MarkedChange::harmless());

# goes_back: the machine's local data returns to a backup, so the client writes elsewhere.
my %procedures = (
	'migrate' => { run => \&migrate, changes => $ALL },
	'switchover' => { run => \&switch_over, changes => $ALL },
	'upgrade' => { run => \&upgrade },
	'miss-upgrade' => { run => \&miss_upgrade },
	'abort-upgrade' => { run => \&abort_upgrade },
	'swap' => { run => \&swap_names },
	'foreign-key' => { run => \&add_foreign_key },
	'delete-user' => { run => \&delete_user },
	'miss-deletion' => { run => sub { delete_user(@_, 'is down') } },
	'dump' => { run => \&migrate_beside_dump, changes => $HARMLESS },
	'restore-own' => { run => \&restore_own_schema, changes => $HARMLESS, goes_back => 1 },
	'restore-all' => { run => \&restore_database, changes => $HARMLESS, goes_back => 1 },
	'restore-rows' => { run => \&restore_marked_rows },
	'crash' => { run => \&crash, changes => $ALL },
	'interrupt-commits' => { run => \&interrupt_commits },
	'repair' => { run => \&repair_table, changes => $HARMLESS },
	'resync' => { run => \&resync, changes => $ALL, lines => 1 },
	'heal' => { run => \&heal, changes => $ALL },
	'rejoin' => { run => \&remove_and_rejoin, changes => $ALL, lines => 8 },
	'rebuild' => { run => \&rebuild, changes => $ALL, lines => 8 },
	'rollback' => { run => \&roll_back_disk, changes => $ALL, lines => 8, goes_back => 1 },
	'replace' => { run => \&replace, changes => $ALL, goes_back => 1 },
	'promote' => { run => \&promote_standby, changes => $ALL, lines => 8, goes_back => 1 },
	'new-home' => { run => \&lose_home_directory, changes => $ALL },
	'leave' => { run => \&leave_and_return },
	'recover' => { run => \&recover, changes => $ALL, lines => 8 });

sub table { return \%procedures; }

sub run
{
	my ($cluster, $step) = @_;
	my $machine = $cluster->machine($step->{machine});
	my $caller = $cluster->machine({ n1 => 'n2', n2 => 'n3', n3 => 'n1' }->{ $machine->name });
	$cluster->start_client($step->{procedure}{goes_back} ? $caller : $cluster->{clients_server} // $machine);
	my $change = MarkedChange->prepare($cluster, $step->{change} // 'rows', $caller, $machine);
	$step->{procedure}{run}->($cluster, $machine, $change);
	_wait_until_applied($cluster, $machine, $change);
	return $change->finish;
}

# ---- waiting for a node that may be waiting for its operator

sub _is_blocked
{
	my ($cluster, $machine, $change) = @_;
	return $change->is_in_conflict && $cluster->look($machine, qq{SELECT count(*) > 0 FROM quorum.problems
		WHERE node_name = '$machine->{name}' AND problem IN ('local_object_blocks', 'copy_differs')}) eq 't';
}

# With $stays_blocked, it is enough that the node reports the conflict.
sub _wait_until_applied
{
	my ($cluster, $machine, $change, $stays_blocked) = @_;
	my $index = $cluster->execute($change->{caller}, 'SELECT chosen_index FROM quorum.status', repeated => 1);
	return OperatedCluster::await("$machine->{name} to apply the log", sub {
		my $status = $cluster->look($machine, "SELECT applied_index >= $index, role, last_error, resync_status FROM quorum.status");
		return if $status =~ /^t\|/;
		return $status unless _is_blocked($cluster, $machine, $change);
		return if $stays_blocked;
		$change->make_way;
		return $status;
	});
}

# A server that returns after leaving or a recovery cannot know that the accounts which have changed are the same
# ones.  Its operator does, and drops the foreign key meanwhile.  Returns whether that was needed.
sub _vouch_for_accounts
{
	my ($cluster, $machine) = @_;
	return 0 if $cluster->look($machine, qq{SELECT count(*) > 0 FROM quorum.problems WHERE node_name = '$machine->{name}'
		AND problem = 'copy_differs' AND detail ~ 'own.invoice references .* would get other values'}) ne 't';
	return $cluster->query($machine, q{SET LOCAL quorum.read_consistency = 'local'; SET LOCAL quorum.ddl = 'local';
		ALTER TABLE own.invoice DROP CONSTRAINT invoice_account_fkey})->{ok};
}

# Runs a command that must succeed, at the latest after the operator has dropped what it reports as an obstacle.
sub _attend
{
	my ($cluster, $machine, $change, @command) = @_;
	my $may_fail = $change->is_in_conflict && $machine == $change->{neighbor};
	my $output = '';
	my $lacks_key = 0;
	my $process = do { local %ENV = $machine->environment; IPC::Run::start(\@command, '<', '/dev/null', '>&', \$output) };
	my $has_ended = eval {
		OperatedCluster::await("the end of @command", sub {
			return unless $process->pumpable;
			$process->pump_nb;
			$lacks_key ||= _vouch_for_accounts($cluster, $machine);
			$change->make_way if _is_blocked($cluster, $machine, $change);
			return $output . $cluster->look($machine, 'SELECT role, last_error FROM quorum.status');
		});
	};
	my $error = $@;
	$process->signal('KILL') unless $has_ended;
	$process->finish;
	my $status = $?;
	print "### $machine->{name}: @command\n$output";
	die $error unless $has_ended;
	$cluster->execute($machine, 'ALTER TABLE own.invoice ADD FOREIGN KEY (account) REFERENCES account ON DELETE CASCADE')
	  if $lacks_key;
	return if $status == 0 || $may_fail && $status >> 8 == $DEGRADED;

	# A rejoin cannot tell the updates that it has missed from reused keys.  Its operator can.
	return $cluster->execute($machine, 'SELECT quorum.resync(keep_references => true)')
	  if $output =~ /ERROR: .*cannot copy its tables\nDETAIL: .*own\.invoice .* may have been deleted and replaced/;
	die "@command fails:\n$output" unless $may_fail && $output =~ /trial\.|coupon|voucher/;
	$change->make_way;
	return _attend($cluster, $machine, $change, @command) unless $command[-1] =~ /^SELECT/ && $output =~ /has joined/;

	# Unlike the other commands, quorum.join_cluster() cannot be repeated.  It has left a learner.
	_wait_until_applied($cluster, $machine, $change);
	return OperatedCluster::await('the promotion', sub {
		my $result = $cluster->query($machine, "SELECT quorum.promote_nodes('$machine->{name}')");
		return $result->{ok} ? () : $result->{stderr};
	});
}

sub _quorumctl { my (@arguments) = @_; return ($Machine::tool, OperatedCluster::command_line(@arguments)); }

# ---- migrations

sub migrate { my ($cluster, $machine, $change) = @_; return $change->commit_beside_neighbor; }

sub switch_over
{
	my ($cluster, $machine, $change) = @_;
	$cluster->ctl($machine, [ 'switchover', $machine->name ]);
	return $change->commit_beside_neighbor;
}

# If this commits, the other servers must have the new table too.
sub swap_names
{
	my ($cluster, $machine) = @_;
	my $result = $cluster->attempt($machine, 'SET ROLE shop; CREATE TABLE fresh (LIKE admin INCLUDING ALL);
		ALTER TABLE admin RENAME TO former_admin; ALTER TABLE fresh RENAME TO admin');
	note($result->{stderr});
	$cluster->accept_shared($machine) if $result->{ok};
	return;
}

# The slow CHECK stands for a large table: the statement outlasts quorum.lock_grace_period.
sub add_foreign_key
{
	my ($cluster, $machine, $change) = @_;
	$cluster->start_client($change->{caller});
	$cluster->change_own($machine, 'CREATE TABLE own.refund AS SELECT min(id) AS id FROM ledger');
	my $result = $cluster->query($machine, q{SET ROLE shop;
		ALTER TABLE own.refund ADD CONSTRAINT paid FOREIGN KEY (id) REFERENCES ledger,
			ADD CONSTRAINT slow CHECK (pg_sleep(2)::text = '')});
	die "a local foreign key cannot be added beside remote writes:\n$result->{stderr}\n" unless $result->{ok};
	$cluster->execute($machine, 'ALTER TABLE own.refund DROP CONSTRAINT paid, DROP CONSTRAINT slow');
	return $cluster->change_own($machine, 'DROP TABLE own.refund');
}

# Each server must lose the user's invoice, and nothing else.  Another user only gets a new address.
sub delete_user
{
	my ($cluster, $machine, $change, $is_down) = @_;
	my $caller = $change->{caller};
	$cluster->change_own($caller, q{INSERT INTO account (id, mail) VALUES (-1, 'leaves'), (-2, 'moves')});
	foreach my $each ($cluster->others($caller))
	{
		$cluster->change_own($each, 'INSERT INTO own.invoice (id, account) VALUES (-2, -2)');
		$cluster->execute($each, 'INSERT INTO own.invoice (id, account) VALUES (-1, -1)');
	}
	$machine->kill9 if $is_down;
	$cluster->leader;
	$cluster->change_own($caller, q{DELETE FROM account WHERE id = -1; UPDATE account SET mail = 'stays' WHERE id = -2});
	$machine->start if $is_down;
	foreach my $each ($cluster->others($caller))
	{
		OperatedCluster::await("ON DELETE CASCADE on $each->{name}", sub {
			grep { $_ ne '0' } $cluster->look($each, 'SELECT count(*) FROM own.invoice WHERE id = -1');
		});
		$cluster->change_own($each, 'DELETE FROM own.invoice WHERE id = -2');    # which first checks all local rows
	}
	$cluster->change_own($caller, 'DELETE FROM account WHERE id = -2');
	return $cluster->accept_shared($caller);
}

# After an overwrite or a recovery, the operator drops the old rows of the marked tables, which a server has set aside.
sub _drop_saved_rows
{
	my ($cluster, $machine, $kept_table) = @_;
	$kept_table //= '';
	$cluster->execute($machine, 'SELECT count(*) FROM account');    # waits for the overwrite
	return $cluster->execute($machine, $cluster->execute($machine,
		qq{SELECT string_agg(format('DROP SCHEMA %I CASCADE;', nspname), ' ') FROM pg_namespace n WHERE starts_with(nspname, 'set_aside_')
			AND NOT EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = '$kept_table')}));
}

# ---- an application's own upgrade

my $UPGRADE_SESSION = q{SET ROLE shop; SET quorum.ddl = 'local';};

sub _suspend
{
	my ($cluster, $caller, @machines) = @_;
	$cluster->execute($caller, 'SELECT quorum.suspend_tables()');
	$cluster->{was_suspended} = 1;
	foreach my $machine (@machines)
	{
		OperatedCluster::await('the suspension', sub {
			grep { $_ ne 'suspended' } $cluster->look($machine, q{SELECT state FROM quorum.tables WHERE table_name = 'account'});
		});
		is($cluster->query($machine, 'DELETE FROM admin')->{sqlstate}, '25006', "$machine->{name} refuses writes");
	}
	return;
}

# Returns the migration, which these servers have run.  Its random values need an overwrite.
sub _upgrade_servers
{
	my ($cluster, $caller, @machines) = @_;
	my $migration = "$UPGRADE_SESSION UPDATE account SET credit = credit + 1;
		ALTER TABLE account ADD secret_$cluster->{changes} uuid UNIQUE DEFAULT gen_random_uuid()";
	my $credit = $cluster->execute($caller, 'SELECT sum(credit + 1) FROM account');
	_suspend($cluster, $caller, @machines);
	$cluster->execute($_, $migration) foreach @machines;
	$cluster->execute($machines[0], 'SELECT quorum.resume_tables(overwrite => true)');
	_drop_saved_rows($cluster, $_) foreach @machines;
	is($cluster->execute($caller, 'SELECT sum(credit) FROM account'), $credit, 'the rows are converted once');
	$cluster->accept_shared($caller);
	return $migration;
}

# The upgrade fails on the first server, after it has destroyed values.  The marked tables must end as they began.
sub abort_upgrade
{
	my ($cluster, $machine, $change) = @_;
	my $overwrite = 'SELECT quorum.resume_tables(overwrite => true)';
	my $caller = $change->{caller};
	_suspend($cluster, $caller, $cluster->machines);
	$cluster->execute($machine, "$UPGRADE_SESSION UPDATE account SET credit = -1; ALTER TABLE account ADD aborted int");
	is($cluster->query($caller, $overwrite)->{sqlstate}, '55000', 'the tables are not resumed before the column is gone');
	$cluster->execute($machine, "$UPGRADE_SESSION ALTER TABLE account DROP aborted");
	is($cluster->query($machine, $overwrite)->{sqlstate}, '55000', 'nor with the rows of the only upgraded server');
	$cluster->execute($caller, $overwrite);
	_drop_saved_rows($cluster, $machine);
	return $cluster->require_shared($machine);
}

sub upgrade
{
	my ($cluster, $machine, $change) = @_;
	return _upgrade_servers($cluster, $change->{caller}, $machine, $cluster->others($machine));
}

sub miss_upgrade
{
	my ($cluster, $machine, $change) = @_;
	$machine->kill9;
	$cluster->leader;
	my $migration = _upgrade_servers($cluster, $change->{caller}, $cluster->others($machine));
	$machine->start;
	OperatedCluster::await('the request for the upgrade', sub {
		grep { $_ ne $machine->name } $cluster->look($machine, q{SELECT node_name FROM quorum.problems WHERE problem = 'not_upgraded'});
	});
	$cluster->execute($machine, $migration);

	# The random values leave nothing by which to recognize the accounts that its invoices reference.
	my $result = $cluster->query($machine, 'SELECT quorum.resume_tables()');
	like($result->{sqlstate}, qr/^(?:23503)?$/, 'the late server resumes, or asks about its references');
	$cluster->execute($machine, 'SELECT quorum.resync(keep_references => true)') if $result->{sqlstate};
	return _drop_saved_rows($cluster, $machine);
}

# ---- dumps

sub _login { my ($machine) = @_; return ('-h', $machine->{home}, '-p', $machine->port); }

sub _dump
{
	my ($machine, @options) = @_;
	return $machine->run_or_die('pg_dump', _login($machine), qw(-d app --no-sync -Fc -f), "$machine->{home}/dump", @options);
}

sub _restore
{
	my ($machine, @options) = @_;
	my $result = $machine->run('pg_restore', _login($machine), qw(-d app), @options, "$machine->{home}/dump");
	print "### $machine->{name}: pg_restore @options\n$result->{err}";
	return $result;
}

# pg_dump has its locks when it prints the first line.  The table "archive" then fills the pipe, so the dump lasts
# until the rest is read.
sub migrate_beside_dump
{
	my ($cluster, $machine, $change) = @_;
	$cluster->execute($machine, q{CREATE TABLE own.archive AS SELECT repeat('x', 2000000)});
	open(my $dump, '-|', 'pg_dump', _login($machine), qw(-d app)) or die "pg_dump: $!\n";
	readline($dump);
	my $result = $cluster->attempt($change->{caller}, "SET ROLE shop; SET lock_timeout = '2s'; $change->{sql}");
	1 while readline($dump);
	close($dump) or die "another server's migration has ended pg_dump on $machine->{name}\n";
	$cluster->execute($machine, 'DROP TABLE own.archive');
	return $cluster->accept_shared($change->{caller}) if $result->{ok};
	is($result->{sqlstate}, '55P03', 'the migration waits for the dump until its lock_timeout') or diag($result->{stderr});
	return $change->commit;
}

sub _restore_yesterdays_dump
{
	my ($cluster, $machine, $change, @options) = @_;
	my $state = $cluster->own_state($machine);
	_dump($machine);
	$change->commit;
	$cluster->work($cluster->machines);
	$cluster->change_own($machine, 'DELETE FROM own.invoice');
	$cluster->expect_own($machine, $state);
	return _restore($machine, '--clean', @options);
}

sub restore_own_schema
{
	my (@arguments) = @_;
	my $result = _restore_yesterdays_dump(@arguments, qw(--schema own --single-transaction));
	return is($result->{status}, 0, 'a restore of local tables succeeds') || diag($result->{err});
}

# pg_restore continues after the errors for the marked tables.
sub restore_database { my (@arguments) = @_; return _restore_yesterdays_dump(@arguments); }

# Old rows return to a marked table only after it has been emptied.
sub restore_marked_rows
{
	my ($cluster, $machine, $change) = @_;
	my $rows = $cluster->execute($machine, 'TABLE admin');
	_dump($machine, qw(--data-only --table admin));
	$change->commit;
	_restore($machine);
	$cluster->require_shared($change->{caller});
	$cluster->change_shared($machine, 'TRUNCATE admin');
	is(_restore($machine)->{status}, 0, 'a restore into an empty marked table succeeds');
	is($cluster->execute($change->{caller}, 'TABLE admin'), $rows, 'and reaches the other servers');
	return $cluster->accept_shared($machine);
}

# ---- repairs of a member

# The other servers go on without the machine.
sub _miss
{
	my ($cluster, $machine, $change) = @_;
	$cluster->leader;
	$change->commit;
	return $cluster->work($change->{caller});
}

sub crash
{
	my ($cluster, $machine, $change) = @_;
	$machine->kill9;
	_miss($cluster, $machine, $change);
	return $machine->start;
}

# As when a container is created again.  Later steps, also those of quorumctl, do without the password file too.
sub lose_home_directory
{
	my ($cluster, $machine, $change) = @_;
	OperatedCluster::await('the password in the data directory', sub { grep { !-e } "$machine->{data}/pg_quorum/pgsql_tmp_passwords" });
	unlink("$machine->{home}/.pgpass");
	return crash($cluster, $machine, $change);
}

sub interrupt_commits
{
	my ($cluster, $machine) = @_;
	return MixedCommits::interrupt($machine, q{SELECT quorum.replicate('shared_half')}, sub { $cluster->catch_up($machine) });
}

sub _damage_plan
{
	my ($machine) = @_;
	my ($file, $checksums) = split(/\|/, $machine->sql(q{SELECT pg_relation_filepath('plan'), current_setting('data_checksums')}));
	Lifecycle::stop($machine);
	$machine->run_or_die(qw(pg_checksums --disable --no-sync), $machine->{data}) if $checksums eq 'on';
	return $machine->run_or_die($^X, '-pi', '-e', 's/basic plan/wrong plan/g', "$machine->{data}/$file");
}

sub repair_table
{
	my ($cluster, $machine, $change) = @_;
	_damage_plan($machine);
	_miss($cluster, $machine, $change);
	$machine->start;
	_wait_until_applied($cluster, $machine, $change);
	OperatedCluster::await('the quarantine', sub {
		$cluster->execute($change->{caller}, q{SELECT quorum.verify('plan')});
		return grep { $_ ne 'quarantined' } $cluster->look($machine, q{SELECT state FROM quorum.tables WHERE table_name = 'plan'});
	});
	return $cluster->execute($machine, q{SELECT quorum.repair('plan')});
}

# If the change has stopped the node, the operator tries a resync before dropping anything.
sub resync
{
	my ($cluster, $machine, $change) = @_;
	_damage_plan($machine);
	_miss($cluster, $machine, $change);
	$machine->start;
	_wait_until_applied($cluster, $machine, $change, 'stays blocked');
	if ($change->is_in_conflict)
	{
		my ($status, $output) = $cluster->try_ctl($machine, [ 'resync', $machine->name ]);
		return if $status == 0;
		like($output, qr/trial\.|coupon|voucher/, 'a resync that fails names the obstacle');
		$change->make_way;
		_wait_until_applied($cluster, $machine, $change);
	}
	return $cluster->ctl($machine, [ 'resync', $machine->name ]);
}

# A command that would replace a replica's data.  Returns whether it has succeeded.
sub _try_as_replica
{
	my ($cluster, $machine, @command) = @_;
	local @$cluster{qw(kill_after twice)} = ();
	my $status = $cluster->ctl($machine, \@command, $REFUSED, $DEGRADED);
	$machine->start unless $machine->postmaster;
	$cluster->require_own($machine);
	return $status == 0;
}

# The node is away for longer than the log is kept, on a machine with a timer for "heal".
sub heal
{
	my ($cluster, $machine, $change) = @_;
	Healing::configure($machine, 'quorum.resync_by_clone' => 'on');
	Lifecycle::stop($machine);
	_miss($cluster, $machine, $change);
	my $leader = $cluster->leader;
	$cluster->execute($leader, q{CREATE TABLE ballast (v text, id serial PRIMARY KEY); SELECT quorum.replicate('ballast')});
	Healing::compact_log($leader, grep { $_ != $leader } $cluster->others($machine));
	$cluster->execute($leader, 'TRUNCATE ballast; DROP TABLE ballast CASCADE');
	$machine->start;
	return _try_as_replica($cluster, $machine, 'heal');
}

# ---- repairs that make a new member

sub _call_repeatable
{
	my ($cluster, $machine, $change, $call) = @_;
	if ($cluster->{kill_after})
	{
		my $timeout_ms = 100 * $cluster->{kill_after};
		my $result = $machine->run($machine->psql("SET statement_timeout = $timeout_ms"), '-c', $call);
		note("the first call: $result->{err}");
	}
	_attend($cluster, $machine, $change, $machine->psql($call)) foreach 1 .. ($cluster->{twice} ? 2 : 1);
	return;
}

sub _rejoin
{
	my ($cluster, $machine, $change) = @_;
	return _call_repeatable($cluster, $machine, $change, 'CALL quorum.rejoin_cluster(' . $cluster->join_arguments($machine) . ')');
}

sub _replace_node
{
	my ($cluster, $machine, $change) = @_;
	my $password = slurp_file($Machine::password_file) =~ s/\n//r;
	return _call_repeatable($cluster, $machine, $change,
		'SELECT quorum.replace_node(' . $cluster->join_arguments($machine) . ", password => '$password')");
}

sub _remove
{
	my ($cluster, $machine, $member) = @_;
	$cluster->leader;
	return $cluster->execute($member, "SELECT quorum.remove_node('$machine->{name}')") if $cluster->{form} eq 'sql';
	local @$cluster{qw(kill_after twice)} = ();
	return $cluster->ctl($member, [ 'remove', $machine->name ]);
}

# $overwrites: the server's copies of the marked tables are no longer known as such.
sub _join
{
	my ($cluster, $machine, $change, $overwrites) = @_;
	return _attend($cluster, $machine, $change, $cluster->{form} eq 'sql'
		? $machine->psql('SELECT quorum.join_cluster(' . $cluster->join_arguments($machine) . ($overwrites ? ', overwrite => true)' : ')'))
		: _quorumctl($machine, $cluster->join_command($machine), '--logical', $overwrites ? '--overwrite' : ()));
}

sub remove_and_rejoin
{
	my ($cluster, $machine, $change) = @_;
	_remove($cluster, $machine, $change->{caller});
	_miss($cluster, $machine, $change);
	return _rejoin($cluster, $machine, $change);
}

# The journal is lost.  The first attempt finds the server stopped, and the second running.
sub rebuild
{
	my ($cluster, $machine, $change) = @_;
	Lifecycle::stop($machine);
	my ($largest) = sort { -s $b <=> -s $a } glob("$machine->{data}/pg_quorum/pgsql_tmp_journal/*");
	unlink($largest) or die "$largest: $!\n";
	_miss($cluster, $machine, $change);
	foreach (1 .. 2)
	{
		return if _try_as_replica($cluster, $machine, $cluster->join_command($machine), '--rebuild');
	}
	return _rejoin($cluster, $machine, $change);
}

# The machine works on after the backup, and is then lost.
sub _return_to_backup
{
	my ($cluster, $machine, $change, $backup) = @_;
	my $state = $cluster->own_state($machine);
	$cluster->work($machine);
	$cluster->accept_shared($change->{caller});
	$machine->kill9;
	remove_tree($machine->{data});
	rename($backup, $machine->{data}) or die "$backup: $!\n";
	$cluster->expect_own($machine, $state);
	_miss($cluster, $machine, $change);
	return $machine->start;
}

sub roll_back_disk
{
	my ($cluster, $machine, $change) = @_;
	my $snapshot = "$machine->{home}/snapshot";
	Healing::configure($machine, 'quorum.resync_by_clone' => 'on');
	Lifecycle::stop($machine);
	$machine->run_or_die('cp', '-a', $machine->{data}, $snapshot);
	$machine->start;
	_return_to_backup($cluster, $machine, $change, $snapshot);
	OperatedCluster::await('the refusal of the old disk',
		sub { grep { !/lost durable state/ } $cluster->look($machine, 'SELECT last_error FROM quorum.status') });
	_try_as_replica($cluster, $machine, 'heal');
	return _rejoin($cluster, $machine, $change);
}

sub replace
{
	my ($cluster, $machine, $change) = @_;
	my $backup = "$machine->{home}/backup";
	$machine->run_or_die(qw(pg_basebackup --no-sync --no-manifest --checkpoint=fast -D), $backup, _login($machine));
	_return_to_backup($cluster, $machine, $change, $backup);

	# quorumctl would give this server settings that the others of a cluster formed in SQL lack.
	return _replace_node($cluster, $machine, $change) if $cluster->{form} eq 'sql';
	_remove($cluster, $machine, $change->{caller});
	return if _try_as_replica($cluster, $machine, $cluster->join_command($machine));
	return _join($cluster, $machine, $change);
}

# The standby gets its primary's address.  The old primary returns at the standby's, and must serve no marked table.
sub promote_standby
{
	my ($cluster, $machine, $change) = @_;
	my $other = Machine->new($machine->name);
	my @start_other = (qw(pg_ctl -s -w start -D), $other->{data}, '-l', $other->{log}, '-o', "-p $other->{port} -k $other->{home}");
	$other->run_or_die(qw(pg_basebackup --no-sync --no-manifest --checkpoint=fast -R -D), $other->{data}, _login($machine));
	$other->run_or_die(@start_other);
	$cluster->work($machine);
	$cluster->accept_shared($change->{caller});
	Region::catch_up($other, $machine);
	$machine->kill9;
	Region::promote($other);
	Lifecycle::stop($other);
	my @directories = ("$other->{home}/old", $machine->{data}, $other->{data}, "$other->{home}/old");
	rename($directories[ $_ + 1 ], $directories[$_]) or die "rename: $!\n" foreach 0 .. 2;
	_miss($cluster, $machine, $change);
	$machine->start;
	_replace_node($cluster, $machine, $change);

	$other->run_or_die(@start_other);
	Region::refuses($other, 'the old primary refuses to read a marked table', 'TABLE plan', '25006', qr//);
	$other->kill9;
	return remove_tree($other->{data});
}

# quorumctl leave drops the extension, and with it the record that the server has had the application's upgrades.
sub _confirm_upgrade
{
	my ($machine) = @_;
	$machine->sql('ALTER SYSTEM SET shared_preload_libraries = pg_quorum');
	Lifecycle::stop($machine);
	$machine->start;
	return $machine->sql('CREATE EXTENSION pg_quorum; SELECT quorum.resume_tables()');
}

# The client moves first, because the tables of a server that has left are no longer shared.
sub leave_and_return
{
	my ($cluster, $machine, $change) = @_;
	$cluster->start_client($change->{caller});
	_attend($cluster, $machine, $change, $cluster->{form} eq 'sql'
		? $machine->psql('SELECT quorum.leave_cluster()') : _quorumctl($machine, qw(leave --writable --restart)));
	$cluster->require_own($machine);
	_miss($cluster, $machine, $change);
	_confirm_upgrade($machine) if $cluster->{was_suspended} && $cluster->{form} ne 'sql';
	_join($cluster, $machine, $change, 'overwrites');
	_drop_saved_rows($cluster, $machine);
	return $cluster->allow_marking($machine);
}

# The machine and another are lost, and return after the recovery.  The client is on the survivor, so all of its
# acknowledged rows must stay.
sub recover
{
	my ($cluster, $machine, $change) = @_;
	my $survivor = $change->{caller};
	my @lost = $cluster->others($survivor);
	$cluster->start_client($survivor);
	$_->kill9 foreach @lost;
	OperatedCluster::await('the loss of the quorum',
		sub { grep { $_ ne 'f' } $cluster->look($survivor, 'SELECT has_quorum FROM quorum.status') });
	$cluster->ctl($survivor, [qw(recover --accept-data-loss)]);
	_miss($cluster, $machine, $change);
	foreach my $each (@lost)
	{
		_try_as_replica($cluster, $each, qw(recover --accept-data-loss --rebuild)) or _rejoin($cluster, $each, $change);
		_drop_saved_rows($cluster, $each, 'voucher');    # that one is the server's own; see MarkedChange.pm
	}
	return;
}

1;
