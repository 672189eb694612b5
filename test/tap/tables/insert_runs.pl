# A replica holds back runs of inserted rows and stores them together.  Whatever follows in the same
# transaction must find them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, conf => "quorum.election_timeout = '5s'\n");
my ($n1, $n2) = $cluster->nodes;
$n1->sql('CREATE TABLE keyed (id int PRIMARY KEY, body text); CREATE TABLE keyless (id int, body text)');

# Every hundredth value is stored out of line.
my $body = q{CASE WHEN g % 100 = 0 THEN (SELECT string_agg(md5(g || '.' || i), '') FROM generate_series(1, 300) i)
	ELSE g::text END};
my %follows = (
	'an UPDATE' => [ 'UPDATE %s SET id = -id WHERE id = 600', 600 ],
	'a DELETE' => [ 'DELETE FROM %s WHERE id > 590', 590 ],
	'a TRUNCATE' => [ 'TRUNCATE %s', 0 ],
	'a TRUNCATE twice, with different options' => [ 'TRUNCATE %1$s RESTART IDENTITY; TRUNCATE %1$s', 0 ],
	'a new index' => [ 'CREATE INDEX ON %s (md5(body))', 600 ],
	'nothing' => [ 'SELECT FROM %s LIMIT 0', 600 ]);

foreach my $table (qw(keyed keyless))
{
	foreach my $name (sort keys %follows)
	{
		my ($statement, $rows) = @{ $follows{$name} };
		my $contents = "SELECT count(*), md5(string_agg(id || body, '' ORDER BY id)) FROM $table";

		$n1->sql("DELETE FROM $table");
		$n1->sql("BEGIN; INSERT INTO $table SELECT g, $body FROM generate_series(1, 600) g; "
			  . sprintf($statement, $table) . '; COMMIT', timeout => 120);
		my $expected = $n1->sql($contents);
		like($expected, qr/^$rows\|/, "$table, insertions and then $name: the rows on the writer");
		is($n2->sql($contents), $expected, 'and on the replica');
	}
}
is($n2->sql('SET enable_seqscan = off; SELECT count(id) FROM keyed WHERE id > 0'), 600, 'the index has every row');

done_testing();
