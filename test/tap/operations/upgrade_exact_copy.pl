# Tier: upgrade
# A node that joined under release 1.2 lacks what pg_dump omits.  Members of both releases work together,
# and after the upgrade quorum.verify_schema() finds the damage and quorum.resync() cures it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.2');
my $cluster = QuorumCluster->new(nodes => 1, form => 0, extension => $released->extension);
my ($n1) = $cluster->nodes;
$released->install($n1);
$cluster->form;

$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('writes', sub { $n1->sql('SELECT quorum.is_writer()') eq 't' });

my $columns = q{(id int, state varchar(9) CONSTRAINT known CHECK (state IN ('new', 'done')))};
$n1->sql(qq{CREATE EXTENSION citext; CREATE TABLE doc (id int GENERATED ALWAYS AS IDENTITY, body text);
	ALTER SEQUENCE doc_id_seq AS bigint;
	CREATE FUNCTION nothing() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END';
	CREATE TRIGGER hidden AFTER INSERT ON doc EXECUTE FUNCTION nothing();
	UPDATE pg_trigger SET tgisinternal = true WHERE tgname = 'hidden';
	CREATE TABLE event $columns PARTITION BY LIST (id); CREATE TABLE note (body text)});
$n1->sql('SELECT quorum.replicate_database()', timeout => 120);

my $n2 = $cluster->add_instance('n2', extension => $released->extension);
$released->install($n2);
$n2->sql(sprintf(q{SELECT quorum.join_cluster('n2', '%s', via => '%s', as_voter => false)},
	$n2->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator')), timeout => 120);

sub differences
{
	my ($node) = @_;
	$cluster->wait_applied;
	return $node->sql(q{SELECT string_agg(outcome || coalesce(': ' || object || ', ' || property, ''), E'\n'
		ORDER BY object COLLATE "C", property) FROM quorum.verify_schema()});
}

sub resync
{
	$cluster->wait_applied;
	QuorumCluster::wait_until('a donor', sub { $n2->sql('SELECT count(trouble) FROM quorum.nodes') == 0 });
	$n2->sql('SELECT quorum.resync()', timeout => 120);
	return;
}

# As a retried copy of release 1.2 did.
$n2->stop;
$n2->append_conf('postgresql.conf', "shared_preload_libraries = ''");
$n2->start;
$n2->sql(q{SET allow_system_table_mods = on; DO $$ BEGIN EXECUTE 'DROP INDEX ' || (SELECT indexrelid::regclass
	FROM pg_index JOIN pg_class ON reltoastrelid = indrelid WHERE relname = 'note'); END $$});
$n2->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_quorum'");
$n2->restart;

# ---- one node of each release
$released->remove($n1);
$cluster->write_until_ok('CREATE TABLE beside (id serial CHECK (id > 0)); CREATE EXTENSION hstore');
my $type = 'differs: sequence public.doc_id_seq, type';
is(differences($n2), $type, 'a node of release 1.2 gets no lines that it does not know');
is(differences($n1), "$type\ndiffers: table public.note, TOAST index", 'an upgraded node finds a missing TOAST index at once');

# A script without details names this partition's foreign key triggers by the donor's OIDs.
$n1->sql(q{CREATE TABLE customer (id int PRIMARY KEY); CREATE TABLE visit (id int REFERENCES customer) PARTITION BY LIST (id);
	CREATE TABLE visit_1 PARTITION OF visit DEFAULT; ALTER TABLE visit_1 DISABLE TRIGGER ALL; INSERT INTO visit VALUES (1)});
my $n3 = $cluster->add_instance('n3', extension => $released->extension);
$n3->sql(sprintf(q{SELECT quorum.join_cluster('n3', '%s', via => '%s', as_voter => false)},
	$n3->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator')), timeout => 120);
is($n3->sql('TABLE visit'), 1, 'an upgraded node joins although a partition has disabled triggers');
$n1->sql(q{SELECT quorum.remove_node('n3')}, timeout => 60);
$n3->stop;
@{ $cluster->{nodes} } = ($n1, $n2);

# ---- both upgraded
$released->remove($n2);
$cluster->wait_for_newest_log_format;
is(differences($n1), <<"ROWS" =~ s/\n\z//r, 'with the new log format, it finds the rest');
differs: sequence public.doc_id_seq, maximum
$type
differs: table constraint known on public.event, exact definition
differs: table public.note, TOAST index
differs: trigger hidden on public.doc, exists
ROWS
resync();
is(differences($n1), 'equal', 'a resync cures the node');
is($n1->query("CREATE TABLE event_1 $columns; ALTER TABLE event ATTACH PARTITION event_1 FOR VALUES IN (1)")->{stderr},
	'', 'a partition can be attached');
$n1->sql(q{INSERT INTO note SELECT string_agg(md5(g::text), '') FROM generate_series(1, 500) AS g});
is($n2->sql('SELECT length(body) FROM note'), 16000, 'and long values are stored');

done_testing();
