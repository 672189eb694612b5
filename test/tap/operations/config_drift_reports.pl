# Tier: long
# Settings and login rules are compared by meaning, a report names what differs, and its remedy ends it.
#
# A difference is reported only once it has lasted, so silence proves little.  Each node therefore has
# real differences beside its spellings, and the report must name exactly those.
use strict;
use warnings;

use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(setup => 'server', nodes => 3, conf => "quorum.election_timeout = '10s'");
my ($n1, $n2, $n3) = $cluster->nodes;
$cluster->wait_for_newest_log_format;

sub shows
{
	my ($node, $query, $expected, $name) = @_;
	my $shown;
	eval { QuorumCluster::wait_until($name, sub { ($shown = $node->sql($query)) eq $expected }, 90) };
	return is($shown, $expected, $name);
}

sub reported
{
	my ($node, $problem, $expected, $name) = @_;
	my $query = sprintf(q{SELECT detail FROM quorum.node_problems() WHERE node_name = '%s' AND problem = '%s'}, $node->name, $problem);
	return shows($n1, $query, $expected, $name);
}

# The lines come first in the file, so their numbers are their places in the list.
my %own_rules = map { $_->name => slurp_file($_->data_dir . '/pg_hba.conf') } $cluster->nodes;
sub set_rules
{
	my ($node, @lines) = @_;
	my $path = $node->data_dir . '/pg_hba.conf';
	append_to_file("$path.new", join('', map { "$_\n" } @lines) . $own_rules{ $node->name });
	rename("$path.new", $path) or die "rename: $!";
	return;
}

sub configure
{
	my ($node, @arguments) = @_;
	return run_log([ 'quorumctl', 'config', '-d', $node->peer_conninfo(user => $node->sql('SELECT current_user')), @arguments ]);
}

# Each row has a setting, the leader's value, and another spelling.  Undefined means that there is no line.
my @spellings = (
	[ 'statement_timeout', '10min', '600000' ], [ 'array_nulls', undef, 'TRUE' ],
	[ 'search_path', '"$user", public, shop', '$user,PUBLIC,"shop"' ], [ 'DateStyle', 'iso, mdy', 'US' ],
	[ 'TimeZone', 'UTC', 'Etc/Universal' ], [ 'lc_time', 'C', 'POSIX' ], [ 'xmlbinary', 'hex', 'HEX' ],
	[ 'default_text_search_config', 'pg_catalog.english', 'english' ], [ 'timezone_abbreviations', undef, 'Default' ],
	[ 'wal_compression', 'pglz', 'yes' ], [ 'random_page_cost', '1.5', '15e-1' ], [ 'temp_file_limit', '1GB', '1024 MB' ],
	[ 'shared_preload_libraries', 'pg_quorum, auto_explain', '$libdir/auto_explain.so,pg_quorum' ],
	[ 'auto_explain.log_min_duration', '1min', '60000' ], [ 'auto_explain.log_format', undef, 'TEXT' ],
	[ 'plpgsql.check_asserts', 'off', 'false' ], [ 'not_loaded.delay', '2s', '2000ms' ]);
foreach my $row (@spellings)
{
	my ($name, $usual, $other) = @$row;
	$_->append_conf('postgresql.conf', "$name = '$usual'") foreach defined $usual ? ($n1, $n3) : ();
	$n2->append_conf('postgresql.conf', "$name = '$other'");
}
$_->append_conf('postgresql.conf', "lock_timeout = '5min'\ntrack_io_timing = on") foreach $n1, $n3;
$n1->append_conf('postgresql.conf', "app.key = 'secret'");
$n3->append_conf('postgresql.conf', "app.key = 'Secret'\n" . q{search_path = '"$user", public, "Shop"'});
$n2->append_conf('postgresql.conf', "app.key = 'secret'\nbytea_output = escape\nenable_seqscan = off");

my $ldap = 'host all staff 198.51.100.0/24 ldap ldapserver=ldap.invalid ldapbasedn="dc=a" ldapbinddn="cn=a" ldapbindpasswd=secret';
$ldap = 'host all staff 198.51.100.0/24 ident map=secret' unless check_pg_config('#define USE_LDAP 1');
my @exception = ('host all guest 203.0.113.9/32 reject', 'host all guest 203.0.113.0/24 scram-sha-256');
my @rules = ('host shop,wiki app,web 192.0.2.0/24 scram-sha-256', 'host all backup all scram-sha-256',
	'host all report office.invalid md5');
set_rules($n1, $ldap, @exception, @rules);
set_rules($n3, $ldap, reverse(@exception), @rules);
my @respelled = (
	'host all report OFFICE.invalid md5    # lines that cannot conflict may come in any order',
	'host wiki web 192.0.2.7/32 scram-sha-256    # a later line has the same result',
	qq{hostssl\t"wiki",shop  web,"app"  192.0.2.77  255.255.255.0  scram-sha-256},
	'hostnossl shop,wiki,replication app,web,quorum_link 192.0.2.0/24 scram-sha-256',
	'host shop app 192.0.2.128/25 trust    # an earlier line hides it',
	'host all backup ::/0 scram-sha-256', 'host all backup 0.0.0.0/0 scram-sha-256', @exception, $exception[1],
	'host all +quorum_peer,quorum_link_alt 10.1.0.0/16 scram-sha-256', 'host all nobody 10.2.0.0/16 reject');
set_rules($n2, 'host all intern 10.3.0.0/16 scram-sha-256', @respelled);

$_->restart foreach $n1, $n3;
$n2->stop;
ok(run_log([ 'pg_ctl', '-D', $n2->data_dir, '-l', $n2->logfile, '-w', 'start', '-o', '-c lock_timeout=300s --track-io-timing=true' ]),
	'n2 has two settings on its command line');
$n2->_update_pid(1);
$cluster->wait_for_leader;
$cluster->switch_over($n1);

# ---- the reports
reported($n2, 'settings_differ', q{bytea_output = 'escape' (leader: 'hex')}, 'spellings do not count, and both values are named');
reported($n2, 'other_settings_differ', q{enable_seqscan = 'off' (leader: default)}, 'also for other settings');
reported($n2, 'login_rules_differ', q{pg_hba.conf lacks the leader's line 1, pg_hba.conf has the extra line 1},
	'only lines that change a decision are named');
reported($n3, 'settings_differ', q{search_path = '"$user", public, "Shop"' (leader: '"$user", public, shop')},
	'case counts in quotes');
reported($n3, 'other_settings_differ', 'app.key', 'a value that may be a secret is not shown');
reported($n3, 'login_rules_differ', q{pg_hba.conf line 2 differs from the leader's line 3 in its connection type or order},
	'the order of conflicting lines counts');

# ---- the remedies.  Each stored line now stands beside its local original on some nodes.
ok(configure($n1, @$_), "quorumctl config @$_")
  foreach [qw(bytea_output hex)], [qw(enable_seqscan on)], [qw(app.key secret)], [ 'search_path', '"$user", public, shop' ],
  [qw(lock_timeout 5min)];
set_rules($n3, $ldap, @exception, @rules);
$n3->reload;
$n1->sql(qq{SELECT quorum.set_login_rule('$_->[0]', '$_->[1]')}, dbname => $n1->sql('SHOW quorum.database'))
  foreach [ 'staff', $ldap ], [ 'intern', 'host all intern 10.3.0.0/16 scram-sha-256' ];
shows($n1, 'SELECT node_name, problem, detail FROM quorum.node_problems()', '', 'the remedies end all reports');

# ---- a node's own value beside a stored one
$n2->sql($_) foreach q{ALTER SYSTEM SET enable_seqscan = 'true'}, q{ALTER SYSTEM SET bytea_output = escape}, 'SELECT pg_reload_conf()';
reported($n2, 'stored_config_differs', q{bytea_output = 'escape' (stored: 'hex')}, 'another spelling does not hide a stored value');
$n2->sql($_) foreach 'ALTER SYSTEM RESET bytea_output', 'SELECT pg_reload_conf()';
shows($n1, 'SELECT node_name, problem, detail FROM quorum.node_problems()', '', 'removing the value ends the report');

# ---- a rolling restart that has not reached the leader
$_->append_conf('postgresql.conf', "max_locks_per_transaction = 32\ntrack_commit_timestamp = on") foreach $n1, $n2;
$n1->reload;
$n2->append_conf('postgresql.conf', "xmloption = document\ntrack_io_timing = on");    # the restart drops its options
$n2->restart;
shows($n1, 'SELECT node_name, problem FROM quorum.node_problems() ORDER BY 1, 2', "n1|restart_pending\nn2|settings_differ",
	'a follower that has restarted first has no lower limit or other setting');

done_testing();
