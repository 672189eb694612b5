# Tier: extra
# A suspension that the previous release has stored, or left in the log, is resumed after the upgrade of pg_quorum.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(nodes => 3, setup => 'tables', form => 0, extension => $released->extension);
my ($n1, $n2, $n3) = $cluster->nodes;
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my $resume = 'SELECT quorum.resume_tables()';
my $upgrade = q{SET quorum.ddl = 'local'; CREATE TABLE fresh (id int PRIMARY KEY, cents int);
	INSERT INTO fresh SELECT id, price * 100 FROM plan; DROP TABLE plan; ALTER TABLE fresh RENAME TO plan};

$n1->sql('CREATE ROLE shop; GRANT EXECUTE ON FUNCTION quorum.suspend_tables TO shop');
$n1->sql(q{CREATE TABLE plan (id int PRIMARY KEY, price int); INSERT INTO plan VALUES (1, 5); SELECT quorum.replicate('plan')});
$cluster->wait_applied;
$n3->stop('fast');
$cluster->wait_for_leader(not => $n3);
$n1->sql('SELECT quorum.suspend_tables()');
$cluster->wait_applied;
$_->sql($upgrade) foreach $n1, $n2;

# ---- n1 gets the new library and extension, and n2 keeps the release
$released->remove($n1);
$cluster->wait_for_leader;
$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
is($n1->sql(q{SELECT has_function_privilege('shop', 'quorum.suspend_tables(regclass[])', 'EXECUTE')}), 't',
	'the function keeps its grants');
is($n1->sqlstate('DELETE FROM plan'), '25006', 'the table that was rebuilt under the release is frozen');
QuorumCluster::wait_until('n1 to take part', sub { ($n1->status('has_quorum') // '') eq 't' });
$n1->sql($resume);
is($n2->sql('SELECT cents FROM plan'), 500, 'the tables are resumed beside the release');
$n2->sql('UPDATE plan SET cents = 600');

# ---- n3 finds both in the log, with the new library and the old extension
$released->remove($n3);
QuorumCluster::wait_until('n3 to ask for its upgrade',
	sub { $n3->sql(q{SELECT node_name FROM quorum.problems WHERE problem = 'not_upgraded'}) eq 'n3' });
$n3->sql($upgrade);
$n3->sql($resume, timeout => 120);
$cluster->all_show('SELECT cents FROM plan', 600, 'a late node takes the present rows');

# ---- the release applies a suspension without a checksum
my $backup = WaitingSession->new($n2);
$backup->run('BEGIN; TABLE plan');
is($n1->sqlstate('SET lock_timeout = 3000; SELECT quorum.suspend_tables()'), '55P03', 'a suspension waits for a backup there');
$backup->run('TABLE plan; COMMIT');
$n1->sql(q{SELECT quorum.suspend_tables('{plan}')});
$cluster->wait_applied;
is($_->sqlstate('DELETE FROM plan'), '25006', 'a new suspension holds on ' . $_->name) foreach $cluster->nodes;
$n2->sql($resume);
$n3->sql('UPDATE plan SET cents = 700');
$cluster->all_show('SELECT cents FROM plan', 700, 'and the release resumes it');

done_testing();
