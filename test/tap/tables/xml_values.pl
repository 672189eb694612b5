# A replica stores an xml value as the leader does, although xml's output function drops parts of it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, database => 1, conf => "quorum.election_timeout = '10s'");
$cluster->wait_for_newest_log_format;
my $leader = $cluster->wait_for_leader;
plan skip_all => 'this server has no XML support' unless $leader->query(q{SELECT '<a/>'::xml})->{ok};

$leader->sql(q{
	CREATE DOMAIN page AS xml;
	CREATE TABLE t (id int PRIMARY KEY, body xml, copy page);
	INSERT INTO t SELECT id, body::xml, body::xml FROM unnest(ARRAY['<a/>', '<?xml version="1.0"?><a/>',
		E'<?xml version="1.0" encoding="UTF-8"?>\n\n<a>é</a>', E'\n\n\n<a/>',
		'<?xml version="1.0" encoding="UTF-8" standalone="yes"?><a/>']) WITH ORDINALITY AS v (body, id);
	CREATE TABLE keyless (n int, body xml);
	INSERT INTO keyless SELECT 0, body FROM t;
	UPDATE keyless SET n = length(body::text);
	DELETE FROM keyless WHERE body::text = '<?xml version="1.0"?><a/>'});

# After so many deletions, a replica finds rows by their hashes, which are the same for the last two.
$leader->sql(q{
	INSERT INTO keyless SELECT g, '<filler/>' FROM generate_series(1000, 4000) AS g;
	INSERT INTO keyless VALUES (0, '<b/>'), (0, '<?xml version="1.0"?><b/>');
	DELETE FROM keyless WHERE n >= 1000 OR body::text = '<b/>'});

my $stored = q{SELECT id, body::text, copy::text FROM t ORDER BY 1; SELECT n, body::text FROM keyless ORDER BY 1};
my $expected = $leader->sql($stored);
like($expected, qr/encoding="UTF-8"\?>\n\n<a>/, 'the leader has stored the declaration and the newlines');
is(($cluster->followers)[0]->sql($stored), $expected, 'so has a replica, also in a table without a key');

my $joiner = $cluster->add_instance('n3');
$cluster->join_node($joiner, $leader);
is($joiner->sql($stored), $expected, 'and a node that has copied the rows');
is($leader->sql("SELECT count(*) FILTER (WHERE matches) FROM quorum.verify('$_')"), 3, "the copies of $_ match")
  foreach 't', 'keyless';

done_testing();
