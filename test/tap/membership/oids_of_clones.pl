# Nodes that were cloned from one another never give the same OID to large objects or types.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PhysicalCopies;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use TransactionIds;

my $cluster = QuorumCluster->new(nodes => 1, conf => "quorum.election_timeout = '10s'\n");
my ($source) = $cluster->nodes;
$source->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
$source->sql('SELECT quorum.replicate_database()', timeout => 60);
$source->sql('CREATE TABLE used (o oid NOT NULL, node text)');
my @clones = map { copy_of($cluster, $source, $_) } 'n2', 'n3';
foreach my $clone (@clones)
{
	$clone->start;
	my $result = try_join($clone, $source);
	$result->{ok} or die $result->{stderr};
}
my $clone = $clones[0];

# Creates and removes large objects and a type, so that nothing keeps their OIDs from being used again.
sub use_oids
{
	my ($node) = @_;
	switch_to($cluster, $node);
	$node->sql(qq{
		INSERT INTO used SELECT lo_create(0), '${\ $node->name}' FROM generate_series(1, 200);
		CREATE TYPE mood AS ENUM ('sad');
		INSERT INTO used VALUES ('mood'::regtype, '${\ $node->name}');
		DROP TYPE mood;
		SELECT lo_unlink(oid) FROM pg_largeobject_metadata});
	return;
}

sub reused { my ($node) = @_; return $node->sql('SELECT count(o) - count(DISTINCT o) FROM used'); }

sub restart_at_oid
{
	my ($node, $oid) = @_;
	$node->stop;
	system_or_bail('pg_resetwal', '-o', $oid, $node->data_dir);
	$node->start;
	return;
}

use_oids($_) foreach $source, @clones;
is(reused($clones[1]), 0, 'clones use no OID of their source, or of each other');

# The counters meet, as they do sooner or later.
my $first = $source->sql(q{SELECT min(o) FROM used WHERE node = 'n1'});
restart_at_oid($clone, $first);
use_oids($clone);
is(reused($clone), 0, "nor when a counter reaches another node's OIDs");

# Release 1.2 left a clone's counter where its source was, and its source took OIDs from any block.
my $legacy = 2**30 + 2**29;
$clone->sql(qq{INSERT INTO used SELECT $legacy + i * 262144 + j, 'old'
	FROM generate_series(0, 15) AS i, generate_series(0, 300) AS j});
switch_to($cluster, $source);
unlink($clone->data_dir . '/pg_quorum/pgsql_tmp_journal/oid_counter_moved') or die "no file: $!";
restart_at_oid($clone, $legacy);
use_oids($clone);
is(reused($clone), 0, 'a clone that an earlier release made moves its counter at its next start');

done_testing();
