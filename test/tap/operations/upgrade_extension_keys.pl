# Tier: extra
# Release 1.5 hashes keys of an extension's type in another way, which depends on the extension's
# version.  Conflicts with its entries are found during a rolling upgrade, and across the raise of
# the log format.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use KeyRace;
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($upgraded, $with_old_citext, $with_new_citext) = $cluster->nodes;
$_->sql(q{CREATE EXTENSION citext VERSION '1.5'; CREATE EXTENSION ltree VERSION '1.1'}) foreach $cluster->nodes;
$upgraded->sql(q{CREATE TABLE wallet (owner citext PRIMARY KEY, cents int, path ltree);
	INSERT INTO wallet VALUES ('ada', 0), ('bob', 0); SELECT quorum.replicate('wallet')});
$cluster->wait_applied;
$with_new_citext->sql('ALTER EXTENSION citext UPDATE');
$released->remove($upgraded);
OlderBuild::make_leader($cluster, $upgraded);

my $add = q{UPDATE wallet SET cents = cents + 1, path = text2ltree('n' || cents) WHERE owner =};
foreach my $node ($with_old_citext, $with_new_citext)
{
	is(KeyRace::outcome($cluster, @$_, ("$add 'ada'") x 2), '40001',
		$_->[1]->name . ' loses against ' . $_->[0]->name)
	  foreach [ $node, $upgraded ], [ $upgraded, $node ];
}

$released->remove($with_new_citext);
my $raise = sub { $released->remove($with_old_citext); $cluster->wait_for_newest_log_format; };
is(KeyRace::outcome($cluster, $with_old_citext, $with_new_citext, ("$add 'ada'") x 2, $raise),
	'40001', 'a transaction that commits in the new format loses against an entry of release 1.5');
is(KeyRace::outcome($cluster, $with_old_citext, $with_new_citext, "$add 'ada'", "$add 'bob'"),
	'00000', 'after the raise, distinct keys do not conflict');
$cluster->all_show('SELECT sum(cents) FROM wallet', '7', 'no update is lost');

done_testing();
