# Redmine, made for one server, makes its tables in a replicated database in the state of an older version, and upgrades them to today's while a server of it per node goes on.
# All of them have one connection string, which names the three nodes.  No statement is refused, and schemas and rows are the same on all nodes.
# test/run/check-migrations installs what it needs.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use ReplicatedDatabase;
use Test::More;

my $version_4_2 = 20200826153402;    # its last migration
my $key = 'of0a0test';

my $database = ReplicatedDatabase->new;
my ($leader) = $database->nodes;

my $redmine = "$FindBin::Bin/../../build/migrations/redmine";
my %settings = map { split(/=/, $_, 2) } split(/ /, $leader->sql('SELECT quorum.connection_string()'));
%settings = (%settings, adapter => 'postgresql', database => delete $settings{dbname}, username => 'app');
$settings{prepared_statements} = 'false';    # as with one server: a transaction that meets one from before a migration fails
append_to_file("$redmine/instances/default/config/database.yml", "production:\n" . join('', map { "  $_: '$settings{$_}'\n" } sort keys %settings));
append_to_file("$redmine/instances/default/config/secret_key.txt", 'of a test' x 8);

my @in_its_folder = ('env', "--chdir=$redmine", 'SCHEMA=/dev/null');
my @rake = (@in_its_folder, 'bin/rake');

command_ok([ @rake, 'db:migrate', "VERSION=$version_4_2" ], 'Redmine makes the tables of version 4.2');
command_like([ @rake, 'redmine:load_default_data', 'REDMINE_LANG=en' ], qr/data loaded/, 'and its first rows');
$leader->sql(<<"SQL");
INSERT INTO settings (name, value) VALUES ('rest_api_enabled', '1');
INSERT INTO tokens (user_id, action, value, created_on) SELECT id, 'api', '$key', now() FROM users WHERE login = 'admin';
INSERT INTO projects (name, identifier, status, lft, rgt) VALUES ('A shop', 'shop', 1, 1, 2);
INSERT INTO projects_trackers SELECT p.id, t.id FROM projects AS p, trackers AS t;
INSERT INTO enabled_modules (project_id, name) SELECT id, 'issue_tracking' FROM projects;
SQL
$database->assert_same('from nothing');
my $last_migration = 'SELECT max(version::bigint) FROM schema_migrations';
is($leader->sql($last_migration), $version_4_2, 'these are the tables of version 4.2');

# ---- to today's version, while its servers go on ---------------------------------------------------------------------

sub server_command
{
	my ($port) = @_;
	return (@in_its_folder, 'bin/rails', 'server', '-u', 'webrick', '-b', '127.0.0.1', '-p', $port, '-P', "tmp/pids/$port.pid");
}

my @urls = map { $database->serve('redmine', \&server_command) } $database->nodes;
$database->start_readers(map { "${_}issues.json?limit=5" } @urls);
my ($input, $filed) = ('', '');
my $reporters = IPC::Run::start([ '/usr/bin/python3', "$FindBin::Bin/issues.py", $key, 'shop', @urls ], '<', \$input, '>&', \$filed);

sub wait_for_issues
{
	my ($count) = @_;
	$count += $leader->sql('SELECT count(*) FROM issues');
	QuorumCluster::wait_until('issues', sub { $reporters->pump_nb; return $filed ne '' || $leader->sql('SELECT count(*) FROM issues') >= $count }, 120);
	return;
}

wait_for_issues(10);
command_ok([ @rake, 'db:migrate' ], "Redmine upgrades its tables to today's version while its servers go on");
wait_for_issues(10);
$reporters->finish;
$database->assert_pages_were_read('Redmine');
$database->stop_servers;

unlike($filed, qr/^failed/m, 'each issue was taken') or diag($filed, substr(slurp_file("$redmine/instances/default/log/production.log"), -3000));
my $count = 0;
$count += $_ foreach $filed =~ /^filed ([1-9]\d*) /mg;
is($leader->sql('SELECT count(*), count(DISTINCT subject), count(DISTINCT id) FROM issues'), "$count|$count|$count", 'and is there once');
cmp_ok($leader->sql($last_migration), '>', $version_4_2, "these are the tables of today's version");
my @refused = grep { / ERROR:  / && !/ LOG:  / } map { split(/\n/, slurp_file($_->logfile)) } $database->nodes;
is(join("\n", @refused), '', 'no statement was refused');
$database->assert_same('one version further');
$database->cleanup;
done_testing();
