# Tier: check; also pg17; starts early
# Both ways to set up a cluster work as written, each on three new machines with the addresses that
# the manual names: quorumctl in README.md, and SQL in docs/TUTORIAL.md.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my ($readme, $tutorial, $moving) =
  map { Manual->new($_, 'readme') } 'README.md', 'docs/TUTORIAL.md', 'docs/MOVING.md';

# PostgreSQL's defaults, which the test framework changes, and patience for a busy machine.
my $defaults = "wal_level = replica\nmax_wal_senders = 10\nquorum.election_timeout = 10s\n";

sub new_machines
{
	my ($postgresql_conf, $pg_hba_conf, @names) = @_;
	my $cluster = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
	Manual::machine($cluster, $_, $defaults . $postgresql_conf, $pg_hba_conf) foreach @names;
	return $cluster;
}

sub set_up_first
{
	my ($node) = @_;
	Shell::as_account_of($node, sub { Manual::set_up($node) });
	$node->sql('CREATE ROLE shop LOGIN; CREATE TABLE account (id int PRIMARY KEY, balance numeric); INSERT INTO account VALUES (1, 100)');
	return;
}

sub assert_three_voters
{
	my ($cluster) = @_;
	my $leader = $cluster->wait_for_leader;
	$leader->sql('ALTER TABLE account ADD COLUMN owner text; GRANT ALL ON account TO shop; UPDATE account SET balance = balance - 10');
	$leader->sql('CREATE TABLE page AS SELECT 1 AS id', dbname => 'postgres');
	$cluster->wait_applied;
	is($_->sql('SELECT id FROM page', dbname => 'postgres'), 1, $_->name . ' replicates other databases too')
	  foreach $cluster->followers;
	unlike(slurp_file($_->logfile), qr/copying the replicated tables/, $_->name . ' has joined from the log alone') foreach $cluster->followers;
	is($_->sql(q{SELECT voters, writes, balance, owner, has_table_privilege('shop', 'account', 'INSERT') FROM account, quorum.status}),
		'3|leader|90||t', $_->name . ' is one of three voters, with the rows and a later migration') foreach $cluster->nodes;
	my %identifiers = map { $_->sql('SELECT system_identifier FROM pg_control_system()') => 1 } $cluster->nodes;
	is(scalar keys %identifiers, 3, 'each has its own system identifier');
	return;
}

# ---- quorumctl, on servers as a distribution leaves them

my $cluster = new_machines('', '', 'n1', 'n2', 'n3');
my ($first, @others) = $cluster->nodes;
set_up_first($first);
Manual::install($_) foreach @others;
Shell::run($first, $moving->block(qr/quorumctl check/), status => 4);
my %command_on = Shell::by_machine($readme->block(qr/quorumctl init/));
Shell::run($_, $command_on{ $_->{peer_address} }) foreach $cluster->nodes;
assert_three_voters($cluster);
foreach my $database ('app', 'postgres')
{
	is(join('', map { $_->sql('SELECT pg_is_in_recovery()', dbname => $database) } $cluster->wait_for_leader, $cluster->followers),
		'ftt', "the followers of a new cluster seem to be in recovery, in database $database");
}
like($first->sql($readme->block(qr/connection_string/)),
	qr/host=10\.0\.0\.1,10\.0\.0\.2,10\.0\.0\.3 .*target_session_attrs=read-write/, 'a driver finds the primary');
$cluster->cleanup;

# ---- SQL

$cluster = new_machines(split(/^# pg_hba\.conf.*\n/m, $tutorial->block(qr/^# postgresql\.conf/)), 'sql1', 'sql2', 'sql3');
($first, @others) = $cluster->nodes;
foreach my $passfile (map { $_->basedir . '/.pgpass' } $cluster->nodes)
{
	append_to_file($passfile, "10.0.0.$_:5432:*:quorum_link:...\n") foreach 1 .. 3;
	chmod(0600, $passfile);
}
set_up_first($first);
$first->sql($tutorial->block(qr/create_cluster/), timeout => 120);
foreach my $number (2, 3)
{
	my $node = $others[ $number - 2 ];
	Shell::run($node, $tutorial->block(qr/^pg_basebackup/) =~ s{/srv/pgdata}{$node->data_dir}ger);
	$node->append_conf('postgresql.conf', "unix_socket_directories = '" . $node->host . "'");
	Shell::as_account_of($node, sub { $node->start });
	$node->sql($tutorial->block(qr/join_cluster/) =~ s/'n2', 'host=10\.0\.0\.2/'n$number', 'host=10.0.0.$number/r, timeout => 120);
}
is($first->status('voters'), 1, 'learners do not vote');
my $promotion;
QuorumCluster::wait_until('the learners to be ready to vote', sub {
	$promotion = $first->query($tutorial->block(qr/promote_nodes/), timeout => 120);
	return $promotion->{sqlstate} ne '55000';
}, 120, sub { $promotion->{stderr} });

# The nodes needed other names for their directories; the harness finds the leader by its member name.
$_->{_name} =~ s/sql/n/ foreach $cluster->nodes;
assert_three_voters($cluster);

$_->assert_all_used foreach $readme, $tutorial, $moving;
done_testing();
