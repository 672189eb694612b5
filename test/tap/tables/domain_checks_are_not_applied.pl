# A value that passed its domain's checks on the writer is applied without them.  Not even their
# constant parts run, which the server evaluates whenever it loads the checks.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2);
my ($writer, $replica) = $cluster->nodes;

$_->sql(<<'SQL') foreach $writer, $replica;
CREATE FUNCTION longest() RETURNS int IMMUTABLE LANGUAGE plpgsql AS 'BEGIN RETURN 10; END';
CREATE DOMAIN short AS text CHECK (length(VALUE) <= longest());
CREATE DOMAIN shorter AS short;
CREATE TYPE pair AS (a int, b short);
SQL
$writer->sql(<<'SQL');
CREATE TABLE t (id int PRIMARY KEY, plain short, list short[], two pair, nested shorter[]);
SELECT quorum.replicate('t');
SQL
$cluster->wait_applied;

# CREATE OR REPLACE would run on both nodes.
$replica->sql(q{UPDATE pg_proc SET prosrc = 'BEGIN RAISE division_by_zero; END' WHERE proname = 'longest'});

# This makes the server load the checks again.
$replica->sql(q{SET quorum.ddl = 'local'; ALTER DOMAIN short ADD CHECK (false) NOT VALID});
$writer->sql(q{INSERT INTO t VALUES (1, 'a', '{b}', (1, 'c'), '{d}')});
$cluster->wait_applied;
is($replica->sql('SELECT t FROM t'), '(1,a,{b},"(1,c)",{d})', 'the replica has the row');
unlike(slurp_file($replica->logfile), qr/division_by_zero/, 'without having called the function');

is($writer->query(q{INSERT INTO t (id, list) VALUES (2, '{far too long for it}')})->{sqlstate}, '23514', 'the writer still checks');

done_testing();
