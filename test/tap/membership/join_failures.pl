# A join that can't succeed ends with its reason, and leaves both sides as they were: another encoding or locale, a table that can't be made here.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 2, form => 0);
my ($n1, $n2) = $cluster->nodes;
$n1->sql("SELECT quorum.create_cluster('n1', '" . $n1->peer_conninfo . "')");
$n2->{outside} = 1;
$cluster->wait_for_leader;
$n1->sql(q{CREATE TABLE city (id int PRIMARY KEY, name text); SELECT quorum.replicate('city')});

sub join_sql
{
	my ($dbname) = @_;
	return "SELECT quorum.join_cluster('n2', '" . $n2->peer_conninfo(dbname => $dbname) . "', via => '" . $n1->peer_conninfo(user => 'quorum_operator') . "')";
}

sub configurations { return $n1->sql(q{SELECT count(*) FROM quorum.log WHERE kind = 'configuration'}); }

sub refuses_to_join
{
	my ($name, $dbname, $message) = @_;
	my $before = configurations();
	my $result = $n2->query(join_sql($dbname), timeout => 90, dbname => $dbname);
	is($result->{sqlstate}, '55000', "$name: refused") or diag($result->{stderr});
	like($result->{stderr}, $message, "$name: the error says why, and what to do");
	is(configurations(), $before, "$name: the cluster is as it was");
	ok(!-e $n2->data_dir . '/pg_quorum/pgsql_tmp_journal/identity', "$name: so is the node");
	return;
}

# ---- other_encodings_and_locales: each in a database of its own on the machine that is to join
my %locale_of = (
	latin1 => q{ENCODING 'LATIN1' LOCALE 'C'},
	sql_ascii => q{ENCODING 'SQL_ASCII' LOCALE 'C'},
	other_ctype => q{ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C.UTF-8'},
	other_order => q{ENCODING 'UTF8' LC_COLLATE 'C.UTF-8' LC_CTYPE 'C'});
$n2->sql("CREATE DATABASE $_ TEMPLATE template0 $locale_of{$_}") foreach sort keys %locale_of;
foreach my $dbname (sort keys %locale_of)
{
	my ($trait) = $dbname =~ /^other_/ ? ($dbname eq 'other_ctype' ? 'LC_CTYPE' : 'LC_COLLATE') : ('encoding');
	$n2->append_conf('postgresql.conf', "quorum.database = '$dbname'");
	$n2->restart;
	$n2->sql('CREATE EXTENSION pg_quorum', dbname => $dbname);
	refuses_to_join($dbname, $dbname, qr/$trait of the database of this node is not that of the cluster.*DETAIL:.*HINT:.*ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C'/s);
}
$n2->append_conf('postgresql.conf', "quorum.database = 'postgres'");
$n2->restart;

# ---- a_table_that_cannot_be_made: its type is missing; and one that refers to it, so that the order counts
$n1->sql(q{CREATE TYPE mood AS ENUM ('good', 'bad'); CREATE TABLE diary (day date PRIMARY KEY, m mood); SELECT quorum.replicate('diary')});
$n1->sql(q{CREATE TABLE entry (id int PRIMARY KEY, day date REFERENCES diary); SELECT quorum.replicate('entry')});
refuses_to_join('a type is missing', 'postgres', qr/could not create replicated table "public\.diary".*DETAIL:.*mood.*HINT:/s);
is($n2->sql(q{SELECT count(*) FROM pg_tables WHERE schemaname = 'public'}), '0', 'what was tried out is gone');

# ---- an_enum_with_other_labels: a row could not be applied here, or would stand in another place of an order
$n2->sql(q{CREATE TYPE mood AS ENUM ('bad')});
refuses_to_join('a label is missing', 'postgres', qr/cannot store all values.*Type public\.mood has the labels \["good", "bad"\] on one node and \["bad"\] on the other.*HINT:.*ADD VALUE/s);
$n2->sql(q{ALTER TYPE mood ADD VALUE 'good'});
refuses_to_join('the labels have another order', 'postgres', qr/\["good", "bad"\] on one node and \["bad", "good"\] on the other/);
$n2->sql(q{DROP TYPE mood; CREATE TYPE mood AS ENUM ('good', 'bad')});
$cluster->join_node($n2, $n1);
$n2->sql(q{INSERT INTO diary VALUES ('2026-01-01', 'good'); INSERT INTO entry VALUES (1, '2026-01-01'); INSERT INTO city VALUES (1, 'Zürich')});
$cluster->assert_same_digest($_) foreach 'diary', 'entry', 'city';

done_testing();
