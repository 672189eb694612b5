# Independent servers with different versions of an extension: equal keys conflict, distinct keys do
# not, and each server reads the others' values.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use KeyRace;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 2, conf => "quorum.election_timeout = 10s\n");
my @nodes = my ($old, $new) = $cluster->nodes;
$_->sql(q{CREATE EXTENSION citext VERSION '1.5'; CREATE EXTENSION ltree VERSION '1.1';
	CREATE EXTENSION cube VERSION '1.4'}) foreach @nodes;
$old->sql(q{
	CREATE TABLE wallet (owner citext PRIMARY KEY, cents int);
	CREATE TABLE category (path ltree PRIMARY KEY);
	CREATE TABLE shape (k cube PRIMARY KEY, pattern lquery, words ltxtquery);
	INSERT INTO wallet VALUES ('ada', 0), ('bob', 0);
	SELECT quorum.replicate_tables('{wallet, category, shape}')});
$cluster->wait_applied;
$new->sql('ALTER EXTENSION citext UPDATE; ALTER EXTENSION ltree UPDATE; ALTER EXTENSION cube UPDATE');

# cube has no hash function.  This server gives it one.
$new->sql(q{
	CREATE FUNCTION cube_hash(cube) RETURNS int IMMUTABLE RETURN hashtext($1::text);
	CREATE FUNCTION cube_hash(cube, int8) RETURNS int8 IMMUTABLE RETURN hashtextextended($1::text, $2);
	CREATE OPERATOR CLASS cube_hash_ops DEFAULT FOR TYPE cube USING hash AS
		OPERATOR 1 =, FUNCTION 1 cube_hash(cube), FUNCTION 2 cube_hash(cube, int8)});

my $add = 'UPDATE wallet SET cents = cents + 1 WHERE owner =';
my $read = 'SET LOCAL enable_seqscan = off; SELECT cents FROM wallet WHERE owner =';
foreach my $n (0, 1)
{
	my @pair = @nodes[ $n, 1 - $n ];
	foreach my $case (
		[ 'two updates of one row', "$add 'ada'", "$add 'ADA'", '40001' ],
		[ 'updates of two rows', "$add 'ada'", "$add 'bob'", '00000' ],
		[ 'equal citext keys', "INSERT INTO wallet VALUES ('eve$n')", "INSERT INTO wallet VALUES ('Eve$n')", '40001' ],
		[ 'a serializable read of an updated row', "$add 'ada'",
			"SET TRANSACTION ISOLATION LEVEL SERIALIZABLE; $read 'ada'; $add 'bob'", '40001' ],
		[ 'equal ltree keys', ("INSERT INTO category VALUES ('books.n$n')") x 2, '40001' ],
		[ 'distinct ltree keys', (map { "INSERT INTO category VALUES ('$_.n$n')" } 'toys', 'tools'), '00000' ],
		[ 'equal keys that only one server can hash',
			("INSERT INTO shape VALUES ('($n, 2)', '*.a', 'a & b')") x 2, '40001' ])
	{
		my ($name, $first, $second, $expected) = @$case;
		is(KeyRace::outcome($cluster, @pair, $first, $second), $expected, "$name, first on " . $pair[0]->name);
	}
}
$cluster->all_show('SELECT owner, cents FROM wallet WHERE cents > 0 ORDER BY 1', "ada|6\nbob|2", 'no update is lost');

my $session = WaitingSession->new($old);
$session->run(q{BEGIN; INSERT INTO shape VALUES ('(5)')});
$old->sql(q{INSERT INTO shape VALUES ('(6)')});
$session->send('COMMIT');
is($session->outcome, '00000', 'keys without a hash do not conflict on one server');

is($old->sql("SELECT bool_and(matches) FROM quorum.verify('$_')"), 't', "the checksums of $_ agree")
  foreach 'category', 'shape';

done_testing();
