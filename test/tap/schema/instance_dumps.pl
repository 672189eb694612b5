# Tier: long
# Dumps and backups of a replicated instance: restored into the cluster, into a new one, and without pg_quorum.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;

my $CONF = "fsync = off\nquorum.election_timeout = 10s";
my $directory = $PostgreSQL::Test::Utils::tmp_check;
my $TAGS = q{SELECT datname, label FROM pg_database AS d JOIN pg_shseclabel ON objoid = d.oid
	WHERE provider = 'pg_quorum_cluster' ORDER BY 1};

# Runs a client program as a role, and returns the errors that it prints.
sub errors_of
{
	my ($node, $role, $program, @arguments) = @_;
	my $errors = '';
	my $ok = IPC::Run::run([ $program, '-h', $node->host, '-p', $node->port, $role ? ('-U', $role) : (), @arguments ],
		'<', '/dev/null', '>', '/dev/null', '2>', \$errors);
	return join('', grep { /ERROR|FATAL|error/ } split(/^/, $errors)) || ($ok ? '' : "$program failed: $errors");
}

# ---- a cluster of one adopts its databases ----

my $cluster = Instance->new(nodes => 1, database => 0, conf => $CONF);
my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE ROLE app LOGIN CREATEDB; CREATE DATABASE shop OWNER app');
$leader->sql(q{SET ROLE app; CREATE TABLE item (id serial PRIMARY KEY, name text); INSERT INTO item (name) VALUES ('a'), ('b');
	SELECT lo_from_bytea(0, 'x'); ALTER DATABASE shop SET work_mem = '6MB'}, dbname => 'shop');
is($leader->sql('SELECT bool_and(replicated) FROM quorum.replicate_instance()', timeout => 180), 't', 'one node adopts all');
is($leader->sql('SELECT count(*) FROM quorum.replicated_table', dbname => 'shop'), 1, 'its table is replicated');
my $CONTENTS = 'SELECT count(*), (SELECT count(*) FROM pg_largeobject_metadata) FROM item';

is(errors_of($leader, 'app', 'pg_dump', '-Fc', '-f', "$directory/shop", 'shop'), '', 'the owner dumps a database');
is(errors_of($leader, 'app', 'pg_dump', '-C', '-f', "$directory/shop.sql", 'shop'), '', 'also with --create');
my $can_exclude = QuorumCluster::server_version() >= 17;
is(errors_of($leader, 'app', 'pg_dump', '-Fc', $can_exclude ? '--exclude-extension=pg_quorum' : '--exclude-schema=quorum',
		'-f', "$directory/plain", 'shop'),
	'', 'and for another server');
is(errors_of($leader, undef, 'pg_dumpall', '-f', "$directory/all.sql"), '', 'pg_dumpall');

# ---- a backup becomes a cluster ----

$leader->backup('backup');
my $tags = $leader->sql($TAGS);
$leader->stop;
my $restored = QuorumNode->new('restored');
$restored->{peer_address} = '127.0.0.1';
$restored->init_from_backup($leader, 'backup');
$restored->start;
is($restored->query(q{INSERT INTO item (name) VALUES ('c')}, dbname => 'shop')->{sqlstate}, '25006', 'a restored backup takes no writes');
$restored->sql("SELECT quorum.create_cluster_from_backup('r', '" . $restored->peer_conninfo . "')", timeout => 120);
$restored->poll_query_until('postgres', 'SELECT quorum.is_writer()') or die 'no leader';
$restored->sql(q{INSERT INTO item (name) VALUES ('c')}, dbname => 'shop');
is($restored->sql($TAGS), $tags, 'the new cluster replicates the same databases');
$restored->sql('CREATE DATABASE copy TEMPLATE shop; DROP DATABASE shop', timeout => 120);
is($restored->sql($CONTENTS, dbname => 'copy'), '3|1', 'and they can be written, copied and dropped');
$restored->stop;
$cluster->cleanup;

# ---- a server without pg_quorum ----

my $plain = PostgreSQL::Test::Cluster->new('plain');
$plain->init;
$plain->start;
$plain->safe_psql('postgres', 'CREATE ROLE app LOGIN CREATEDB');
$plain->safe_psql('postgres', 'CREATE DATABASE shop OWNER app');

# An older pg_dump cannot leave out one extension, but pg_restore can.
my ($list) = PostgreSQL::Test::Utils::run_command([ 'pg_restore', '--list', "$directory/plain" ]);
PostgreSQL::Test::Utils::append_to_file("$directory/list", join('', grep { !/EXTENSION (- )?pg_quorum/ } split(/^/, $list)));
is(errors_of($plain, 'app', 'pg_restore', $can_exclude ? () : "--use-list=$directory/list", '-d', 'shop', "$directory/plain"),
	'', 'one option restores the dump without pg_quorum');
is($plain->safe_psql('shop', $CONTENTS), '2|1', 'and has the data');
$plain->stop;

# ---- another cluster ----

# With the default number of worker slots, idle workers have to make room.
$cluster = Instance->new(nodes => [ 'm1', 'm2' ], conf => "$CONF\nmax_worker_processes = 8");
$leader = $cluster->wait_for_leader;
$leader->sql('SELECT quorum.replicate_instance()', timeout => 180);
my $superuser = $leader->sql('SELECT current_user');
my $own_tags = $leader->sql($TAGS);

# Every server has the first role, and the test has given this one the other two.
my $errors = errors_of($leader, undef, 'psql', '-X', '-f', "$directory/all.sql", 'postgres');
$errors =~ s/^.*role "($superuser|quorum_link|quorum_operator)" already exists\n//mg;
is($errors, '', 'the output of pg_dumpall restores into an empty instance');
$cluster->all_show_in('shop', $CONTENTS, '2|1', 'on all nodes');
is(join("\n", grep { !/^shop/ } split(/\n/, $leader->sql($TAGS))), $own_tags, 'the tags of the dump are ignored');

is(errors_of($leader, 'app', 'pg_restore', '--clean', '--single-transaction', '-d', 'shop', "$directory/shop"), '',
	'the owner restores over the database');
foreach my $template ('template0', 'template1')
{
	is(errors_of($leader, 'app', 'createdb', '-T', $template, "from_$template"), '', "createdb -T $template");
	is(errors_of($leader, 'app', 'pg_restore', '-d', "from_$template", "$directory/shop"), '', 'the owner restores into it');
	$cluster->all_show_in("from_$template", $CONTENTS, '2|1', 'on all nodes');
}
is(errors_of($leader, 'app', 'pg_restore', '--clean', '--create', '-d', 'postgres', "$directory/shop"), '', 'pg_restore --clean --create');
is(errors_of($leader, 'app', 'dropdb', 'shop'), '', 'dropdb');
is(errors_of($leader, 'app', 'psql', '-X', '-f', "$directory/shop.sql", 'postgres'), '', 'the script of pg_dump --create');
$cluster->all_show_in('shop', "SELECT *, current_setting('work_mem') FROM ($CONTENTS) AS c", '2|1|6MB', 'on all nodes');
$cluster->assert_same_databases;

done_testing();
