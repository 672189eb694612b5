# An Alembic project and a Django project, each with local and shared tables, run each shared migration once
# on three servers.  Alembic follows docs/MARKED-TABLES.md.  The files of test/application/marked say by their
# names which release brings them:
# release 1 runs on independent servers, release 2 marks the tables, and release 3 migrates them while n3
# is down.  That node catches up from the log in one round, and by a resync in the other.
# test/run/check-marked-migrations installs the tools.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use File::Basename qw(dirname);
use File::Copy qw(copy);
use File::Find;
use File::Path qw(make_path);
use IPC::Run;
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $page = Manual->new('docs/MARKED-TABLES.md', 'marked_migrations');
my $grant = Manual->new('docs/MARKED-TABLES.md', 'marked_tables_manual')->block(qr/^GRANT/);
my $sources = "$FindBin::Bin/marked";
my $tools = "$ENV{TESTDIR}/build/marked_migrations";
my $project;

# Django has one history for each database alias, so a second alias finds a shared history in another schema.
my $router = <<'PYTHON';
DATABASES["default"]["OPTIONS"] = {"options": "-c search_path=public,shared"}
DATABASES["shared"] = {**DATABASES["default"], "OPTIONS": {"options": "-c search_path=shared,public"}}

class SharedRouter:
    def allow_migrate(self, db, app_label, **hints):
        return (db == "shared") == (app_label == "catalog")

DATABASE_ROUTERS = [SharedRouter()]
PYTHON
my $shared_history = <<'SQL';
CREATE TABLE shared.django_migrations (LIKE public.django_migrations INCLUDING ALL);
INSERT INTO shared.django_migrations (app, name, applied) SELECT app, name, applied FROM public.django_migrations;
SELECT quorum.replicate_tables('{catalog_product, shared.django_migrations}');
SQL

sub check_out
{
	my ($release) = @_;
	find({ no_chdir => 1, wanted => sub {
		return unless -f $_ && (m{/r(\d)_\w+\.py$} ? $1 : 1) == $release;
		my $copy = $project . substr($_, length($sources));
		make_path(dirname($copy));
		copy($_, $copy) or die "$copy: $!";
	} }, $sources);
	return;
}

# One test: the commands succeed in the project's directory, as the role app.
sub run_on
{
	my ($node, $commands) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	local %ENV = (
		PATH => "$tools/bin:$ENV{PATH}:/usr/bin", PYTHONPATH => $tools, LC_ALL => 'C.UTF-8',
		PGHOST => $node->host, PGPORT => $node->port, PGDATABASE => 'postgres', PGUSER => 'app');
	$commands =~ s{^python3}{/usr/bin/python3}mg;
	my $has_succeeded = IPC::Run::run([ 'bash', '-eo', 'pipefail', '-c', "cd $project\n$commands" ],
		'<', '/dev/null', '>&', \my $output, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
	print "$commands\n$output";
	ok($has_succeeded, $node->name . ': ' . ($commands =~ s/\n.*//sr)) or die $output;
	return;
}

sub migrate
{
	my ($node) = @_;
	run_on($node, $page->block(qr/^alembic/));
	run_on($node, "python3 manage.py migrate --database shared\npython3 manage.py migrate");
	return;
}

sub mark_tables
{
	my ($cluster) = @_;
	make_path("$project/shared/versions");
	append_to_file("$project/shared/versions/r2_mark.py",
		qq{from alembic import op\nrevision = "mark"\ndown_revision = None\n} . $page->block(qr/^def upgrade/));
	append_to_file("$project/settings.py", $router);
	$_->sql('CREATE SCHEMA shared AUTHORIZATION app') foreach $cluster->nodes;
	($cluster->nodes)[0]->sql("SET ROLE app;\n$shared_history", timeout => 120);
	foreach my $node ($cluster->nodes)
	{
		$cluster->wait_applied;
		migrate($node);
	}
	return;
}

# Writes until no running node has the log after that index.
sub compact_log
{
	my ($cluster, $index) = @_;
	QuorumCluster::wait_until('the log to be compacted', sub {
		($cluster->nodes)[0]->sql('UPDATE ballast SET filler = repeat(md5(random()::text), 60000)', timeout => 60);
		return !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= $index } $cluster->awake_nodes;
	}, 180);

	# They could still send the entries that they have in memory.
	$_->restart foreach $cluster->awake_nodes;
	$cluster->wait_for_leader;
	return;
}

# The migration has changed the product that a local sale references, which a resync cannot tell from a reused key.
sub confirm_references
{
	my ($node) = @_;
	my $problem = q{SELECT count(*) FROM quorum.problems WHERE problem = 'local_object_blocks' AND detail ~ 'billing_sale'};
	QuorumCluster::wait_until('the resync to wait for the operator', sub { $node->sql($problem) }, 180);
	$node->sql('SELECT quorum.resync(keep_references => true)', timeout => 120);
	return;
}

sub assert_migrated
{
	my ($cluster, $round) = @_;
	my $names = q{SELECT string_agg(relname, ' ' ORDER BY relname) FROM pg_class};
	my @checks = (
		[ 'the shared tables are marked, and the dropped ones are gone',
			"$names WHERE oid IN (SELECT relation FROM quorum.replicated_table) AND relnamespace <> 'quorum'::regnamespace",
			'account ballast catalog_brand catalog_product coupon django_migrations plan shared_version' ],
		[ 'Alembic has changed the data once',
			q{SELECT string_agg(name || ' ' || cents, ', ' ORDER BY id), (SELECT count(*) FROM coupon) FROM plan},
			'basic 600, pro 2100|1' ],
		[ 'both of its histories are complete', 'SELECT * FROM shared_version, alembic_version', 'unique_mail|invoices' ],
		[ 'its local table and view have only the rows of their server',
			q{SELECT server = current_setting('cluster_name'), cents, plan_id FROM invoice JOIN billed USING (server)},
			't|600|1' ],
		[ 'its indexes exist', "$names JOIN pg_index ON oid = indexrelid WHERE indrelid = 'account'::regclass AND indisvalid",
			'account_by_coupon account_by_mail account_pkey ix_account_plan_id' ],
		[ 'Django has changed the data once, and each server has sold a book',
			q{SELECT string_agg(concat_ws(' ', name, cents, stock), ', ' ORDER BY id) FROM catalog_product},
			'pen 200 10, book 1500 7' ],
		[ 'its shared history has each migration once',
			q{SELECT string_agg(name, ' ' ORDER BY name) FROM shared.django_migrations WHERE app = 'catalog'},
			'r1_products r3_brands r3_cents r3_no_offers' ],
		[ 'its local table has only the rows of its server',
			q{SELECT array_agg(server ORDER BY id) = ARRAY[current_setting('cluster_name'), 'sold'] FROM billing_sale}, 't' ],
		[ 'its two unique and four other indexes exist, apart from the primary keys',
			q{SELECT count(*) FILTER (WHERE indisunique), count(*) FILTER (WHERE NOT indisunique) FROM pg_index
			WHERE indrelid IN ('catalog_product'::regclass, 'shared.catalog_brand'::regclass) AND NOT indisprimary}, '2|4' ]);
	$cluster->all_show($_->[1], $_->[2], "$round: $_->[0]") foreach @checks;

	my $n3 = ($cluster->nodes)[2];
	is($n3->sqlstate($_->[0]), $_->[1], "$round: n3 refuses $_->[0]") foreach
		[ 'UPDATE plan SET cents = 0', '23514' ],
		[ 'UPDATE catalog_product SET cents = 0', '23514' ],
		[ 'UPDATE account SET coupon_id = 99', '23503' ],
		[ 'UPDATE invoice SET account_id = 99', '23503' ],
		[ 'UPDATE billing_sale SET product_id = 99', '23503' ];
	return;
}

foreach my $round ('resync', 'log')
{
	my $cluster = QuorumCluster->new(nodes => [ map { "${round}_n$_" } 1 .. 3 ], setup => 'tables',
		conf => "quorum.election_timeout = 3s\nquorum.log_keep_size = 16MB\nquorum.log_retention_size = 32MB\n");
	my ($n1, $n2, $n3) = $cluster->nodes;
	$cluster->wait_for_newest_log_format;
	$_->sql("CREATE ROLE app LOGIN; ALTER DATABASE postgres OWNER TO app; $grant") foreach $cluster->nodes;
	$n1->sql('CREATE TABLE ballast (id int PRIMARY KEY, filler text); ALTER TABLE ballast ALTER filler SET STORAGE EXTERNAL');
	$n1->replicate('ballast');
	$n1->sql('INSERT INTO ballast VALUES (1)');

	$project = PostgreSQL::Test::Utils::tempdir;
	check_out(1);
	run_on($_, "alembic upgrade head\npython3 manage.py migrate") foreach $cluster->nodes;
	mark_tables($cluster);

	check_out(3);
	$n3->kill9(all => 1);
	$cluster->wait_for_leader(not => $n3);
	migrate($_) foreach $n2, $n1;
	compact_log($cluster, $cluster->wait_applied) if $round eq 'resync';

	my $log_start = -s $n3->logfile;
	$n3->start;
	confirm_references($n3) if $round eq 'resync';
	$cluster->wait_applied;
	QuorumCluster::wait_until('n3 to be ready', sub { $n3->sql('SELECT quorum.is_ready()') eq 't' });
	is(slurp_file($n3->logfile, $log_start) =~ /copying the replicated tables/ ? 'resync' : 'log', $round,
		"$round: n3 has caught up that way");
	migrate($n3);

	my $address_of_n2 = '-h ' . $n2->host . ' -p ' . $n2->port;
	run_on($_, "pg_dump $address_of_n2 --schema-only -t '*.catalog_*' | sed -n 's/^CREATE INDEX/& IF NOT EXISTS/p' | psql")
	  foreach $n1, $n3;
	run_on($_, "python3 manage.py shell -c 'import sell'") foreach $cluster->nodes;
	assert_migrated($cluster, $round);
	$cluster->cleanup;
}

$page->assert_all_used;
done_testing();
