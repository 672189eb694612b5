# Tier: upgrade
# Tables that releases 1.0 and 1.3 have marked refuse DDL while an old member remains.  After the upgrade any node can
# alter them, and each node's local objects survive that.
use strict;
use warnings;
use lib 'test/lib';
use OlderBuild;
use QuorumCluster;
use Test::More;

my %releases = (
	'1.0' => OlderBuild->released('1.0'),
	'1.3' => OlderBuild->released('1.3'));

my $ADD_COLUMN = 'ALTER TABLE account ADD active boolean NOT NULL DEFAULT true';
my $HINT = qr/HINT: +Upgrade all nodes.*ALTER EXTENSION pg_quorum UPDATE/s;
my $OUTCOMES = 'SELECT DISTINCT outcome FROM quorum.verify_schema()';

foreach my $version (sort keys %releases)
{
	my $released = $releases{$version};
	my $cluster = QuorumCluster->new(nodes => [ map { "n${_}_" . ($version =~ tr/.//dr) } 1 .. 3 ], form => 0,
		setup => 'tables', extension => $released->extension, conf => "fsync = off\n");
	my ($n1, $n2, $n3) = my @nodes = $cluster->nodes;
	$released->install($_) foreach @nodes;
	$cluster->form;

	my $upgrade = sub {
		my ($node) = @_;
		$released->remove($node);
		$cluster->wait_for_leader;
		QuorumCluster::wait_until($node->name . ' to have a quorum', sub { ($node->status('has_quorum') // '') eq 't' });
		$cluster->wait_applied;
	};

	# Marking takes over n2's empty table, which has its own default and constraint name, and creates n3's.
	my $create = 'CREATE TABLE account (id serial PRIMARY KEY, name text UNIQUE, total int DEFAULT %d CHECK (total >= 0), spare int)';
	$n1->sql(sprintf($create, 0) . q{; INSERT INTO account (name, total) VALUES ('a', 1), ('b', 2)});
	$n2->sql(sprintf($create, 7) . '; ALTER TABLE account RENAME CONSTRAINT account_total_check TO own');
	$n1->replicate('account');
	$cluster->wait_applied;
	$_->sql('CREATE VIEW names AS SELECT id, name FROM account; CREATE INDEX by_total ON account (total)') foreach @nodes;

	# ---- beside old members

	$upgrade->($n1);
	$n1->refuses("$version: DDL with the old extension", $ADD_COLUMN, '0A000', $HINT);
	$n1->sql('ALTER EXTENSION pg_quorum UPDATE');
	$n1->refuses("$version: DDL beside old members", $ADD_COLUMN, '0A000', $HINT);
	is($n1->sql($OUTCOMES), $version eq '1.0' ? 'skipped' : 'equal', "$version: old members raise no alarm");
	is($n3->sql($OUTCOMES), 'equal', "$version: nor do they see a difference") if $version ne '1.0';

	$upgrade->($n2);
	$n2->sql('ALTER EXTENSION pg_quorum UPDATE');
	$n2->refuses("$version: DDL beside the last old member", $ADD_COLUMN, '0A000', $HINT);

	$upgrade->($n3);
	QuorumCluster::wait_until('the new log format', sub { !grep { $_->status('log_format') < 6 } $n1, $n2 });
	$n3->refuses("$version: DDL in the new format, but with the old extension", $ADD_COLUMN, '0A000', $HINT);
	$n3->sql('ALTER EXTENSION pg_quorum UPDATE');

	# ---- after the upgrade

	is($n1->sql(q{SELECT count(*) FROM quorum.verify_schema() WHERE object ^@ 'table constraint'}), 2,
		"$version: both names of the constraint are reported");
	$n2->sql(q{SET quorum.ddl = 'local'; ALTER TABLE account RENAME CONSTRAINT own TO account_total_check});
	is($n1->sql(q{SELECT node_name, object, value_here, value_there FROM quorum.verify_schema() WHERE outcome <> 'equal'}),
		$n2->name . '|default value for public.account.total|0|7', "$version: after a local rename only the default differs");
	$n1->sql($ADD_COLUMN);
	$n2->sql('ALTER TABLE account ALTER total TYPE bigint USING total * 100, ALTER total SET DEFAULT 5, DROP spare');
	$n3->sql('ALTER TABLE account RENAME name TO login; CREATE UNIQUE INDEX by_login ON account (lower(login))');
	$n2->sql(q{INSERT INTO account (login) VALUES ('c')});
	$cluster->wait_applied;
	$cluster->all_show('SELECT login, total, pg_typeof(total), active FROM account ORDER BY 1',
		"a|100|bigint|t\nb|200|bigint|t\nc|5|bigint|t", "$version: each node has altered the table on all nodes");
	$cluster->all_show(q{SELECT string_agg(name, ' ' ORDER BY name), to_regclass('by_total') FROM names}, 'a b c|by_total',
		"$version: local views and indexes have survived");
	$cluster->all_show($OUTCOMES, 'equal', "$version: the definitions are equal");
	$cluster->cleanup;
}

done_testing();
