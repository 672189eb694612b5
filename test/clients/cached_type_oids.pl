# A node-postgres application that is never restarted still decodes hstore and enum arrays after
# failovers, and its outbox reader misses no event.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use JSON::PP;
use QuorumCluster;
use Test::More;
use TransactionIds;

my $cluster = QuorumCluster->new(nodes => 3, conf => "quorum.election_timeout = '2s'\n");
my $leader = $cluster->wait_for_leader;
$leader->sql(q{SELECT quorum.set_writes('leader')});
switch_to($cluster, $leader);
$leader->sql('CREATE EXTENSION hstore');
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
$leader->sql(<<'SQL');
CREATE TEMP TABLE uses_oids (t text);
CREATE TYPE mood AS ENUM ('glad', 'sad');
CREATE TABLE profile (tags hstore, moods mood[]); INSERT INTO profile VALUES ('size=>large', '{sad,glad}');
CREATE TABLE outbox (id bigserial PRIMARY KEY, tx xid8 NOT NULL DEFAULT pg_current_xact_id());
CREATE ROLE app LOGIN IN ROLE quorum_writer; GRANT SELECT ON profile, outbox TO app;
SQL

my ($hosts, $ports) = $leader->sql('SELECT quorum.connection_string()') =~ /host=(\S+) port=(\S+)/;
my ($input, $output) = ('', '');
my $application = IPC::Run::start([ 'node', "$FindBin::Bin/../../build/clients/remember.js", $hosts, $ports, 'app' ],
	'<', \$input, '>', \$output, IPC::Run::timeout(600));
END { local $?; $application->kill_kill if $application }

sub ask
{
	my ($command) = @_;
	($input, $output) = ("$command\n", '');
	$application->pump until $output =~ /\n/;
	return decode_json($output);
}

my @delivered;
foreach my $failovers (0 .. 2)
{
	if ($failovers > 0)
	{
		my $old = $leader;
		$old->kill9(all => 1);
		$leader = $cluster->wait_for_leader(not => $old);
		$old->start;
		switch_to($cluster, $leader);
	}

	# Replicas apply these in batches, and so use fewer IDs for them.
	$leader->sql('INSERT INTO outbox DEFAULT VALUES;' x (1000 >> 3 * $failovers), timeout => 120);
	my $newest = $leader->sql('SELECT max(tx) FROM outbox');
	QuorumCluster::wait_until('older transactions to end',
		sub { $leader->sql("SELECT pg_snapshot_xmin(pg_current_snapshot()) > '$newest'") eq 't' });
	push @delivered, @{ ask('deliver') };
	is("@delivered", $leader->sql(q{SELECT string_agg(id::text, ' ' ORDER BY id) FROM outbox}),
		"after $failovers failovers each event was delivered once, in order");
	is_deeply(ask('types'), { tags => { size => 'large' }, moods => [ 'sad', 'glad' ] }, 'and the driver decodes the types');
}

done_testing();
