# PostgreSQL's own regression scripts on the leader of three nodes that replicate the database, and on a plain server beside it; test/run/check-upstream has fetched them.
# Many statements are meant to fail: those that fail on the leader alone are told.  What took effect did so on all nodes: schemas, roles and rows are equal afterwards, and
# no node has stood still.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Test::More;

my $folder = $ENV{QUORUM_UPSTREAM_FOLDER} or die 'run test/run/check-upstream';

# These make what others use.
my @first = qw(test_setup create_function_c create_type create_table create_misc create_operator create_procedure create_index create_index_spgist create_view);
my @scripts = split(' ', $ENV{UPSTREAM_SCRIPTS} || 'index_including create_aggregate create_function_sql create_cast constraints triggers select inherit typed_table drop_if_exists
	updatable_views roleattributes create_am select_into select_distinct random arrays btree_index hash_index update delete namespace prepared_xacts brin gin gist spgist privileges
	init_privs security_label collate matview lock replica_identity rowsecurity object_address generated alter_generic alter_operator misc rules psql_crosstab publication stats_ext
	foreign_key foreign_data cluster dependency select_views domain rangetypes enum sequence polymorphism rowtypes identity alter_table partition_prune reloptions indexing event_trigger
	with truncate copy2 temp returning largeobject xml');

# What the scripts ask for.
local $ENV{PG_ABS_SRCDIR} = $folder;
local $ENV{PG_LIBDIR} = $folder;
local $ENV{PG_DLSUFFIX} = '.so';
local $ENV{PG_ABS_BUILDDIR} = $PostgreSQL::Test::Utils::tmp_check;
mkdir("$PostgreSQL::Test::Utils::tmp_check/results");

my $clusters = 0;
my ($cluster, $leader, $plain);
my (@stops, @refused);

sub begin
{
	my $number = ++$clusters;
	$cluster = QuorumCluster->new(nodes => [ map { "c${number}n$_" } 1 .. 3 ]);
	my ($n1) = $cluster->nodes;
	$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
	QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
	$leader = $cluster->wait_for_leader;
	$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
	$cluster->wait_applied;
	$plain = QuorumNode->new("plain$number");
	$plain->init;
	$plain->start;
	return;
}

# What docs/SCHEMA.md says to be different is left out, on both servers: tables that become views by a rule, tables in pg_catalog, security labels, event triggers that always fire;
# and CONCURRENTLY, where such a statement is an ordinary one.
sub file_of
{
	my ($script) = @_;
	my $text = slurp_file("$folder/sql/$script.sql");
	$text =~ s/^(?:CREATE RULE "_RETURN"|SECURITY LABEL|ALTER TABLE \w+ SET SCHEMA pg_catalog|ALTER EVENT TRIGGER \w+ ENABLE (?:ALWAYS|REPLICA))[^;]*;/-- different: @{[ "\n" x ($& =~ tr{\n}{}) ]}/gim;
	$text =~ s/^(CREATE UNIQUE INDEX|DROP INDEX|ALTER TABLE \w+ DETACH PARTITION \w+) CONCURRENTLY/$1/gim;
	my $file = "$PostgreSQL::Test::Utils::tmp_check/$script.sql";
	open(my $handle, '>', $file) or die "$file: $!";
	print $handle $text;
	close($handle);
	return $file;
}

# Of each statement that fails: where, and the error.
sub errors_of
{
	my ($node, $script) = @_;
	my $output = '';
	IPC::Run::run([ 'psql', '-X', '-q', '-v', 'HIDE_TABLEAM=on', '-v', 'HIDE_TOAST_COMPRESSION=on', '-d', $node->connstr('postgres'), '-f', file_of($script) ],
		'<', '/dev/null', '>', '/dev/null', '2>', \$output, IPC::Run::timeout(300));
	my @errors;
	while ($output =~ /^psql:[^\n]*?:(\d+): (?:ERROR|FATAL): +([^\n]*)((?:\n(?!psql:)[^\n]*)*)/gm)
	{
		push @errors, { place => "$script:$1", error => "$2$3" };
	}
	return @errors;
}

# False: a node stands still, which is told.
sub all_apply
{
	my ($script) = @_;
	my $chosen = $leader->sql('SELECT chosen_index FROM quorum.status', timeout => 60);
	foreach my $node ($cluster->nodes)
	{
		my $errors = 0;
		my $is_there = eval {
			QuorumCluster::wait_until('entries', sub {
				my ($applied, $error) = $node->status('applied_index', q{coalesce(last_error, '')});
				die "$error\n" if defined $error && $error ne '' && $applied < $chosen && $errors++ > 10;
				return defined $applied && $applied >= $chosen;
			}, 120);
		};
		next if $is_there;
		push @stops, "$script, " . $node->name . ": $@";
		return 0;
	}
	return 1;
}

sub run_script
{
	my ($script) = @_;
	return 1 if !-e "$folder/sql/$script.sql";
	my %usual = map { $_->{place} => 1 } errors_of($plain, $script);
	my @errors = map { "$_->{place}: $_->{error}" } grep { !$usual{ $_->{place} } } errors_of($leader, $script);
	push @refused, @errors;
	diag($_) foreach @errors;
	return 1 if all_apply($script);
	diag($stops[-1]);
	return 0;
}

# After a stop the others are tried in another cluster.
begin();
run_script($_) or last foreach @first;
foreach my $script (@scripts)
{
	next if run_script($script);
	$cluster->cleanup;
	$plain->stop('immediate');
	begin();
	run_script($_) or last foreach @first;
}
is(join("\n", @stops), '', 'no node stood still');
is(join("\n", @refused), '', 'no statement failed that does not on a plain server');

my @nodes = ($leader, grep { $_ != $leader } $cluster->nodes);
SameDatabase::assert_same_schemas('afterwards', @nodes);
SameDatabase::assert_same_rows('afterwards', @nodes);
$cluster->cleanup;
done_testing();
