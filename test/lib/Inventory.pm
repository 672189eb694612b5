
=head1 NAME

Inventory - lists the rows and objects of a server of an IndependentCluster, one a line

=head1 SYNOPSIS

  my $before = $machine->sql(Inventory::own_query());
  ...
  my @lines = Inventory::differences($before, $machine->sql(Inventory::own_query()));

=head1 DESCRIPTION

The queries do not ask pg_quorum what is replicated.  The test keeps its marked tables in the schema "public", so the
rows, columns, constraints and unique indexes there are shared, and everything else is the server's own.

The exception is "voucher", a local table whose name another server gives to a marked one.  Its rows say "only on",
and count as kept if pg_quorum moves them to a schema set_aside_*.

The rows of "ledger" and "receipt" are left out, because a client keeps writing them.

=cut

package Inventory;

use strict;
use warnings;

my $RELATIONS = <<'SQL';
WITH relation AS MATERIALIZED (
	SELECT c.*, nspname, nspname ~ '^(public|set_aside_\d+)$' AS is_shared
	FROM pg_class AS c JOIN pg_namespace AS n ON n.oid = relnamespace
	WHERE relkind IN ('r', 'v', 'm') AND nspname !~ '^(pg_|quorum$|information_schema$)'),
definition (is_shared, line) AS (
	SELECT is_shared, concat_ws(' ', 'column', relname, attname, format_type(atttypid, atttypmod), attnotnull,
		(SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE (adrelid, adnum) = (attrelid, attnum)))
	FROM relation JOIN pg_attribute ON attrelid = oid WHERE attnum > 0 AND NOT attisdropped
	UNION ALL
	SELECT is_shared, concat_ws(' ', 'constraint', relname, conname, pg_get_constraintdef(k.oid))
	FROM relation AS r JOIN pg_constraint AS k ON conrelid = r.oid WHERE contype <> 'n'
	UNION ALL
	SELECT is_shared AND indisunique, concat_ws(' ', 'index', relname, pg_get_indexdef(indexrelid), indisvalid)
	FROM relation JOIN pg_index ON indrelid = oid)
SQL

my $OWN_OBJECTS = <<'SQL';
SELECT line FROM definition WHERE NOT is_shared
UNION ALL
SELECT concat_ws(' ', 'relation', relname, relowner::regrole, relacl, relrowsecurity, reloptions,
	obj_description(oid, 'pg_class'), pg_get_viewdef(oid))
FROM relation WHERE NOT is_shared OR relname IN ('account', 'plan')
UNION ALL
SELECT concat_ws(' ', 'privilege', relname, attname, attacl)
FROM relation JOIN pg_attribute ON attrelid = oid WHERE attacl IS NOT NULL
UNION ALL
SELECT concat_ws(' ', 'trigger', relname, pg_get_triggerdef(t.oid), tgenabled)
FROM relation AS r JOIN pg_trigger AS t ON tgrelid = r.oid JOIN pg_proc AS f ON f.oid = tgfoid
WHERE pronamespace = 'public'::regnamespace
UNION ALL SELECT concat_ws(' ', 'policy', tablename, policyname, permissive, roles, qual) FROM pg_policies
	WHERE schemaname <> 'quorum'
UNION ALL SELECT concat_ws(' ', 'sequence', sequencename, increment_by) FROM pg_sequences WHERE schemaname = 'own'
UNION ALL SELECT 'function ' || pg_get_functiondef(oid) FROM pg_proc
	WHERE oid >= 16384 AND pronamespace::regnamespace::text <> 'quorum'
UNION ALL SELECT 'statistics ' || pg_get_statisticsobjdef(oid) FROM pg_statistic_ext
UNION ALL SELECT concat_ws(' ', 'publication', pubname, tablename) FROM pg_publication_tables
UNION ALL SELECT concat_ws(' ', 'role', rolname, rolcanlogin, rolsuper) FROM pg_roles WHERE rolname !~ '^(pg|quorum)_'
UNION ALL SELECT concat_ws(' ', 'database', datname, datdba::regrole, datallowconn, setconfig)
	FROM pg_database LEFT JOIN pg_db_role_setting ON (setdatabase, setrole) = (oid, 0)
UNION ALL SELECT concat_ws(' ', 'login rule', user_name, address) FROM pg_hba_file_rules WHERE database = '{wiki}'
UNION ALL SELECT concat_ws(' ', 'setting', name, current_setting(name))
	FROM unnest(ARRAY['statement_timeout', 'default_transaction_read_only']) AS name
SQL

sub _rows_of
{
	my ($condition) = @_;
	return qq{SELECT concat_ws(' ', 'row', relname, found[1])
		FROM (SELECT * FROM relation WHERE relname NOT IN ('ledger', 'receipt') AND ($condition) OFFSET 0) AS r,
			query_to_xml(format('SELECT t::text FROM %s AS t', oid::regclass), false, true, '') AS document,
			regexp_matches(document::text, '<t>([^<]*)</t>', 'g') AS found};
}

sub _lines
{
	my (@queries) = @_;
	return $RELATIONS . q{SELECT regexp_replace(line, '\n|set_aside_\d+\.', '', 'g') FROM (}
	  . join(' UNION ALL ', @queries) . ') AS found (line)';
}

# This works without a quorum, and on a former member.  The view "holder" shows whom local rows reference.
sub own_query
{
	return q{SET LOCAL quorum.read_consistency = 'local'; } . _lines($OWN_OBJECTS,
		_rows_of(q{NOT is_shared AND relkind <> 'v' OR relname = 'holder'}),
		_rows_of(q{relname = 'voucher'}) . q{ WHERE found[1] ~ 'only on'});
}

sub shared_query { return _lines('SELECT line FROM definition WHERE is_shared', _rows_of('is_shared')); }

sub differences
{
	my ($expected, $found) = @_;
	my %balance;
	$balance{$_}-- foreach split(/\n/, $expected);
	$balance{$_}++ foreach split(/\n/, $found);
	return map { ($balance{$_} < 0 ? 'lost: ' : 'new: ') . $_ } grep { $balance{$_} } sort keys %balance;
}

1;
