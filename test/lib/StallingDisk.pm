
=head1 NAME

StallingDisk - disks whose syncs crawl or hang

=head1 SYNOPSIS

  StallingDisk::enable();                            # before the servers start
  StallingDisk::stall($node, 'journal');             # or 'wal', or 'all'; the syncs hang
  StallingDisk::stall($node, 'all', 3);              # each takes three seconds
  StallingDisk::cure($node);
  StallingDisk::await_problem($observer, $node);     # the detail of cannot_commit, once it is reported
  StallingDisk::await_health($cluster);              # until no node reports it

=cut

package StallingDisk;

use strict;
use warnings;

use Cwd qw(realpath);
use PostgreSQL::Test::Utils;
use PowerLoss;
use QuorumCluster;

my %PATHS = (journal => '/segment_', wal => '/pg_wal/', all => '/');
my $PROBLEM = q{FROM quorum.problems WHERE problem = 'cannot_commit'};
my %control_files;

# A server whose disk hangs cannot be stopped.
END { unlink(keys %control_files); }

sub enable
{
	$ENV{LD_PRELOAD} = realpath(PowerLoss::build('stalling_disk', '-shared', '-fPIC'));    ## no critic (RequireLocalizedPunctuationVars)
	return;
}

sub stall
{
	my ($node, $what, $seconds) = @_;
	my $file = $node->data_dir . '.stall';
	$control_files{$file} = 1;
	append_to_file("$file.new", sprintf('%d sync %s', 1000 * ($seconds // 3600), $PATHS{$what}));
	rename("$file.new", $file) or die "$file: $!";
	return;
}

sub cure
{
	my @nodes = @_;
	unlink(map { $_->data_dir . '.stall' } @nodes);
	return;
}

sub await_problem
{
	my ($observer, $node) = @_;
	my $query = "SELECT detail $PROBLEM AND node_name = '" . $node->name . "'";
	my $detail;
	QuorumCluster::wait_until($node->name . ' to report cannot_commit',
		sub { $detail = $observer->query($query)->{rows} }, 120);
	return $detail;
}

sub await_health
{
	my ($cluster) = @_;
	QuorumCluster::wait_until('all nodes to commit again',
		sub { !grep { $_->query("SELECT count(*) $PROBLEM")->{rows} ne '0' } $cluster->nodes }, 120);
	return;
}

# How often these nodes have given up the leadership because they could not commit.
sub retreats
{
	my @nodes = @_;
	my @lines = map { slurp_file($_->logfile) =~ /because this node cannot commit/g } @nodes;
	return scalar(@lines);
}

1;
