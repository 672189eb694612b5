# A dump has the queues, the key-value store and the name reservations, and a restore brings them back.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;
use WireClient;

my $CONF = "fsync = off\nquorum.election_timeout = 5s\n";
my $ROLES = 'CREATE ROLE app LOGIN; CREATE ROLE client LOGIN IN ROLE quorum_client; CREATE ROLE payroll';
my $CONTENTS = q{SELECT (SELECT string_agg(concat_ws(' ', id, state, priority, attempt, not_before > now(), body), ', ' ORDER BY id)
	FROM quorum.messages), (SELECT string_agg(key || ' ' || value, ', ' ORDER BY key) FROM quorum.settings)};
my $dump = "$PostgreSQL::Test::Utils::tmp_check/dump";

# Runs a client program, and returns the errors that it prints.
sub errors_of
{
	my ($node, $program, @arguments) = @_;
	my $errors = '';
	my $ok = IPC::Run::run([ $program, '-h', $node->host, '-p', $node->port, '-d', 'postgres', @arguments ],
		'<', '/dev/null', '>', '/dev/null', '2>', \$errors);
	return $ok ? '' : "$program failed: $errors";
}

my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables', conf => $CONF);
my ($n1, $n2) = $cluster->nodes;
$_->sql($ROLES) foreach $n1, $n2;

# ---- who can dump

is(errors_of($n1, 'pg_dump', '-U', 'app', '-Fc', '-f', $dump), '', 'any role can dump while the services are unused');
is(errors_of($n1, 'pg_restore', '-U', 'app', '--data-only', $dump), '', 'and restore that dump');
$n1->sql(q{SELECT quorum.send('mail', '0', 'done'); SELECT quorum.send('mail', '1', 'dead', max_attempts => 1)});
$n1->sql(q{SELECT quorum.done('mail', id, token) FROM quorum.receive('mail', 2, '1 ms') WHERE id = 'done'});
QuorumCluster::wait_until('a dead message', sub {
	$n1->sql(q{SELECT quorum.receive('mail')});
	return $n1->sql(q{SELECT state FROM quorum.messages WHERE id = 'dead'}) eq 'dead';
});
$n1->sql("SELECT quorum.send('mail', $_)") foreach q{'2', 'taken'}, q{'null', 'z'}, q{NULL, 'y'}, q{'"a\tb"', 'x'},
  q{'3', 'later', delay => '1 day', priority => 5};
my $token = $n1->sql(q{SELECT token FROM quorum.receive('mail', ttl => '1 hour')});
my $version = $n1->sql(q{SELECT max(quorum.set('limit', '7')) FROM generate_series(1, 1000)});
$n1->sql(q{SELECT quorum.set('nothing', 'null')});
like(errors_of($n2, 'pg_dump', '-U', 'app', '-f', $dump), qr/permission denied to dump.*--exclude-schema=quorum/s,
	'a role that may not read them gets no incomplete dump');
is(errors_of($n2, 'pg_dump', '-U', 'app', '--exclude-schema=quorum', '-f', $dump), '', 'unless it leaves them out');
is(errors_of($n2, 'pg_dump', '-U', 'client', '-f', $dump), '', 'a client of the services can dump them');
$n1->sql(q{SELECT quorum.reserve_names('pay/', 'payroll'); SELECT quorum.set('pay/ada', '9')});
like(errors_of($n2, 'pg_dump', '-U', 'client', '-f', $dump), qr/permission denied to dump/, 'but not reserved names');
$n2->refuses('nor learn which of those exist', q{SET SESSION AUTHORIZATION client; SELECT FROM quorum.service_rows WHERE name = 'none'},
	'42501', qr/to dump/);
foreach my $case ([ 'app', 'setting', 'limit' ], [ 'client', 'setting', 'pay/ada' ], [ 'client', 'name_rule', 'pay/' ])
{
	$n2->refuses("$case->[0] cannot restore the $case->[1] $case->[2]", "SET SESSION AUTHORIZATION $case->[0];
		INSERT INTO quorum.service_dump VALUES ('$case->[1]', '$case->[2]', '{\"value\": 1, \"role_name\": \"client\"}')",
		'42501', qr/permission denied/);
}

my $writer = WireClient->new($n1);
$writer->ask(q{DO $$BEGIN WHILE quorum.get('stop') IS NULL LOOP PERFORM quorum.set('busy', '1'); COMMIT; END LOOP; END$$});
QuorumCluster::wait_until('the writer', sub { $n2->sql(q{SELECT quorum.get('busy')}) });
is(join('', map { errors_of($n2, 'pg_dump', '-f', $dump) } 1 .. 3), '', 'writes on another node do not fail a dump');
$n2->sql(q{SELECT quorum.set('stop', '1')});
$writer->answer;

my $expected = $n2->sql($CONTENTS) =~ s/taken taken/taken ready/r;
is(errors_of($n2, 'pg_dump', '-Fc', '-f', $dump), '', 'a superuser dumps everything');

# ---- a restore on one of several servers

$n1->sql(q{SELECT quorum.set('limit', '8')});
like(errors_of($n2, 'pg_restore', '--data-only', $dump), qr/cannot write to replicated table "setting"/,
	"one server's restore does not change the keys that all use");
is($n1->sql(q{SELECT quorum.get('limit')}), 8, 'they keep their values');
{
	local $ENV{PGOPTIONS} = '-c quorum.restore_marked_tables=on';
	is(errors_of($n2, 'pg_restore', qw(--data-only --disable-triggers), $dump), '', 'unless that is asked for');
}
is($n1->sql($CONTENTS), $expected, 'the rows then return on all nodes');
cmp_ok($n1->sql(q{SELECT version FROM quorum.settings WHERE key = 'limit'}), '>', $version + 1, 'and no version goes back');

# ---- a restore on a new server, which then begins a cluster

my ($new, $second) = map { $cluster->add_instance($_, conf => $CONF) } qw(new second);
$cluster->skip_final_comparison('there are two clusters');
$_->sql($ROLES) foreach $new, $second;
is(errors_of($new, 'pg_restore', $dump), '', 'a dump is restored before there is a cluster');
$new->sql(sprintf(q{SELECT quorum.create_cluster('new', '%s')}, $new->peer_conninfo));
$second->sql(q{SET allow_system_table_mods = on; INSERT INTO quorum.setting VALUES ('own', '1', 1)});
like(PhysicalCopies::try_join($second, $new)->{stderr}, qr/55000.*has rows/s, 'a server with keys of its own cannot just join');
ok(PhysicalCopies::try_join($second, $new, ', as_voter => false, overwrite => true')->{ok}, 'but can with overwrite');
is($second->sql('SELECT key FROM set_aside_' . $second->sql(q{SELECT 'quorum.setting'::regclass::oid}) . '.setting'), 'own',
	'which sets them aside');
is($second->sql($CONTENTS), $expected, 'all nodes of the new cluster have the messages and keys');
$second->refuses('a name is still reserved', q{SET SESSION AUTHORIZATION client; SELECT quorum.get('pay/ada')}, '42501', qr/denied/);
is($second->sqlstate("SELECT quorum.set('limit', '9', $version)"), '', 'a key has kept its version');
$second->sql(q{SELECT quorum.send('mail', '4', 'done'); SELECT quorum.send('mail', '5', 'a')});
is($second->sql("SELECT id, id <> 'taken' OR token > $token FROM quorum.receive('mail', 10)"), "taken|t\nz|t\ny|t\nx|t\na|t",
	'messages are delivered in their order, before new ones, and a finished one is not sent again');

# ---- a replicated database goes back as a whole

$new->sql(q{SELECT quorum.remove_node('second')});
$new->sql('SELECT quorum.replicate_database()', timeout => 120);
is(errors_of($new, 'pg_restore', qw(--clean --if-exists --single-transaction), $dump), '', 'a dump is restored into its cluster');
is($new->sql(q{SELECT quorum.get('limit'), state FROM quorum.messages WHERE id = 'x'}), '7|ready', 'and replaces its keys and messages');

done_testing();
