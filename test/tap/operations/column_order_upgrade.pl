# Release 1.1 swaps the values of an inheritance child when it copies it.  During and after a rolling
# upgrade, verify() reports that table and no other, and 1.2 does no new damage on nodes that run 1.1.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.1');
my $cluster = QuorumCluster->new(nodes => 3, form => 0, extension => $released->extension);
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($n1, $n2, $n3) = $cluster->nodes;

sub create_child
{
	my ($schema) = @_;
	$n1->sql(qq{CREATE SCHEMA $schema; SET search_path = $schema; CREATE TABLE parent (id int);
		CREATE TABLE child (own text) INHERITS (parent); ALTER TABLE parent ADD late text;
		CREATE TABLE sound (own text) INHERITS (parent);
		INSERT INTO child VALUES (1, 'own', 'late'); INSERT INTO sound VALUES (2, 'late', 'own')});
	return;
}

sub upgrade
{
	my ($node) = @_;
	$released->remove($node);
	$cluster->wait_for_leader;
	QuorumCluster::wait_until('a quorum', sub { !grep { ($_->status('has_quorum') // '') ne 't' } $cluster->nodes });
	$cluster->wait_applied;
	return;
}

sub matches { return $n1->sql("SELECT array_agg(matches) FROM quorum.verify('$_[0]')", timeout => 60); }

QuorumCluster::wait_until('log format 3', sub { $n1->status('log_format') == 3 });
create_child('old');
$n1->sql(q{SELECT quorum.replicate_schema('old')}, timeout => 120);
$cluster->wait_applied;
is($n2->sql('SELECT own FROM old.child'), 'late', 'release 1.1 has swapped the values');

upgrade($n1);
is(matches('old.sound'), '{t,t,t}', 'in a mixed cluster, verify() accepts a table that was copied correctly');
is(matches('old.child'), '{f,f,f}', 'and reports the damaged one');

$n1->sql(q{ALTER TABLE old.sound ADD port text DEFAULT current_setting('port'), ALTER port SET DEFAULT 'none'});
$n2->sql('INSERT INTO old.sound (id) VALUES (3)');
is($n3->sql(q{SELECT string_agg(port, ',' ORDER BY id) FROM old.sound}), $n1->port . ',none',
	'nodes that run 1.1 get both defaults of a new column');

$_->sql(q{UPDATE old.sound SET id = id + 10 WHERE own = 'own'}) foreach $n1, $n2;
is(join(' ', map { $_->sql(q{SELECT id, late FROM old.sound WHERE own = 'own'}) } $n1, $n2, $n3),
	'22|late 22|late 22|late', 'both releases apply the updates of the other, which carry all columns');

create_child('fresh');
is($n1->query(q{SELECT quorum.replicate_schema('fresh')}, timeout => 120)->{sqlstate}, '0A000',
	'a child that they would copy wrongly is refused');
$n1->sql('ALTER TABLE fresh.child DROP own, ADD own text');
ok($n1->query(q{SELECT quorum.replicate_schema('fresh')}, timeout => 120)->{ok}, 'other children are not');
is(matches('fresh.child'), '{t,t,t}', 'and are copied correctly');

upgrade($_) foreach $n2, $n3;
QuorumCluster::wait_until('the newest log format', sub { $n1->status('log_format') == 8 });
is(matches('old.sound') . matches('old.child'), '{t,t,t}{f,f,f}', 'verify() gives the same answers after the upgrade');

done_testing();
