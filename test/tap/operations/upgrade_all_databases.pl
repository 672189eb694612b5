# Tier: upgrade
# A cluster that release 1.2's quorumctl has made on a server with a second database is upgraded node by
# node while both databases are written.  It then replicates all databases, and fails over with both.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Lifecycle;
use Machine;
use OlderBuild;
use PostgreSQL::Test::Utils;
use RollingUpgrade qw(wait_for start switch_to);
use Test::More;

my $released = OlderBuild->released('1.2');
my @nodes = my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
my @init = ('init', $n1->as_node, '-d', 'app', '--peers', $n2->address . ',' . $n3->address, '--tls', $Machine::tls);
my $VERSIONS = q{SELECT log_format, extversion FROM quorum.status, pg_extension WHERE extname = 'pg_quorum'};

# ---- release 1.2

append_to_file($Machine::password_file, "secret\n");
{
	local $ENV{PATH} = $released->installation . ":$ENV{PATH}";
	local $Machine::tool = $released->quorumctl;
	Lifecycle::prepare($n1);
	$n1->sql(q{CREATE TABLE item (id serial PRIMARY KEY, picture oid); INSERT INTO item (picture) VALUES (lo_from_bytea(0, 'old'))}, 'shop');
	append_to_file("$n1->{data}/pg_hba.conf", "host all shop 127.0.0.1/32 scram-sha-256\n");
	$n1->ctl_is([ @init, '--restart' ], 0, qr/./, "release 1.2's quorumctl creates a cluster");
	$_->ctl_is([ $_->join_through($n1), '--bindir', $released->installation ], 0, qr/clone/, 'and clones ' . $_->name)
	  foreach $n2, $n3;
}
is(join(' ', map { $_->sql($VERSIONS) } @nodes), '4|1.2 4|1.2 4|1.2', 'all nodes run release 1.2');

# Only n1 has the current rows of the second database.
my $app = Lifecycle::write_to('app', @nodes);
my $local_shop = Lifecycle::write_to('shop', $n1);

# ---- the rolling upgrade

foreach my $node ($n3, $n2, $n1)
{
	Lifecycle::stop($node);
	$app->wait_for_more;
	start($node);
	$node->sql('BEGIN READ WRITE; ALTER EXTENSION pg_quorum UPDATE; COMMIT');
	$_->wait_for_more foreach $app, $local_shop;
	next if $node != $n3;
	switch_to($n3);
	like($n3->run($n3->psql('SELECT quorum.replicate_instance()'))->{err}, qr/release that cannot replicate the whole instance/,
		'the switch is refused while a member runs release 1.2');
}
wait_for($_, $VERSIONS, '8|1.6') foreach @nodes;
Lifecycle::wait_for_health($n1, 3);

# ---- the switch, on the node that has the data

switch_to($n1);
is_deeply($n1->ctl_is([ @init, '--all-databases', '--json' ], 0, qr/is not empty/, 'init --all-databases')->{local_databases},
	['shop'], 'leaves the second database local');
is($_->sql('SELECT count(*) FROM item', 'shop'), 1, $_->name . ' keeps the copy of its clone') foreach $n2, $n3;
is($n1->sql('SELECT bool_and(replicated) FROM quorum.replicate_instance(overwrite => true)'), 't', 'until it is discarded');
$_->wait_for_more foreach $app, $local_shop;
$local_shop->stop;
Lifecycle::assert_nothing_lost($_, 'after the switch', @nodes) foreach $app, $local_shop;

# ---- a failover

my $shop = Lifecycle::write_to('shop', @nodes);
switch_to($n1);
$n1->kill9;
Lifecycle::assert_nothing_lost($_, 'after the failover', $n2, $n3) foreach $app, $shop, $local_shop;
my ($leader) = grep { $_->sql('SELECT quorum.is_writer()') eq 't' } $n2, $n3;
$leader->sql(q{INSERT INTO item (picture) VALUES (lo_from_bytea(0, 'new'))}, 'shop');
start($n1);
Lifecycle::wait_for_health($n1, 3);
$_->stop foreach $app, $shop;
Lifecycle::assert_nothing_lost($_, 'after its restart', $n1) foreach $app, $shop;

is($_->sql(q{SELECT string_agg(encode(lo_get(picture), 'escape'), ' ' ORDER BY id) FROM item}, 'shop'), 'old new',
	$_->name . ' has the large objects from before and after') foreach @nodes;
foreach my $database ('app', 'shop')
{
	is($leader->sql(q{SELECT count(*) FILTER (WHERE matches) FROM quorum.verify('ledger')}, $database), 3, "$database has equal rows");
	is($leader->sql(q{SELECT * FROM quorum.verify_schema() WHERE outcome <> 'equal'}, $database), '', 'and equal definitions');
}
is($_->sql(q{SELECT * FROM quorum.databases WHERE state <> 'replicated' AND database <> 'template0'}), '',
	$_->name . ' has no local database') foreach @nodes;
wait_for($leader, 'SELECT count(*) FROM quorum.problems', 0);
done_testing();
