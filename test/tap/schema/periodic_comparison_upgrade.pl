# Tier: upgrade
# The periodic comparison of definitions beside a node of release 1.3, in multi-primary mode and with the
# extension not updated yet.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $released = OlderBuild->released('1.3');
my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, form => 0, extension => $released->extension,
	conf => "fsync = off\nquorum.election_timeout = 10s\nquorum.check_interval = 1s");
my ($old, $n2, $n3) = $cluster->nodes;
$released->install($old);
$cluster->form;
$cluster->wait_for_leader == $old or die 'the founder does not lead';
$old->sql('CREATE TABLE t (id int PRIMARY KEY)');
QuorumCluster::wait_until('the format of 1.3', sub { $old->status('log_format') == 5 });
$old->sql('SELECT quorum.replicate_database()', timeout => 120);
$cluster->wait_applied;

my $set_security = q{SET quorum.ddl = 'local'; UPDATE pg_class SET relrowsecurity = %s WHERE relname = 't'};
my $problems = 'SELECT node_name, problem, detail FROM quorum.node_problems()';
$n3->sql(sprintf($set_security, 'true'));
like($n3->sql(q{SELECT * FROM quorum.verify_schema() WHERE node_name = 'n1'}), qr/^n1\|differs\|table public.t\|row security/,
	'verify_schema() compares with the old node');

# Three table checks take as many intervals.
my %checks;
QuorumCluster::wait_until('three checks', sub {
	$checks{ $old->sql('SELECT coalesce(max(check_index), 0) FROM quorum.table_check') } = 1;
	return keys %checks > 3;
}, 60);
is($n3->sql($problems), '', 'a leader that would have to hold off DDL is not asked');
unlike(slurp_file($n3->logfile), qr/comparison of definitions/, 'and no attempt fails');

$cluster->switch_over($n2);
ok($n2->poll_query_until('postgres', $problems, 'n3|definitions_differ|table public.t (row security)'),
	'under a new leader the difference is reported');
is($old->sql($problems), '', 'the old node skips the kind of problem that it does not know');
is($old->sql(q{SELECT trouble IS NULL AND reported_at > now() - interval '10s' FROM quorum.nodes WHERE node_name = 'n3'}),
	't', 'and reads the rest of the report');
$n3->sql(sprintf($set_security, 'false'));
ok($n2->poll_query_until('postgres', 'SELECT count(*) = 0 FROM quorum.node_problems()'), 'the report ends');

done_testing();
