# Tier: upgrade
# Log format 5 sends compressed values, xml, large transactions and concurrent refreshes in new ways.
# A node of release 1.2 gets none of them, and the rows that it has stored can still be changed later.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.2');
my $cluster = QuorumCluster->new(nodes => 2, form => 0, extension => $released->extension,
	conf => "quorum.election_timeout = '10s'");
my ($n1, $n2) = $cluster->nodes;
$released->install($_) foreach $n1, $n2;
$cluster->form;
$released->remove($n1);
$cluster->switch_over($n1) if $cluster->wait_for_leader != $n1;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('writes', sub { $n1->sql('SELECT quorum.is_writer()') eq 't' });
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);
$n1->sql(q{CREATE TABLE doc (id serial PRIMARY KEY, body text); CREATE TABLE page (n int, body xml);
	CREATE MATERIALIZED VIEW size AS SELECT id, length(body) FROM doc; CREATE UNIQUE INDEX ON size (id)});

sub write_and_compare
{
	my ($when) = @_;
	$n1->sql($_, timeout => 120) foreach
	  q{INSERT INTO doc (body) VALUES (repeat('compressed', 20000))},
	  q{BEGIN; INSERT INTO doc (body) SELECT repeat(md5(g::text), 40) FROM generate_series(1, 5000) AS g;
		UPDATE doc SET body = body || '.' WHERE id % 100 = 1; COMMIT},
	  'REFRESH MATERIALIZED VIEW CONCURRENTLY size',
	  q{INSERT INTO page VALUES (0, E'<?xml version="1.0"?>\n<a/>'); UPDATE page SET n = n + 1};
	$cluster->assert_same_digest($_, "$when: $_ is equal") foreach qw(doc size page);
	is($n1->sql("SELECT count(*) FILTER (WHERE matches) FROM quorum.verify('$_')"), 2, "$when: the checksums of $_ match")
	  foreach qw(doc page);
	is($n2->sql('SELECT last_error FROM quorum.status'), '', "$when: the replica has no error");
	return;
}

write_and_compare('beside release 1.2');

# Each output of this value drops one more newline.
$n1->sql(q{CREATE TABLE spaced AS SELECT 0 AS n, E'<?xml version="1.0"?>\n\n<a/>'::xml AS body});
$released->remove($n2);
$cluster->wait_for_newest_log_format;
$cluster->switch_over($n1) if $cluster->wait_for_leader != $n1;
write_and_compare('after the upgrade');

$n1->sql('UPDATE spaced SET n = 1');
is($n2->sql('SELECT n FROM spaced'), 1, 'the replica finds an earlier row that it has stored with fewer newlines');
$n1->sql('DROP TABLE spaced');

my $declared = q{SELECT n FROM page WHERE body::text ~ '^<\?xml' ORDER BY n};
is($n2->sql($declared), 1, 'the replica has the declaration only in the new row');
$n1->sql('WITH old AS (DELETE FROM page RETURNING *) INSERT INTO page TABLE old');
is($n2->sql($declared), "1\n2", 'and in all that are written again');

done_testing();
