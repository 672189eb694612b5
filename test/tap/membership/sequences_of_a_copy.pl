# The leader goes on drawing from its reserve after a base backup, and logs nothing for that.  The copy has
# never applied the reserve, and must not repeat those values when it takes over.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, writes => 'leader', database => 1, conf => 'quorum.election_timeout = 10s');
my $leader = $cluster->wait_for_leader;
$leader->sql('SELECT * FROM quorum.replicate_instance()', timeout => 120);
$leader->sql('CREATE DATABASE other', timeout => 120);

my @databases = qw(postgres other);
my $draw = q{SELECT nextval('up'), nextval('down'), nextval('tiny')};
foreach my $database (@databases)
{
	$leader->sql('CREATE SEQUENCE up; CREATE SEQUENCE down INCREMENT -5; CREATE SEQUENCE tiny MAXVALUE 9;
		CREATE SEQUENCE unused', dbname => $database);
	$leader->sql($draw, dbname => $database);
}

$leader->sql(q{CREATE SEQUENCE narrowed; CREATE SEQUENCE lowered; SELECT nextval('narrowed'), setval('lowered', 50)});

$leader->sql(q{SELECT quorum.hold_log('n2')});
my $copy = copy_of($cluster, $leader, 'n2');
is($leader->sql($draw, dbname => $_), '2|-6|2', "the leader draws in $_ after the backup") foreach @databases;

# The copy applies these after it has skipped the reserve, which takes it past the new maximum.
$leader->sql('ALTER SEQUENCE narrowed MAXVALUE 500');
$leader->sql(q{SELECT setval('lowered', 7)});
$copy->start;
my $join = try_join($copy, $leader);
ok($join->{ok} && !compared_rows($copy), 'the copy joins from the log') or diag($join->{stderr});

$leader->sql(q{SELECT quorum.transfer_leadership('n2')}, timeout => 60);
QuorumCluster::wait_until('the copy to take writes', sub { $copy->sql('SELECT quorum.is_writer()') eq 't' });
foreach my $database (@databases)
{
	is($copy->sql(q{SELECT up BETWEEN 3 AND 1100, down BETWEEN -5500 AND -11 FROM nextval('up') AS up, nextval('down') AS down},
			dbname => $database), 't|t', "no value is repeated in $database");
	is($copy->sql(q{SELECT nextval('tiny'), nextval('unused')}, dbname => $database), '3|1',
		'and sequences without a reserve skip none');
}
is($copy->sql(q{SELECT nextval('narrowed'), nextval('lowered')}), '2|8', 'a later ALTER SEQUENCE or setval() counts');

done_testing();
