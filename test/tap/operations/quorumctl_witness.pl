# Tier: long
# quorumctl join --witness: two data nodes and a witness fail over, in whichever order they have joined.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Machine;
use QuorumCluster;
use Test::More;

foreach my $is_instance (0, 1)
{
	my ($n1, $n2, $w) = my @machines = map { Machine->new($_) } qw(n1 n2 w);
	my @witness = ($w->join_through($n1), '--witness');
	Lifecycle::init($n1, [ $n2, $w ], '--tls', $Machine::tls, $is_instance ? '--all-databases' : ());
	my $writes = Lifecycle::write_to($is_instance ? 'shop' : 'app', $n1, $n2);
	if ($is_instance)
	{
		if (Machine::has_debian_layout())
		{
			$w->create_debian_cluster;
			@witness = ($w->join_through($n1), '--witness', '--replace-data');
		}
		Lifecycle::interrupt($w, \@witness, qr/join the cluster/);
		$w->ctl_is(\@witness, 0, qr/w is a witness and a learner until another node joins/, 'the witness joins first');
		$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/make n2 and w voters/, 'and votes with the second data node');
	}
	else
	{
		$n2->ctl_is([ $n2->join_through($n1) ], 0, qr/n2 is a learner/, 'the second data node joins first');
		$n2->ctl_is([ $n2->join_through($n1), '--witness' ], 3, qr/is a data node/, 'it does not pass for a witness');
		$w->ctl_is([ @witness, '--max-rate', '1M' ], 2, qr/copies no data/, 'an option for copies is refused');
		$w->ctl_is([ @witness, '--dry-run' ], 0, qr/would create an empty server/, 'a dry run');
		ok(!-e $w->{data}, 'creates nothing');
		$w->ctl_is(\@witness, 0, qr/make n2 and w voters.*w is a witness and a voter/s, 'and votes with the witness');
	}
	is_deeply($w->ctl_is([ @witness, '--json' ], 0, qr/"is_voter": true/, 'the join again')->{steps}, [], 'has nothing to do');
	is($w->sql(q{SELECT role, to_regclass('public.ledger') FROM quorum.status}), 'witness|', 'the witness has no tables');

	unless ($is_instance)
	{
		$w->ctl_is([ 'tls', $w->server, '--options', 'channel_binding=require' ], 0, qr/connect to w/, 'its links get another option');
		is(join(' ', map { $_->{exit_code} } Lifecycle::at_once(map { [ $_, 'restart', $_->server ] } @machines)), '0 0 0',
			'all three restart in turn');
		$n1->ctl_is([ 'switchover', $n1->server, 'n1' ], 0, qr/n1 is the leader/, 'and n1 leads again');
	}

	$n1->kill9;
	Lifecycle::assert_nothing_lost($writes, 'after the loss of the first node', $n2);
	$writes->stop;
	$_->kill9 foreach @machines;
}

# ---- The version and the manual page

my $machine = Machine->new('operator');
my ($version) = PostgreSQL::Test::Utils::slurp_file('pg_quorum.control') =~ /^default_version = '(.*)'/m;
$machine->ctl_is(['--version'], 0, qr/\Aquorumctl \(pg_quorum\) \Q$version\E$/, 'the version is that of the extension');
my $page = PostgreSQL::Test::Utils::slurp_file($machine->run_or_die('pg_config', '--mandir') . '/man1/quorumctl.1') =~ s/\\&?//gr;
foreach my $command ($machine->ctl('--help')->{out} =~ /^ {4}([a-z-]+)/mg)
{
	my ($section) = $page =~ /^\.SS $command\n(.*?)^\.S[SH]/ms;
	is(join(' ', grep { $_ ne '--help' && ($section // '') !~ /^\.B .*$_\b/m } $machine->ctl($command, '--help')->{out} =~ /^  (--[a-z-]+)/mg),
		'', "the installed manual page has the options of $command");
}
done_testing();
