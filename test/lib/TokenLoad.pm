
=head1 NAME

TokenLoad - nodes that remember 1024 tokens, and transactions that fill that up

=head1 SYNOPSIS

  my $cluster = TokenLoad::cluster(nodes => 3, conf => ...);   # with a table t (id int PRIMARY KEY, v text)
  my $result = TokenLoad::put($node, 1, 700);   # tokens 'filler 1' to 'filler 700'; like QuorumNode::query

=cut

package TokenLoad;

use strict;
use warnings;

use OlderBuild;
use QuorumCluster;

sub cluster
{
	my (%options) = @_;
	my $build = OlderBuild->new(macros => '-DCERTIFIER_TOKEN_CAPACITY=1024u', of => qr/CERTIFIER_TOKEN_CAPACITY/);
	my $cluster = QuorumCluster->new(%options, form => 0);
	$build->install($_) foreach $cluster->nodes;
	$cluster->form;
	$cluster->wait_for_leader->sql(q{CREATE TABLE t (id int PRIMARY KEY, v text); SELECT quorum.replicate('t')});
	$cluster->wait_applied;
	return $cluster;
}

sub transaction { my ($token, $id, $v) = @_; return "BEGIN; SET LOCAL quorum.token = '$token'; INSERT INTO t VALUES ($id, '$v'); COMMIT;"; }

sub put
{
	my ($node, $first, $last) = @_;
	return $node->query(join("\n", map { transaction("filler $_", 10_000 + $_, 'filler') } $first .. $last), timeout => 120);
}

1;
