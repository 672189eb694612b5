# Tier: extra
# The peers' password lies in the data directory: the upgrade from 1.5 puts it there, it goes only to members, and SQL
# changes it.  A password file keeps working beside it.
use strict;
use warnings;
use lib 'test/lib';
use IO::Select;
use IO::Socket::INET;
use Lifecycle;
use Manual;
use OlderBuild;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Region;
use Test::More;

my $page = Manual->new('docs/MARKED-TABLES.md', 'stored_password');
my $released = OlderBuild->released('1.5');
my @all = my ($n1, $n2, $n3) = Region::form(map { Region::server($_, $released->installation) } qw(n1 n2 n3));
$n1->sql(q{CREATE TABLE flag (id serial PRIMARY KEY); SELECT quorum.replicate('flag'); CREATE ROLE admin IN ROLE quorum_admin});

sub stored { my ($machine) = @_; return "$machine->{data}/pg_quorum/pgsql_tmp_passwords"; }
sub passfile { my ($machine) = @_; return "$machine->{home}/.pgpass"; }

# Every server logs in to every server, with new connections.
sub logins_work
{
	my ($what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	Region::await_links(@all);
	return is(join('', map { $_->sql(q{SELECT string_agg(quorum.try_link(node_name, conninfo), ' ') FROM quorum.nodes}) } @all), '', $what);
}

# ---- the upgrade
my $lines = slurp_file(passfile($n1));
foreach my $machine (@all)
{
	Region::restart($machine);
	Region::await_links($machine);
	$machine->sql('ALTER EXTENSION pg_quorum UPDATE');
	QuorumCluster::wait_until('the password to be stored', sub { -e stored($machine) });
}
is((stat stored($n1))[2] & oct(777), oct(600), 'the upgrade stores the password, for the owner alone');
is(slurp_file(passfile($n1)), $lines, 'the lines of 1.5 stay, for other programs');
unlink(passfile($_)) foreach $n2, $n3;
Region::restart($n3);
logins_work('a new home directory does no harm');
$n3->ctl_is([ 'config', $n3->server, 'quorum.lock_grace_period', '2s' ], 0, qr/n2/, 'quorumctl finds the password too');

# ---- a damaged file
Lifecycle::stop($n3);
truncate(stored($n3), 20) or die "truncate: $!";
$n3->start;
Region::await($n3, q{SELECT link_error ~ 'no password' FROM quorum.nodes WHERE node_name = 'n1'}, 't');
Region::refuses($n3, 'a wrong password is not stored', q{SELECT quorum.set_peer_password('hush')}, '28P01', qr/another password/);
$n3->sql('SELECT quorum.set_peer_password(' . Region::literal($Region::password) . ')');
logins_work('a node without a quorum takes its password back');

# ---- an address that is no member's
my $stranger = IO::Socket::INET->new(LocalAddr => '127.0.0.1', Listen => 5) or die "listen: $!";
my $address = 'host=127.0.0.1 port=' . $stranger->sockport;
Region::refuses($n1, 'quorum_admin cannot send the password elsewhere', "SET ROLE admin; SELECT quorum.$_", '42501', qr/send their password/)
  foreach "alter_node('n3', '$address')", "alter_node('n3', '$address user=other dbname=app')", "request_address(3, '$address')",
  "alter_node('n3', 'host=127.0.0.1,127.0.0.1 port=$n3->{port}," . $stranger->sockport . "')";
ok(!IO::Select->new($stranger)->can_read(0), 'nobody has connected there');

my $own = "host=127.0.0.1 port=$n3->{port} dbname=app user=quorum_link";
my $rejoin = "CALL quorum.rejoin_cluster('n3', '$own', 'host=%s port=$n1->{port} dbname=app user=quorum_link')";
$n1->sql(q{SELECT quorum.transfer_leadership('n1')});
$n3->sql('CREATE ROLE admin IN ROLE quorum_admin');
Region::refuses($n3, 'nor through "via"', [ 'SET ROLE admin', sprintf($rejoin, 'localhost') ], '08001', qr/no password/);
is(Region::answer($n3, [ 'SET ROLE admin', sprintf($rejoin, '127.0.0.1') ]), '', "but can rejoin through a member's address");
Region::await_links(@all);

# ---- a move, with a short connection string
my $before = $n1->sql(q{SELECT conninfo FROM quorum.nodes WHERE node_name = 'n3'});
my $move = $page->block(qr/host=10\.0\.0\.13/);
$n1->sql($move =~ s/10\.0\.0\.13/localhost/r);
is($n1->sql(q{SELECT conninfo FROM quorum.nodes WHERE node_name = 'n3'}), $before =~ s/127\.0\.0\.1/localhost/r, 'it keeps its other options');
logins_work('and the password follows it');
$n1->sql($move =~ s/10\.0\.0\.13/127.0.0.1/r);
Region::await($_, q{SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'localhost'}, 0) foreach @all;

# ---- TLS
my ($on_each, $on_one) = split(/\n\n/, $page->block(qr/sslrootcert/));
my ($certificates) = $Machine::tls =~ m{sslrootcert=(.*)/};
is(Region::answer($_, [ split(/;\n/, $on_each =~ s{/etc/pg_tls}{$certificates}gr) ]), 't', 'TLS is on') foreach @all;
$n2->sql($on_one =~ s{/etc/pg_tls/ca}{$certificates/server}r);
Region::await($_, q{SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'verify-full'}, 3) foreach @all;
logins_work('the nodes verify each other');

# ---- two changes of the password, as in the manual.  The second returns to the role of the old lines on n1.
foreach my $change ([qw(quorum_link quorum_link_alt hush2)], [qw(quorum_link_alt quorum_link hush3)])
{
	my %words = (quorum_link => $change->[0], quorum_link_alt => $change->[1], 'new-password' => $change->[2]);
	my ($prepare, $switch, $retire) = split(/\n\n/, $page->block(qr/set_peer_password/) =~ s/(quorum_link\w*|new-password)/$words{$1}/gr);
	$_->sql($prepare) foreach @all;
	$n2->sql($switch);
	Region::await($_, "SELECT count(*) FROM quorum.nodes WHERE conninfo ~ 'user=$change->[1] '", 3) foreach @all;
	$_->sql($retire) foreach @all;
	logins_work("the nodes use $change->[1]");
}

# ---- a change by hand, in the password file
foreach my $machine (@all)
{
	$machine->sql(q{ALTER ROLE quorum_link PASSWORD 'by hand'});
	unlink(passfile($machine));
	append_to_file(passfile($machine), "*:*:*:quorum_link:by hand\n");
	chmod(0600, passfile($machine));
}
logins_work('a newer password in the password file comes first');
QuorumCluster::wait_until('it to be stored too', sub { slurp_file(stored($n3)) =~ /by hand/ });

like(Region::answer($n1, q{SELECT quorum.set_peer_password('hush4' 'quorum_link')}), qr/42601/, 'a mistyped call');
unlike(slurp_file($_->{log}), qr/hush/, $_->name . ' has logged no password') foreach @all;

$page->assert_all_used;
done_testing();
