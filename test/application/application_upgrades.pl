# Miniflux, and Django with its admin and allauth, share their users between three servers.  Their own commands
# upgrade them from an old schema, as docs/MARKED-TABLES.md says; in the second round n3 is down meanwhile.
# test/run/check-marked-migrations installs the applications.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use HTTP::Tiny;
use IPC::Run;
use JSON::PP;
use Manual;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $page = Manual->new('docs/MARKED-TABLES.md', 'application_upgrades');
my ($suspend, $migrate, $resume) = grep { /^[^#]/ } split(/\n/, $page->block(qr/suspend_tables/));
my $upgrade = "$migrate\n" . ($migrate =~ s/python3.*/miniflux -migrate/r);
my $tools = "$ENV{TESTDIR}/build/marked_migrations";
my %daemons;    # by the name of the server

END { local $? = $?; $_->{process}->kill_kill foreach values %daemons; }

# Miniflux cannot be told to stop at a version, so this makes the migration after it fail.
my $STOP_MINIFLUX = <<'SQL';
CREATE FUNCTION stop() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
	IF to_regclass('schema_version') IS NOT NULL THEN
		ASSERT (SELECT count(*) = 0 FROM schema_version WHERE version::int >= 30), 'old enough';
	END IF;
END $$;
CREATE EVENT TRIGGER stop ON ddl_command_start EXECUTE FUNCTION stop();
SQL

# {n} is the server's name.
my $OLD_USERS = <<'SQL';
INSERT INTO users (username) VALUES ('{n}');
INSERT INTO api_keys (user_id, token, description) VALUES (lastval(), 'key of {n}', '');
INSERT INTO auth_user (username, email, password, first_name, last_name, is_superuser, is_staff, is_active, date_joined, last_login)
	VALUES ('{n}', 'Admin@{n}.example.org', '', '', '', true, true, true, now(), now());
INSERT INTO account_emailaddress (user_id, email, verified, "primary") VALUES (lastval(), 'Admin@{n}.example.org', true, true);
SQL

my $LOCAL_ROWS = <<'SQL';
INSERT INTO integrations (user_id) SELECT id FROM users;
INSERT INTO categories (user_id, title) SELECT id, 'read on {n}' FROM users;
INSERT INTO feeds (user_id, category_id, title, feed_url, site_url) SELECT user_id, id, 'news', 'feed', 'site' FROM categories;
INSERT INTO entries (user_id, feed_id, hash, published_at, changed_at, title, url)
	SELECT user_id, id, '', now(), now(), 'story', '' FROM feeds;
INSERT INTO django_admin_log (action_time, object_repr, action_flag, change_message, user_id) SELECT now(), '{n}', 1, '', id FROM auth_user;
SQL

sub environment
{
	my ($node) = @_;
	return (PATH => "$tools/bin:$ENV{PATH}:/usr/bin", PYTHONPATH => $tools, PYTHONDONTWRITEBYTECODE => 1, LC_ALL => 'C.UTF-8',
		PGHOST => $node->host, PGPORT => $node->port, PGDATABASE => 'postgres', PGUSER => 'app',
		DATABASE_URL => 'sslmode=disable');
}

# One test: the commands succeed in the Django project's directory, as the role app.
sub run_on
{
	my ($node, $commands) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	local %ENV = environment($node);
	$commands =~ s{\bpython3}{/usr/bin/python3}g;
	my $has_succeeded = IPC::Run::run([ 'bash', '-eo', 'pipefail', '-c', "cd $FindBin::Bin/accounts\n$commands" ],
		'<', '/dev/null', '>&', \my $output, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	print "$commands\n$output";
	ok($has_succeeded, $node->name . ': ' . ($commands =~ s/\n.*//sr)) or die $output;
	return $output;
}

sub install_old_versions
{
	my ($cluster) = @_;
	foreach my $node ($cluster->nodes)
	{
		$node->sql("CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app; $STOP_MINIFLUX
			GRANT EXECUTE ON FUNCTION quorum.replicate_tables, quorum.suspend_tables, quorum.resume_tables TO app");
		like(run_on($node, '! miniflux -migrate'), qr/old enough/, 'Miniflux has an old schema');
		$node->sql('DROP EVENT TRIGGER stop; DROP FUNCTION stop');
		run_on($node, join("\n", map { "python3 manage.py migrate $_" } 'admin 0001', 'account 0002'));
	}
	run_on(($cluster->nodes)[0], q{psql -c "SELECT quorum.replicate_tables(
		'{users, api_keys, auth_user, auth_group, auth_user_groups, account_emailaddress}')"});
	$cluster->wait_applied;
	foreach my $rows ($OLD_USERS, $LOCAL_ROWS)
	{
		$_->sql($rows =~ s/\{n\}/$_->name =~ s{.*_}{}r/ger) foreach $cluster->nodes;
	}
	return;
}

# Without its scheduler it fetches no feed.
sub start_miniflux
{
	my ($node) = @_;
	my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	local %ENV = (environment($node), LISTEN_ADDR => $address, DISABLE_SCHEDULER_SERVICE => 1);
	$daemons{ $node->name } = { address => $address, process => IPC::Run::start(["$tools/bin/miniflux"], '<', '/dev/null') };
	return QuorumCluster::wait_until('Miniflux to start', sub { call_miniflux($node, 'GET', 'healthcheck')->{success} });
}

# As the user n1, whose key is from before the upgrade.
sub call_miniflux
{
	my ($node, $method, $path) = @_;
	return HTTP::Tiny->new(no_proxy => ['127.0.0.1'])->request($method, "http://$daemons{$node->name}{address}/$path",
		{ headers => { 'X-Auth-Token' => 'key of n1' } });
}

sub miniflux_users
{
	my ($node) = @_;
	return join(' ', sort map { $_->{username} } @{ decode_json(call_miniflux($node, 'GET', 'v1/users')->{content}) });
}

sub delete_user
{
	my ($cluster) = @_;
	my ($n1) = $cluster->nodes;
	my $id = $n1->sql(q{SELECT id FROM users WHERE username = 'n2'});
	is(call_miniflux($n1, 'DELETE', "v1/users/$id")->{status}, 204, 'Miniflux deletes a user');
	foreach my $node ($cluster->nodes)
	{
		QuorumCluster::wait_until("the user's local rows to go",
			sub { $node->sql("SELECT count(*) FROM (SELECT user_id FROM entries UNION SELECT user_id FROM integrations
				UNION SELECT user_id FROM categories) AS owners") == 2 });
		is(miniflux_users($node), 'n1 n3', 'the other users stay');
		$node->sql('CREATE DATABASE restored OWNER app');
		run_on($node, 'pg_dump -Fc --schema public | pg_restore --exit-on-error --clean --if-exists -U '
			. $node->sql('SELECT current_user') . ' -d restored');
	}
	return;
}

foreach my $round ('up', 'down')
{
	my $cluster = QuorumCluster->new(nodes => [ map { "${round}_n$_" } 1 .. 3 ], setup => 'tables',
		conf => "quorum.election_timeout = 3s\n");
	my ($n1, $n2, $n3) = $cluster->nodes;
	$cluster->wait_for_newest_log_format;
	install_old_versions($cluster);
	$n1->sql(q{UPDATE users SET is_admin = true WHERE username = 'n1'});

	if ($round eq 'down')
	{
		$n3->kill9(all => 1);
		$cluster->wait_for_leader(not => $n3);
	}
	run_on($n1, $suspend);
	run_on($n2, $upgrade);
	like(run_on($n2, "! $resume"), qr/node "${round}_n1" is not upgraded yet/, 'an early resumption names the server');
	run_on($_, $upgrade) foreach $n1, $round eq 'up' ? $n3 : ();
	run_on($n2, $resume);
	if ($round eq 'down')
	{
		$n3->start;
		QuorumCluster::wait_until('n3 to ask for its upgrade',
			sub { $n3->sql(q{SELECT node_name FROM quorum.problems WHERE problem = 'not_upgraded'}) eq $n3->name });
		run_on($n3, $_) foreach $upgrade, $resume;
	}
	$cluster->wait_applied;

	run_on($_, "python3 manage.py migrate --check\npython3 manage.py shell -c 'import visit'") foreach $cluster->nodes;
	$cluster->all_show(q{SELECT count(*), count(*) FILTER (WHERE email = lower(email)) FROM account_emailaddress},
		'6|6', "$round: all servers have allauth's converted addresses and the new ones");
	$cluster->all_show('SELECT count(*), count(DISTINCT object_repr) FROM django_admin_log', '3|1', 'and their own logs');
	start_miniflux($_) foreach $cluster->nodes;
	is(miniflux_users($_), 'n1 n2 n3', 'Miniflux has all users on ' . $_->name) foreach $cluster->nodes;
	delete_user($cluster);
	delete($daemons{$_})->{process}->kill_kill foreach keys %daemons;
	$cluster->cleanup;
}

$page->assert_all_used;
done_testing();
