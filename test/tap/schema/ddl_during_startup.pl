# Until its consensus worker runs, a node does not know the log format.  A statement that an older format
# leaves local must not change replicated definitions then.  A base backup is in that state until it joins.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 1);
my $original = $cluster->wait_for_leader;
$original->sql(q{CREATE SCHEMA s; CREATE EXTENSION hstore;
	CREATE TYPE mood AS ENUM ('calm'); CREATE TABLE single (id int PRIMARY KEY, m mood);
	CREATE TYPE own_mood AS ENUM ('calm'); CREATE TABLE own (id int PRIMARY KEY, m own_mood)});
$original->sql(q{SELECT quorum.replicate('single')});
$original->sql(q{SELECT quorum.replicate_schema('s')});
$original->sql(q{CREATE TABLE s.t (id int PRIMARY KEY, n int); INSERT INTO s.t VALUES (1, 1), (2, 1);
	CREATE OPERATOR FAMILY s.family USING hash; CREATE FUNCTION s.f() RETURNS int RETURN 1});
is($original->sqlstate('CREATE UNIQUE INDEX CONCURRENTLY t_n ON s.t (n)'), '23505', 'an index is left invalid');
$original->sql('DELETE FROM s.t WHERE id = 2');

$original->backup('copy');
my $copy = QuorumNode->new('copy');
$copy->init_from_backup($original, 'copy');
$copy->start;
is($copy->sql('SELECT log_format FROM quorum.status'), '', 'the copy knows no log format');

like($copy->query('CLUSTER s.t USING t_pkey')->{stderr}, qr/NOTICE: .*"t_pkey" is not marked/, 'CLUSTER runs');
is($copy->sql('SELECT count(*) FROM pg_index WHERE indisclustered'), 0, 'but marks no index');
is($copy->sqlstate($_), '25006', "refused: $_") foreach
	'REINDEX INDEX s.t_n',
	'ALTER OPERATOR FAMILY s.family USING hash ADD OPERATOR 1 = (int, int)',
	'ALTER FUNCTION s.f DEPENDS ON EXTENSION hstore',
	q{ALTER TYPE mood ADD VALUE 'tense'};
is($copy->query($_)->{stderr}, '', "allowed: $_") foreach
	'REINDEX INDEX s.t_pkey',
	'CLUSTER own USING own_pkey',
	'CREATE OPERATOR FAMILY own USING hash; ALTER OPERATOR FAMILY own USING hash ADD OPERATOR 1 = (int, int)',
	q{ALTER TYPE own_mood ADD VALUE 'tense'};
$copy->stop;

done_testing();
