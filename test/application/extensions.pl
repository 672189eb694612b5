# Each extension that is installed on this machine is created with CASCADE, compared and dropped.
# Then a new node joins a cluster that has all of them.  EXTENSIONS="cube postgis" selects some;
# PRELOAD="pg_cron,powa" names libraries that they need in shared_preload_libraries.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use QuorumCluster;
use SameDatabase;
use SameExtensions;
use Test::More;

my $conf = $ENV{PRELOAD} ? "shared_preload_libraries = 'pg_quorum,$ENV{PRELOAD}'\n" : '';
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => $conf);
my $origin = $cluster->wait_for_leader;
$origin->sql('CREATE DATABASE plain');
$origin->sql('SELECT quorum.replicate_database()', timeout => 120);

my $optional = q{NOT IN ('plpgsql', 'pg_quorum')};
my @names = split ' ', $ENV{EXTENSIONS} || $origin->sql("SELECT name FROM pg_available_extensions WHERE name $optional ORDER BY 1");

sub assert_same
{
	my ($name) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	SameExtensions::assert_same($cluster, $name);
	return SameDatabase::assert_same_database($name, $cluster->nodes);
}

sub create
{
	return $origin->query(qq{CREATE EXTENSION IF NOT EXISTS "$_[0]" CASCADE}, timeout => 300);
}

my @created;
foreach my $name (@names)
{
	my $result = create($name);
  SKIP:
	{
		# Some need a library to be preloaded, for example.
		skip("$name fails without replication, too: " . ($result->{stderr} =~ /(ERROR.*)/)[0], 1)
		  if !$result->{ok} && $origin->psql('plain', qq{BEGIN; CREATE EXTENSION "$name" CASCADE; ROLLBACK}) != 0;
		ok($result->{ok}, "$name is created") or diag($result->{stderr});
	}
	next unless $result->{ok};
	push @created, $name;
	assert_same("$name is the same on all nodes");
	my $all = $origin->sql("SELECT string_agg(quote_ident(extname), ', ') FROM pg_extension WHERE extname $optional");
	$origin->sql("DROP EXTENSION $all CASCADE", timeout => 300);
	$origin->sql('ALTER DATABASE postgres RESET ALL');
}
assert_same('all are dropped');

# Some cannot be installed together, because they use the same names.
my @together = grep { my $result = create($_); $result->{ok} || !unlike($result->{stderr}, qr/cannot apply/, "$_ collides") } @created;
note("together: @together");
assert_same('all together');
$cluster->join_node($cluster->add_instance('n4', conf => $conf), $origin);
assert_same('a new node has them all');

done_testing();
