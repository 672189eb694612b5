# Tier: check; starts early
# A cluster of the previous release is upgraded node by node while clients write.  Until the last node is, it works as the release does; then the log gets
# its newer format, once, and nobody who would not understand that takes part any more.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use KeyRace;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my $load = FaultLoad->new($cluster, clients => 2, watch => 0, pause_us => 10_000);

sub configurations
{
	my ($node) = @_;
	return $node->sql(q{SELECT count(*) FROM quorum.log WHERE kind = 'configuration'});
}

sub log_of { my ($node) = @_; return PostgreSQL::Test::Utils::slurp_file($node->logfile); }

sub upgrade
{
	my ($node) = @_;
	my $since = time();
	$released->remove($node);
	$load->wait_for_write($since);
	QuorumCluster::wait_until($node->name . ' to take part', sub { ($node->status('has_quorum') // '') eq 't' });
	$load->wait_for_writes(20);
	return;
}

$load->start;
$load->wait_for_writes(20);

my ($first, $second, $third) = $cluster->nodes;

# ---- an_upgraded_node_that_was_away_for_long_is_taught_by_the_release
# More entries than a leader has in memory (4096): it reads them from its journal.
$cluster->wait_for_leader->sql(q{CREATE TABLE missed (id int PRIMARY KEY); SELECT quorum.replicate('missed')});
$first->stop('fast');
$cluster->wait_for_leader->sql(q{DO $$ BEGIN FOR i IN 1 .. 4500 LOOP INSERT INTO missed VALUES (i); COMMIT; END LOOP; END $$}, timeout => 180);
upgrade($first);
$cluster->wait_applied($first);
is($first->sql('SELECT count(*) FROM missed'), 4500, 'an upgraded node learns what it has missed');

# ---- a_mixed_cluster_works_as_the_release_does
is($first->status('node_name'), 'n1', 'the newer library serves an extension of version 1.5');
$first->sql('ALTER EXTENSION pg_quorum UPDATE');
is($first->status('log_format'), 7, 'beside older builds the log keeps its format');
my $older = q{SELECT string_agg(node_name, ', ' ORDER BY node_name) FROM quorum.nodes WHERE newest_log_format = 7};
QuorumCluster::wait_until('quorum.nodes to tell whose they are', sub { $first->sql($older) eq 'n2, n3' });
foreach my $node ($first, $second)
{
	my $table = 'marked_on_' . $node->name;
	$node->sql("CREATE TABLE $table (id int PRIMARY KEY); INSERT INTO $table VALUES (1); SELECT quorum.replicate('$table')");
	$node->sql("ALTER TABLE $table ADD v int DEFAULT 2");
	is(join(' ', map { $_->sql("TABLE $table") } $cluster->nodes), '1|2 1|2 1|2', $node->name . ' marks and alters a table');
}

# ---- a leader of the release gets no claim of a hot row, for which it would close the link
$cluster->switch_over($second) if $cluster->wait_for_leader == $first;
my $touch = 'UPDATE missed SET id = 1 WHERE id = 1';
is(KeyRace::outcome($cluster, $second, $first, $touch, $touch), '40001', 'a conflict makes a row hot');
$first->sql($touch);
unlike(log_of($second) . log_of($third), qr/because of an invalid frame/, 'the upgraded node writes it without a claim');

# ---- rules stay each node's own until then
my $hide = 'ALTER TABLE marked_on_n1 ENABLE ROW LEVEL SECURITY; CREATE POLICY hide ON marked_on_n1 USING (false)';
my $rules = q{SELECT relrowsecurity, (SELECT polname FROM pg_policy) FROM pg_class WHERE relname = 'marked_on_n1'};
$first->refuses('a statement on rules is refused', $hide, '0A000', qr/still runs pg_quorum 1\.5.*on every node/);
$first->refuses('and so is their alignment', 'SELECT quorum.align_rules()', '55000', qr/still runs pg_quorum 1\.5/);
$first->sql("SET quorum.ddl = 'local'; $hide");
is(join(' ', $cluster->on_each($rules)), 't|hide f| f|', 'unless it is declared local');
$_->sql('CREATE FUNCTION two() RETURNS int RETURN 2') foreach $cluster->nodes;
$first->sql('ALTER TABLE marked_on_n2 ALTER v SET DEFAULT two()');
is($first->sqlstate('BEGIN; ALTER TABLE marked_on_n2 ALTER v DROP DEFAULT; DROP FUNCTION two; COMMIT'), '',
	'a function that a table gives up is dropped locally');

$first->sql(q{CREATE SCHEMA counted; CREATE TABLE counted.t (id serial PRIMARY KEY); SELECT quorum.replicate_schema('counted')});
is($first->sqlstate('ALTER SEQUENCE counted.t_id_seq INCREMENT BY 50'), '', 'both releases give a sequence the same bounds');
$first->sql(q{SELECT quorum.unreplicate_schema('counted')});    # or the overload below would need its link to drop itself
upgrade($second);
is($first->status('log_format'), 7, 'as long as there is one');
$first->sql(q{SELECT quorum.transfer_leadership('n1')}, timeout => 60);
my $before = configurations($first);

# ---- A node can be upgraded between refusing the newest version and being offered the next one.
# This overload refuses once, as the older build would.
my $offset = -s $first->logfile;
$second->sql(<<'SQL');
CREATE PROCEDURE quorum.peer_stream(text, text, text, text, text, text, text, text) LANGUAGE plpgsql AS $$
BEGIN
	PERFORM public.drop_overload();
	COMMIT;
	RAISE protocol_violation;
END $$;
CREATE FUNCTION public.drop_overload() RETURNS void LANGUAGE sql SECURITY DEFINER
	AS 'DROP PROCEDURE quorum.peer_stream(text, text, text, text, text, text, text, text)';
SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'pg_quorum n1 -> n2';
SQL
my $older_link = qr/link to node "n2" is up\n.*older version 9 /;
QuorumCluster::wait_until('a link with the older version', sub { substr(log_of($first), $offset) =~ $older_link });
my $replaced = qr/lost the link to node "n2": the node has been upgraded/;
QuorumCluster::wait_until('a link with the newest version', sub { substr(log_of($first), $offset) =~ $replaced && $first->sql(
	q{SELECT link_state, newest_log_format FROM quorum.nodes WHERE node_name = 'n2'}) eq 'up|8' });
pass('a link that fell back to an older version for nothing is replaced');

# ---- the_last_one_to_be_upgraded_ends_that
upgrade($third);
QuorumCluster::wait_until('the format to be raised', sub { ($first->status('log_format') // '') eq '8' });
$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $second, $third;
foreach my $node ($cluster->nodes)
{
	QuorumCluster::wait_until($node->name . ' to hear of it', sub { ($node->status('log_format') // '') eq '8' });
}
like($second->sql('SELECT object FROM quorum.verify_schema()'), qr/policy hide/, 'rules that differ are found then');
$first->sql('SELECT quorum.align_rules()');
$cluster->all_show($rules, 't|hide', 'and aligned');
$cluster->wait_for_leader->restart;
$cluster->wait_for_leader;
$load->wait_for_writes(20);
is(configurations($first), $before + 1, 'by one entry, whoever leads');

# ---- an_older_build_cannot_be_added
my $late = $cluster->add_instance('n4');    # with this extension, or it would be refused for that
$late->{outside} = 1;
$released->install($late);
my $refused = $late->query("SELECT quorum.join_cluster('n4', '" . $late->peer_conninfo . "', via => '" . $first->peer_conninfo(user => 'quorum_operator') . "')",
	timeout => 60);
is($refused->{sqlstate}, '0A000', 'an instance of the release is refused');
like($refused->{stderr}, qr/older build.*format 8.*up to 7/s, 'and told why');
is($first->sql('SELECT count(*) FROM quorum.nodes'), 3, 'the cluster has taken in nobody');
$late->stop('immediate');
@{ $cluster->{nodes} } = grep { $_ != $late } $cluster->nodes;

# ---- a_member_that_is_downgraded_stands_still
my ($follower) = $cluster->followers;
my $position = -s $follower->logfile;
$released->install($follower);
QuorumCluster::wait_until('it to find the entry that it does not know',
	sub { substr(log_of($follower), $position) =~ /format 8/ }, 60);
$load->wait_for_writes(20);
is($follower->query('INSERT INTO load_churn VALUES (-1, 0)', timeout => 30)->{sqlstate}, '25006', 'it takes no writes');
$released->remove($follower);
$cluster->wait_for_leader;
$load->wait_for_writes(20);

# ---- nothing_is_lost
$load->stop;
$load->check(least_acknowledged => 150);
done_testing();
