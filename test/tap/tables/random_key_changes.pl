# Random transactions delete, rename and reuse the keys of marked tables, while two servers have local tables with every
# kind of foreign key to them.  A plain database with all the tables runs the same transactions.  Both must refuse the
# same ones, and have the same rows as soon as COMMIT returns (P27).  SEED and ROUNDS choose other and more transactions.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;
use WaitingSession;

my $seed = $ENV{SEED} // 1;
srand($seed);
my $cluster = QuorumCluster->new(nodes => 2, setup => 'tables');
my ($first, $other) = $cluster->nodes;

my $SHARED = q{
	CREATE TABLE team (id int PRIMARY KEY);
	CREATE TABLE users (id int PRIMARY KEY, name text UNIQUE, n int DEFAULT 0, team int REFERENCES team ON DELETE CASCADE);
	INSERT INTO team VALUES (0), (1), (2)};

# A statement that calls run() has others within it.
my $OF_FIRST = q{
	CREATE TABLE visit (id int, a int REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE);
	CREATE FUNCTION run(statements text[]) RETURNS int LANGUAGE plpgsql AS $$
		DECLARE each text; BEGIN FOREACH each IN ARRAY statements LOOP EXECUTE each; END LOOP; RETURN 0; END$$};
my $OF_OTHER = q{
	CREATE TABLE feed (id int PRIMARY KEY, a int REFERENCES users ON DELETE CASCADE ON UPDATE CASCADE,
		b text REFERENCES users (name) ON DELETE SET NULL ON UPDATE CASCADE);
	CREATE TABLE entry (id int, a int REFERENCES feed ON DELETE CASCADE);
	CREATE TABLE badge (id int, a int DEFAULT 1 REFERENCES users ON DELETE SET DEFAULT ON UPDATE SET NULL)
		PARTITION BY HASH (id);
	CREATE TABLE badge_all PARTITION OF badge FOR VALUES WITH (MODULUS 1, REMAINDER 0);
	CREATE TABLE bill (id int, a int REFERENCES users);
	CREATE TABLE lien (id int, a int REFERENCES users ON DELETE RESTRICT ON UPDATE RESTRICT);
	CREATE TABLE post (id int, a int REFERENCES users DEFERRABLE INITIALLY DEFERRED);
	CREATE TABLE audit (id serial, a int);
	CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO audit (a) VALUES (OLD.id); RETURN NULL; END';
	CREATE TRIGGER audit AFTER DELETE ON entry FOR EACH ROW EXECUTE FUNCTION audit()};

$first->sql("$SHARED; SELECT quorum.replicate_tables('{team, users}')");
$cluster->wait_applied;
$first->sql($OF_FIRST);
$other->sql($OF_OTHER);
$other->sql('CREATE DATABASE plain TEMPLATE template0');
my ($writer, $local) = map { WaitingSession->new($_) } $first, $other;
my $plain = WaitingSession->new($other, dbname => 'plain');
$plain->run("$SHARED; $OF_FIRST; $OF_OTHER");

sub pick { my (@choices) = @_; return $choices[ rand(@choices) ]; }

sub key { return 1 + int(rand(9)); }

# Returns a few statements that belong together.
sub changes
{
	my ($k, $j) = (key(), key());
	my $insert = "INSERT INTO users VALUES ($k, 'u$j', 0, $j % 3) ON CONFLICT DO NOTHING";
	return @{ pick(([$insert]) x 4,
		["DELETE FROM users WHERE id = $k"],
		[ "DELETE FROM users WHERE id = $k", $insert ],
		["UPDATE users SET id = $j WHERE id = $k AND NOT EXISTS (SELECT FROM users WHERE id = $j)"],
		[ map { "UPDATE users SET id = $_" } "-id WHERE id = $k", "$k WHERE id = $j", "$j WHERE id < 0" ],
		["UPDATE users SET name = nullif('u$j', 'u1') WHERE id = $k AND NOT EXISTS (SELECT FROM users WHERE name = 'u$j')"],
		["WITH d AS (DELETE FROM users WHERE id = $k RETURNING *) INSERT INTO users TABLE d"],
		['UPDATE users SET n = n + 1'],
		[ "DELETE FROM team WHERE id = $k % 3", "INSERT INTO team VALUES ($k % 3)" ],
		[   'SET session_replication_role = replica', 'WITH d AS (DELETE FROM users RETURNING *) INSERT INTO users TABLE d',
			'RESET session_replication_role' ]) };
}

sub statements
{
	my @changes = changes();
	my $call = 'run(ARRAY[' . join(', ', map { "\$\$$_\$\$" } @changes) . '])';
	my $k = key();
	return @{ pick((\@changes) x 5, ["SELECT $call"], ["INSERT INTO team VALUES ($call) ON CONFLICT DO NOTHING"],
		[ 'SAVEPOINT s', "INSERT INTO users VALUES (10 + $k)", "DELETE FROM users WHERE id = 10 + $k", 'ROLLBACK TO s' ]) };
}

# psql sends all of them as one query, so the outcome is that of the first error.
sub outcome
{
	my ($session, @statements) = @_;
	$session->send(join(' \; ', 'BEGIN', @statements, 'COMMIT'));
	my $sqlstate = $session->outcome;
	$session->run('ROLLBACK') if $sqlstate ne '00000';
	return $sqlstate eq '23001' ? '23503' : $sqlstate;    # RESTRICT has a code of its own from PostgreSQL 18 on
}

my $ROWS = join(' UNION ALL ', (map { "SELECT '$_' || t FROM $_ t" } qw(users feed entry badge bill lien post)),
	'SELECT a::text FROM audit ORDER BY 1');
my $VISITS = 'SELECT * FROM visit ORDER BY id';
my $rounds = $ENV{ROUNDS} // (QuorumCluster::is_long_run() ? 3000 : 200);
my (%outcomes, $difference);
foreach my $round (1 .. $rounds)
{
	my $table = pick(qw(feed feed feed entry entry badge badge bill lien post visit visit));
	my $values = $table eq 'entry' ? $round - key() : key() . ($table eq 'feed' ? ", 'u" . key() . "'" : '');
	my @steps = (
		[ $table eq 'visit' ? $writer : $local, "INSERT INTO $table VALUES ($round, $values)" ],
		[ $local, map { "DELETE FROM $_ WHERE id < $round - 15" } qw(bill lien post) ],
		[ $writer, map { statements() } 0 .. int(rand(3)) ]);
	foreach my $step (@steps)
	{
		my ($session, @statements) = @$step;
		my ($got, $wanted) = map { outcome($_, @statements) } $session, $plain;
		$outcomes{$wanted}++ if $step == $steps[-1];
		$difference //= "round $round gives $got instead of $wanted: " . join('; ', @statements) if $got ne $wanted;
	}
	$difference //= "round $round leaves other rows: " . join('; ', @{ $steps[-1] }[ 1 .. $#{ $steps[-1] } ])
	  if $local->run($ROWS) ne $plain->run($ROWS) || $writer->run($VISITS) ne $plain->run($VISITS);
	last if $difference;
}
is($difference, undef, "seed $seed has the same outcomes and rows as on one server");
ok($outcomes{'00000'} && $outcomes{23503}, 'some transactions commit, and a foreign key refuses others');
$_->finish foreach $writer, $local, $plain;

done_testing();
