# Tier: extra; also pg18; starts early
# A cluster whose tables were replicated one by one first, and then with the whole database.  Servers that come later, after two of three nodes were lost too, get what there is now:
# whoever calls join_cluster() for an empty server, or for one that has the rows, is told that it is a member.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, writes => 'leader');
my ($n1, $n2, $n3) = $cluster->nodes;
my $leader = $cluster->wait_for_leader;
my $write_here = 'SET default_transaction_read_only = off;';

# ---- from one table to the database
$leader->sql(q{CREATE TYPE colour AS ENUM ('red'); CREATE TABLE t (id serial PRIMARY KEY, v text, c colour); INSERT INTO t SELECT i, 'v' || i FROM generate_series(1, 100) AS i});
my ($follower, $away) = $cluster->followers;
$_->sql("$write_here CREATE TYPE colour AS ENUM ('red')") foreach $follower, $away;
$leader->sql(q{SELECT quorum.replicate('t')});
$cluster->wait_applied;
$leader->sql('ALTER TABLE t ALTER v TYPE varchar');
$cluster->all_show('SELECT pg_typeof(v) FROM t LIMIT 1', 'character varying', 'a table that is replicated by itself is migrated');
$leader->sql(q{SELECT quorum.unreplicate('t')});
$cluster->wait_applied;

$away->sql("$write_here CREATE VIEW own AS SELECT v FROM t");
$away->stop;
$follower->sql("$write_here DROP TABLE t; DROP TYPE colour; CREATE SCHEMA aside; CREATE TABLE aside.own (i int)");
my $refused = $leader->query('SELECT quorum.replicate_database()', timeout => 60);
is($refused->{sqlstate}, '55000', 'the other nodes must be empty');
like($refused->{stderr}, qr/Existing objects include: aside\.own/, 'what is in the way is named with its schema');
$follower->sql("$write_here DROP SCHEMA aside CASCADE");
$leader->sql('SELECT quorum.replicate_database(overwrite => true)', timeout => 60);
$leader->sql('ALTER TABLE t ADD w int');
$away->start;
QuorumCluster::wait_until('the node that was away to say what is in the way', sub { ($away->status('last_error') // '') =~ /type "colour" already exists/ });
$away->sql("$write_here DROP TYPE colour CASCADE; SELECT pg_reload_conf()");
$cluster->assert_same_digest('t', 'the copy that was left on a node that was away gives way');

sub joins
{
	my ($node, $via, $options) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $result = $node->query(sprintf(q{SELECT quorum.join_cluster('%s', '%s', via => '%s'%s)}, $node->name, $node->peer_conninfo,
			$via->peer_conninfo(user => 'quorum_operator'), $options // ''), timeout => 120);
	ok($result->{ok}, $node->name . ' joins, and whoever asked for it is told so') or diag($result->{stderr});
	my %applied = $result->{stderr} =~ /received (\d+) of \d+ entries, applied (\d+)/g;
	is(join(', ', grep { $applied{$_} > $_ } keys %applied), '', 'no more is applied than was received, as it is told');
	delete $node->{outside} if $result->{ok};
	return $result->{stderr};
}

# ---- an empty server
my $n4 = $cluster->add_instance('n4');
my $extension = q{SELECT oid FROM pg_extension WHERE extname = 'pg_quorum'};
my $extension_before = $n4->sql($extension);
$n4->{outside} = 1;
joins($n4, $leader);
is($n4->sql($extension), $extension_before, 'its extension is still the same one');
$cluster->assert_same_digest('t');

# ---- one without the files of an extension, which the cluster has in a version of its own, say
$leader->sql('CREATE EXTENSION hstore');
$leader->sql(q{SET quorum.ddl = 'local'; UPDATE pg_extension SET extversion = '0.1' WHERE extname = 'hstore'});
$n4->sql('SELECT quorum.leave_cluster()');
$n4->{outside} = 1;
my $lacks_package = $n4->query(sprintf(q{SELECT quorum.join_cluster('n4', '%s', via => '%s')}, $n4->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')));
like($lacks_package->{stderr}, qr/does not have the package of extension hstore 0\.1/, 'it is told which package it lacks, before it is a member');
$leader->sql(q{SET quorum.ddl = 'local'; UPDATE pg_extension SET extversion = e.default_version FROM pg_available_extensions AS e WHERE extname = 'hstore' AND e.name = 'hstore'});
$leader->sql('DROP EXTENSION hstore');
$n4->sql('DROP EXTENSION hstore');

# ---- one that has the rows
$n4->sql(q{DELETE FROM t WHERE id <= 10; INSERT INTO t VALUES (1000, 'own'); CREATE TABLE own (i int)});
my $in_the_way = $n4->query(sprintf(q{SELECT quorum.join_cluster('n4', '%s', via => '%s')}, $n4->peer_conninfo, $leader->peer_conninfo(user => 'quorum_operator')));
is($in_the_way->{sqlstate}, '55000', 'what it has is not deleted unasked');
like($in_the_way->{stderr}, qr/HINT:.*overwrite => true/, 'and it is told how rows are kept');
$n4->sql('DROP TABLE own');
like(joins($n4, $leader, ', overwrite => true'), qr/90 rows kept, 10 copied, 1 deleted/, 'rows that are the same are kept');
$cluster->assert_same_digest('t');
my $aside = $n4->sql(q{SELECT 'set_aside_' || 't'::regclass::oid});
is($n4->sql("SELECT count(*) FROM $aside.t WHERE id = 1000"), 1, 'and the others are set aside');

# ---- two of three are lost
$n4->sql('SELECT quorum.leave_cluster()');
$n4->{outside} = 1;
my ($survivor, @lost) = ($follower, $leader, $away);
QuorumNode::kill_at_once(@lost);
QuorumCluster::wait_until('the survivor to be alone', sub { ($survivor->status('has_quorum') // '') eq 'f' });
$survivor->sql('SELECT quorum.force_new_cluster(accept_data_loss => true)', timeout => 60);
is($survivor->status('writes'), 'leader', 'the cluster still has one writer');
$survivor->sql('ALTER TABLE t ADD x int', timeout => 60);
$n4->sql('CREATE TABLE own (i int)');
joins($n4, $survivor, ', overwrite => true');
is($n4->sql(q{SELECT count(*) || ':' || count(x) || ':' || coalesce(to_regclass('own')::text, 'gone') FROM t}), '100:0:gone', 'of another definition all is copied anew');

# ---- a single schema, in which each node has its own extension
$n4->sql('SELECT quorum.leave_cluster()');
$n4->{outside} = 1;
$survivor->sql('SELECT quorum.unreplicate_database()', timeout => 60);
$survivor->sql(q{CREATE SCHEMA app; CREATE EXTENSION hstore SCHEMA app; CREATE TABLE app.h (id int PRIMARY KEY, h app.hstore); INSERT INTO app.h VALUES (1, 'a=>1'); SELECT quorum.replicate_schema('app')}, timeout => 60);
my $without = $n4->query(sprintf(q{SELECT quorum.join_cluster('n4', '%s', via => '%s')}, $n4->peer_conninfo, $survivor->peer_conninfo(user => 'quorum_operator')), timeout => 120);
like($without->{stderr}, qr/ERROR:.*cannot copy its tables.*DETAIL:.*type "app\.hstore" does not exist/s, 'a join that cannot succeed ends, and says why') or diag(explain($without));
$n4->sql('SET default_transaction_read_only = off; CREATE SCHEMA app; CREATE EXTENSION hstore SCHEMA app; SELECT pg_reload_conf()');
QuorumCluster::wait_until('the node to go on by itself', sub { $n4->query(q{SELECT h FROM app.h})->{rows} eq '"a"=>"1"' });
ok(1, 'when the extension is there it goes on, and keeps it');

# ---- overwrite sets the rows of that schema aside, also if their table or type goes
$n4->sql('SELECT quorum.leave_cluster()');
$n4->sql(qq{$write_here INSERT INTO app.h VALUES (2, 'own=>2');
	CREATE TYPE app.mood AS ENUM ('glad'); CREATE TABLE app.diary AS SELECT 'glad'::app.mood AS mood});
my @copies = split(/\n/, $n4->sql(q{SELECT format('set_aside_%s.%I', oid, relname) FROM pg_class
	WHERE oid IN ('app.h'::regclass, 'app.diary'::regclass) ORDER BY relname}));
joins($n4, $survivor, ', overwrite => true');
is($n4->sql(q{SELECT to_regclass('app.diary'), array_agg(id) FROM app.h}), '|{1}', "the schema is the cluster's");
is($n4->sql("TABLE $copies[0]; SELECT h FROM $copies[1] WHERE id = 2"), qq{glad\n"own"=>"2"}, 'and the old rows are kept');

$cluster->cleanup;
done_testing();
