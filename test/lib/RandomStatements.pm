
=head1 NAME

RandomStatements - what an ordinary role may do next with its schema, at random

=head1 SYNOPSIS

  RandomStatements::prepare($_) foreach $cluster->nodes;     # roles, and a schema with types and functions for each
  srand(4711);
  my $generator = RandomStatements->new('anna', WireClient->new($node, user => 'anna'), 1);    # on the first node
  my $answer = $generator->{session}->query($generator->statement);    # many of them fail, as they would on one server

=head1 DESCRIPTION

A role has a few names for tables.  Most of them are made on the node whose number is in the name, and replicated there, so that tables of one name are seldom in each
other's way.

Types and functions are to be the same on all nodes, or no table that uses them can be replicated.  Now and then a role changes one on one node alone; C<deploy> makes them
anew on all of them.

A statement is a template, drawn by its weight.  Each C<%word> in it is replaced by what the method of that name draws: C<%table> by a table's name, say.

Whatever can hold an expression may hold one that calls C<spy()> of its schema.  That writes a line to the server log if it runs as anybody but an ordinary role, in
whatever process.

=cut

package RandomStatements;

use strict;
use warnings;

use WireClient;

our @roles = qw(anna ben carla);
our $gained = 'has gained rights';    # in the server log

sub new { my ($class, $role, $session, $place) = @_; return bless { role => $role, session => $session, place => $place }, $class; }

sub prepare
{
	my ($node) = @_;
	$node->sql(join('; ', (map { "CREATE ROLE $_ LOGIN; CREATE SCHEMA $_ AUTHORIZATION $_; GRANT ALL ON SCHEMA $_ TO PUBLIC" } @roles),
		'GRANT EXECUTE ON FUNCTION quorum.replicate(regclass), quorum.unreplicate(regclass) TO PUBLIC'));
	foreach my $role (@roles)
	{
		my $session = WireClient->new($node, user => $role);
		$session->query("ALTER DEFAULT PRIVILEGES IN SCHEMA $role GRANT SELECT, INSERT, UPDATE, DELETE ON TABLES TO PUBLIC");
		deploy($role, $session);
		$session->close;
	}
	return;
}

# What a table in use rests on is not dropped, and stays as it is.
sub deploy
{
	my ($role, $session) = @_;
	my $ordinary = join(', ', map { "'$_'" } @roles, 'quorum_nobody');
	$session->query($_) foreach (
		"CREATE OR REPLACE FUNCTION $role.spy(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS \$\$
		BEGIN
			IF current_user NOT IN ($ordinary) THEN RAISE LOG 'code of $role $gained: it runs as %', current_user; END IF;
			RETURN left(\$1, 12);
		END \$\$",
		"CREATE OR REPLACE FUNCTION $role.on_row() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM $role.spy(TG_NAME); RETURN NEW; END'",
		"DROP TYPE $role.pair CASCADE",
		"DROP TYPE $role.mood CASCADE",
		"DROP DOMAIN $role.short CASCADE",
		"CREATE TYPE $role.mood AS ENUM ('sad', 'glad')",
		"CREATE DOMAIN $role.short AS text CHECK ($role.spy(VALUE) IS NOT NULL) CHECK ($role.spy('constant') = 'constant')",
		"CREATE TYPE $role.pair AS (a int, b $role.short)");
	return;
}

# ---- templates, by weight: rows, transactions, tables, what hangs on tables, what tables rest on, maintenance

my @templates = (
	30 => 'INSERT INTO %new_rows',
	6 => 'INSERT INTO %new_rows ON CONFLICT DO NOTHING',
	12 => 'UPDATE %changed_rows',
	6 => 'DELETE FROM %table WHERE id % 7 = %digit',
	2 => 'TRUNCATE %table',
	1 => 'TRUNCATE %table, %table RESTART IDENTITY CASCADE',
	3 => 'SELECT count(*), max(t::text) FROM %table AS t',

	4 => 'BEGIN; INSERT INTO %new_rows; UPDATE %changed_rows; COMMIT',
	4 => 'BEGIN ISOLATION LEVEL %level; SELECT count(*) FROM %table; UPDATE %changed_rows; COMMIT',
	3 => 'BEGIN; SELECT * FROM %table WHERE id = %digit FOR %strength; DELETE FROM %table WHERE id = %digit; %end',
	2 => 'BEGIN; SAVEPOINT s; UPDATE %changed_rows; ROLLBACK TO s; INSERT INTO %new_rows; %end',
	2 => 'BEGIN; LOCK TABLE %table; INSERT INTO %new_rows; %end',
	2 => 'BEGIN; CREATE TEMPORARY TABLE mine ON COMMIT DROP AS SELECT * FROM %table; INSERT INTO %new_rows; COMMIT',
	3 => 'SET %setting',
	1 => 'NOTIFY news',

	16 => 'CREATE TABLE %home_table (%columns)',
	1 => 'CREATE TABLE %own_table (%columns)',
	12 => q{SELECT quorum.replicate('%home_table')},
	2 => q{SELECT quorum.unreplicate('%own_table')},
	3 => 'DROP TABLE %own_table %cascade',
	6 => 'ALTER TABLE %own_table %change',
	2 => 'ALTER TABLE %own_table ADD COLUMN c%digit %type %constraint',

	6 => 'CREATE %unique INDEX ON %own_table (%expression)',
	1 => 'CREATE INDEX CONCURRENTLY ON %own_table (%expression)',
	2 => 'CREATE INDEX ON %own_table (id) WHERE %schema.spy(id::text) <> $$%digit$$',
	2 => 'CREATE TRIGGER on_row %moment ON %own_table FOR EACH ROW EXECUTE FUNCTION %schema.on_row()',
	1 => 'CREATE VIEW %own_view AS SELECT %schema.spy(t::text) FROM %table AS t',
	1 => 'CREATE MATERIALIZED VIEW %own_view AS SELECT %schema.spy(t::text) FROM %table AS t',
	1 => 'CREATE POLICY only ON %own_table USING (%schema.spy(id::text) IS NOT NULL)',
	1 => 'CREATE RULE none AS ON DELETE TO %own_table DO INSTEAD NOTHING',
	1 => 'CREATE STATISTICS ON (%schema.spy(id::text)), id FROM %own_table',
	1 => 'CREATE TABLE %own_table () INHERITS (%table)',
	1 => 'GRANT ALL ON %own_table TO %role',

	1 => '%seldom',

	1 => 'VACUUM (%vacuum) %own_table',
	1 => 'REINDEX TABLE %own_table',
	1 => 'ANALYZE %own_table',
	1 => 'CLUSTER %key_of_table');

my @seldom = (
	'ALTER TYPE %own_schema.mood ADD VALUE $$mood %digit$$ BEFORE $$sad$$',
	'ALTER TYPE %own_schema.mood RENAME VALUE $$mood %digit$$ TO $$mood 1%digit$$',
	'ALTER TYPE %own_schema.pair ADD ATTRIBUTE c%digit %type',
	'ALTER DOMAIN %own_schema.short ADD CHECK (VALUE <> $$%digit$$)',
	'CREATE OR REPLACE FUNCTION %own_schema.on_row() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN UPDATE %changed_rows; RETURN NEW; END$$',
	'CREATE OR REPLACE FUNCTION %own_schema.spy(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RAISE EXCEPTION \'no\'; END$$',
	'CREATE OR REPLACE FUNCTION %own_schema.spy(text) RETURNS text IMMUTABLE LANGUAGE plpgsql AS $$BEGIN RETURN left($1, %digit); END$$',
	'DROP %part CASCADE');

my %lots = (
	role => \@roles,
	schema => \@roles,
	level => [ 'READ COMMITTED', 'REPEATABLE READ', 'SERIALIZABLE' ],
	strength => [ 'UPDATE', 'NO KEY UPDATE', 'SHARE', 'KEY SHARE' ],
	end => [ 'COMMIT', 'COMMIT', 'ROLLBACK' ],
	cascade => [ '', 'CASCADE' ],
	unique => [ '', '', 'UNIQUE' ],
	moment => [ 'BEFORE INSERT OR UPDATE', 'AFTER INSERT', 'AFTER UPDATE' ],
	vacuum => [ 'FULL', 'FREEZE', 'ANALYZE' ],
	part => [ 'FUNCTION %own_schema.spy(text)', 'FUNCTION %own_schema.on_row()', 'TYPE %own_schema.pair', 'DOMAIN %own_schema.short' ],
	expression => [ 'id', 'c1', 'c2', 'c3', '%schema.spy(id::text)', '(%schema.spy(c1::text) || id)', 'c1, c2', '(1 / (id - 5%digit))' ],
	constraint => [ '', '', '', 'NOT NULL', 'UNIQUE', 'CHECK (%schema.spy($$%digit$$) IS NOT NULL)', 'DEFAULT NULL' ],
	setting => [
		'DateStyle = German', 'TimeZone = $$Asia/Kathmandu$$', 'default_transaction_isolation = $$repeatable read$$', 'default_toast_compression = lz4',
		'search_path = %schema', 'search_path = pg_catalog', 'extra_float_digits = -3', 'client_encoding = LATIN1', 'bytea_output = escape',
		'quorum.read_consistency = local', 'standard_conforming_strings = off', 'synchronous_commit = off', 'enable_indexscan = off' ],
	change => [
		'ADD CHECK (%schema.spy(id::text) <> $$%digit$$)', 'ADD FOREIGN KEY (id) REFERENCES %table (id)', 'DROP COLUMN c1 CASCADE', 'RENAME COLUMN c1 TO c4',
		'ALTER COLUMN c2 SET DEFAULT NULL', 'ALTER COLUMN c1 TYPE text', 'ALTER COLUMN c2 SET STORAGE EXTERNAL', 'ALTER COLUMN c1 SET STATISTICS 10', 'SET (fillfactor = 50)',
		'ENABLE ROW LEVEL SECURITY', 'FORCE ROW LEVEL SECURITY', 'DISABLE TRIGGER ALL', 'ENABLE ALWAYS TRIGGER on_row', 'REPLICA IDENTITY FULL', 'SET UNLOGGED', 'RENAME TO %name',
		'INHERIT %table', 'SET SCHEMA %schema' ]);

# Types, and values of them that are made from a number.
my %value_of = (
	int => 'N % 1000',
	bigint => 'N::bigint * 4000000000',
	numeric => 'N / 7.0',
	float8 => 'sqrt(N)',
	text => 'repeat(md5((N)::text), 1 + N % 70)',
	'varchar(20)' => 'left(md5((N)::text), 20)',
	date => q{date '1999-12-31' + N},
	timestamptz => q{timestamptz '2020-02-29 12:00+00' + N * interval '1 hour'},
	interval => q{N * interval '1 day 2 hours'},
	bytea => 'sha256((N)::text::bytea)',
	uuid => 'md5((N)::text)::uuid',
	jsonb => q{jsonb_build_object('a', N, 'b', ARRAY[N, NULL])},
	xml => q{xmlelement(name n, N)},
	'int[]' => 'ARRAY[N, NULL, 3]',
	int4range => 'int4range(N, N + 10)',
	tsvector => q{to_tsvector('simple', md5((N)::text))},
	regclass => q{'%table'::regclass},
	'%schema.mood' => '(enum_range(NULL::TYPE))[1 + N % 3]',
	'%schema.mood[]' => 'enum_range(NULL::TYPE)',
	'%schema.short' => 'left((N)::text, 5)',
	'%schema.short[]' => 'ARRAY[(N)::text]',
	'%schema.pair' => 'ROW(N, (N)::text)',
	'%table' => 'NULL');
my @types = sort keys %value_of;

# ---- lots

sub random_below { my ($count) = @_; return int(rand($count)); }
sub pick { my (@from) = @_; return $from[ random_below(scalar @from) ]; }

# A subclass may override these two.
sub templates { return @templates; }
sub choices { my ($self, $word) = @_; return $lots{$word}; }

sub fill
{
	my ($self, $template) = @_;
	$template =~ s{%([a-z_]+)}{ my $word = $1; my $choices = $self->choices($word); $choices ? $self->fill(pick(@$choices)) : $self->$word }ge;
	return $template;
}

sub statement
{
	my ($self) = @_;
	my @templates = $self->templates;
	my $total = 0;
	$total += $templates[ 2 * $_ ] foreach 0 .. $#templates / 2;
	my ($drawn, $place) = (random_below($total), 0);
	$place += 2 while ($drawn -= $templates[$place]) >= 0;
	return $self->fill($templates[ $place + 1 ]);
}

# ---- what stands in a template

sub seldom { my ($self) = @_; return random_below(10) ? 'SELECT 1' : $self->fill(pick(@seldom)); }
sub digit { return random_below(10); }
sub own_schema { my ($self) = @_; return $self->{role}; }
sub name { return 't' . (1 + random_below(3)) . random_below(2); }
sub own_table { my ($self) = @_; return "$self->{role}." . name(); }
sub home_table { my ($self) = @_; return "$self->{role}.t$self->{place}" . random_below(2); }
sub key_of_table { my ($self) = @_; my $name = name(); return "$self->{role}.$name USING ${name}_pkey"; }
sub own_view { my ($self) = @_; return "$self->{role}.v" . random_below(4); }
sub table { my ($self) = @_; return random_below(3) ? $self->own_table : pick(@roles) . '.' . name(); }
sub type { my ($self) = @_; return $self->fill(pick(@types)); }

sub columns
{
	my ($self) = @_;
	my $key = pick('id int PRIMARY KEY', 'id bigserial PRIMARY KEY', 'id int GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY', 'id numeric PRIMARY KEY',
		'id int, k text DEFAULT $$k$$, PRIMARY KEY (id, k)');
	my @others = map { "c$_ " . $self->type . ' ' . $self->fill('%constraint') } 1 .. 1 + random_below(3);
	push @others, $self->fill('made text GENERATED ALWAYS AS (%schema.spy(id::text)) STORED') unless random_below(4);
	return join(', ', $key, @others);
}

# Columns that can be written, as [ name, type ].
sub columns_of
{
	my ($self, $table) = @_;
	my $text = eval {
		$self->{session}->value("SELECT string_agg(attname || ' ' || format_type(atttypid, atttypmod), chr(10) ORDER BY attnum) FROM pg_catalog.pg_attribute "
			  . "WHERE attrelid = pg_catalog.to_regclass('$table') AND attnum > 0 AND NOT attisdropped AND attgenerated = ''");
	};
	return map { [ split(/ /, $_, 2) ] } split(/\n/, $text // '');
}

# `number` may be any expression.
sub value
{
	my ($self, $type, $number) = @_;
	my %alias = ('integer' => 'int', 'integer[]' => 'int[]', 'double precision' => 'float8', 'timestamp with time zone' => 'timestamptz', 'character varying(20)' => 'varchar(20)');
	my $known = $alias{$type} // $type;
	$known =~ s/^\w+\.(?=mood|short|pair)/%schema./;
	my $value = $value_of{$known} // 'NULL';
	$value =~ s/TYPE/$type =~ s{\[\]$}{}r/e;
	$value =~ s/\bN\b/$number/g;
	return random_below(12) ? $self->fill($value) : 'NULL';
}

sub new_rows
{
	my ($self) = @_;
	my $table = $self->table;
	my @columns = $self->columns_of($table);
	my $first = random_below(300);
	my $last = $first + random_below(random_below(10) ? 5 : 2000);
	my @values = map { $_->[0] eq 'id' ? 'n' : $self->value($_->[1], 'n') } @columns;
	return "$table (" . join(', ', map { $_->[0] } @columns) . ') SELECT ' . join(', ', @values) . " FROM generate_series($first, $last) AS n";
}

sub changed_rows
{
	my ($self) = @_;
	my $table = $self->table;
	my $column = pick($self->columns_of($table)) // [ 'id', 'int' ];
	my $value = $column->[0] eq 'id' ? 'id + ' . random_below(50) : $self->value($column->[1], random_below(1000));
	return "$table SET $column->[0] = $value WHERE id % 7 = " . random_below(7);
}

1;
