# Replicated statements and joins leave a node's own roles alone, and passwords reach neither a
# server log nor a view.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $conf = "shared_preload_libraries = 'pg_quorum, pg_stat_statements'\n"
  . "pg_stat_statements.track = all\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 2, conf => $conf);
my ($n1, $n2) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
($n1, $n2) = ($cluster->wait_for_leader, $cluster->followers);
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$n1->sql('CREATE ROLE hr CREATEROLE; GRANT pg_monitor TO hr WITH ADMIN OPTION; CREATE EXTENSION pg_stat_statements');

sub locally { my ($node, $sql) = @_; return $node->sql("SET quorum.ddl = 'local'; $sql", dbname => 'template1'); }

sub role_of
{
	my ($node, $name) = @_;
	return locally($node, "SELECT oid, rolsuper, rolpassword FROM pg_authid WHERE rolname = '$name'");
}

sub password_of { return (split(/\|/, role_of(@_)))[2]; }

# ---- statements in the log
locally($n2, q{CREATE ROLE rescue SUPERUSER LOGIN PASSWORD 'own'; CREATE ROLE clerk PASSWORD 'own';
	CREATE ROLE admin SUPERUSER PASSWORD 'own'; GRANT CREATE ON DATABASE template1 TO clerk});
locally($n1, 'CREATE ROLE admin');
my %before = map { $_ => role_of($n2, $_) } qw(rescue clerk admin);
$n1->sql(q{SET ROLE hr; CREATE ROLE rescue LOGIN PASSWORD 'Secret1' IN ROLE pg_monitor;
	CREATE ROLE intern PASSWORD U&'Secret!0032' UESCAPE '!' LOGIN; ALTER ROLE intern RENAME TO clerk});
$cluster->wait_applied;
foreach my $name ('rescue', 'clerk')
{
	is(role_of($n2, "${name}_local"), $before{$name}, "the replica's own $name is only renamed");
	is(password_of($n2, $name), password_of($n1, $name), "and $name is the role of the cluster");
}
is($n2->sql(q{SELECT pg_has_role('rescue', 'pg_monitor', 'MEMBER')}), 't', 'with its memberships');
like(slurp_file($n2->logfile), qr/local role "rescue" was renamed to "rescue_local"/, 'it is logged');

# hr may do all of this on n1, where admin is an ordinary role.
like($n1->query('CREATE SCHEMA one AUTHORIZATION admin')->{stderr}, qr/55000: .*"owner" of schema one/,
	'a statement that gives the replica another owner is refused');
$n1->sql(q{SET quorum.confirm_ddl = off; GRANT admin TO hr WITH ADMIN OPTION; CREATE SCHEMA one AUTHORIZATION admin;
	CREATE SCHEMA two AUTHORIZATION hr; REASSIGN OWNED BY hr TO admin});
$cluster->wait_applied;
locally($n2, 'REVOKE admin FROM hr');
$n1->sql(q{SET ROLE hr; ALTER ROLE admin PASSWORD 'Secret3'; GRANT admin TO rescue;
	CREATE ROLE helper IN ROLE admin; ALTER ROLE admin RENAME TO other});
$cluster->wait_applied;
is(role_of($n2, 'admin'), $before{admin}, 'an ordinary role changes no superuser of another node');
is($n2->sql(q{SELECT pg_has_role('rescue', 'admin', 'MEMBER'), pg_has_role('helper', 'admin', 'MEMBER')}),
	'f|f', 'nor grants one');
is($n2->sql(q{SELECT nspowner::regrole FROM pg_namespace WHERE nspname IN ('one', 'two')}),
	"quorum_nobody\nquorum_nobody", 'and that superuser gets no objects of its namesake');

# ---- statements that no replica has confirmed, as when one is down
$n1->sql(q{CREATE ROLE staff; CREATE ROLE assistant LOGIN; CREATE ROLE idle;
	CREATE ROLE leaver LOGIN CREATEROLE PASSWORD 'Secret1' IN ROLE staff ROLE assistant;
	CREATE TABLE customer (id int); GRANT SELECT ON customer TO staff});
$cluster->wait_applied;
locally($n2, 'GRANT CREATE ON DATABASE template1 TO leaver');
$n1->sql('SET quorum.confirm_ddl = off; DROP ROLE leaver, idle');
$cluster->wait_applied;
is($n2->sql(q{SELECT rolname, rolcanlogin, rolcreaterole, rolpassword IS NULL FROM pg_authid
		WHERE rolname IN ('leaver', 'idle')}),
	'leaver|f|f|t', 'a dropped role that local objects need loses its login and its attributes');
is($n2->sql(q{SELECT has_table_privilege('leaver', 'customer', 'SELECT'), pg_has_role('assistant', 'leaver', 'MEMBER')}),
	'f|f', 'and its memberships, in both directions');
$n1->sql('CREATE ROLE leaver');
$cluster->wait_applied;
is($n2->sql(q{SELECT has_database_privilege('leaver', 'template1', 'CREATE')}), 'f',
	'a new role of that name does not inherit from it');
locally($n2, 'DROP OWNED BY leaver_local; DROP ROLE leaver_local');
$n1->sql('DROP TABLE customer');

locally($n1, 'CREATE ROLE absent');
$n1->sql(q{SET quorum.confirm_ddl = off; CREATE ROLE hired IN ROLE absent, staff; CREATE ROLE crew ROLE absent, hired;
	REVOKE absent, staff FROM hired; GRANT absent, staff TO assistant; ALTER GROUP staff ADD USER absent, leaver;
	ALTER ROLE absent SET work_mem = '2MB'; ALTER ROLE absent RENAME TO away; DROP ROLE away;
	ALTER ROLE hired SET role = crew});
$n1->sql(q{SET quorum.confirm_ddl = off;
	BEGIN ISOLATION LEVEL SERIALIZABLE; ALTER ROLE hired SET transaction_isolation = 'serializable'; COMMIT});
$cluster->wait_applied;
is($n2->sql(q{SELECT roleid::regrole || ' ' || member::regrole FROM pg_auth_members
		WHERE roleid::regrole::text IN ('staff', 'crew') ORDER BY 1}),
	"crew hired\nstaff assistant\nstaff leaver", 'a role that the replica lacks does not keep a statement from changing the others');
is($n2->sql(q{SELECT rolconfig FROM pg_roles WHERE rolname = 'hired'}), '{role=crew,transaction_isolation=serializable}',
	'settings arrive that the apply worker could not use itself');

locally($n2, 'CREATE ROLE bridge IN ROLE staff ROLE crew');
$n1->sql('SET quorum.confirm_ddl = off; GRANT crew TO staff');
QuorumCluster::wait_until('apply to stop', sub { $n2->status('last_error') });
like($n2->status('last_error'), qr/is a member of role/, 'any other failure stops apply');
locally($n2, 'DROP ROLE bridge; SELECT pg_reload_conf()');
$cluster->wait_applied;
is($n2->sql(q{SELECT pg_has_role('staff', 'crew', 'MEMBER')}), 't', 'until its cause is gone');

# ---- secrets
locally($n1, 'CREATE ROLE someone');
like($n1->query(q{ALTER ROLE someone PASSWORD 'Secret4'})->{stderr}, qr/42704: node "n2" cannot apply/,
	'a statement on a role that the replica lacks is refused');
$n1->sql(q{SET quorum.confirm_ddl = off; ALTER ROLE someone PASSWORD 'Secret4'});
$n1->sql(<<'SQL');
CREATE EXTENSION postgres_fdw; CREATE SERVER far FOREIGN DATA WRAPPER postgres_fdw;
CREATE USER MAPPING FOR hr SERVER far OPTIONS (user 'hr', password 'Secret5');
ALTER USER MAPPING FOR hr SERVER far OPTIONS (SET password 'Secret6');
SQL
$cluster->wait_applied;
is($n2->sql(q{SELECT umoptions FROM pg_user_mappings WHERE usename = 'hr'}),
	'{user=hr,password=Secret6}', 'options of a user mapping are replicated');
like(slurp_file($n2->logfile), qr/role "someone" does not exist/, 'a failed confirmation is logged');

# A validator that fails on the replica alone, and quotes the options.
locally($n2, 'CREATE ROLE picky');
$n1->sql(<<'SQL');
CREATE FUNCTION validate(options text[], catalog oid) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	IF cardinality(options) > 0 AND to_regrole('picky') IS NOT NULL THEN
		RAISE 'bad options: %', options;
	END IF;
END$$;
CREATE FOREIGN DATA WRAPPER checked VALIDATOR validate;
CREATE SERVER near FOREIGN DATA WRAPPER checked;
SQL
my $mapping = q{CREATE USER MAPPING FOR hr SERVER near OPTIONS (token 'Secret1')};
like($n1->query($mapping)->{stderr}, qr/^(?!.*Secret).*node "n2" cannot apply/s, 'a refusal quotes no option');
$n1->sql("SET quorum.confirm_ddl = off; $mapping");
QuorumCluster::wait_until('apply to stop', sub { $n2->status('last_error') });
unlike($n2->status('last_error'), qr/Secret/, 'last_error quotes no option');
locally($n2, 'DROP ROLE picky; SELECT pg_reload_conf()');
$n1->sql('DROP FUNCTION validate CASCADE');
$cluster->wait_applied;

foreach my $statement (
	q{ALTER ROLE hr PASSWORD 'Secret7'},
	q{DO $$BEGIN EXECUTE format('CREATE USER u PASSWORD %L', 'Secret8'); END$$},
	q{CREATE USER MAPPING FOR PUBLIC SERVER far OPTIONS (sslkey 'Secret9')},
	q{CREATE SUBSCRIPTION s CONNECTION 'password=Secret0' PUBLICATION p WITH (connect = false)})
{
	is($n2->query($statement)->{sqlstate}, '25006', 'a follower refuses a statement with a secret');
}
$n2->query(q{SELECT password FROM nowhere WHERE key = 'password'});
like(slurp_file($n2->logfile), qr/STATEMENT:  SELECT password FROM/, 'other statements are logged');

# ---- a join
my $n3 = $cluster->add_instance('n3', conf => $conf);
$n3->{outside} = 1;
$n1->sql(q{CREATE ROLE app PASSWORD 'Secret1'; CREATE ROLE operator PASSWORD 'Secret1'});
locally($n1, q{CREATE ROLE agent PASSWORD 'Secret1'; GRANT CREATE ON DATABASE template1 TO agent});
locally($n3, q{CREATE ROLE rescue SUPERUSER PASSWORD 'own'; CREATE ROLE clerk PASSWORD 'own';
	CREATE ROLE agent PASSWORD 'own'; GRANT CREATE ON DATABASE template1 TO clerk, agent;
	CREATE ROLE operator PASSWORD 'own' IN ROLE pg_read_server_files;
	CREATE ROLE app PASSWORD 'own'});
%before = map { $_ => role_of($n3, $_) } qw(rescue clerk operator agent);
$cluster->join_node($n3, $n1);
foreach my $name ('rescue', 'clerk', 'operator')
{
	is(role_of($n3, "${name}_local"), $before{$name}, "a joining node's own $name is only renamed");
	is(password_of($n3, $name), password_of($n1, $name), "and $name is the role of the cluster");
}
is(role_of($n3, 'agent'), $before{agent}, 'a role that both nodes have for themselves is untouched');
is(role_of($n3, 'app_local') . password_of($n3, 'app'),
	password_of($n1, 'app'), 'a role without privileges of its own becomes that of the cluster');

# A role that the node got from the cluster is recognized, whatever it was granted there since.
$n1->sql('GRANT USAGE ON SCHEMA public TO app');
$cluster->wait_applied;
$n3->sql('SELECT quorum.leave_cluster()', timeout => 60);
$n3->{outside} = 1;
locally($n3, 'GRANT CREATE ON DATABASE template1 TO app, clerk');
$n1->sql(q{ALTER ROLE app PASSWORD 'Secret2'});
$cluster->join_node($n3, $n1);
is($n3->sql(q{SELECT string_agg(rolname, ',' ORDER BY rolname) FROM pg_roles WHERE rolname ~ '_local'}),
	'clerk_local,operator_local,rescue_local', 'a second copy renames no role');
is(password_of($n3, 'app'), password_of($n1, 'app'), 'and brings the new password');

foreach my $node ($n2, $n3)
{
	my $shown = $node->sql('SELECT query FROM pg_stat_statements');
	like($shown, qr/CREATE USER MAPPING/, 'pg_stat_statements has what ' . $node->name . ' applied');
	unlike($shown, qr/SCRAM-SHA-256|Secret\d/, 'without secrets');
}
unlike(slurp_file($_->logfile), qr/SCRAM-SHA-256|Secret\d/, 'no secret in the log of ' . $_->name)
  foreach $cluster->nodes;

$cluster->skip_final_comparison('two schemas were given other owners without confirmation');
$cluster->cleanup;
done_testing();
