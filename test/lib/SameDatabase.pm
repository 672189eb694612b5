
=head1 NAME

SameDatabase - compares whole databases of the nodes

=head1 SYNOPSIS

  use SameDatabase;

  $cluster->wait_applied;
  SameDatabase::assert_same_database('after the migration', $leader, @followers);

=head1 DESCRIPTION

C<assert_same_database> is one test.  It compares what pg_dumpall shows of the roles and of this
database, the rows of all tables and materialized views (also those of extensions), large objects,
and the positions of sequences, which may differ by their reserve.  What quorum.unreplicated_objects lists
is left out.  Call it when the nodes have applied the log and nothing writes.

C<assert_same_schemas> and C<assert_same_rows> compare less, and also suit a database that release
1.1 replicated.

=cut

package SameDatabase;

use strict;
use warnings;

use DirectQuery;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

sub raw_output_of
{
	my (@command) = @_;
	my ($output, $messages) = ('', '');
	IPC::Run::run(\@command, '<', '/dev/null', '>', \$output, '2>', \$messages) or die "@command failed: $messages";
	return $output;
}

sub output_of
{
	my (@command) = @_;
	return without_noise(raw_output_of(@command));
}

sub without_noise
{
	my ($output) = @_;
	$output =~ s/^(?:\\(?:un)?restrict .*|--.*|)\n//gm;    # comments, and what differs from run to run
	$output =~ s/^ +START WITH \d+\n(?= +INCREMENT BY (?:2|4|8|16)$)//gm;    # each node's own numbers
	return $output;
}

# Each node has its own tablespaces.
sub dump_of
{
	my ($node) = @_;
	my $connstr = $node->connstr($node->{database} || 'postgres');
	return output_of('pg_dumpall', '-g', '--no-tablespaces', '-d', $connstr) . output_of('pg_dump', '-s', '-d', $connstr);
}

# The dumps stay in the test's log folder.
sub assert_same_schemas
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @files;
	foreach my $node (@nodes)
	{
		push @files, "$PostgreSQL::Test::Utils::tmp_check/log/dump_${$}_" . $node->name . '.sql';
		open(my $handle, '>', $files[-1]) or die "$files[-1]: $!";
		print $handle dump_of($node);
		close($handle);
	}
	foreach my $i (1 .. $#nodes)
	{
		my $difference = '';
		IPC::Run::run([ 'diff', '-U2', $files[0], $files[$i] ], '>', \$difference);
		is($difference, '', "$name: " . $nodes[$i]->name . ' has the same schemas, roles and settings');
	}
	return;
}

# All tables that are not unlogged, and not the extension's own.
sub tables_of
{
	my ($node) = @_;
	return split(/\n/, $node->sql(q{SELECT c.oid::regclass FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
		WHERE relkind = 'r' AND relpersistence = 'p' AND nspname !~ '^pg_' AND nspname NOT IN ('quorum', 'information_schema') ORDER BY 1}));
}

# A line for each of these tables whose rows differ.
sub different_rows
{
	my (@nodes) = @_;
	my @different;
	local $DirectQuery::open_sessions = {};
	foreach my $table (tables_of($nodes[0]))
	{
		my @answers = map { my $result = $_->query("SELECT count(*), sum(hashtextextended(t::text, 0)) FROM ONLY $table AS t", timeout => 60, repeated => 1); $result->{rows} . $result->{sqlstate} } @nodes;
		push @different, "$table: @answers" if grep { $_ ne $answers[0] } @answers;
	}
	return @different;
}

sub assert_same_rows
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my @tables = tables_of($nodes[0]);
	is(join("\n", different_rows(@nodes)), '', "$name: the same rows in " . scalar(@tables) . ' tables');
	cmp_ok(scalar(@tables), '>', 0, "$name: there are tables");
	return;
}

# ---- the complete comparison ----

my $SETTINGS = '-c search_path=pg_catalog -c role=none -c statement_timeout=0 -c datestyle=ISO -c timezone=UTC'
  . ' -c intervalstyle=postgres -c extra_float_digits=3 -c bytea_output=hex -c jit=off -c row_security=off';

sub rows_of
{
	my ($node, $sql) = @_;
	return map { [ split(/\|/, $_, -1) ] } split(/\n/, $node->sql($sql, timeout => 300, repeated => 1));
}

# { kind => [ quoted names ] } of what stays on this node; the kind is "rows" for a table whose
# definition is replicated.  A table that the view lists without a known cause is not excused.
sub local_objects
{
	my ($node) = @_;
	my %names;
	push @{ $names{ $_->[0] } }, $_->[1] foreach rows_of($node, q{
		SELECT CASE WHEN rows_only THEN 'rows' ELSE kind END, object FROM quorum.unreplicated_objects
		WHERE reason <> 'the rows are not replicated'});
	return \%names;
}

# The order of pg_dump's entries depends on local objects too, so they are sorted.
sub sorted_entries
{
	my ($dump) = @_;
	my ($method, @entries) = ('');
	foreach my $entry (map { without_noise($_) } split(/^(?=-- Name: )/m, $dump))
	{
		my $next = $entry =~ s/^(SET default_table_access_method = .*\n)\z//m ? $1 : $method;
		$entry = $method . $entry if $entry =~ /^CREATE (?:UNLOGGED )?(?:TABLE|MATERIALIZED VIEW) / && $entry !~ /^PARTITION BY/m;
		$method = $next;
		push @entries, $entry;
	}
	return join('', sort @entries);
}

# Each node has its own tablespaces and subscriptions.  pg_dump cannot exclude an index or a role.
sub definitions_of
{
	my ($node, $local) = @_;
	my @options = ('--no-tablespaces', '--dbname=' . $node->connstr($node->{database} || 'postgres'));
	my @relations = map { @{ $local->{$_} || [] } } 'table', 'view', 'materialized view', 'foreign table', 'sequence';
	my $dump = output_of('pg_dumpall', '--roles-only', @options)
	  . sorted_entries(raw_output_of('pg_dump', '--schema-only', '--create', '--no-subscriptions', @options,
		(map { "--exclude-table=$_" } @relations), map { "--exclude-schema=$_" } @{ $local->{schema} || [] }));
	foreach my $index (@{ $local->{index} || [] })
	{
		my ($name) = $index =~ /\.(.*)/;
		$dump =~ s/^(?:CREATE INDEX \Q$name\E|(?:COMMENT ON|ALTER) INDEX \Q$index\E) .*\n//gm;
	}
	$dump =~ s/^(?:(?:CREATE|ALTER|COMMENT ON|SECURITY LABEL FOR \S+ ON) ROLE|GRANT|GRANT .* TO) \Q$_\E[ ;].*\n//gm
	  foreach @{ $local->{role} || [] };
	return $dump;
}

# The relations of these kinds whose contents are to be the same, as [ name, @columns ].
sub relations_of
{
	my ($node, $local, $kinds, $columns) = @_;
	my %is_local = map { $_ => 1 } map { @$_ } grep { defined } @$local{ 'rows', 'schema', 'table', 'materialized view', 'sequence' };
	return grep { !$is_local{ $_->[0] } && !$is_local{ $_->[0] =~ s/\..*//r } } rows_of($node, qq{
		SELECT format('%I.%I', nspname, relname), $columns FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
		WHERE relkind IN ($kinds) AND relpersistence = 'p' AND nspname !~ '^pg_'
			AND nspname NOT IN ('quorum', 'information_schema') ORDER BY 1});
}

# The tables and materialized views, without those that have not changed since %$versions was filled.
sub tables_to_compare
{
	my ($node, $local, $versions) = @_;
	my @tables = relations_of($node, $local, "'r', 'm'", q{concat_ws(' ', c.oid, c.xmin, relfilenode, pg_relation_size(c.oid),
		pg_stat_get_tuples_inserted(c.oid), pg_stat_get_tuples_updated(c.oid), pg_stat_get_tuples_deleted(c.oid))});
	my @changed = map { $_->[0] } grep { ($versions->{ $_->[0] } // '') ne $_->[1] } @tables;
	%$versions = map { @$_ } @tables;
	return @changed;
}

# A line with a checksum for each of these tables, and for each large object.
sub contents_of
{
	my ($node, @tables) = @_;
	my $lines = '';
	foreach my $table (@tables)
	{
		my $result = $node->query("SELECT count(*), sum(hashtextextended(ROW(t.*)::text, 0)) FROM ONLY $table AS t",
			timeout => 300, repeated => 1);
		die $node->name . " has not read $table: $result->{stderr}\n" if $result->{sqlstate} =~ /^(?:08|57)/;
		$lines .= "rows of $table: $result->{rows}$result->{sqlstate}\n";
	}
	return $lines . join('', map { "large object @$_\n" } rows_of($node, q{
		SELECT oid, lomowner::regrole, lomacl, md5(obj_description(oid, 'pg_largeobject')),
			(SELECT md5(string_agg(pageno || ' ' || md5(data), ' ' ORDER BY pageno)) FROM pg_largeobject WHERE loid = m.oid),
			(SELECT md5(string_agg(provider || ' ' || label, ' ' ORDER BY provider)) FROM pg_seclabel
				WHERE classoid = 'pg_largeobject'::regclass AND objoid = m.oid)
		FROM pg_largeobject_metadata AS m ORDER BY oid}));
}

# { name => [ next value, step, cache ] }, without the sequences that only feed local rows.
sub sequences_of
{
	my ($node, $local) = @_;
	my %is_local = map { $_ => 1 } @{ $local->{rows} || [] }, @{ $local->{table} || [] };
	my %sequences;
	foreach my $row (relations_of($node, $local, "'S'", q{
		(SELECT seqincrement || '|' || seqcache FROM pg_sequence WHERE seqrelid = c.oid),
		(SELECT string_agg(DISTINCT coalesce(adrelid, d.refobjid)::regclass::text, '|')
			FROM pg_depend AS d LEFT JOIN pg_attrdef AS a ON d.classid = a.tableoid AND d.objid = a.oid
			WHERE d.refclassid = c.tableoid AND (d.refobjid = c.oid AND adrelid IS NOT NULL
				OR d.classid = c.tableoid AND d.objid = c.oid))}))
	{
		my ($name, $step, $cache, @tables) = @$row;
		next if $tables[0] ne '' && !grep { !$is_local{$_} } @tables;
		my ($position) = rows_of($node, "SELECT last_value::numeric + is_called::int * $step FROM $name");
		$sequences{$name} = [ $position->[0], $step, $cache ];
	}
	return \%sequences;
}

# A COMMIT reserves 32 values, and a few more if sessions draw concurrently.
my $RESERVED_STEPS = 64;

# In multi-primary mode the step is the number of shares.  A node that joins skips 33 steps that its
# donor may be behind, and 33 more when it takes its share.
my $JOIN_STEPS = 66;

# A physical copy skips the largest possible reserve when it joins, and so does a copy of that copy.
my $COPY_STEPS = 1032;

sub count_physical_copies
{
	my @nodes = @_;
	return scalar grep { rows_of($_, q{SELECT 1 WHERE (pg_stat_file('backup_label.old', true)).size > 0}) } @nodes;
}

sub different_sequences
{
	my ($ours, $theirs, $copies) = @_;
	return map { "sequence $_: $ours->{$_}[0] and $theirs->{$_}[0]" } grep {
		my ($value, $step, $cache) = @{ $ours->{$_} };
		my $steps = $RESERVED_STEPS + $cache + $copies * $COPY_STEPS;
		$steps += $JOIN_STEPS if $step > 1 && $theirs->{$_} && $theirs->{$_}[0] > $value;
		$theirs->{$_} && abs($value - $theirs->{$_}[0]) > abs($step) * $steps;
	} sort keys %$ours;
}

# The lines in which the other nodes differ from the first, each beginning with a node's name.  A caller
# that asks again and again passes the same hash each time: then only the rows of those tables are
# read that the first node has changed since.  The dumps stay in the test's log folder.
sub differences
{
	my ($versions, @nodes) = @_;
	local $ENV{PGOPTIONS} = $SETTINGS;
	local $DirectQuery::open_sessions = {};
	my (@tables, @files, @sequences, @lines);
	foreach my $node (@nodes)
	{
		my $local = local_objects($node);
		@tables = tables_to_compare($node, $local, $versions) if $node == $nodes[0];
		push @files, "$PostgreSQL::Test::Utils::tmp_check/log/dump_${$}_" . $node->name . '.sql';
		unlink($files[-1]);
		append_to_file($files[-1], definitions_of($node, $local) . contents_of($node, @tables));
		push @sequences, sequences_of($node, $local);
	}
	my $copies = count_physical_copies(@nodes);
	foreach my $i (1 .. $#nodes)
	{
		my ($difference, $name) = ('', $nodes[$i]->name);
		IPC::Run::run([ 'diff', '-a', '--unchanged-line-format=', "--old-line-format=$name lacks %L",
			"--new-line-format=$name has %L", $files[0], $files[$i] ], '>', \$difference);
		die "diff has failed\n" if $? >> 8 > 1;
		push @lines, split(/\n/, $difference), map { "$name $_" } different_sequences(@sequences[ 0, $i ], $copies);
	}
	return @lines;
}

sub assert_same_database
{
	my ($name, @nodes) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	die 'two nodes are needed' if @nodes < 2;
	return is(join("\n", differences({}, @nodes)), '', "$name: a complete dump is the same on all nodes");
}

1;
