# Tier: upgrade
# overwrite and table rewrites between a member with release 1.4 and an upgraded one.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.4');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
my ($old, $new) = $cluster->nodes;
$released->install($old);
$cluster->form;

foreach my $node ($new, $old)
{
	$node->sql("CREATE TABLE $_ (id int PRIMARY KEY, name text); CREATE TABLE uses_$_ (id int REFERENCES $_);"
		  . "INSERT INTO $_ VALUES (1, '" . $node->name . "'); INSERT INTO uses_$_ VALUES (1)")
	  foreach qw(users plan price);
	$node->sql('ALTER TABLE users ADD UNIQUE (name)');
}
QuorumCluster::wait_until('the log format', sub { $_->status('log_format') >= 6 }) foreach $new, $old;

$new->refuses('a release that cannot check references keeps a table with two unique keys',
	q{SELECT quorum.replicate_tables('{users}', true)}, '55000', qr/public\.uses_users.*Upgrade that node/s);
like($new->query(q{SELECT quorum.replicate_tables('{plan}', true)})->{stderr}, qr/may concern public\.uses_plan/,
	'another table is replaced, with a warning');
$old->sql(q{SELECT quorum.replicate_tables('{price}', true)});
$cluster->all_show('SELECT plan.name, price.name FROM plan, price', 'n2|n1', 'in both directions');

$new->sql('ALTER TABLE plan ADD token uuid DEFAULT gen_random_uuid()');
$cluster->all_show('SELECT token FROM plan', $new->sql('SELECT token FROM plan'), 'the older release applies a rewrite');

done_testing();
