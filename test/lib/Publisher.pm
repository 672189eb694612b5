
=head1 NAME

Publisher - a plain server whose tables a QuorumCluster subscribes to

=head1 SYNOPSIS

  my $publisher = Publisher->new;               # role "feeder" needs the password $Publisher::PASSWORD
  $publisher->sql('CREATE TABLE t (n int); CREATE PUBLICATION p FOR TABLE t');
  $leader->sql("CREATE SUBSCRIPTION s CONNECTION '" . $publisher->conninfo . "' PUBLICATION p");
  $publisher->assert_received($leader, 't', 'the rows arrive');    # waits, then compares column n

  $publisher->start_load('t', 'u');             # numbered rows in transactions of all sizes
  $publisher->stop_load;

=cut

package Publisher;

use strict;
use warnings;

use IPC::Run;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils ();
use QuorumCluster;
use Test::More;

our $PASSWORD = 'Secret_of_the_feed';

# For the subscribers: workers have room, and restart at once.
our $SUBSCRIBER_CONF = "max_worker_processes = 16\nwal_retrieve_retry_interval = 100ms\n";

sub new
{
	my ($class) = @_;
	my $node = PostgreSQL::Test::Cluster->new('publisher');
	$node->init(allows_streaming => 'logical');
	$node->append_conf('postgresql.conf', q{
		log_statement = none
		logical_decoding_work_mem = 64kB
		max_replication_slots = 20
		max_wal_senders = 20
		max_connections = 30});
	unlink($node->data_dir . '/pg_hba.conf');
	$node->append_conf('pg_hba.conf', "local all feeder scram-sha-256\nlocal all all trust");
	$node->start;
	my $self = bless { node => $node }, $class;
	$self->sql(qq{
		CREATE ROLE feeder SUPERUSER LOGIN PASSWORD '$PASSWORD';
		CREATE SEQUENCE numbers;
		CREATE TABLE load_runs ()});
	return $self;
}

sub sql { my ($self, $sql) = @_; return $self->{node}->safe_psql('postgres', $sql); }

sub conninfo
{
	my ($self) = @_;
	return sprintf('host=%s port=%d dbname=postgres user=feeder password=%s',
		$self->{node}->host, $self->{node}->port, $PASSWORD);
}

sub connstr { my ($self, $dbname) = @_; return $self->{node}->connstr($dbname); }
sub name { return 'publisher'; }

sub slots
{
	my ($self) = @_;
	return $self->sql(q{SELECT string_agg(slot_name, ',' ORDER BY slot_name) FROM pg_replication_slots});
}

sub insert
{
	my ($self, $table, $count) = @_;
	return $self->sql("INSERT INTO $table SELECT nextval('numbers') FROM generate_series(1, $count)");
}

# Adds a last row, so that nothing can still be on its way when the tables are compared.
sub assert_received
{
	my ($self, $node, $table, $what) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $last = $self->sql("INSERT INTO $table VALUES (nextval('numbers')) RETURNING n");
	QuorumCluster::wait_until("row $last of $table on " . $node->name,
		sub { $node->query("SELECT 1 FROM $table WHERE n = $last LIMIT 1")->{rows} eq '1' },
		$PostgreSQL::Test::Utils::timeout_default);
	my $summary = "SELECT count(*), count(DISTINCT n), sum(n) FROM $table";
	return is($node->sql($summary), $self->sql($summary), $what);
}

# Transactions come five at a time, so that they form groups.  Every 50th is large enough to be streamed.
sub start_load
{
	my ($self, @tables) = @_;
	my $inserts = join(' ',
		map { "INSERT INTO $_ SELECT nextval('numbers') FROM generate_series(1, size);" } @tables);
	$self->sql('INSERT INTO load_runs DEFAULT VALUES');
	$self->{load} = IPC::Run::start([ 'psql', '-Xq', '-d', $self->connstr('postgres'), '-c', qq{
		DO \$\$ DECLARE turn int := 0; size int; BEGIN
			WHILE EXISTS (SELECT FROM load_runs) LOOP
				turn := turn + 1;
				size := CASE WHEN turn % 50 = 0 THEN 1000 ELSE 1 + turn % 3 END;
				$inserts
				COMMIT;
				PERFORM pg_sleep(0.05) WHERE turn % 5 = 0;
			END LOOP;
		END \$\$} ], '<', '/dev/null');
	return;
}

sub stop_load
{
	my ($self) = @_;
	$self->sql('DELETE FROM load_runs');
	delete($self->{load})->finish or die 'the load on the publisher failed';
	return;
}

# ---- the subscribing cluster

sub wait_for
{
	my ($node, $query, $wanted) = @_;
	my $result;
	QuorumCluster::wait_until($node->name . " to answer \"$wanted\" to: $query",
		sub { $result = $node->query($query); $result->{ok} && $result->{rows} eq $wanted },
		$PostgreSQL::Test::Utils::timeout_default, sub { $result->{rows} . $result->{stderr} });
	return;
}

1;
