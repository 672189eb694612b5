# Tier: extra
# docs/MARKED-TABLES.md and the first example of README.md work as written, and give the results that they
# show, on three existing servers with passwords and the addresses that the page names, through psql alone.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Shell;
use Test::More;

QuorumCluster->skip_all_without_namespaces;

my ($page, $readme) = map { Manual->new($_, 'marked_tables_manual') } 'docs/MARKED-TABLES.md', 'README.md';
my $cluster = QuorumCluster->new(nodes => [], setup => 'tables', namespaces => 1, network => '10.0.0', form => 0);

# PostgreSQL's defaults, which the test framework changes.
my $defaults = "wal_level = replica\nmax_wal_senders = 10\n";
my ($settings, $login_rule) = split(/^# pg_hba\.conf\n/m, $page->block(qr/^listen_addresses/m));
my ($n1, $n2, $n3) = map { Manual::machine($cluster, $_, $defaults . $settings, $login_rule) } 'n1', 'n2', 'n3';

# A comment after a statement is its error ("ERROR 25006"), or the result of a query with FROM, or else prose.
sub run_statement
{
	my ($node, $session, $statement, $comment) = @_;
	my ($sqlstate) = $comment =~ /^ERROR (\w{5})/;
	my $rows = !$sqlstate && $statement =~ /^SELECT .* FROM (?!quorum\.health)/ ? $comment =~ s/ \| /|/gr : undef;

	# This view never waits, and a node needs a moment to notice that another has come or gone.
	QuorumCluster::wait_until("$statement to return $rows", sub { $node->sql($statement) eq $rows })
	  if $statement =~ /quorum\.status/;

	my $output = $session->query($statement);
	my $name = $node->name . ": $statement";
	is(($session->{stderr} =~ /ERROR:  (\w{5})/)[0], $sqlstate, $name) or diag($session->{stderr});
	is($output, $rows, "$name returns $comment") if defined $rows;
	$session->{stderr} = '';
	return;
}

# Each paragraph begins with "-- on" and a node, and runs in one session of the role app.
sub follow
{
	my ($block) = @_;
	foreach my $paragraph (split(/\n\n/, $block))
	{
		my $node = $cluster->node($paragraph =~ s/^-- on (n\d)\n// ? $1 : die "no node is named in $paragraph");
		if ($cluster->awake_nodes > 1)
		{
			$cluster->wait_applied;
			QuorumCluster::wait_until('the node to be ready', sub { $node->sql('SELECT quorum.is_ready()') eq 't' });
		}
		my $session = $node->session(extra_params => [ '-v', 'VERBOSITY=verbose' ]);
		$session->query_safe('SET ROLE app');
		run_statement($node, $session, /^(.*?);\s*(?:-- )?(.*)$/) foreach split(/\n/, $paragraph);
		$session->quit;
	}
	return;
}

foreach my $node ($cluster->nodes)
{
	Shell::as_account_of($node, sub { Manual::set_up($node) });
	$node->sql('CREATE ROLE app; ALTER DATABASE app OWNER TO app; SET ROLE app;' . $page->block(qr/CREATE TABLE invoice/)
		  . 'INSERT INTO invoice (total) VALUES (1)');
}
is($page->block(qr/quorum\.init/), $readme->block(qr/quorum\.init/), 'the page begins as the README does');
my ($on_each, @on_one) = split(/\n\n/, $readme->block(qr/quorum\.init/));
foreach my $node ($cluster->nodes)
{
	$node->sql($on_each);
	Shell::as_account_of($node, sub { $node->restart });
}
$cluster->node(/^-- on (n\d)/)->sql($_, timeout => 120) foreach @on_one;
$cluster->all_show('SELECT voters, writes, total FROM quorum.status, invoice', '3|any|1',
	'all servers vote, and have kept their rows');
$cluster->wait_for_newest_log_format;
$_->sql($page->block(qr/^GRANT/)) foreach $cluster->nodes;

follow($readme->block(qr/replicate/));

# Each loss needs the links between the other two.
foreach my $lost ($n3, $n2, $n1)
{
	my ($writer, $reader) = grep { $_ != $lost } $cluster->nodes;
	my $insert = sprintf(q{INSERT INTO flag VALUES ('%s', true) ON CONFLICT DO NOTHING}, $lost->name);
	QuorumCluster::wait_until('all nodes to be up', sub { $writer->sql('SELECT failures_tolerated FROM quorum.status') eq '1' });
	$lost->stop('immediate');
	QuorumCluster::wait_until('a write to commit', sub { eval { $writer->sql($insert); 1 } });
	is($reader->sql(sprintf(q{SELECT enabled FROM flag WHERE name = '%s'}, $lost->name)), 't', 'writes go on without ' . $lost->name);
	Shell::as_account_of($lost, sub { $lost->start });
}
QuorumCluster::wait_until('all nodes to be well', sub { $n1->sql(q{SELECT count(*) FROM quorum.health WHERE state = 'ok'}) == 3 });

my $marking = 'SET ROLE app;' . $page->block(qr/replicate_tables\('\{plan, account\}'\)/);
$n3->sql('UPDATE plan SET price = 25 WHERE id = 2');
$n1->refuses('a copy with other rows is not accepted', $marking, '55000', qr/n3.*overwrite/s);
$n1->sql('SET ROLE app;' . $page->block(qr/overwrite/), timeout => 120);
$cluster->all_show('SELECT price FROM plan WHERE id = 2', 20, q{overwrite makes the copies equal to this node's});

follow($page->block($_)) foreach qr/INSERT INTO account/, qr/RENAME/;

$n3->stop('immediate');
follow($page->block(qr/ADD seats/));
$n2->stop('immediate');
follow($page->block(qr/ERROR 25006/));
{
	my @dump = ('pg_dump', '-d', $n1->connstr('app'));
	command_fails_like(\@dump, qr/no quorum/, 'a whole dump needs a quorum');
	command_like([ @dump, map { ('-T', $_) } qw(flag plan account* coupon) ], qr/COPY public\.invoice/, 'one of the local tables does not');
	local $ENV{PGOPTIONS} = '-c quorum.read_consistency=local';
	command_like(\@dump, qr/COPY public\.plan/, 'nor does one with local reads');
}
foreach my $node ($n2, $n3)
{
	Shell::as_account_of($node, sub { $node->start });
}
follow($page->block(qr/\A-- on n3/));
is(join(' ', $cluster->on_each('SELECT sum(total) FROM invoice')), '21 1 1', 'the local write is only on its server');

$n2->sql('SET ROLE app;' . $page->block(qr/pg_notify/));
my $listener = $n3->session;
$listener->query_safe('LISTEN plan_changed');
$n1->sql('UPDATE plan SET seats = 30 WHERE id = 2');
my $received = $listener->query_safe('SELECT seats FROM plan WHERE id = 2');
QuorumCluster::wait_until('the notification', sub { ($received .= $listener->query_safe('SELECT')) =~ /notification/ });
is_deeply([ $received =~ /"plan_changed" with payload "(\w*)"/g ], [2], 'a listener on another server is notified once');
$listener->quit;

$_->assert_all_used foreach $page, $readme;
done_testing();
