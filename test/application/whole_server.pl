# Programs that create roles and databases run unchanged on the cluster of the README's three commands,
# before and after the leader is killed: psql with the output of pg_dumpall, createuser and createdb,
# Ansible's PostgreSQL modules, Django's parallel test runner, and DBOS, which needs two databases.
# test/run/check-whole-server installs them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use Instance;
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $TIMEOUT = $PostgreSQL::Test::Utils::timeout_default;
my $files = "$FindBin::Bin/whole_server";
my $build = "$ENV{TESTDIR}/build/whole_server";
my $home = PostgreSQL::Test::Utils::tempdir;

my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
my $defaults = "wal_level = replica\nmax_wal_senders = 10\nmax_connections = 100\nquorum.election_timeout = 5s\n";
my @nodes = map { Manual::machine($cluster, $_, $defaults, '') } 'n1', 'n2', 'n3';
Shell::as_account_of($nodes[0], sub { Manual::set_up($nodes[0]) });
Manual::install($_) foreach @nodes[ 1, 2 ];
my %command_on = Shell::by_machine(Manual->new('README.md', 'readme')->block(qr/quorumctl init/));
Shell::run($_, $command_on{ $_->{peer_address} }) foreach @nodes;
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE ROLE postgres LOGIN SUPERUSER') if $leader->sql(q{SELECT to_regrole('postgres') IS NULL}) eq 't';

# ---- running a program

my @programs;

# Some of the programs would call public addresses, so each gets a network with nothing but loopback.
# They reach the nodes through Unix sockets, and find the leader by libpq's host list.
sub start_program
{
	my (@command) = @_;
	my $program = { log => "$PostgreSQL::Test::Utils::log_path/whole_server_" . @programs . '.log' };
	local %ENV = (
		PATH => $ENV{PATH}, HOME => $home, TMPDIR => $home, LC_ALL => 'C.UTF-8',
		PGHOST => join(',', map { $_->host } @nodes), PGTARGETSESSIONATTRS => 'read-write');
	$program->{process} = IPC::Run::start(
		[ qw(setsid unshare --net sh -c), 'ip link set lo up && cd && exec env "$@"', '-', @command ],
		'<', '/dev/null', '>&', $program->{log});
	push @programs, $program;
	return $program;
}

sub output_so_far { my ($program) = @_; return slurp_file($program->{log}); }

# Returns whether it succeeded, and its output.
sub finish
{
	my ($program) = @_;
	my $process = $program->{process};
	QuorumCluster::wait_until('the end of a program', sub { $process->reap_nb; !$process->pumpable }, $TIMEOUT,
		sub { output_so_far($program) });
	delete $program->{process};
	return ($process->finish, output_so_far($program));
}

sub succeeds
{
	my ($name, $program, $pattern) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my ($ok, $output) = finish($program);
	return ok($ok && $output =~ $pattern, $name) || diag($output);
}

# With its children.
sub kill_program
{
	my ($program) = @_;
	my $process = delete $program->{process} or return;
	kill('KILL', -$process->{KIDS}[0]{PID});
	$process->finish;
	return;
}

END
{
	local $?;
	kill_program($_) foreach @programs;
}

my @python = ("PYTHONPATH=$files:$FindBin::Bin:$build/python", '/usr/bin/python3');
my @django = (@python, qw(-m django test runner_tests --settings runner_settings --parallel 2 --noinput));
my @dbos = (@python, "$files/workflow.py");
my @ansible = ("ANSIBLE_COLLECTIONS_PATH=$build", "ANSIBLE_REMOTE_TEMP=$home/ansible", qw(/usr/bin/ansible-playbook), "$files/playbook.yml");
my $SILENT = qr/\A\z/;

sub create_role_and_database
{
	my ($name) = @_;
	succeeds("createuser $name", start_program('createuser', '--createdb', $name), $SILENT);
	succeeds("createdb $name", start_program('createdb', '--username', $name, $name), $SILENT);
	return;
}

sub wait_for_session
{
	my ($program, $condition) = @_;
	return QuorumCluster::wait_until("a session with $condition",
		sub { $leader->sql("SELECT count(*) FROM pg_stat_activity WHERE $condition") > 0 }, $TIMEOUT, sub { output_so_far($program) });
}

# ---- pg_dumpall of a plain server

# The sorted lines of a dump, without what pg_quorum adds.  A failover skips values of sequences.
sub dump_of
{
	my ($node, $database) = @_;
	my $dump = SameDatabase::output_of('pg_dump', '--create', '--exclude-schema=quorum',
		'-h', $node->host, '-p', $node->port, $database);
	return [ sort grep { !/pg_quorum|^GRANT CONNECT .* TO quorum_(?:peer|admin);|pg_catalog\.setval/ } split(/^/, $dump) ];
}

my $plain = PostgreSQL::Test::Cluster->new('plain');
my ($encoding, $locale) = split(/\|/, $leader->sql(q{SELECT getdatabaseencoding(), datcollate FROM pg_database WHERE datname = 'app'}));
$plain->init(extra => [ "--encoding=$encoding", "--locale=$locale" ]);
$plain->start;
$plain->safe_psql('postgres', slurp_file("$files/plain_server.sql"));
my %dumps = map { $_ => dump_of($plain, $_) } 'postgres', 'template1', 'store', 'Old Archive';
my $ROLES = q{SELECT rolname, rolpassword, rolconnlimit, rolvaliduntil, rolcreatedb, shobj_description(oid, 'pg_authid'),
		pg_has_role(oid, 'pg_monitor', 'USAGE'), has_parameter_privilege(oid, 'log_statement', 'SET'),
		(SELECT setconfig FROM pg_db_role_setting WHERE setrole = r.oid AND setdatabase = 0)
	FROM pg_authid AS r WHERE rolname IN ('ann', 'staff') ORDER BY 1};
my $roles = $plain->safe_psql('postgres', $ROLES);
system_or_bail('pg_dumpall', '-d', $plain->connstr, '-f', "$home/all.sql");
$plain->stop;

# Every server has its first superuser already.
my $superuser = $leader->sql('SELECT current_user');
succeeds('the output of pg_dumpall restores into the empty cluster', start_program(qw(psql -Xq -o /dev/null -f all.sql postgres)),
	qr/\Apsql:\S+ ERROR:  role "$superuser" already exists\n\z/);

# ---- before the failover

create_role_and_database($_) foreach 'site', 'billing';
succeeds('Ansible sets up an application', start_program(@ansible), qr/ok=8 +changed=8 /);
succeeds("Django's tests pass in clones", start_program(@django), qr/Cloning test database.*^Ran 5 tests.*^OK/ms);
my $TEST_DATABASES = q{SELECT count(*) FROM pg_database WHERE datname ~ '^test_site'};
$cluster->all_show($TEST_DATABASES, 0, 'and leave no database');

# ---- the leader dies under a workflow and a run of Django's tests

$leader = $cluster->wait_for_leader;
$leader->sql('SET ROLE billing; CREATE TABLE installment (id serial PRIMARY KEY, number int)', dbname => 'billing');
my $lock = start_program(qw(psql -X billing -c), 'SELECT pg_advisory_lock(5), pg_sleep(3600)');
wait_for_session($lock, q{datname = 'billing' AND wait_event = 'PgSleep'});
my $workflow = start_program(@dbos);
my $tests = start_program('WAIT_FOR_FAILOVER=1', @django);
wait_for_session($workflow, q{datname = 'billing' AND wait_event = 'advisory'});
wait_for_session($tests, q{datname ~ '^test_site' AND wait_event = 'PgSleep'});
is($leader->sql('SELECT count(*) FROM installment', dbname => 'billing'), 4, 'the workflow is in its fifth transaction');

my $old_leader = $leader;
$old_leader->kill9(all => 1);
$leader = $cluster->wait_for_leader(not => $old_leader);
succeeds('the workflow finishes without a restart of DBOS', $workflow, qr/^paid 55$/m);
ok(!(finish($tests))[0], "Django's run fails, as at a restart of one server");
finish($lock);

# ---- after the failover, while the old leader is down

succeeds('the same workflow again returns its result', start_program(@dbos), qr/^paid 55$/m);
succeeds("Django's next run passes", start_program(@django), qr/Cloning test database.*^Ran 5 tests.*^OK/ms);
succeeds("Ansible's second run changes nothing", start_program(@ansible), qr/ok=8 +changed=0 /);
create_role_and_database('later');
Shell::as_account_of($old_leader, sub { $old_leader->start });
$cluster->wait_applied;

# ---- all nodes are equal

foreach my $node (@nodes)
{
	my $name = $node->name;
	is($node->sql(q{SELECT string_agg(number::text, ' ' ORDER BY id) FROM installment}, dbname => 'billing'),
		'1 2 3 4 5 6 7 8 9 10', "$name has each installment once");
	is($node->sql('SELECT workflow_uuid, status FROM dbos.workflow_status', dbname => 'billing_dbos_sys'), 'order-1|SUCCESS',
		"$name has one finished workflow");
	is($node->sql($ROLES), $roles, "$name has the roles of the plain server");
	is_deeply(dump_of($node, $_), $dumps{$_}, "$name has its database $_") foreach sort keys %dumps;
	is($node->sql(q{SELECT string_agg(database, ',' ORDER BY database COLLATE "C") FROM quorum.databases WHERE state = 'replicated'}),
		'Old Archive,app,billing,billing_dbos_sys,later,postgres,site,store,template1,wiki', "$name replicates all databases");
	unlike(slurp_file($node->logfile), qr/copying the replicated tables|resync is about to start/, "$name has made no resync");
}
$leader = $cluster->wait_for_leader;
cmp_ok($leader->sql(q{INSERT INTO customer DEFAULT VALUES RETURNING id}, dbname => 'store'), '>', 5, 'a restored sequence goes on');
$cluster->Instance::assert_same_databases;
is(join('', map { $leader->sql(q{SELECT * FROM quorum.verify_schema() WHERE outcome <> 'equal'}, dbname => $_) } Instance::databases($leader)),
	'', 'and have the same definitions');

my $TROUBLE = q{SELECT p::text FROM quorum.problems AS p UNION ALL SELECT trouble FROM quorum.nodes WHERE trouble IS NOT NULL
	UNION ALL SELECT last_error FROM quorum.status WHERE last_error IS NOT NULL
	UNION ALL SELECT database FROM quorum.databases WHERE state <> 'replicated' AND database <> 'template0'};
foreach my $node (@nodes)
{
	eval { QuorumCluster::wait_until('no problem', sub { $node->sql($TROUBLE) eq '' }, 60) };
	is($node->sql($TROUBLE), '', $node->name . ' reports no problem');
}
done_testing();
