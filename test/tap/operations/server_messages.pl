# Tier: check; also pg17, pg18
# PostgreSQL still words its errors as the files expect that match them (docs/internals/PORTING.md).
use strict;
use warnings;
use lib 'test/lib';
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1);
my $node = $cluster->wait_for_leader;

# The file has the text, and the server's answer has it too.  In a text, %s stands for a name.
sub matches
{
	my ($file, $text, $answer) = @_;
	my $pattern = join('\w+', map { quotemeta } split(/%s/, $text, -1));
	ok(index(slurp_file("src/$file") =~ s/\\"/"/gr, $text) >= 0, "$file looks for '$text'");
	return like($answer, qr/$pattern/, 'and the server says that');
}

sub error_of { my ($sql, @options) = @_; return $node->query($sql, @options)->{stderr}; }

$node->sql('CREATE TABLE t (id int PRIMARY KEY, v int)');
my $view = 'CREATE VIEW d AS SELECT v FROM t';
foreach my $case (
	[ 'cannot alter type of a column used ', $view, 'v TYPE bigint' ],
	[ ' depends on ', $view, 'v TYPE bigint' ],
	[ 'uses its row type', 'CREATE TABLE d (r t)', 'v TYPE bigint' ],
	[ 'foreign key constraint "%s" cannot be implemented', 'CREATE TABLE d (id int REFERENCES t)', 'id TYPE text' ],
	[ 'has no default operator class', 'CREATE INDEX ON t (v)', 'v TYPE point USING NULL' ],
	[ 'does not accept data type', 'CREATE INDEX ON t (v oid_ops)', 'v TYPE text' ])
{
	my ($text, $dependent, $change) = @$case;
	matches('tables/definitions/table_dependents.c', $text, error_of("BEGIN; $dependent; ALTER TABLE t ALTER $change"));
}

my $public_error = 'replica/apply/errors/public_error.c';
like(error_of('ALTER TABLE t OWNER TO missing'), qr/: role "missing" does not exist$/m, 'a missing role');
like(error_of('ALTER TABLE t SET TABLESPACE missing'), qr/: tablespace "missing" does not exist$/m, 'a missing tablespace');
like(error_of(q{CREATE FUNCTION public.f() RETURNS int LANGUAGE plpgsql AS 'BEGIN RAISE division_by_zero; END'; SELECT f()}),
	qr/CONTEXT: .*function (?:public\.)?f\(\) /, 'the context names the function after the word "function"');

# After the checkpoint, the server has no reason to sync the file.
my $file = $node->sql(q{CREATE TABLE lost (); CHECKPOINT; SELECT pg_relation_filepath('lost')});
unlink($node->data_dir . "/$file") or die "$file: $!\n";
matches($public_error, '"base/', error_of('TABLE lost'));
$node->sql('DROP TABLE lost');

matches('replica/resync/resync.c', 'dfmgr.c', error_of(q{LOAD 'missing'}));
my (undef, $refusal) = run_command([ 'psql', '-X', '-d', $node->connstr('missing'), '-c', 'SELECT' ]);
matches('replica/health/link_problems.c', ' failed: ', $refusal);

done_testing();
