# Tier: long
# A new node is killed during its initial sync, and the cluster drops and revokes what that attempt has committed.
# None of it survives the next attempt, neither with one replicated database nor with all.  The node's own roles do.
use strict;
use warnings;
use lib 'test/lib';
use Instance;
use PostgreSQL::Test::Utils;
use Test::More;

my $conf = "max_worker_processes = 16\nautovacuum = off\n";
my $local = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'; SET quorum.read_consistency = 'local';};

# The copy of this table crawls in its index build while the new node has the file "closed".
my $GATE = q{
	CREATE FUNCTION gate(i int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$ BEGIN
		IF (pg_stat_file('closed', true)).size = 0 THEN PERFORM pg_sleep(0.1); END IF;
		RETURN i; END $$;
	CREATE TABLE gated AS SELECT generate_series(1, 5000) AS i; CREATE INDEX ON gated (gate(i))};

my $SHARED = q{
	SELECT rolname, rolsuper, rolcanlogin, rolconnlimit, shobj_description(oid, 'pg_authid')
		FROM pg_roles WHERE rolname !~ '^own_' ORDER BY 1;
	SELECT roleid::regrole::text, member::regrole::text FROM pg_auth_members ORDER BY 1, 2;
	SELECT datname, setrole::regrole::text, setconfig
		FROM pg_db_role_setting LEFT JOIN pg_database AS d ON d.oid = setdatabase ORDER BY 1, 2;
	SELECT parname, paracl FROM pg_parameter_acl ORDER BY 1;
	SELECT datname, datdba::regrole FROM pg_database WHERE datname !~ '^pg_quorum|^template1_local' ORDER BY 1};

sub wait_for
{
	my ($node, $query) = @_;
	return QuorumCluster::wait_until($query, sub { ($node->query("$local $query")->{rows} // '') eq 't' }, 180);
}

sub wait_at_gate { return wait_for($_[0], q{SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'}); }

foreach my $layout ('one database', 'all databases')
{
	my $is_instance = $layout eq 'all databases';
	my $cluster = Instance->new(nodes => [ $is_instance ? 'all' : 'one' ], conf => $conf);
	my $donor = $cluster->wait_for_leader;
	my ($early, $late) = $is_instance ? qw(early late) : qw(postgres postgres);
	my $write = sub { $donor->sql($_[0], dbname => $_[1] // 'postgres', timeout => 180) };

	$write->(q{CREATE ROLE team; CREATE ROLE leaver LOGIN IN ROLE team; CREATE ROLE old_name LOGIN;
		CREATE ROLE stayer SUPERUSER CONNECTION LIMIT 3 IN ROLE team, leaver; CREATE ROLE member IN ROLE team;
		COMMENT ON ROLE stayer IS 'old'; ALTER ROLE stayer SET work_mem = '5MB'; ALTER ROLE leaver SET work_mem = '6MB';
		GRANT SET ON PARAMETER log_statement TO leaver, stayer});
	if ($is_instance)
	{
		$write->("$local CREATE ROLE local_owner; CREATE DATABASE adopted OWNER local_owner");
		$write->($_) foreach 'SELECT quorum.replicate_instance()', 'CREATE DATABASE gone OWNER leaver',
		  'CREATE DATABASE early', 'CREATE DATABASE late', 'CREATE DATABASE last';
		$write->("$local CREATE TABLE scratch (toasted text)", 'last');
	}
	$write->("CREATE TABLE owned (); ALTER TABLE owned OWNER TO leaver; ALTER ROLE stayer IN DATABASE $early SET work_mem = '7MB'", $early);
	$write->($GATE, $late);

	# The first change of the configuration begins to replicate its table, which needs an answer from every node.
	$write->(q{SELECT quorum.set_server_setting('app.note', 'first')});

	my $new = $cluster->add_instance($donor->name . '_new', conf => $conf);
	$new->{outside} = 1;
	append_to_file($new->data_dir . '/closed', '');

	# There are more schemas to drop than one step takes.
	$new->sql('CREATE ROLE own_before;' . join('', map { "CREATE SCHEMA empty_$_;" } 1 .. 60));
	my $joiner = $new->session;
	$joiner->query_until(qr/started/, "\\echo started\nSELECT quorum.join_cluster('" . $new->name . "', '"
		. $new->peer_conninfo . "', via => '"
		. $donor->peer_conninfo(user => 'quorum_operator') . "', as_voter => false);\n");
	wait_at_gate($new);
	is($new->sql("$local SELECT to_regrole('leaver')"), 'leaver', "$layout: the first attempt has committed the roles");
	is($donor->query("SELECT quorum.$_", timeout => 180)->{stderr}, '', "$layout: the new node does not keep $_ from being stored")
	  foreach q{set_server_setting('app.note', 'a')}, q{set_login_rule('nobody', 'host all nobody 192.0.2.0/24 reject')};
	$new->sql("$local CREATE ROLE own_meanwhile; CHECKPOINT");
	$new->sql(q{SET default_transaction_read_only = off; CREATE ROLE own_unasked; CHECKPOINT}) if $is_instance;
	$new->kill9(all => 1);
	eval { $joiner->quit };

	$write->('DROP DATABASE gone') if $is_instance;
	$write->('ALTER TABLE owned OWNER TO team', $early);
	$write->(qq{REVOKE SET ON PARAMETER log_statement FROM leaver, stayer; DROP ROLE leaver; ALTER ROLE old_name RENAME TO new_name;
		ALTER ROLE stayer NOSUPERUSER CONNECTION LIMIT -1; REVOKE team FROM stayer, member; COMMENT ON ROLE stayer IS NULL;
		ALTER ROLE stayer RESET ALL; ALTER ROLE stayer IN DATABASE $early RESET ALL});
	$new->start;
	wait_at_gate($new);

	# The copy of this database is done, so only the check at the end can notice.
	$new->sql("$local ALTER DATABASE early SET work_mem = '8MB'") if $is_instance;

	# The donor must describe this one as of the copy's snapshot, where the table and its TOAST table are not replicated.
	$write->("$local DROP TABLE scratch", 'last') if $is_instance;
	unlink($new->data_dir . '/closed') or die "closed: $!";
	wait_for($new, q{SELECT phase = 'done' FROM quorum.snapshot_progress});

	is($new->sql("$local $SHARED"), $donor->sql($SHARED), "$layout: roles, memberships, settings, privileges and databases are equal");
	is($new->sql(qq{$local SELECT string_agg(rolname, ' ' ORDER BY rolname) FROM pg_roles WHERE rolname ~ '^own_'}),
		'own_before own_meanwhile' . ($is_instance ? ' own_unasked' : ''), "$layout: the node keeps its own roles");
	is_deeply([ slurp_file($new->logfile) =~ /ERROR: .*could not copy (.*) exactly\n.*DETAIL: +(.*)/g ],
		$is_instance ? [ 'the roles and databases', 'The donor does not have setting work_mem in database early.' ] : [],
		"$layout: the check fails only if something is left");
	delete $new->{outside};
	$cluster->cleanup;
}

done_testing();
