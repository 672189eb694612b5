# Tier: extra
# The cluster stores settings and login rules, and each data node writes them into its own files.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use WaitingSession;

my $cluster = QuorumCluster->new(nodes => 3, writes => 'leader', database => 1,
	conf => "quorum.election_timeout = '3s'\nwal_level = replica");
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->wait_for_newest_log_format;
$cluster->switch_over($n1);

sub shows
{
	my ($node, $query, $expected, $name) = @_;
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $node->sql($query)) eq $expected }, 60) };
	return is($shown, $expected, $node->name . ": $name");
}
sub setting { return sprintf('SELECT quorum.set_server_setting($q$%s$q$, $q$%s$q$)', @_); }
sub rule { return sprintf('SELECT quorum.set_login_rule($q$%s$q$, $q$%s$q$)', @_); }
sub file_of { my ($node, $name) = @_; return $node->data_dir . "/$name"; }
sub write_file { my ($path, $text) = @_; open(my $file, '>', $path) or die "$path: $!"; print $file $text; close($file); return; }
sub files { return join('', map { slurp_file($_) } map { glob(file_of($_, '*.conf*')) } $cluster->nodes); }

my $problem = q{SELECT detail FROM quorum.problems
	WHERE problem = 'stored_config_differs' AND node_name = (SELECT node_name FROM quorum.status)};
my $app_rules = q{SELECT string_agg(address, ' ' ORDER BY line_number) FROM pg_hba_file_rules WHERE user_name = '{app}'};
my $own_rules = slurp_file(file_of($n3, 'pg_hba.conf'));
my $text = q{it's \n \\' # include 'x' "; $(y) %s \\};

# ---- A follower makes the first change, while a node is down.
$n3->stop;
$n2->sql(setting('DateStyle', 'iso, dmy'));
$n2->sql(setting('app.note', $text));
$n2->sql(rule('b', 'host all app 192.0.2.2/32 scram-sha-256'));
$n1->sql(rule('a', 'host all app 192.0.2.1/32 reject'));
$n3->start;
my $n4 = $cluster->add_instance('n4');
$cluster->join_node($n4, $n1);
foreach my $node ($n1, $n2, $n3, $n4)
{
	shows($node, 'SHOW datestyle', 'ISO, DMY', 'has the setting');
	shows($node, q{SELECT current_setting('app.note', true)}, $text, 'a value stays text');
	shows($node, $app_rules, '192.0.2.1 192.0.2.2', 'has the rules, in the order of their names');
	shows($node, q{SELECT count(*) FROM regexp_matches(current_setting('quorumctl.stored_changes'), '\d+', 'g')}, 4, 'has loaded all');
}
like(slurp_file(file_of($n3, 'pg_hba.conf')), qr/\A\Q$own_rules\E\n# BEGIN pg_quorum/, 'the rest of pg_hba.conf is untouched');

# ---- Refusals change nothing.
my $stored = q{SELECT string_agg(c::text, ' ' ORDER BY name) FROM quorum.configuration c};
my ($files, $rows) = (files(), $n1->sql($stored));
$n2->refuses("setting $_->[0]", setting(@$_[ 0, 1 ]), @$_[ 2, 3 ])
  foreach [ 'lock_timeout', 'soon', '22023', qr/invalid value/ ], [ 'include', '/dev/null', '42704', qr/unrecognized/ ],
  [ "app.a = 1\napp.b", '1', '22023', qr/not the name/ ], [ 'app.a.b', '1', '22023', qr/cannot hold/ ],
  [ 'app.note', "1'\napp.b = '2", '22023', qr/line break/ ], [ 'port', '1', '22023', qr/each machine/ ],
  [ 'role', 'none', '22023', qr/cannot be set/ ], [ 'shared_preload_libraries', 'plpgsql', '22023', qr/must contain/ ],
  [ 'shared_preload_libraries', 'pg_quorum, mistyped', '22023', qr/not installed/ ];
$n2->refuses("a plugin elsewhere: $_", setting('local_preload_libraries', $_), '22023', qr/must be in directory/)
  foreach '$libdir/plpgsql', '$libdir/plugins/../plpgsql', $n1->sql(q{SELECT setting || '/plpgsql' FROM pg_config WHERE name = 'PKGLIBDIR'});
$n2->refuses('too few workers', setting('max_worker_processes', 5), '22023', qr/must be at least 6/);
$n2->refuses('a rule that does not parse', rule('c', 'host all app 192.0.2.3/32 guess'), '22023', qr/invalid authentication method/);
$n2->refuses('a rule that is more than a line', rule('c', $_), '22023', qr/not a single line/)
  foreach "local all a reject\nlocal all b trust", 'local all a reject \\', 'local all a,@users trust', 'include x', '# END pg_quorum';

$n1->sql('CREATE ROLE almost BYPASSRLS IN ROLE quorum_admin, quorum_peer, pg_write_all_data;'
	  . ' GRANT SET ON PARAMETER allow_system_table_mods TO almost; GRANT EXECUTE ON FUNCTION quorum.set_login_rule TO almost');
$n1->refuses("no superuser: $_->[0]", "SET ROLE almost; $_->[0]", '42501', $_->[1])
  foreach [ setting('app.a', 1), qr/permission denied/ ], [ rule('c', 'local all a trust'), qr/only a superuser/ ],
  [ 'SELECT * FROM quorum.configuration', qr/permission denied/ ],
  [ q{SET allow_system_table_mods = on; INSERT INTO quorum.config_item VALUES ('setting', 'app.a', '1', 1, now())}, qr/only a superuser/ ],
  [ q{SELECT quorum.request_config('{"node": 1, "kind": "setting", "name": "app.a", "value": "1", "change_id": 1}')}, qr/only a superuser/ ];
is(files() . $n1->sql($stored), $files . $rows, 'no file and no row has changed');

# ---- On n3 the block comes first, so only there can a rule lock the peers out.
my $hba = file_of($n3, 'pg_hba.conf');
my ($block) = slurp_file($hba) =~ /^(# BEGIN pg_quorum.*)/ms;
write_file($hba, $block . $own_rules);
$n2->refuses("a lockout: $_", rule('c', $_), '55006', qr/could lock out role "quorum_link".*node "n3"/s)
  foreach 'host all all all reject', 'host all +quorum_peer 127.0.0.0/8 scram-sha-256', 'host all all samehost reject';
$n2->sql(rule('peers', 'host all +quorum_peer 127.0.0.1/32 trust'));
shows($n3, q{SELECT count(*) FROM pg_hba_file_rules WHERE user_name = '{+quorum_peer}'}, 1, 'a rule for the peers');
($block) = slurp_file($hba) =~ /\A(# BEGIN pg_quorum.*^# END pg_quorum\n)/ms;
is(slurp_file($hba), $block . $own_rules, 'the block stays where it was moved');
write_file($hba, $block . "local all all trust\n");
$n2->refuses('the removal of the only rule for the peers', q{SELECT quorum.set_login_rule('peers', NULL)}, '55006', qr/could lock out/);
write_file($hba, $own_rules);
$n2->sql(q{SELECT quorum.set_login_rule('a', NULL)});
shows($_, $app_rules, '192.0.2.2', 'a rule is removed, and a deleted block returns') foreach $n1, $n3;

# ---- The file belongs to its administrator too.
sub has_problem_until
{
	my ($name, $cure) = @_;
	shows($n3, $problem, 'pg_hba.conf', "$name is a problem");
	unlike(slurp_file($hba), qr/BEGIN pg_quorum/, "$name is not replaced");
	$cure->();
	return shows($n3, $problem, '', 'until that is cured');
}
write_file($hba, '');
has_problem_until('an empty file', sub { write_file($hba, $own_rules) });
write_file($hba, $own_rules);
chmod(0440, $hba);
has_problem_until('a read-only file', sub { chmod(0640, $hba) });
is((stat($hba))[2] & 0777, 0640, 'the file keeps its mode');

my $written = slurp_file($hba);
my $restored = $written =~ s/(BEGIN pg_quorum) \w+/$1 0123456789abcdef/r;
write_file($hba, $restored);
QuorumCluster::wait_until('a new mark', sub { slurp_file($hba) ne $restored });
is(slurp_file($hba), $written, 'the same rules under another ID are taken over');
write_file($hba, $restored =~ s/192\.0\.2\.2/192.0.2.9/r);
shows($n3, $app_rules, '192.0.2.9 192.0.2.2', 'other rules of another cluster stay');
like(slurp_file($hba), qr/\A\Q$own_rules\E\nhost all app 192.0.2.9/, 'as ordinary lines');

# ---- A change does not wait for a table check in the background.
$n1->sql('CREATE TABLE large AS SELECT i FROM generate_series(1, 300000) AS i');
my $checker = $n3->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type ~ 'quorum check'});
$n1->sql($_) foreach q{ALTER SYSTEM SET quorum.check_interval = '1s'}, 'SELECT pg_reload_conf()';
QuorumCluster::wait_until('a pause in the check', sub {
	kill('STOP', $checker);

	# Outside a pause it may hold a lock that this query needs.
	return 1 if $n3->query(qq{SELECT count(*) FROM pg_stat_activity JOIN pg_locks USING (pid)
		WHERE pid = $checker AND relation = 'large'::regclass AND wait_event_type = 'Extension'}, timeout => 5)->{rows};
	kill('CONT', $checker);
	return 0;
}, 120);
my $check = $n3->sql(q{SELECT max(check_index) FROM quorum.checks WHERE table_name = 'large'});
$n1->sql($_) foreach 'ALTER SYSTEM RESET quorum.check_interval', 'SELECT pg_reload_conf()', setting('app.note', 'urgent');
shows($n3, q{SELECT value FROM quorum.configuration WHERE name = 'app.note'}, 'urgent', 'has the row');
kill('CONT', $checker);
shows($n3, "SELECT outcome FROM quorum.checks WHERE check_index = $check AND node_name = 'n3'", 'skipped', 'the check gives way');
shows($n3, 'SHOW app.note', 'urgent', 'to the change');

# ---- A local value stays, and is reported.
$n3->sql($_) foreach q{ALTER SYSTEM SET datestyle = 'iso, ymd'}, 'SELECT pg_reload_conf()';
shows($n3, $problem, "datestyle = 'iso, ymd' (stored: 'iso, dmy')", 'a hidden setting is a problem');
shows($n3, 'SHOW datestyle', 'ISO, YMD', 'ALTER SYSTEM wins');
$n3->sql('ALTER SYSTEM RESET datestyle');
shows($n3, 'SHOW datestyle', 'ISO, DMY', 'after a reset the stored value returns');
shows($n3, $problem, '', 'and the problem goes');
$n2->sql(q{SELECT quorum.set_server_setting('datestyle', NULL)});
shows($n3, 'SHOW datestyle', 'ISO, MDY', 'a stored setting is reset');

# ---- Each node checks what the log brings.
$n1->sql(q{SET allow_system_table_mods = on; INSERT INTO quorum.config_item VALUES ('setting', 'include', 'x', 1, now()),
	('login rule', 'z', 'host nonsense', 2, now()), ('setting', 'app.good', 'yes', 3, now())});
shows($n3, $problem, 'pg_hba.conf, include', 'what cannot be applied is a problem');
shows($n3, q{SELECT current_setting('app.good', true)}, 'yes', 'the rest is applied');
unlike(files(), qr/nonsense|^include = /m, 'and no file has it');
$n2->sql($_) foreach q{SELECT quorum.set_server_setting('include', NULL)}, q{SELECT quorum.set_login_rule('z', NULL)};
shows($n3, $problem, '', 'its removal cures that');

# ---- A value is accepted, but the node's own file then gets one that does not go with it.
$n2->sql(setting('superuser_reserved_connections', 15));
shows($n3, q{SELECT pending_restart FROM pg_settings WHERE name = 'superuser_reserved_connections'}, 't', 'a restart is pending');
$n3->append_conf('postgresql.conf', 'max_connections = 15');
$n3->stop;
ok(!run_log([ 'pg_ctl', '-D', $n3->data_dir, '-l', $n3->logfile, '-w', 'start' ]), 'the node does not start');
append_to_file(file_of($n3, 'postgresql.auto.conf'), "superuser_reserved_connections = 3\n");
foreach my $action ('start', 'restart')
{
	$n3->$action;
	shows($n3, $problem, "superuser_reserved_connections = '3' (stored: '15')", "the cure holds after a $action, and is reported");
}
$n2->sql(setting('superuser_reserved_connections', 3));
shows($n3, $problem, '', 'until the cluster has a good value');

# ---- A node needs room for its slots.
$n2->sql(setting('wal_level', 'logical'));
shows($n3, q{SELECT pending_restart FROM pg_settings WHERE name = 'wal_level'}, 't', 'a restart is pending');
$n3->restart;
$n3->sql(qq{SELECT pg_create_logical_replication_slot('$_', 'pgoutput')}, dbname => 'template1') foreach 'a', 'b';
shows($n3, 'SELECT quorum.is_ready()', 't', 'is back');
$n2->refuses("no room: $_->[0]", $_->[0], '22023', qr/must be at least $_->[1].*node "n3"/s)
  foreach [ setting('wal_level', 'replica'), 'logical' ], [ q{SELECT quorum.set_server_setting('wal_level', NULL)}, 'logical' ],
  [ setting('max_replication_slots', 1), 2 ];
like($n2->sql(q{SELECT quorum.set_server_setting('max_replication_slots', NULL)}), qr/^\d+$/, 'a reset that leaves room');

# ---- The log does not configure a witness, so quorumctl visits it.
my $witness = $cluster->add_instance('w');
$witness->sql(sprintf(q{SELECT quorum.join_as_witness('w', '%s', via => '%s', as_voter => false)},
	$witness->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator')), timeout => 120);
$witness->{outside} = 1;
shows($n2, q{SELECT count(*) FROM quorum.nodes WHERE node_name = 'w'}, 1, 'knows the witness');
my @config = ('quorumctl', 'config', '-d', $n2->peer_conninfo(user => $n2->sql('SELECT current_user')), 'search_path');
ok(run_log([ @config, '"$user", Shop' ]), 'quorumctl config');
is($_->sql('SHOW search_path'), '"$user", "Shop"', $_->name . ' has the list') foreach $n1, $n3, $witness;
ok(run_log([ @config, '--reset' ]), 'and --reset');
is($_->sql('SHOW search_path'), '"$user", public', $_->name . ' has the default') foreach $n1, $n3, $witness;

# Through the socket, quorumctl reaches the other nodes as the peer role, which has no privilege on the witness.
my @local = ('quorumctl', 'config', '-d', $n2->connstr($n2->sql('SHOW quorum.database')));
$n1->sql('GRANT pg_monitor TO quorum_link');
command_like([ @local, 'lock_timeout', '9min' ], qr/^w is a witness/m, 'a witness that does not allow a change is left out');
is(join(' ', map { $_->sql('SHOW lock_timeout') } $n1, $n3, $witness), '9min 9min 0', 'the data nodes have it');

# ---- Some settings of the machine are stored as defaults.
sub work_mem { return join(' ', map { $_->sql('SHOW work_mem') } $n1, $n2, $n3); }
$n1->sql(q{ALTER SYSTEM SET work_mem = '5MB'});
command_ok([ @local, 'work_mem', '6MB' ], 'quorumctl stores work_mem');
is(work_mem(), '6MB 6MB 6MB', 'the first default replaces what was there');
$n3->sql(q{ALTER SYSTEM SET work_mem = '7MB'});
like(join('', run_command([ @local, 'work_mem', '8MB' ])), qr/n3 keeps its own work_mem, 7MB/, 'quorumctl names an override');
is(work_mem(), '8MB 8MB 7MB', 'which outlasts a new default');
command_ok([ @local, 'log_min_duration_statement', '1h' ], 'a logging setting is stored too');
is($n3->sql('SHOW log_min_duration_statement') . $n3->sql($problem), '1h', 'an override is no problem');
$n3->sql('ALTER SYSTEM RESET work_mem');
shows($n3, 'SHOW work_mem', '8MB', 'without the override the default applies');
command_ok([ @local, 'work_mem', '--reset' ], 'the default is removed');
is(work_mem(), '4MB 4MB 4MB', 'from all nodes');
$n2->refuses('the directory of the log', setting('log_directory', 'log'), '22023', qr/each machine/);
command_ok([ @local, 'log_filename', '/missing/server.log' ], 'without the collector, any log_filename is accepted');
$n2->refuses('a collector that could not open its file', setting('logging_collector', 'on'), '22023',
	qr/cannot write to directory .* of log_filename/);
command_ok([ @local, 'log_filename', '--reset' ], 'the name is removed');

foreach my $entry ($n1, $n2)
{
	my @read_only = ('quorumctl', 'config', '-d', $entry->peer_conninfo(user => $n2->sql('SELECT current_user')),
		'default_transaction_read_only');
	ok(run_log([ @read_only, $_ ]), $entry->name . ": default_transaction_read_only $_") foreach 'on', '--reset';
}
is($n1->sql('SHOW default_transaction_read_only'), 'off', 'the leader writes again');

# ---- A data node that waits for its copy is no witness.
if (QuorumCluster::is_long_run())
{
	my $late = $cluster->add_instance('late');
	my $apply;
	QuorumCluster::wait_until('the apply worker', sub {
		$apply = $late->sql(q{SELECT pid FROM pg_stat_activity WHERE backend_type = 'quorum apply' AND wait_event_type = 'Extension'}) });
	kill('STOP', $apply);
	my $join = WaitingSession->new($late);
	$join->send(sprintf(q{SELECT quorum.join_cluster('late', '%s', via => '%s', as_voter => false)},
		$late->peer_conninfo, $n1->peer_conninfo(user => 'quorum_operator')));
	shows($n2, q{SELECT count(*) FROM quorum.nodes WHERE node_name = 'late'}, 1, 'knows the new node');
	shows($late, 'SELECT node_name FROM quorum.status', 'late', 'knows its name');
	like(join('', run_command([ @local, 'lock_timeout', '8min' ])), qr/\A(?!.*late is a witness).*late gets the change with its copy/s,
		'quorumctl leaves the change to the copy');
	kill('CONT', $apply);
	shows($late, 'SHOW lock_timeout', '8min', 'which brings it');
	$join->finish;
	$late->stop;
}
$_->stop foreach $n1, $n2, $n3, $n4, $witness;

# ---- With marked tables, members do not trust each other that far.
my ($s1, $s2) = map { $cluster->add_instance($_) } 's1', 's2';
$s1->sql(sprintf(q{SELECT quorum.create_cluster('s1', '%s')}, $s1->peer_conninfo));
$cluster->join_node($s2, $s1);
shows($s1, 'SELECT log_format >= 5 FROM quorum.status', 't', 'has the log format');
$s1->refuses("marked tables: $_", $_, '55000', qr/only while the whole database/)
  foreach setting('app.a', 1), rule('a', 'local all a trust'), q{SELECT quorum.check_config('setting', 'app.a', '1')};
my @independent = ('quorumctl', 'config', '-d', $s1->peer_conninfo(user => $s1->sql('SELECT current_user')));
command_fails_like([ @independent, 'lock_timeout', '7min' ], qr/each has its own value/, 'quorumctl config leaves their settings alone');
ok(run_log([ @independent, 'quorum.commit_timeout', '7min' ]), "and uses ALTER SYSTEM for pg_quorum's");
is($s2->sql('SHOW quorum.commit_timeout'), '7min', 'on each node');
$s1->sql(q{CREATE ROLE only_here SUPERUSER; ALTER TABLE quorum.config_item OWNER TO only_here});
$s1->sql(q{SELECT quorum.replicate('quorum.config_item')});
$s1->sql(q{SET allow_system_table_mods = on; INSERT INTO quorum.config_item VALUES ('setting', 'app.planted', 'yes', 1, now())});
shows($s2, 'SELECT name FROM quorum.configuration', 'app.planted', 'has the row');
is($s2->sql(q{SELECT rolsuper FROM pg_class JOIN pg_roles r ON r.oid = relowner WHERE relname = 'config_item'}), 't',
	'the table keeps a superuser as its owner');
my $planted = q{SELECT current_setting('app.planted', true)};
sleep(11);    # two rounds of the check worker
is($_->sql($planted), '', $_->name . ' applies nothing') foreach $s1, $s2;
$s1->sql('ALTER TABLE quorum.config_item OWNER TO CURRENT_USER; DROP ROLE only_here');
$s1->sql('SELECT quorum.replicate_database()', timeout => 120);
shows($s2, $planted, 'yes', 'until the whole database is replicated');

$s1->sql(q{SET quorum.ddl = 'local'; CREATE ROLE ordinary; ALTER TABLE quorum.config_item OWNER TO ordinary});
$s1->refuses('an ordinary owner', setting('app.a', 1), '42501', qr/does not belong to a superuser/);
shows($s1, $problem, 'the owner of quorum.config_item', 'is a problem');

done_testing();
