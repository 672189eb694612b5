
=head1 NAME

RandomMigrations - random migrations for a replicated database

=head1 SYNOPSIS

  RandomMigrations::prepare($leader);
  srand(4711);
  my $generator = RandomMigrations->new('anna', WireClient->new($node, user => 'anna'));
  my $sql = $generator->migration_statement;
  $sql = $generator->standalone_statement;    # CONCURRENTLY and the like
  $sql = $generator->write_statement;         # what an application does meanwhile

=head1 DESCRIPTION

The templates work as those of RandomStatements, whose roles, schemas, column types and values are used here too.
A word such as C<%table> draws an object that exists, from the session's catalog.  C<%column> and C<%same> refer
to the relation that was drawn last, and C<%name> is an unused name.  If there is no object of the kind, another
template is drawn.  Many statements still fail, as they would on one server.

The same seed gives the same draws, but the objects that exist also depend on the other clients' timing.

=cut

package RandomMigrations;

use strict;
use warnings;

use parent 'RandomStatements';

my $most_relations = 30;    # beyond that, migrations drop more than they create

# The role anna may alter every object, and ben some of them.
sub prepare
{
	my ($node) = @_;
	RandomStatements::prepare($node);
	$node->sql(q{CREATE ROLE auditor; ALTER ROLE anna CREATEROLE; GRANT ben, carla TO anna; GRANT carla TO ben;
		GRANT CREATE ON DATABASE postgres TO anna});

	# Privileges on pg_quorum's own functions are each node's own, and would show as a difference.
	$node->sql('REVOKE EXECUTE ON FUNCTION quorum.replicate(regclass), quorum.unreplicate(regclass) FROM PUBLIC');
	return;
}

# ---- templates

my @transactional = (
	# tables
	10 => 'CREATE TABLE %schema.%name (%columns); INSERT INTO %first_name (id) SELECT generate_series(1, 30)',
	2 => 'CREATE TABLE %schema.%name AS SELECT *, random() AS %name FROM %table',
	2 => 'CREATE TABLE %schema.%name (LIKE %table INCLUDING ALL)',
	2 => 'CREATE TABLE %schema.%name (%name %type) INHERITS (%plain_table)',
	3 => '%drop_relation',
	8 => 'ALTER TABLE %table ADD %name %type',
	5 => 'ALTER TABLE %table ADD %name %column_with_default',
	3 => 'ALTER TABLE %table DROP %column %cascade',
	3 => 'ALTER TABLE %table RENAME %column TO %name',
	4 => 'ALTER TABLE %table ALTER %column %column_change',
	2 => 'ALTER TABLE %table ALTER id TYPE bigint',
	8 => 'ALTER TABLE %table %table_change',
	2 => 'ALTER TABLE %table ADD FOREIGN KEY (id) REFERENCES %table ON DELETE CASCADE NOT VALID',
	2 => 'ALTER TABLE %table_with_constraint %constraint_change',
	4 => 'CREATE INDEX %name ON %table %index_columns',
	1 => 'CREATE UNIQUE INDEX ON %table (id)',
	1 => 'DROP INDEX %index',
	1 => 'ALTER INDEX %index RENAME TO %name',
	1 => 'COMMENT ON TABLE %table IS $$%name$$',
	1 => 'CREATE SEQUENCE %schema.%name; ALTER TABLE %table ADD %name bigint DEFAULT nextval($$%first_name$$)',

	# rows in the same transaction
	6 => 'INSERT INTO %new_rows ON CONFLICT DO NOTHING',
	4 => 'UPDATE %changed_rows',
	1 => 'TRUNCATE %table CASCADE',

	# No table stays unlogged: each node would have rows of its own, which may rightly fail a new constraint.
	1 => 'ALTER TABLE %plain_table SET UNLOGGED; DELETE FROM %same WHERE id % 3 = 0; ALTER TABLE %same SET LOGGED',

	# partitions
	3 => 'CREATE TABLE %schema.%name (id int PRIMARY KEY, %name %type) PARTITION BY RANGE (id);'
	  . ' CREATE TABLE %schema.%name PARTITION OF %first_name DEFAULT',
	1 => 'CREATE TABLE %schema.%name (id int, %name %type) PARTITION BY RANGE (id);'
	  . ' CREATE TABLE %schema.%name PARTITION OF %first_name FOR VALUES FROM (0) TO (300)',
	1 => 'CREATE TABLE %schema.%name (id int PRIMARY KEY, %name %type) PARTITION BY HASH (id);'
	  . ' CREATE TABLE %schema.%name PARTITION OF %first_name FOR VALUES WITH (MODULUS 2, REMAINDER 0);'
	  . ' CREATE TABLE %schema.%name PARTITION OF %first_name FOR VALUES WITH (MODULUS 2, REMAINDER 1)',
	3 => 'CREATE TABLE %schema.%name PARTITION OF %range_parent FOR VALUES %range',
	2 => 'CREATE TABLE %schema.%name (LIKE %range_parent); ALTER TABLE %same ATTACH PARTITION %first_name FOR VALUES %range',
	2 => 'ALTER TABLE %detachment',

	# types
	2 => 'CREATE TYPE %schema.enum_%name AS ENUM ($$a$$, $$b$$, $$c$$)',
	2 => 'CREATE DOMAIN %schema.domain_%name AS int DEFAULT 1 CHECK (VALUE >= 0)',
	2 => 'CREATE TYPE %schema.record_%name AS (a int, b text)',
	3 => 'ALTER TYPE %enum ADD VALUE $$%name$$ %label_place',
	1 => 'ALTER TYPE %enum RENAME VALUE %label TO $$%name$$',
	2 => 'ALTER DOMAIN %domain %domain_change',
	3 => 'ALTER TYPE %record %record_change',
	1 => 'ALTER TYPE %own_type SET SCHEMA %schema',
	1 => 'DROP TYPE %own_type CASCADE',

	# views
	3 => 'CREATE VIEW %schema.%name AS SELECT * FROM %table WHERE id > %digit',
	1 => 'CREATE VIEW %schema.%name AS SELECT a.id, %function(b.id::int) AS %name FROM %table AS a JOIN %view AS b USING (id)',
	1 => 'CREATE OR REPLACE VIEW %view AS SELECT * FROM %table',
	1 => 'ALTER VIEW %view SET (security_barrier = true)',
	2 => 'CREATE MATERIALIZED VIEW %schema.%name AS SELECT id FROM %table %with_data',
	2 => 'REFRESH MATERIALIZED VIEW %materialized_view',

	# functions and triggers
	2 => 'CREATE FUNCTION %schema.function_%name(int) RETURNS int IMMUTABLE %body',
	1 => 'ALTER FUNCTION %function %function_change',
	1 => 'DROP FUNCTION %function CASCADE',
	2 => 'CREATE TRIGGER %name %moment ON %table FOR EACH ROW EXECUTE FUNCTION %schema.on_row()',
	1 => 'CREATE FUNCTION %schema.counter_%name() RETURNS bigint BEGIN ATOMIC SELECT count(*) FROM %table; END',
	1 => 'DO $do$ BEGIN ALTER TABLE %table ADD %name int; EXECUTE $$UPDATE %same SET id = id WHERE id < 20$$;'
	  . ' BEGIN ALTER TABLE %same ADD id int; EXCEPTION WHEN duplicate_column THEN NULL; END; END $do$',

	# privileges
	3 => 'GRANT %privilege ON %table TO %grantee',
	1 => 'GRANT SELECT (id) ON %table TO auditor WITH GRANT OPTION',
	2 => 'REVOKE %privilege ON %table FROM auditor CASCADE',
	1 => 'GRANT SELECT ON ALL TABLES IN SCHEMA %schema TO auditor',
	1 => 'ALTER DEFAULT PRIVILEGES IN SCHEMA %schema GRANT %privilege ON TABLES TO auditor',
	2 => 'CREATE POLICY %name ON %table TO %grantee USING (id <> %digit)',
	1 => 'CREATE ROLE %name; GRANT SELECT ON %table TO %first_name');

# These cannot run in a transaction block.
my @standalone = (
	'CREATE INDEX CONCURRENTLY %name ON %plain_table %index_columns',
	'CREATE UNIQUE INDEX CONCURRENTLY %name ON %plain_table (id)',
	'DROP INDEX CONCURRENTLY %index',
	'REINDEX TABLE CONCURRENTLY %plain_table',
	'ALTER TABLE %detachment CONCURRENTLY',
	'VACUUM (%vacuum) %table');

my @writes = (
	'INSERT INTO %new_rows ON CONFLICT DO NOTHING',
	'INSERT INTO %new_rows ON CONFLICT DO NOTHING',
	'UPDATE %changed_rows',
	'UPDATE %changed_rows',
	'DELETE FROM %table WHERE id % 11 = %digit',
	'SELECT count(*), max(t::text) FROM %table AS t');

my %choices = (
	column_with_default => [
		'int NOT NULL DEFAULT 7', 'float8 DEFAULT random()', 'timestamptz DEFAULT now()', 'uuid DEFAULT gen_random_uuid()',
		'timestamptz DEFAULT clock_timestamp()', 'text DEFAULT current_user', 'bigserial', 'int DEFAULT %function(3)',
		'int GENERATED BY DEFAULT AS IDENTITY', 'bigint GENERATED ALWAYS AS (id * 2) STORED' ],
	column_change => [ 'TYPE text', 'TYPE text USING md5(random()::text)', 'SET NOT NULL', 'DROP NOT NULL', 'DROP DEFAULT',
		'SET DEFAULT NULL', 'SET STATISTICS 10', 'SET STORAGE PLAIN', 'DROP IDENTITY IF EXISTS', 'DROP EXPRESSION IF EXISTS' ],
	table_change => [
		'ADD CHECK (id >= 0)', 'ADD CHECK (%function(id::int) IS NOT NULL) NOT VALID', 'ADD UNIQUE (id)', 'ADD PRIMARY KEY (id)',
		'RENAME TO %name', 'SET SCHEMA %schema', 'OWNER TO %role', 'SET (fillfactor = 70)', 'ENABLE ROW LEVEL SECURITY',
		'DISABLE ROW LEVEL SECURITY', 'REPLICA IDENTITY FULL', 'DISABLE TRIGGER USER', 'ENABLE TRIGGER USER',
		'ADD %name int DEFAULT 1, ALTER id SET STATISTICS 20', 'ADD %name text DEFAULT $$x$$, DROP %column' ],
	constraint_change => [ 'DROP CONSTRAINT %constraint_name CASCADE', 'VALIDATE CONSTRAINT %constraint_name',
		'RENAME CONSTRAINT %constraint_name TO %name' ],
	index_columns => [ '(%column)', '(id DESC) INCLUDE (%column)', '(%function(id::int))', '(id) WHERE id > 5', 'USING hash (id)' ],
	label_place => [ '', 'BEFORE %label', 'AFTER %label' ],
	domain_change => [ 'ADD CHECK (VALUE < 1000000)', 'ADD CHECK (VALUE <> 5) NOT VALID', 'SET DEFAULT %digit', 'DROP DEFAULT',
		'DROP NOT NULL' ],
	record_change => [ 'ADD ATTRIBUTE %name int', 'DROP ATTRIBUTE %column', 'RENAME ATTRIBUTE %column TO %name' ],
	with_data => [ '', '', 'WITH NO DATA' ],
	body => [ 'RETURN $1 + %digit', 'LANGUAGE sql AS $$SELECT $1 * 2$$', 'LANGUAGE plpgsql AS $$BEGIN RETURN -$1; END$$' ],
	function_change => [ 'RENAME TO function_%name', 'SET search_path = pg_catalog', 'COST 5', 'OWNER TO %role', 'SECURITY DEFINER' ],
	privilege => [ 'SELECT', 'INSERT, UPDATE', 'ALL' ],
	grantee => [ 'auditor', 'PUBLIC', '%role' ]);

sub templates { return @transactional; }
sub choices { my ($self, $word) = @_; return $choices{$word} // ($word eq 'schema' ? undef : $self->SUPER::choices($word)); }

# ---- statements

# Calls the function until every object that its template names exists.
sub draw
{
	my ($self, $fill) = @_;
	foreach (1 .. 50)
	{
		delete @$self{qw(first_name schema)};
		my $sql = eval { $fill->() };
		return $sql if defined $sql;
		die $@ unless ref $@;
	}
	return 'SELECT 1';
}

sub draw_from { my ($self, @templates) = @_; return $self->draw(sub { $self->fill(RandomStatements::pick(@templates)) }); }
sub write_statement { my ($self) = @_; return $self->draw_from(@writes); }
sub standalone_statement { my ($self) = @_; return $self->draw_from(@standalone); }

sub migration_statement
{
	my ($self) = @_;
	my $relations = $self->{session}->value(q{SELECT count(*) FROM pg_class
		WHERE relkind IN ('r', 'p', 'v', 'm') AND relnamespace::regnamespace::text IN ('anna', 'ben', 'carla')});
	return $self->draw_from('%drop_relation') if $relations > $most_relations && RandomStatements::random_below(2);
	return $self->draw(sub { $self->statement });
}

# ---- words

my $in_schemas = q{IN (SELECT oid FROM pg_namespace WHERE nspname IN ('anna', 'ben', 'carla'))};

# One of the values of the query's only column.
sub one_of
{
	my ($self, $query) = @_;
	my $values = $self->{session}->value("SELECT string_agg(v::text, chr(10) ORDER BY v::text) FROM ($query) AS found (v)");
	die ['no such object'] unless defined $values;
	return RandomStatements::pick(split(/\n/, $values));
}

sub relation
{
	my ($self, $condition) = @_;
	return $self->{same} = $self->one_of("SELECT oid::regclass FROM pg_class WHERE relnamespace $in_schemas AND $condition");
}

sub type_named
{
	my ($self, $pattern) = @_;
	return $self->{same} = $self->one_of("SELECT oid::regtype FROM pg_type WHERE typnamespace $in_schemas AND typname ~ '$pattern'");
}

sub same { my ($self) = @_; return $self->{same}; }
sub table { my ($self) = @_; return $self->relation(q{relkind IN ('r', 'p')}); }
sub plain_table { my ($self) = @_; return $self->relation(q{relkind = 'r' AND NOT relispartition}); }
sub view { my ($self) = @_; return $self->relation(q{relkind = 'v'}); }
sub materialized_view { my ($self) = @_; return $self->relation(q{relkind = 'm'}); }
sub index { my ($self) = @_; return $self->relation(q{relkind IN ('i', 'I') AND oid NOT IN (SELECT conindid FROM pg_constraint)}); }
sub range_parent { my ($self) = @_; return $self->relation(q{oid IN (SELECT partrelid FROM pg_partitioned_table WHERE partstrat = 'r')}); }
sub table_with_constraint { my ($self) = @_; return $self->relation('oid IN (SELECT conrelid FROM pg_constraint)'); }
sub enum { my ($self) = @_; return $self->type_named('^(enum_|mood)'); }
sub domain { my ($self) = @_; return $self->type_named('^domain_'); }
sub record { my ($self) = @_; return $self->type_named('^record_'); }
sub own_type { my ($self) = @_; return $self->type_named('^(enum|domain|record)_'); }
sub label { my ($self) = @_; return $self->one_of("SELECT quote_literal(enumlabel) FROM pg_enum WHERE enumtypid = to_regtype('$self->{same}')"); }
sub constraint_name { my ($self) = @_; return $self->one_of("SELECT conname FROM pg_constraint WHERE conrelid = to_regclass('$self->{same}')"); }
sub function { my ($self) = @_; return $self->one_of("SELECT oid::regproc FROM pg_proc WHERE pronamespace $in_schemas AND proname ~ '^function_'"); }

sub column
{
	my ($self) = @_;
	return $self->one_of("SELECT attname FROM pg_attribute WHERE attrelid = to_regclass('$self->{same}')"
		  . " AND attnum > 0 AND NOT attisdropped AND attname <> 'id'");
}

sub detachment
{
	my ($self) = @_;
	return $self->one_of(q{SELECT inhparent::regclass || ' DETACH PARTITION ' || inhrelid::regclass
		FROM pg_inherits JOIN pg_class ON oid = inhparent WHERE relkind = 'p'});
}

sub drop_relation
{
	my ($self) = @_;
	return $self->one_of(qq{SELECT format('DROP %s %s CASCADE',
		CASE relkind WHEN 'v' THEN 'VIEW' WHEN 'm' THEN 'MATERIALIZED VIEW' ELSE 'TABLE' END, oid::regclass)
		FROM pg_class WHERE relnamespace $in_schemas AND relkind IN ('r', 'p', 'v', 'm')});
}

sub range { my $from = 300 + 20 * RandomStatements::random_below(30); return "FROM ($from) TO ($from + 20)"; }

# %first_name repeats the first unused name of the template, with its schema.
sub schema { my ($self) = @_; return $self->{schema} = RandomStatements::pick(@RandomStatements::roles); }

sub name
{
	my ($self) = @_;
	my $name = sprintf('x%06x', RandomStatements::random_below(1 << 24));
	my $schema = delete $self->{schema};
	$self->{first_name} //= $schema ? "$schema.$name" : $name;
	return $name;
}

sub first_name { my ($self) = @_; return $self->{first_name}; }

# The names of dropped relations would print as OIDs, which differ between nodes.
sub type
{
	my ($self) = @_;
	local $self->{same};
	local $self->{schema};
	my $type = RandomStatements::random_below(3) ? $self->SUPER::type : $self->own_type . RandomStatements::pick('', '', '[]');
	return $type eq 'regclass' ? 'text' : $type;
}

sub columns
{
	my ($self) = @_;
	my $key = RandomStatements::pick('id int PRIMARY KEY', 'id serial PRIMARY KEY', 'id int GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY', 'id int');
	return join(', ', $key, map { $self->fill('%name %type') } 0 .. RandomStatements::random_below(3));
}

sub value
{
	my ($self, $type, $number) = @_;
	local $self->{same};
	return 'ARRAY[' . $self->value($1, $number) . "]::$type" if $type =~ /^(\w+\.(?:enum|domain|record)_\w+)\[\]$/;
	return "(enum_range(NULL::$type))[1 + $number % 5]" if $type =~ /\.enum_/;
	return "$number + 6" if $type =~ /\.domain_/;
	return "jsonb_populate_record(NULL::$type, jsonb_build_object('a', $number, 'b', 'text'))" if $type =~ /\.record_/;
	return $self->SUPER::value($type, $number);
}

1;
