
=head1 NAME

ChangeConsumers - PostgreSQL's own consumers follow a cluster through the faults of ChangeLoad

=head1 SYNOPSIS

  ChangeConsumers::follow([ 'failover', 'replacement' ], writes => 'leader');

=head1 DESCRIPTION

A subscriber without pg_quorum takes its initial copy under load, and must end equal to the cluster,
without a duplicate or half a transaction.  pg_recvlogical with wal2json must miss nothing; that part
is skipped if the server lacks the plugin.  pg_recvlogical waits five seconds before it reconnects, so
with C<< restarts => 1 >> the test restarts it instead.

=cut

package ChangeConsumers;

use strict;
use warnings;

use ChangeLoad;
use ClusterSlots;
use IPC::Run;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub conninfo
{
	my @nodes = @_;
	return sprintf('host=%s port=%s dbname=postgres connect_timeout=10',
		join(',', map { $_->host } @nodes), join(',', map { $_->port } @nodes));
}

# ---- the subscriber

# A transfer begins and ends with an update of an account.  This runs at each of the subscriber's commits.
my $CHECK_COMMITS = q{
	CREATE TABLE checked (is_whole bool);
	CREATE FUNCTION check_commit() RETURNS trigger LANGUAGE plpgsql AS $$
	BEGIN
		INSERT INTO public.checked SELECT sum(balance) = 0 FROM public.account;
		RETURN NULL;
	END $$;
	CREATE CONSTRAINT TRIGGER check_commit AFTER UPDATE ON account DEFERRABLE INITIALLY DEFERRED
		FOR EACH ROW WHEN (NEW.balance <> OLD.balance) EXECUTE FUNCTION check_commit();
	ALTER TABLE account ENABLE REPLICA TRIGGER check_commit};

sub start_subscriber
{
	my ($cluster, $name) = @_;
	my $subscriber = QuorumNode->new($name);
	$subscriber->init(template => 'plain');
	$subscriber->append_conf('postgresql.conf',
		"wal_retrieve_retry_interval = 200ms\nwal_receiver_status_interval = 1s\nmax_replication_slots = 10\nfsync = off");
	$subscriber->start;
	$subscriber->sql(ChangeLoad::tables_sql());
	$subscriber->sql("CREATE SUBSCRIPTION warehouse CONNECTION '" . conninfo($cluster->nodes) . "' PUBLICATION everything",
		timeout => 120);
	wait_for_result($subscriber, q{SELECT bool_and(srsubstate = 'r') FROM pg_subscription_rel}, 't');
	$subscriber->sql($CHECK_COMMITS);
	return $subscriber;
}

sub check_subscriber
{
	my ($subscriber, $leader) = @_;
	is($subscriber->digest($_), $leader->digest($_), "the subscriber's table $_ equals the cluster's")
	  foreach @ChangeLoad::TABLES;
	is($subscriber->sql('SELECT bool_and(is_whole) FROM checked'), 't', 'it has never committed half a transaction');
	unlike(slurp_file($subscriber->logfile), qr/duplicate key/, 'and has met no duplicate');
	return;
}

# ---- pg_recvlogical

sub start_receiver
{
	my ($cluster, $restarts) = @_;
	return unless ClusterSlots::allow_wal2json($cluster);
	my @command = ('pg_recvlogical', '-d', conninfo(reverse $cluster->nodes), '-S', 'search');
	system_or_bail(@command, '-P', 'wal2json', '--create-slot');
	my $path = PostgreSQL::Test::Utils::tempdir() . '/changes';
	append_to_file($path, '');
	my $receiver = { path => $path, offset => 0, rows => {}, repeated => 0,
		command => [ @command, qw(--start -o format-version=2 -F 1 -s 1 -f), $path, $restarts ? '--no-loop' : () ] };
	read_changes($receiver);
	return $receiver;
}

# Notes how many rows each transfer has written.  A transaction that was cut off comes again.
sub read_changes
{
	my ($receiver) = @_;
	if (!$receiver->{run} || !$receiver->{run}->pumpable)
	{
		$receiver->{run}->finish if $receiver->{run};
		$receiver->{run} = IPC::Run::start($receiver->{command}, '<', '/dev/null', '2>', \$receiver->{errors});
	}
	$receiver->{run}->pump_nb;
	my ($lines) = slurp_file($receiver->{path}, $receiver->{offset}) =~ /\A(.*\n)/s or return;
	$receiver->{offset} += length $lines;
	foreach (split(/\n/, $lines))
	{
		my $open = $receiver->{open} = /^\{"action":"B"/ ? { rows => 0 } : $receiver->{open};
		$open->{rows}++ if /^\{"action":"[IU]"/;
		$open->{id} = $1 if /^\{"action":"I".*"table":"transfer".*?"value":(-?\d+)/;
		next unless /^\{"action":"C"/ && defined $open->{id};
		$receiver->{repeated}++ if $receiver->{rows}{ $open->{id} };
		$receiver->{rows}{ $open->{id} } = $open->{rows};
	}
	return;
}

sub check_receiver
{
	my ($receiver, $leader) = @_;
	my %rows = %{ $receiver->{rows} };
	my @ids = split(/\n/, $leader->sql('SELECT id FROM transfer'));
	is(join(' ', grep { !$rows{$_} } @ids), '', 'pg_recvlogical has all ' . @ids . ' transfers');
	is(scalar(keys %rows), scalar(@ids), 'and no others');
	is(join(' ', grep { $_ > 0 && $rows{$_} != ChangeLoad::rows_written_by($_) } keys %rows), '', 'each in one whole transaction');
	note("$receiver->{repeated} of them came again");
	return;
}

# ---- both

my $receiver;

END { local $?; $receiver->{run}->kill_kill if $receiver; }

sub follow
{
	my ($faults, %options) = @_;
	my $writes = $options{writes};
	my $cluster = QuorumCluster->new(nodes => [ map { "$writes$_" } 1 .. 3 ],
		conf => $ClusterSlots::conf . "max_replication_slots = 20\nquorum.election_timeout = '2s'\n");
	wait_for_anchors($cluster);
	my $load = ChangeLoad->new($cluster, writes => $writes);
	$load->write('CREATE PUBLICATION everything FOR ALL TABLES');
	$cluster->wait_applied;
	$receiver = start_receiver($cluster, $options{restarts});
	$load->start;
	my $subscriber = start_subscriber($cluster, "subscriber_$writes");

	# The slots exist, so a short grace period is safe.  The anchors now advance during the test.
	change_setting('quorum.slot_sync_interval', '500ms', $cluster->nodes);
	my $progress = sub {
		my ($id) = @_;
		QuorumCluster::wait_until("the consumers to have transfer $id", sub {
			read_changes($receiver) if $receiver;
			return (!$receiver || $receiver->{rows}{$id}) && $subscriber->sql("SELECT count(*) FROM transfer WHERE id = $id");
		}, 180, sub { ($receiver && $receiver->{errors} || "") . $cluster->wait_for_leader->sql('TABLE quorum.slots') });
	};
	$load->run($faults, before_migration => sub { $subscriber->sql(@_) }, progress => $progress);
	$progress->($load->stop);

	my $leader = $cluster->wait_for_leader;
	$load->assert_no_write_lost;
	check_subscriber($subscriber, $leader);
  SKIP:
	{
		skip('the server lacks wal2json', 3) unless $receiver;
		check_receiver($receiver, $leader);
	}
	ok(QuorumCluster::wait_until('all nodes to serve the slots', sub {
			read_changes($receiver) if $receiver;
			return $leader->sql('SELECT bool_and(can_serve) FROM quorum.slots') eq 't';
		}, 120, sub { $leader->sql('TABLE quorum.slots') }), 'in the end, every node can serve every slot');
	$subscriber->sql('DROP SUBSCRIPTION warehouse', timeout => 120);
	ok(wait_for_result($_, q{SELECT count(*) FROM pg_replication_slots WHERE slot_name NOT IN ('search', 'pg_quorum_anchor')}, 0),
		'the subscriber leaves no slot on ' . $_->name) foreach $cluster->nodes;

	$receiver->{run}->kill_kill if $receiver;
	undef $receiver;
	$subscriber->stop('immediate');
	$cluster->cleanup;
	return;
}

1;
