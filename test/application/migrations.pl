# Applications that make and change their own schemas run as on one server where the database is replicated: Django with all that it brings along, from nothing and to a next
# version of the models, while a server of the application per node reads; Unleash, a server of feature flags, likewise; then pg-boss, a queue, in two versions.  No statement is
# refused, and schemas and rows are the same on all nodes.  test/run/check-migrations installs what it needs.
use strict;
use warnings;
use FindBin;
use lib $FindBin::Bin, "$FindBin::Bin/../lib";
use File::Copy;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use ReplicatedDatabase;
use Test::More;

my $database = ReplicatedDatabase->new;
my @nodes = $database->nodes;
my $leader = $nodes[0];

# ---- Django: from nothing --------------------------------------------------------------------------------------------

my $site = "$PostgreSQL::Test::Utils::tmp_check/site";
system_or_bail('cp', '-r', $FindBin::Bin, $site);
$ENV{DJANGO_SETTINGS_MODULE} = 'shop.settings';
$ENV{PYTHONDONTWRITEBYTECODE} = 1;
$ENV{DATABASE} = $leader->sql('SELECT quorum.connection_string()') . ' user=app';
my @manage = ('/usr/bin/python3', "$site/manage.py");

# The answer is to questions whether a field was renamed.
sub make_migrations
{
	my ($name) = @_;
	my ($answers, $output) = ("y\n" x 9, '');
	ok(IPC::Run::run([ @manage, 'makemigrations', 'shop', '--name', $name ], '<', \$answers, '>&', \$output), "makemigrations: $name") or diag($output);
	return;
}

copy("$site/shop/versions/models_1.py", "$site/shop/models.py") or die $!;
make_migrations('first');
command_ok([ @manage, 'migrate', '--verbosity', 0 ], 'Django and its applications make their tables');
$leader->sql(<<'SQL');
INSERT INTO shop_customer (name, fax, note, points) SELECT 'c' || i, '', 'n' || i, i FROM generate_series(1, 100) AS i;
INSERT INTO shop_order (customer_id, number, price, placed_at) SELECT id, i, i * 1.1, now() FROM shop_customer, generate_series(1, 20) AS i;
SQL
$database->assert_same('from nothing');

# ---- and one version further, while each node has readers ------------------------------------------------------------

my @urls;
foreach my $node (@nodes)
{
	local $ENV{DATABASE} = $node->connstr('postgres') . ' user=app';
	push @urls, $database->serve('django', sub { my ($port) = @_; return (@manage, 'runserver', '--noreload', "127.0.0.1:$port") });
}
$database->start_readers(@urls);

copy("$site/shop/versions/models_2.py", "$site/shop/models.py") or die $!;
make_migrations('next');
copy("$site/shop/versions/$_.py", "$site/shop/migrations/$_.py") or die $! foreach '0003_data', '0004_concurrently';
command_ok([ @manage, 'migrate', '--verbosity', 0 ], 'to the next version, with rows that a migration changes');
$database->assert_pages_were_read('Django');
$database->stop_servers;
$database->assert_same('one version further');
is($leader->sql(q{SELECT count(*), count(*) FILTER (WHERE level = 'old'), sum(cardinality(tags)) FROM shop_customer WHERE remark LIKE 'n%' AND token IS NOT NULL}), '100|50|40', 'rows were kept and changed');

# ---- Unleash: from nothing to the newest version, and from an older one, whose servers go on meanwhile ---------------

my $packages = "$FindBin::Bin/../../build/migrations";
copy("$FindBin::Bin/$_.mjs", "$packages/$_.mjs") or die $! foreach 'flags', 'queue';

sub flags
{
	my ($version, $task, $schema, $node, @port) = @_;
	return ('node', '--no-deprecation', "$packages/flags.mjs", "unleash-$version", $task, $schema, $node->host, $node->port, 'app', @port);
}

$leader->sql('CREATE SCHEMA flags AUTHORIZATION app; CREATE SCHEMA older_flags AUTHORIZATION app');
command_like([ flags('newest', 'upgrade', 'flags', $leader) ], qr/^done/m, 'Unleash makes its tables');
command_like([ flags('older', 'upgrade', 'older_flags', $leader) ], qr/^done/m, 'so does an older version');
$database->assert_same('Unleash from nothing');

@urls = ();
foreach my $node (@nodes)
{
	push @urls, $database->serve('unleash', sub { return flags('older', $node == $leader ? 'serve' : 'read', 'older_flags', $node, @_) });
}
$database->start_readers(map { "${_}api/client/features" } @urls);
my ($client_input, $made) = ('', '');
my $client = IPC::Run::start([ 'node', "$packages/flags.mjs", '-', 'use', $urls[0] ], '<', \$client_input, '>&', \$made);
QuorumCluster::wait_until('flags', sub { $leader->sql('SELECT count(*) FROM older_flags.features') >= 3 });
command_like([ flags('newest', 'upgrade', 'older_flags', $leader) ], qr/^done/m, 'Unleash upgrades its tables while its older servers go on');
$client->finish;
$database->assert_pages_were_read('Unleash');
$database->stop_servers;
like($made, qr/\Amade [1-9]\d*\n\z/, 'flags were made and used meanwhile');
$database->assert_same('Unleash upgraded');
is($leader->sql('SELECT count(*) FROM older_flags.features'), ($made =~ /(\d+)/)[0], 'each flag is there');

# ---- pg-boss ---------------------------------------------------------------------------------------------------------

my $app = $leader->connstr('postgres');
my ($port, $host) = ($leader->port, $leader->host);
foreach my $version ('pg-boss-first', 'pg-boss-newest')
{
	command_like([ 'node', "$packages/queue.mjs", $version, "postgres://app\@/postgres?host=$host&port=$port" ], qr/^done [1-9]/m, "$version makes or upgrades its schema, and works");
	$database->assert_same($version);
}
$database->cleanup;
done_testing();
