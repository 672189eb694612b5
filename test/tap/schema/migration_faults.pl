# Tier: extra; also pg18
# A migration happened on all nodes, or on none: kill -9 of the leader in its middle.  Nodes that are new, or were away for too long, get the schema; one that lacks a role goes on.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(usleep);
use WaitingSession;

my $short_log = "quorum.log_keep_size = '16MB'\nquorum.log_retention_size = '32MB'\nmax_wal_size = '4GB'\n";
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => $short_log);
$_->sql('CREATE ROLE migrator; CREATE ROLE reader') foreach ($cluster->nodes)[ 0, 1 ];
my ($n1, $n2, $n3) = $cluster->nodes;    # n3 lacks a role, so its rights differ
$n3->sql('CREATE ROLE reader');
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });

# What pg_dump says of the schema there, without its comments.
sub dump_of
{
	my ($node, $schema) = @_;
	my $output = '';
	IPC::Run::run([ 'pg_dump', '-s', '-n', $schema, '-d', $node->connstr('postgres') ], '>', \$output) or die 'pg_dump failed';
	$output =~ s/^(?:\\(?:un)?restrict .*|--.*|)\n//gm;
	$output =~ s/^.*\b(?:migrator|quorum_nobody)\b.*\n//gm;    # one node lacks that role, and may give the schema to another
	return $output;
}

sub assert_same_schema
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	$cluster->wait_applied(@nodes);
	my $expected = dump_of($nodes[0], 'app');
	is(dump_of($_, 'app'), $expected, "$name: " . $_->name . ' has the same schema') foreach @nodes[ 1 .. $#nodes ];
	return;
}

my $leader = $cluster->wait_for_leader;
$leader->sql('CREATE SCHEMA app; GRANT ALL ON SCHEMA app TO migrator; CREATE TABLE app.version (v int); INSERT INTO app.version VALUES (0); CREATE TABLE app.work (id serial PRIMARY KEY, note text)');
$leader->sql(q{SELECT quorum.replicate_schema('app')}, timeout => 60);
assert_same_schema('at the beginning', $cluster->nodes);

# ---- kill -9, each time a little later in the migration
foreach my $round (1 .. QuorumCluster::rounds(4, 6))
{
	$leader = $cluster->wait_for_leader;
	my $session = WaitingSession->new($leader);
	$session->send("BEGIN; CREATE TABLE app.new_$round (i int PRIMARY KEY, v float DEFAULT random()); INSERT INTO app.new_$round SELECT generate_series(1, 2000);"
		  . " ALTER TABLE app.work ADD column_$round uuid DEFAULT gen_random_uuid(); INSERT INTO app.work (note) VALUES ('$round'); CREATE INDEX ON app.new_$round (v); UPDATE app.version SET v = $round; COMMIT");
	usleep(20_000 * $round * $round);
	$leader->kill9(all => 1);
	$session->finish;
	$cluster->wait_for_leader(not => $leader);
	$leader->start;
	$cluster->wait_applied;
	my $happened = $leader->sql("SELECT v = $round FROM app.version");
	note("round $round: " . ($happened eq 't' ? 'it happened' : 'it did not'));
	is(join(',', map { $_->sql("SELECT (SELECT v = $round FROM app.version), to_regclass('app.new_$round') IS NOT NULL, (SELECT count(*) FROM app.work WHERE note = '$round')") } $cluster->nodes),
		join(',', ($happened eq 't' ? 't|t|1' : 'f|f|0') x 3), 'all of it, or nothing, on all nodes');
	$cluster->assert_same_digest('app.work');
	$cluster->assert_same_digest("app.new_$round") if $happened eq 't';
}
assert_same_schema('after the faults', $cluster->nodes);

# ---- a role that one node lacks, with rights that it has elsewhere
$leader = $cluster->wait_for_leader;
if ($leader == $n3)
{
	$leader->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 60);
	$leader = $cluster->wait_for_leader(not => $n3);
	QuorumCluster::wait_until('the new writer', sub { $leader->sql('SELECT quorum.is_writer()') eq 't' });
}
$leader->sql(q{SET ROLE migrator; CREATE TABLE app.of_migrator (i int PRIMARY KEY); INSERT INTO app.of_migrator VALUES (1); GRANT SELECT ON app.of_migrator TO reader;
	CREATE FUNCTION app.f() RETURNS int LANGUAGE sql AS 'SELECT 1'; ALTER TABLE app.of_migrator ADD j int DEFAULT 7});
$cluster->wait_applied;
is($n3->sql(q{SELECT relowner::regrole, has_table_privilege('reader', oid, 'SELECT') FROM pg_class WHERE oid = 'app.of_migrator'::regclass}), 'quorum_nobody|t', 'it belongs to nobody there');
$cluster->assert_same_digest('app.of_migrator');

# ---- a new node needs nothing but the server, and does not wait for a transaction that stays open after it has changed the schema
my ($busy) = $cluster->followers;
my $open = WaitingSession->new($busy);
$open->run(q{SET default_transaction_read_only = off; BEGIN; CREATE VIEW public.of_my_own AS SELECT 1});
my $n4 = $cluster->add_instance('n4', conf => $short_log);
$n4->{outside} = 1;
$n4->sql('CREATE ROLE migrator; CREATE ROLE reader');
$cluster->join_node($n4, $leader);
assert_same_schema('a new node', $leader, $n4);
$open->finish;
$cluster->assert_same_digest('app.work');

# ---- one that was away for longer than the log is kept gets schema and rows by a copy
$leader = $cluster->wait_for_leader;
my ($away) = grep { $_ != $leader && $_ != $n3 } $cluster->followers;
my $applied = $away->status('applied_index');
$away->stop('fast');
$leader->sql(q{ALTER TABLE app.work RENAME note TO text; DROP TABLE app.of_migrator; CREATE TYPE app.mood AS ENUM ('a'); CREATE TABLE app.later (m app.mood); INSERT INTO app.later VALUES ('a');
	CREATE TABLE app.big (id int PRIMARY KEY, v text); ALTER TABLE app.big ALTER v SET STORAGE EXTERNAL;
	INSERT INTO app.big SELECT i, '' FROM generate_series(1, 1000) i});
# What a leader has in memory would do, too: 4096 entries.
{
	my $file = "$PostgreSQL::Test::Utils::tmp_check/many.sql";
	open(my $handle, '>', $file) or die $!;
	print $handle "\\set id random(1, 1000)\nUPDATE app.big SET v = 'x' WHERE id = :id;\n";
	close($handle);
	my $output = '';
	IPC::Run::run([ 'pgbench', '-n', '-c', 16, '-t', 300, '--max-tries=100', '-f', $file, $leader->connstr('postgres') ], '>', \$output, '2>', \$output, IPC::Run::timeout(120)) or die $output;
}
QuorumCluster::wait_until('the log to be trimmed', sub {
	$leader->sql('UPDATE app.big SET v = repeat(md5(random()::text), 3000) WHERE id <= 40', timeout => 30);
	return $leader->sql('SELECT first_held_index FROM quorum.stats') > $applied + 1;
}, 120);
$away->start;
QuorumCluster::wait_until('it to come back', sub { ($away->status('last_error') // '') eq '' && ($away->sql(q{SELECT to_regclass('app.later') IS NOT NULL}) eq 't') }, 120);
assert_same_schema('a node that was away', $leader, $away);
$cluster->assert_same_digest("app.$_") foreach 'work', 'later', 'version';
$leader->sql('INSERT INTO app.later VALUES (\'a\'); ALTER TABLE app.later ADD i serial');
$cluster->assert_same_digest('app.later', 'and the log leads on');

# ---- the end of it
$leader->sql(q{SELECT quorum.unreplicate_schema('app')}, timeout => 60);
$cluster->wait_applied;
$leader->sql('ALTER TABLE app.version ADD own int');
is(join(',', map { $_->sql(q{SELECT count(*) FROM pg_attribute WHERE attrelid = 'app.version'::regclass AND attnum > 0}) } $cluster->nodes),
	join(',', map { $_ == $leader ? 2 : 1 } $cluster->nodes), 'the schema goes on on one node alone');
$cluster->cleanup;
done_testing();
