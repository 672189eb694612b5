# Tier: long
# quorumctl rotate-password, with a witness and with a node that is down.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $witness) = map { Machine->new($_) } qw(n1 n2 w);
my @all = ($n1, $n2, $witness);
my %password = (first => 'first-secret', second => q{second:se\cr'et %s}, third => 'third-secret', wrong => 'wrong-secret');
append_to_file($Machine::password_file, "$password{first}\n");
append_to_file("$Machine::password_file.$_", "$password{$_}\n") foreach keys %password;

sub rotate { my ($node, $name, @more) = @_; return [ 'rotate-password', $node->server, '--password-file', "$Machine::password_file.$name", @more ]; }
sub conninfo { my ($node, $role) = @_; return "host=127.0.0.1 port=$node->{port} dbname=app user=$role $Machine::tls"; }
sub stop { my ($node) = @_; return $node->run_or_die(qw(pg_ctl -s -w -m fast stop -D), $node->{data}); }
sub roles_in_use { return $n1->sql(q{SELECT DISTINCT substring(conninfo, 'user=(\w+)') FROM quorum.nodes}); }
sub files_of { my ($node) = @_; return slurp_file("$node->{data}/pg_hba.conf") . slurp_file("$node->{home}/.pgpass"); }

sub accepting
{
	my ($role, $name) = @_;
	append_to_file(my $file = "$Machine::password_file.try", '*:*:*:*:' . ($password{$name} =~ s/([:\\])/\\$1/gr) . "\n");
	chmod(0600, $file);
	my @nodes = grep { $_->run('psql', '-Xw', '-d', conninfo($_, $role) . " passfile=$file", '-c', 'SELECT')->{status} == 0 } @all;
	unlink($file);
	return join(' ', map { $_->name } @nodes);
}

sub await_links
{
	foreach my $node (@all)
	{
		QuorumCluster::wait_until('the links of ' . $node->name,
			sub { $node->sql(q{SELECT count(*), bool_or(is_leader) FROM quorum.nodes WHERE link_state = 'up' OR link_state IS NULL}) eq '3|t' });
	}
	return;
}

$n1->create_server;
$n1->sql($_) foreach q{ALTER SYSTEM SET log_statement = 'all'}, 'ALTER SYSTEM SET quorum.election_timeout = 5000';
$n1->ctl_is([ 'init', $n1->as_node, '-d', 'app', '--peers', $n2->address . ',' . $witness->address, '--tls', $Machine::tls, '--restart' ],
	0, qr/is ready/, 'init');
$n2->ctl_is([ $n2->join_through($n1), '--voter' ], 0, qr/is a voter/, 'join');

$witness->create_server;
append_to_file("$witness->{data}/postgresql.conf", "shared_preload_libraries = 'pg_quorum'\nquorum.database = 'app'\n");
append_to_file("$witness->{data}/pg_hba.conf", "hostssl app nobody,quorum_link 127.0.0.0/8 scram-sha-256 # by hand\n");
append_to_file("$witness->{home}/.pgpass", "127.0.0.1:$_->{port}:*:quorum_link:$password{first}\n") foreach @all;
chmod(0600, "$witness->{home}/.pgpass");
stop($witness);
$witness->start;
$witness->sql("CREATE EXTENSION pg_quorum; CREATE ROLE quorum_link LOGIN REPLICATION PASSWORD '$password{first}' IN ROLE quorum_peer");
$witness->sql(sprintf(q{SELECT quorum.join_as_witness('w', '%s', via => '%s')}, conninfo($witness, 'quorum_link'), conninfo($n1, 'quorum_link')));
await_links();

# ---- alter_node() asks the other members, which have their own password files
my $passwords = slurp_file("$n1->{home}/.pgpass");
append_to_file("$n1->{home}/.pgpass", "localhost:*:*:quorum_link:$password{first}\n");
like($n1->run($n1->psql("SELECT quorum.alter_node('n2', 'host=localhost hostaddr=127.0.0.1 port=$n2->{port} dbname=app user=quorum_link')"))->{err},
	qr/ERROR: +node "w" cannot connect to node "n2".*no password/s, 'a connection string that works only from the leader is refused');

# The lines of another cluster on this machine take the place of that one.
my $foreign = "127.0.0.1:1:*:quorum_link:foreign\n127.0.0.1:*:*:quorum_link:foreign\n";
truncate("$n1->{home}/.pgpass", 0) or die "truncate: $!";
append_to_file("$n1->{home}/.pgpass", $passwords . $foreign);

# ---- a node is down
my $files = files_of($n1);
$n1->ctl_is(rotate($n1, 'second', '--dry-run'), 0, qr/would give role quorum_link_alt.*would connect to w.*would retire/s, 'a dry run');
is(files_of($n1) . $n1->sql(q{SELECT to_regrole('quorum_link_alt')}), $files, 'changes nothing');
stop($n2);
$witness->ctl_is(rotate($witness, 'second'), 6, qr/give role.*not finished/s, 'the witness has its own roles');
$n1->ctl_is(rotate($n1, 'second'), 6, qr/give role.*not finished.*"n2"/s, 'the leader waits for the node that is down');
is_deeply($n1->ctl_is(rotate($n1, 'second', '--json'), 6, qr/not finished/, 'again')->{steps}, [], 'has nothing to do');
$n1->sql('CREATE TABLE later (id int PRIMARY KEY)');
$n2->start;
QuorumCluster::wait_until('n2 to catch up', sub { $n2->run($n2->psql('TABLE later'))->{status} == 0 });
await_links();
$n1->ctl_is(rotate($n1, 'second'), 6, qr/cannot log in to node "n2"/, 'the node is back, but lacks the password');
$n2->ctl_is(rotate($n2, 'wrong'), 6, qr/authentication failed/, 'a wrong password file');
is(roles_in_use() . ': ' . accepting('quorum_link', 'first'), 'quorum_link: n1 n2 w', 'so far the old password is in use');

$n2->ctl_is(rotate($n2, 'second'), 6, qr/connect to w as quorum_link_alt.*still accepts/s, 'the last machine changes the links');
stop($witness);
$n1->ctl_is(rotate($n1, 'second'), 6, qr/\A(?!.*retire).*not finished/s, 'nothing is retired while a member is down');
$n1->ctl_is(rotate($n1, 'third'), 6, qr/\A(?!.*give role).*not finished/s, 'nor overwritten by another rotation');
$witness->start;
await_links();
$n1->ctl_is(rotate($n1, 'second'), 6, qr/retire the password.*"w" still accepts/s, 'the leader retires the old password');
$witness->ctl_is(rotate($witness, 'second'), 0, qr/retire the password.*no node accepts/s, 'and so does the witness');
is_deeply($n2->ctl_is(rotate($n2, 'second', '--json'), 0, qr/"role": "quorum_link_alt"/, 'again')->{steps}, [], 'has nothing to do');
is(accepting('quorum_link', 'first') . '/' . accepting('quorum_link_alt', 'second'), '/n1 n2 w', 'only the new password works');
unlike(files_of($_), qr/first-secret/, $_->name . ' has forgotten the old one') foreach @all;
is(join('', grep { /^127\.0\.0\.1:[1*]:/ } split(/^/, files_of($n1))), $foreign, 'the lines of another cluster are as they were');

$n2->ctl_is([ 'join', $n2->server, '--name', 'n2', '--host', $n2->address, '--via', "host=127.0.0.1 port=$n1->{port} dbname=app $Machine::tls" ],
	0, qr/is a voter/, 'join finds the stored password of the second role');
$n2->ctl_is([ $n2->join_through($n1), '--password-file', "$Machine::password_file.second" ], 0, qr/is a voter/, 'join finds the second role');
$n2->ctl_is([ 'resync', $n2->server, 'n2' ], 0, qr/is resynchronized/, 'a resync');
is(accepting('quorum_link', 'first') . '/' . accepting('quorum_link_alt', 'second'), '/n1 n2 w', 'keeps the roles as they are');

# ---- the next rotation returns to the first role, in two rounds
$_->ctl_is(rotate($_, 'third'), 6, qr/not finished/, 'first round on ' . $_->name) foreach $n2, $n1, $witness;
$_->ctl_is(rotate($_, 'third'), 0, qr/connect as quorum_link,/, 'second round on ' . $_->name) foreach $n1, $n2, $witness;
is(accepting('quorum_link_alt', 'second') . '/' . accepting('quorum_link', 'third'), '/n1 n2 w', 'only the third password works');
stop($_) foreach @all;
$_->start foreach @all;
await_links();
is(roles_in_use(), 'quorum_link', 'all links come back after a restart');
unlike(join('', $Machine::all_output, map { slurp_file($_->{log}) } @all), qr/second:se|third-secret|quorum_link_alt[^\n]*SCRAM-SHA-256\$/,
	'no password is in the output or in a log');

done_testing();
