# What the README says under "Set up a cluster" works as written, on three new servers with the addresses that it names.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my $readme = Manual->new('README.md', '045_readme');
my ($postgresql_conf, $pg_hba_conf) = split(/^# pg_hba\.conf.*\n/m, $readme->block(qr/^# postgresql\.conf/));
my ($sql, $one_writer, $one_table) = map { $readme->block($_) } qr/create_cluster/, qr/set_writes/, qr/replicate\('account'\)/;

# ---- three servers as a distribution leaves them, each a machine of its own: port 5432, and a database "app" ----------
my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
$ENV{PGPASSFILE} = PostgreSQL::Test::Utils::tempdir . '/pgpass';
PostgreSQL::Test::Utils::append_to_file($ENV{PGPASSFILE}, "*:*:*:quorum_link:...\n");
chmod(0600, $ENV{PGPASSFILE});
Manual::set_up(Manual::machine($cluster, $_, $postgresql_conf, $pg_hba_conf)) foreach 'n1', 'n2', 'n3';
my ($first, @others) = $cluster->nodes;
$first->sql('CREATE TABLE account (id int PRIMARY KEY, balance numeric); INSERT INTO account VALUES (1, 100)');

# ---- the statements, each where its heading says; who reads them puts the name and address of the third server in place of the second's
my %nodes_of = (
	'on each;' => [ $cluster->nodes ],
	'on the first' => [$first],
	'on each other one' => \@others,
	'on the node that has the table' => [$first],
	'on the leader' => [$first]);
my $performed = 0;

sub perform
{
	my ($step) = @_;
	my ($heading) = grep { $step =~ /^-- \Q$_\E/ } keys %nodes_of or BAIL_OUT("where is this to be run: $step");
	foreach my $node (@{ $nodes_of{$heading} })
	{
		(my $statements = $step) =~ s/'n2'(.*?)10\.0\.0\.2/"'" . $node->name . "'$1$node->{peer_address}"/se;
		my $result = $node->query($statements, timeout => 120);
		ok($result->{ok}, $node->name . ": $heading") or diag($result->{stderr});
		$performed++;
	}
	return;
}

perform($_) foreach split(/\n\n/, $sql);
is($performed, 6, 'all steps were run');

# ---- any node writes
perform($one_table);
foreach my $other (@others)
{
	QuorumCluster::wait_until('the table to arrive at ' . $other->name, sub { $other->sql(q{SELECT to_regclass('account') IS NOT NULL}) eq 't' });
}

$others[0]->sql('UPDATE account SET balance = balance - 10 WHERE id = 1');
is($_->sql('SELECT balance FROM account'), 90, $_->name . ' has what another one wrote') foreach $cluster->nodes;

# ---- or one of them, and the whole database is replicated
$first->sql(q{SELECT quorum.unreplicate('account')});
$cluster->wait_applied;
$_->sql('DROP TABLE account') foreach @others;
$first->sql('CREATE ROLE shop LOGIN');
perform($one_writer);
$first->sql('ALTER TABLE account ADD COLUMN owner text; GRANT ALL ON account TO shop');
$cluster->wait_applied;
is($_->sql(q{SELECT has_table_privilege('shop', 'account', 'INSERT'), count(owner) FROM account}), 't|0', $_->name . ' has the role, its rights and the new column') foreach $cluster->nodes;
like($first->sql('SELECT quorum.connection_string()'), qr/host=10\.0\.0\.1,10\.0\.0\.2,10\.0\.0\.3 .*target_session_attrs=read-write/, 'a driver finds the writer');
$readme->assert_all_used;
done_testing();
