# Tier: extra; also pg18
# A refused join leaves the server as it was, whether the refusal comes before the first step or after the last.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $twin, $standby, $other) = my @machines = map { Machine->new($_) } qw(n1 twin standby other);

sub stop { my ($machine) = @_; return $machine->run_or_die(qw(pg_ctl -s -w stop -D), $machine->{data}); }

sub copy_of
{
	my ($machine, $source) = @_;
	$machine->run_or_die(qw(pg_basebackup --no-sync --checkpoint=fast -h), $source->{home}, '-p', $source->{port}, '-D', $machine->{data});
	append_to_file("$machine->{data}/postgresql.auto.conf", $machine->settings);
	$machine->start;
	return;
}

sub state_of
{
	my ($machine) = @_;
	my %state = map { $_ => -e $_ ? slurp_file($_) : undef } "$machine->{home}/.pgpass",
	  map { "$machine->{data}/$_" } qw(postgresql.auto.conf pg_hba.conf postmaster.opts standby.signal);
	$state{own_files} = join(' ', glob("$machine->{data}/*quorum*"));
	$state{holds} = $n1->sql('SELECT node_name FROM quorum.log_holds');
	$state{catalogs} = $machine->sql(q{
		SELECT system_identifier, pg_is_in_recovery(), current_setting('shared_preload_libraries'),
			current_setting('default_transaction_read_only'), ARRAY(SELECT datname FROM pg_database ORDER BY 1),
			ARRAY(SELECT rolname FROM pg_roles ORDER BY 1), ARRAY(SELECT s FROM pg_db_role_setting AS s ORDER BY 1),
			ARRAY(SELECT parname FROM pg_parameter_acl ORDER BY 1)
		FROM pg_control_system()}, 'postgres') if $machine->postmaster;
	return \%state;
}

sub is_refused
{
	my ($machine, $options, $pattern, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $before = state_of($machine);
	$machine->ctl_is([ $machine->join_through($n1), '--learner', @$options ], 3, qr/\A(?!.*could not undo)$pattern/s, "$what is refused");
	is_deeply(state_of($machine), $before, 'and is as it was');
	return;
}

# Two servers from one machine image, which have the same system identifier and the same OIDs.
$n1->create_server;
$n1->sql('CREATE DATABASE wiki');
copy_of($twin, $n1);
$_->sql(q{CREATE TABLE origin AS SELECT text '} . $_->name . q{' AS name}) foreach $n1, $twin;
my @init = ('init', $n1->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', '--peers', join(',', map { $_->address } @machines));
$n1->ctl_is([ @init, '--no-adopt' ], 0, qr/n1 is ready/, 'init');

# ---- servers that are no copies ----

my $BEFORE_ANY_STEP = qr/quorumctl: error: [^\n]*/;
is_refused($twin, [], qr/${BEFORE_ANY_STEP}not a copy of a member.*--replace-data DELETES/s, 'an independent server');
$standby->create_standby($twin);
is_refused($standby, [], qr/${BEFORE_ANY_STEP}not a copy of a member/, 'its standby');
stop($standby);
is_refused($standby, [], qr/.*put the server back.*not a copy of a member/s, 'that standby, stopped,');
stop($twin);
is_refused($twin, [], qr/.*put the server back.*not a copy of a member/s, 'the server, stopped,');
$twin->start;

# ---- a clone in place of the old data ----

# Only a login to the running server shows that it does not listen at its address.
my @unreachable = ('--set', 'listen_addresses=');

mkdir("$twin->{home}/space");
$twin->sql($_) foreach "CREATE TABLESPACE space LOCATION '$twin->{home}/space'", 'ALTER TABLE origin SET TABLESPACE space';
is_refused($twin, [ '--replace-data', '--waldir', "$twin->{home}/wal", @unreachable ],
	qr/.*clone n1.*put the server back.*Check --host/s, 'a server that a clone was to replace');
is($twin->sql('TABLE origin'), 'twin', 'it has its own rows, in its tablespace');
is(join(' ', glob("$twin->{home}/wal/* $twin->{home}/space/quorumctl*")), '', 'and nothing of the clone is left');
stop($twin);

# ---- real copies ----

$standby = Machine->new('standby');
$standby->create_standby($n1);
is_refused($standby, [ '--host', $n1->address ], qr/${BEFORE_ANY_STEP}"n1" has the address/, 'a standby with the address of a member');
is_refused($standby, [ @unreachable ], qr/.*put the server back.*Check --host/s, 'a standby that does not listen');

my $SYNC_STATE = q{SELECT sync_state FROM pg_stat_replication WHERE application_name = 'standby'};
$n1->sql($_) foreach q{ALTER SYSTEM SET synchronous_standby_names = 'FIRST 1 (standby)'}, 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('a synchronous standby', sub { $n1->sql($SYNC_STATE) eq 'sync' });
is_refused($standby, [ '--allow-fewer-copies', @unreachable ],
	qr/.*clear synchronous_standby_names.*put the server back.*restore synchronous_standby_names/s, 'a synchronous standby');
is($n1->sql('SHOW synchronous_standby_names'), 'FIRST 1 (standby)', 'commits wait for it again');
$n1->sql($_) foreach 'ALTER SYSTEM RESET synchronous_standby_names', 'SELECT pg_reload_conf()';

my $before = state_of($standby);
$standby->ctl_is([ $standby->join_through($n1), '--set', 'unix_socket_directories=/nonexistent' ], 1, qr/put the server back.*could not create lock file/s,
	'a standby does not start with its new settings');
is_deeply(state_of($standby), $before, 'and runs with the old ones again');

# Only the library can tell that the log does not lead on from these two.
copy_of($other, $n1);
$standby->sql($_) foreach q{ALTER SYSTEM SET primary_conninfo = ''}, 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('the standby to stop streaming', sub { $standby->sql('TABLE pg_stat_wal_receiver') eq '' }, 180);
$n1->sql('DROP DATABASE wiki');
$n1->ctl_is(\@init, 0, qr/replicate database/, 'the adoption');
is_refused($standby, [], qr/(?!.*promote this).*put the server back.*before the database was replicated/s, 'an outdated standby');
is_refused($other, [], qr/.*wiki read-only.*system identifier.*put the server back.*before the database was replicated/s,
	'an outdated backup');
stop($_) foreach $standby, $other;

# ---- an empty server ----

my $empty = Machine->new('empty');
$empty->{port} = $other->{port};
$empty->create_server;
$empty->sql('CREATE TYPE own AS ENUM ()');
is_refused($empty, ['--logical'], qr/.*set up role.*put the server back.*is not empty/s, 'a server with an object of its own');
is($empty->sql('SELECT string_agg(extname, $$ $$) FROM pg_extension'), 'plpgsql', 'the extension is gone too');
$empty->sql('DROP DATABASE app', 'postgres');
is_refused($empty, [ '--logical', @unreachable ], qr/.*create database app.*put the server back/s, 'a server without the database');
$empty->ctl_is([ $empty->join_through($n1), '--logical', '--learner' ], 0, qr/empty is a learner/, 'with the right options, it joins');
done_testing();
