# Tier: extra; also pg17, pg18; starts early
# A schema that is replicated: what is there, and each statement that changes it later, at its place among the rows.  The cases are in schema_cases.sql.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SchemaCases;
use Test::More;
use Time::HiRes ();
use WaitingSession;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, writes => 'leader');
my ($n1) = $cluster->nodes;
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });

sub on_all
{
	my ($sql) = @_;
	$_->sql("SET default_transaction_read_only = off; $sql", timeout => 60) foreach $cluster->nodes;
	return;
}

# What the query shows on each node: one answer, or one for each.
sub answers
{
	my ($sql) = @_;
	my %answers = map { my $result = $_->query($sql); $_->name => join(' ', split(/\n/, $result->{rows} . $result->{stderr})) } $cluster->nodes;
	my %different = map { $_ => 1 } values %answers;
	return keys %different == 1 ? (values %answers)[0] : join("\n", map { "$_: $answers{$_}" } sort keys %answers);
}

sub standing_still { return join('; ', grep { $_ ne '' } map { $_->sql(q{SELECT coalesce(last_error, '') FROM quorum.status}) } $cluster->nodes); }

# ---- what is there when it begins
{
	my $leader = $cluster->wait_for_leader;
	on_all('CREATE ROLE ddl_owner; CREATE ROLE ddl_reader');
	$leader->sql(<<'SQL', timeout => 60);
CREATE SCHEMA app; GRANT USAGE ON SCHEMA app TO ddl_reader; SET search_path = app;
CREATE TYPE mood AS ENUM ('low', 'high'); CREATE DOMAIN positive AS int CHECK (VALUE > 0);
CREATE FUNCTION next_of(int) RETURNS int LANGUAGE sql IMMUTABLE AS 'SELECT $1 + 1';
CREATE TABLE parent (id serial PRIMARY KEY, m mood, p positive); CREATE TABLE child (parent int REFERENCES parent, note text, doubled int GENERATED ALWAYS AS (parent * 2) STORED);
CREATE INDEX ON child (next_of(parent)); CREATE VIEW joined AS SELECT * FROM parent JOIN child ON id = parent; CREATE MATERIALIZED VIEW counted AS SELECT count(*) AS n FROM child;
CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN NEW.note := NEW.note || ''!''; RETURN NEW; END'; CREATE TRIGGER touch BEFORE INSERT ON child FOR EACH ROW EXECUTE FUNCTION touch();
CREATE SEQUENCE free START 100; SELECT nextval('free'); GRANT SELECT ON parent TO ddl_reader; ALTER TABLE child OWNER TO ddl_owner; COMMENT ON TABLE parent IS 'it''s one; \restrict';
INSERT INTO parent (m, p) SELECT 'high', i FROM generate_series(1, 500) i; INSERT INTO child SELECT i, 'n' || i FROM generate_series(1, 500) i; REFRESH MATERIALIZED VIEW counted;
SQL
	my $result = $leader->query(q{SELECT quorum.replicate_schema('app')}, timeout => 120);
	ok($result->{ok}, 'a schema is replicated with all that is in it') or diag($result->{stderr});
	$cluster->wait_applied;
	is(standing_still(), '', 'no node stands still');
	is(answers('SELECT count(*), sum(p), max(m) FROM app.parent'), '500|125250|high', 'rows');
	is(answers('SELECT count(*), sum(doubled), min(note) FROM app.child'), '500|250500|n1!', 'of a table without a key, once through its triggers');
	is(answers('SELECT n FROM app.counted'), '500', 'a materialized view');
	is(answers(q{SELECT relname, relkind, relowner::regrole, relacl FROM pg_class WHERE relnamespace = 'app'::regnamespace ORDER BY 1}) =~ /\n/ ? 'different' : 'same', 'same', 'the same relations, owners and rights');
	my $again = $leader->query(q{SELECT quorum.replicate_schema('app')});
	is($again->{sqlstate}, '55000', 'it begins once');
	like($leader->query(q{SELECT quorum.replicate('app.parent')})->{stderr}, qr/already replicated/, 'its tables are replicated');
}

# ---- what cannot travel is refused where it is written
{
	my $leader = $cluster->wait_for_leader;
	$leader->sql('CREATE SCHEMA own; CREATE TYPE own.local AS ENUM (\'x\'); CREATE TABLE own.t (i int PRIMARY KEY)');
	my $refused = $leader->query('CREATE TABLE app.uses_local (l own.local)');
	is($refused->{sqlstate}, '0A000', 'a table that needs a type of a schema that is not replicated');
	like($refused->{stderr}, qr/depend on type own.local.*HINT.*replicate_schema/s, 'says which, and what to do');
	is($leader->query('CREATE TABLE app.refers (i int REFERENCES own.t)')->{sqlstate}, '0A000', 'a foreign key to such a table');
	is($leader->query('ALTER TABLE app.parent SET SCHEMA own')->{sqlstate}, '0A000', 'a table that would leave');
	foreach my $statement (
		'CREATE TABLE own.child () INHERITS (app.parent)',
		'GRANT SELECT ON app.parent, own.t TO ddl_reader',
		'DROP TYPE own.local, app.mood CASCADE',
		'REASSIGN OWNED BY ddl_owner TO ddl_reader')
	{
		is($leader->query($statement)->{sqlstate}, '0A000', "another node could not do the same: $statement");
	}
	my ($follower) = $cluster->followers;
	$leader->sql('CREATE TABLE own.gone (); CREATE TABLE app.gone (); DROP TABLE own.gone, app.gone');
	$cluster->wait_applied;
	is(answers(q{SELECT to_regclass('app.gone') IS NULL}), 't', 'of several tables that are dropped, the others drop those that they have');
	is($follower->query('SET default_transaction_read_only = off; CREATE TABLE app.elsewhere (i int)')->{sqlstate}, '25006', 'a statement on another node');
	$leader->sql('CREATE VIEW own.v AS SELECT * FROM app.parent');
	is($follower->sql(q{SELECT to_regclass('own.v')}), '', 'what is in another schema stays at home');
	$leader->sql('DROP SCHEMA own CASCADE');
}

# Waits until all have applied what there is; one that can't is told, and goes on without, so that the other cases are tried too.
sub applied_everywhere
{
	my $chosen = $cluster->wait_for_leader->sql('SELECT chosen_index FROM quorum.status');
	my @errors;
	foreach my $node ($cluster->nodes)
	{
		my $waits = 0;
		while ($node->sql('SELECT applied_index FROM quorum.status') < $chosen && $waits++ < 600)
		{
			my $error = $node->sql(q{SELECT coalesce(last_error, '') FROM quorum.status});
			if ($error =~ /^entry (\d+)/ && $waits > 20)
			{
				push @errors, $node->name . ": $error";
				my $skipped = $node->query("SELECT quorum.skip_entry($1, true)", timeout => 60);
				push @errors, $skipped->{stderr} if !$skipped->{ok};
				$waits = 0;
			}
			Time::HiRes::sleep(0.05);
		}
		push @errors, $node->name . ' is late' if $waits >= 600;
	}
	return join('; ', @errors);
}

# ---- the cases
foreach my $case (SchemaCases::all())
{
	my $schema = "c$case->{number}";
	on_all($_) foreach @{ $case->{everywhere} };
	my $leader = $cluster->wait_for_leader;
	$leader->sql("CREATE SCHEMA $schema; SELECT quorum.replicate_schema('$schema')", timeout => 60);
	my $result = $leader->query($case->{script}, timeout => 60);
	ok($result->{ok}, "case $case->{number}: $case->{title}") or diag($result->{stderr});
	is(applied_everywhere(), '', 'no node stands still');
	foreach my $check (@{ $case->{checks} })
	{
		my $answer = answers($check->{query});
		unlike($answer, qr/^n1: |ERROR:/, "the same: $check->{query}");
		is($answer, $check->{is}, 'as it should be') if defined $check->{is};
	}
}

# ---- names of what has gone: a number is left, another one on each node
{
	my $leader = $cluster->wait_for_leader;
	$_->sql(q{SET default_transaction_read_only = off; CREATE TEMPORARY TABLE t (id serial PRIMARY KEY)}) foreach grep { $_ != $leader } $cluster->nodes;
	$leader->sql(q{CREATE SCHEMA names; SELECT quorum.replicate_schema('names')}, timeout => 60);
	$leader->sql(q{SET search_path = names; CREATE TABLE t (id int PRIMARY KEY); CREATE VIEW v AS SELECT 1; CREATE TYPE mood AS ENUM ('low'); CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1';
		CREATE TABLE keyless (n int, r regclass, t regtype, f regprocedure); INSERT INTO keyless VALUES (1, 't', 'mood', 'f()'), (2, 'v', 'int', 'now()'), (4, 'pg_class', 'mood', NULL)});
	$cluster->wait_applied;
	is(answers('SELECT string_agg(k::text, $$ $$ ORDER BY n) FROM names.keyless AS k'), '(1,names.t,names.mood,"names.f()") (2,names.v,integer,"now()") (4,pg_class,names.mood,)',
		'what is in a replicated schema can be named');
	$leader->sql('SET search_path = names; DROP VIEW v; DROP TABLE t; DROP TYPE mood; DROP FUNCTION f()');
	$leader->sql('DELETE FROM names.keyless WHERE n = 1');
	$leader->sql('UPDATE names.keyless SET n = n + 10 WHERE n = 2');
	$cluster->wait_applied;
	is(standing_still(), '', 'rows that name what has gone are found on all nodes');
	is(answers('SELECT string_agg(n::text, $$ $$ ORDER BY n) FROM names.keyless'), '4 12', 'the right ones');
	is($leader->sql(q{SELECT string_agg(outcome || matches, ' ') FROM quorum.verify('names.keyless')}), 'checkedtrue checkedtrue checkedtrue', 'and copies count as the same');
}

# ---- the index of a large table is built beside the log: its function waits on the other nodes until a file is there
{
	my $leader = $cluster->wait_for_leader;
	my @others = $cluster->followers;
	my $is_valid = q{SELECT indisvalid FROM pg_index WHERE indexrelid = 'large.of_users'::regclass};
	my $allow = sub { my ($node) = @_; open(my $flag, '>', $node->data_dir . '/index_may_be_built') or die $!; close($flag); };
	$allow->($leader);
	$leader->sql(q{CREATE SCHEMA large; SELECT quorum.replicate_schema('large')}, timeout => 60);
	$leader->sql(q{CREATE TABLE large.t (i int PRIMARY KEY, v text); INSERT INTO large.t SELECT i, repeat('x', 1000) FROM generate_series(1, 10000) i;
		CREATE FUNCTION large.slow(int) RETURNS int LANGUAGE plpgsql IMMUTABLE AS
			$$BEGIN WHILE $1 = 1 AND (pg_stat_file('index_may_be_built', true)).size IS NULL LOOP PERFORM pg_sleep(0.05); END LOOP; RETURN $1; END$$;
		CREATE INDEX of_users ON large.t (large.slow(i)); COMMENT ON INDEX large.of_users IS 'known'; INSERT INTO large.t VALUES (0, 'later')}, timeout => 60);
	$cluster->wait_applied;
	is(join(',', map { $_->sql("$is_valid; SELECT count(*) FROM large.t") } @others), join(',', ("f\n10001") x 2), 'the log goes on while the others build it');
	$allow->($_) foreach @others;
	QuorumCluster::wait_until('all to have it', sub { join('', map { $_->sql($is_valid) } $cluster->nodes) eq 'ttt' });
	QuorumCluster::wait_until('what it takes the place of to go', sub { answers(q{SELECT count(*) FROM pg_class WHERE relname ~ '_ccold'}) eq '0' });
	is(answers(q{SELECT obj_description('large.of_users'::regclass), (SELECT count(*) FROM pg_class WHERE relnamespace = 'large'::regnamespace AND relkind = 'i')}), 'known|2', 'it is the same, and nothing is left over');
}

# ---- what CREATE INDEX CONCURRENTLY leaves behind is on the leader alone
{
	my $leader = $cluster->wait_for_leader;
	$leader->sql('CREATE TABLE large.p (i int) PARTITION BY LIST (i); CREATE TABLE large.p1 PARTITION OF large.p DEFAULT; INSERT INTO large.p VALUES (0)');
	is($leader->query('CREATE INDEX CONCURRENTLY left_behind ON large.p1 ((1 / i))')->{sqlstate}, '22012', 'an index cannot be built');
	$leader->sql(q{DELETE FROM large.p; COMMENT ON INDEX large.left_behind IS 'of the leader'; CREATE INDEX ON large.p ((1 / i)); INSERT INTO large.p VALUES (1)});
	$cluster->wait_applied;
	is(standing_still(), '', 'statements that concern it stop no other node');
}

# ---- a reader that waits for the change of its own table gives way to it, and sees the new columns
{
	my $leader = $cluster->wait_for_leader;
	my ($follower) = $cluster->followers;
	$leader->sql(q{CREATE TABLE large.read (i int); INSERT INTO large.read VALUES (1)});
	$cluster->wait_applied;
	my $reader = WaitingSession->new($follower);
	my $file = "$PostgreSQL::Test::Utils::tmp_check/count.sql";
	append_to_file($file, 'SELECT count(*) FROM large.read');
	my ($pgbench, $output);
	$follower->without_apply(sub {
		$leader->sql(q{ALTER TABLE large.read ADD v text DEFAULT 'new'; INSERT INTO large.read VALUES (2)});
		$reader->send('SELECT * FROM large.read');
		$pgbench = IPC::Run::start([ 'pgbench', '-n', '-M', 'extended', '-t', 1, '-f', $file, $follower->connstr('postgres') ], '>&', \$output);
		QuorumCluster::wait_until('readers to wait', sub { $follower->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM pg_locks WHERE relation = 'large.read'::regclass AND granted}) == 2 });
	});
	is($reader->outcome, '00000', 'it is not aborted');
	like($reader->output, qr/^1\|new\n2\|new\n/, 'it reads the new column');
	ok($pgbench->finish, 'nor is one that uses the extended protocol') or diag($output);
	$reader->finish;
}

$cluster->cleanup;
done_testing();
