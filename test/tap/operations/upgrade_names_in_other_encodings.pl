# Tier: upgrade
# Release 1.3 stops at a role's name that is not valid in the database's encoding.  While it is a member, the origin
# refuses such a name (P10).  Afterwards the name is replicated.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.3');
my $cluster = QuorumCluster->new(nodes => 2, form => 0, extension => $released->extension, conf => "fsync = off\n");
my ($old, $new) = $cluster->nodes;
$released->install($old);
$new->sql(q{CREATE DATABASE latin ENCODING 'LATIN1' LOCALE 'C' TEMPLATE template0}, timeout => 120);
$new->sql(q{SET client_encoding = 'UTF8'; CREATE ROLE "Müller"}, dbname => 'latin');
$cluster->form;

$new->refuses('a name that a member would reject', 'SELECT quorum.replicate_database()', '22021', qr/upgrade all members/);
$released->remove($old);
$cluster->wait_for_newest_log_format;
$new->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->all_show(q{SELECT textsend(rolname) FROM pg_roles WHERE rolname ^@ 'M'}, '\x4dfc6c6c6572',
	'all nodes have the bytes of that name after the upgrade');

done_testing();
