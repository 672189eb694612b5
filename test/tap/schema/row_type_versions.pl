# Tier: extra
# PostgreSQL 15.20 stamps a composite value with the version of its type, which is a WAL position.  So
# equal values differ in their bytes: between nodes, and before and after a change of the type.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, writes => 'leader');
my $leader = $cluster->wait_for_leader;
my @tables = qw(keyed keyless);

$leader->sql(<<'SQL');
CREATE TABLE pair (a int, b text);
ALTER TABLE pair ALTER a SET (n_distinct = 5);
CREATE TABLE keyed (k pair PRIMARY KEY, list pair[], n int);
CREATE TABLE keyless (LIKE keyed);
SQL
$leader->sql(qq{INSERT INTO $_ VALUES ('(1,x)', '{"(2,y)"}', 0); ALTER TABLE $_ ADD late pair DEFAULT '(3,z)'}) foreach @tables;
$leader->sql('ALTER TABLE pair ADD c int');

my $updates = 0;

sub update_and_compare
{
	my ($when) = @_;
	$updates++;
	foreach my $table (@tables)
	{
		$leader->sql("UPDATE $table SET n = n + 1");
		$cluster->all_show("TABLE $table", qq{(1,x,)|{"(2,y,)"}|$updates|(3,z,)}, "$when: all nodes update $table");
		is($leader->sql("SELECT count(*) FILTER (WHERE matches) FROM quorum.verify('$table')"),
			scalar(() = $cluster->nodes), 'and their checksums match');
	}
	return;
}

update_and_compare('after a change of the type');

my $new = $cluster->add_instance('n3');
$cluster->join_node($new, $leader);
update_and_compare('after a join');

SKIP:
{
	my $options = q{SELECT attoptions FROM pg_attribute WHERE attrelid = 'pair'::regclass AND attname = 'c'};
	my $version = $leader->sql($options);
	skip('this server keeps no type versions in attoptions', 1) unless $version =~ /pg_attver/;
	isnt($new->sql($options), $version, 'the new node has another version of the type');
}

$new->sql('SELECT quorum.resync()', timeout => 120);
QuorumCluster::wait_until('the node to serve reads', sub { $new->query('TABLE keyed')->{ok} });
update_and_compare('after a resync');

$leader->sql(q{SELECT quorum.transfer_leadership('n3')});
QuorumCluster::wait_until('n3 to be the primary', sub { ($new->query('SELECT quorum.is_writer()')->{rows} // '') eq 't' });
$leader = $new;
update_and_compare('after a switchover');

done_testing();
