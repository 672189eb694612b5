# Tier: long; also pg18
# The nodes of "quorumctl run" go to a newer major version of PostgreSQL, one empty data directory at a time.
use strict;
use warnings;
use lib 'test/lib';
use File::Path qw(rmtree);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use RollingUpgrade qw(wait_for);
use Service qw(command launch halt output says wait_ready writer cluster_id);
use Test::More;

plan(skip_all => 'OLD_PG_CONFIG names no server of an older major version') unless $ENV{OLD_PG_CONFIG};
chomp(my $old = `$ENV{OLD_PG_CONFIG} --bindir`);
chomp(my $new = `pg_config --bindir`);

my @nodes = my ($n1, $n2, $n3) = Service::machines(qw(n1 n2 n3));
my $RULES = q{SELECT string_agg(concat_ws(' ', type, database, user_name, address, auth_method, options), E'\n'
	ORDER BY line_number) FROM pg_hba_file_rules};
my $SECRET = 'SELECT rolpassword FROM pg_authid WHERE rolname = current_user';
my $SETTINGS = q{SELECT string_agg(current_setting(name), ' ') FROM unnest(
	'{statement_timeout, lock_timeout, work_mem, quorum.resync_by_clone, shared_buffers}'::text[]) AS name};

sub with_programs { my ($node, $bindir) = @_; $node->{options} = [ '--bindir', $bindir ]; return $node; }

sub empty
{
	my ($node) = @_;
	halt('INT', $node);
	rmtree([ $node->{data}, "$node->{home}/.pgpass" ]);
	return $node;
}

# The configuration is in every place that it can be in.
my $initdb = "$n1->{home}/initdb";
append_to_file($initdb, <<"SH");
#!/bin/sh -e
'$old/initdb' --no-sync --encoding=UTF8 --locale=C --auth-local=trust --auth-host=scram-sha-256
cd "\$PGDATA"
echo "work_mem = 7MB" >>postgresql.conf
printf '%s\\n' "lock_timeout = '7min'" "quorum.resync_by_clone = 'on'" >>postgresql.auto.conf
echo 'host all shop 10.1.0.0/16 ident map=staff' >>pg_hba.conf
echo 'staff ann shop' >>pg_ident.conf
SH
chmod(0700, $initdb);
launch(with_programs($_, $old), '--initdb', $initdb) foreach @nodes;
wait_ready(@nodes);
writer()->sql($_)
  foreach q{ALTER ROLE CURRENT_USER PASSWORD 'changed'}, q{CREATE ROLE shop LOGIN PASSWORD 'shop'},
  'CREATE DATABASE shop OWNER shop',
  q{SELECT quorum.set_server_setting('statement_timeout', '1h')},
  q{SELECT quorum.set_login_rule('60 shop', 'host all shop 10.2.0.0/16 reject')};
writer()->sql('SET ROLE shop; CREATE TABLE payment AS SELECT generate_series(1, 1000) AS id', 'shop');
wait_for($_, q{SELECT count(*) FROM pg_hba_file_rules WHERE address = '10.2.0.0'}, 1) foreach @nodes;
my ($id, $rules, $secret) = (cluster_id($n2), $n2->sql($RULES), $n2->sql($SECRET));

sub is_upgraded
{
	my ($node) = @_;
	my $name = $node->name;
	wait_ready($node);
	is(int($node->sql('SHOW server_version_num') / 10000), QuorumCluster::server_version(), "$name has the new version");
	is(cluster_id($node) . ' ' . $node->voters, "$id n1 n2 n3", "$name is a voter of the same cluster");
	is($node->run_or_die(qw(psql -XAt -d), "host=127.0.0.1 port=$node->{port} dbname=shop user=shop password=shop",
		'-c', 'SELECT count(*) FROM payment'), 1000, "$name has the role with its password, and its database");
	is($node->sql($SECRET), $secret, "$name has the superuser's password");
	is($node->sql($SETTINGS), '1h 7min 7MB on 32MB', "$name has the settings");
	is($node->sql($RULES), $rules, "$name has the login rules, in their order");
	is($node->sql('SELECT sys_name FROM pg_ident_file_mappings'), 'ann', "$name has the user name map");
	return;
}

halt('INT', $n1);
my $files = $n1->run_or_die(qw(ls -lR --full-time), $n1->{data});
$n1->ctl_is([ command(with_programs($n1, $new)) ], 3, qr/has data of PostgreSQL \d+.*empty data directory/s, 'the old data is refused');
is($n1->run_or_die(qw(ls -lR --full-time), $n1->{data}), $files, 'and unchanged');

empty($n1);
foreach my $step ('create an empty server', 'create database app', 'join the cluster as n1')
{
	launch($n1);
	says($n1, qr/^$step/m, "the first peer is killed at \"$step\"");
	halt('KILL', $n1);
}
launch($n1);
is_upgraded($n1);
unlike(output($n1), qr/lock out/, 'without a warning about the rule that it writes after the join');

launch(with_programs(empty($n2), $new));
is_upgraded($n2);
like(output($n2), qr/^clone n1/m, 'the second node has cloned the first');

$n3->ctl_is([ command(empty($n3)) ], 3, qr/has the older version/, 'an older version than all others is refused');
is($n1->voters, 'n1 n2 n3', 'before its member is removed');
launch(with_programs($n3, $new));
is_upgraded($n3);
writer()->sql('INSERT INTO payment VALUES (0)', 'shop');
is($n3->sql('SELECT count(*) FROM payment', 'shop'), 1001, 'the cluster takes writes');

halt('INT', @nodes);
done_testing();
