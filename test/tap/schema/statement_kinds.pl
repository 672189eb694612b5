# A utility statement without a row in the table of statement kinds is refused in a replicated database.
# This lists such statements for the PostgreSQL version under test.  It needs no server.
use strict;
use warnings;
use FindBin;
use Test::More;

sub code_of
{
	my ($path) = @_;
	open(my $file, '<', $path) or die "$path: $!";
	return do { local $/; <$file> } =~ s{/\*.*?\*/}{}gsr;
}

# Nodes that are named like statements, but never reach the utility hook.
my @not_utility = qw(RawStmt PlannedStmt SelectStmt InsertStmt UpdateStmt DeleteStmt MergeStmt
  SetOperationStmt ReturnStmt PLAssignStmt ReplicaIdentityStmt);

my $pg_config = $ENV{PG_CONFIG} || 'pg_config';
chomp(my $headers = `$pg_config --includedir-server`);
chomp(my $version = `$pg_config --version`);

# From PostgreSQL 16 on, the tags are in a generated file.
my ($tag_file) = grep { -e } map { "$headers/nodes/$_" } qw(nodetags.h nodes.h);
my @tags = code_of($tag_file) =~ /\bT_(\w+Stmt)\b/g;
s/^ClusterStmt$/RepackStmt/ foreach @tags;    # the table uses the newest name
cmp_ok(scalar(@tags), '>', 100, "the statements of $version were found");

my @rows = code_of("$FindBin::Bin/../../../src/schema/statements/statement_kinds.c") =~
  /\b(?:REPLICATED|LOCAL|CONTAINER)\((\w+Stmt)\b/g;
my %count;
$count{$_}++ foreach @rows, @not_utility;

is(join(' ', grep { !$count{$_} } @tags), '', "every utility statement of $version has a row");

# In C, a second row would silently replace the first.
is(join(' ', grep { $count{$_} > 1 } sort keys %count), '', 'no statement has two rows');

done_testing();
