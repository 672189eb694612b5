
=head1 NAME

ChangeLoad - writes, migrations and faults for the tests of change data capture

=head1 SYNOPSIS

  my $cluster = QuorumCluster->new(nodes => 3, conf => "wal_level = logical\nquorum.cluster_slots = on");
  my $load = ChangeLoad->new($cluster, writes => 'leader');    # replicates the database, creates the tables
  $subscriber->sql(ChangeLoad::tables_sql());
  $load->start;
  ...                                                          # start the consumers
  $load->run(
      [ 'failover', 'switchover', 'rolling restart', 'replacement' ],    # or [ ChangeLoad::all_faults(20) ]
      before_migration => sub { my ($ddl) = @_; $subscriber->sql($ddl) },
      progress => sub { my ($id) = @_; ... });                 # waits until the consumers have that transfer
  my $last_id = $load->stop;                                   # the id of the last transfer
  $load->assert_no_write_lost;

=head1 DESCRIPTION

Each transaction moves an amount between two rows of C<account>, so the balances always add up to
zero.  It adds one row to C<transfer> and one to C<journal>, which has no key, and inserts and
deletes rows of C<item>, now and then hundreds.

C<run> does one migration before each fault.  Each fault ends with all nodes up.  C<progress> is
called after each, and also while a node is down.

  failover          kill -9 of the leader; leadership first moves to a node that serves a consumer
  switchover        leadership moves to the next node
  rolling restart   a fast shutdown and a start of each node
  replacement       a node that serves a consumer loses its disk; an empty server joins at its address

=cut

package ChangeLoad;

use strict;
use warnings;

use File::Path qw(rmtree);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SteadyWrites;
use Test::More;

our @TABLES = qw(account transfer journal item);

sub tables_sql
{
	return q{
		CREATE TABLE account (id int PRIMARY KEY, balance bigint NOT NULL, last_transfer bigint);
		CREATE TABLE transfer (id bigint PRIMARY KEY, amount int NOT NULL);
		CREATE TABLE journal (transfer_id bigint NOT NULL);
		CREATE TABLE item (transfer_id bigint, line int, quantity int, PRIMARY KEY (transfer_id, line))};
}

my $APPLICATION = q{
	INSERT INTO account SELECT n, 0 FROM generate_series(0, 99) AS n;
	CREATE ROLE shop LOGIN;
	CREATE FUNCTION transfer(new_id bigint) RETURNS void LANGUAGE sql SECURITY DEFINER AS $$
		UPDATE account SET balance = balance - new_id % 97, last_transfer = new_id WHERE id = new_id % 50;
		INSERT INTO item (transfer_id, line, quantity)
			SELECT new_id, n, n FROM generate_series(1, CASE WHEN new_id % 100 = 1 THEN 300 ELSE 3 END) AS n;
		DELETE FROM item WHERE transfer_id = new_id - 20 AND line > 1;
		INSERT INTO transfer (id, amount) VALUES (new_id, new_id % 97);
		INSERT INTO journal VALUES (new_id);
		UPDATE account SET balance = balance + new_id % 97, last_transfer = new_id WHERE id = 50 + new_id % 47;
	$$};

# How many rows a transfer inserts and updates.
sub rows_written_by { my ($id) = @_; return 4 + ($id % 100 == 1 ? 300 : 3); }

sub new
{
	my ($class, $cluster, %options) = @_;
	my $self = bless { cluster => $cluster, writers => [], migrations => 0, own_transfers => 0 }, $class;
	$self->write("SELECT quorum.set_writes('" . ($options{writes} // 'leader') . "')");
	$self->write('SELECT quorum.replicate_database()');
	$self->write('BEGIN;' . tables_sql() . ";$APPLICATION; COMMIT");
	$cluster->wait_applied;
	return $self;
}

# On whichever node leads.  A statement with an unknown outcome is retried only if it is idempotent.
sub write
{
	my ($self, $sql, %options) = @_;
	my $result;
	QuorumCluster::wait_until(
		$sql,
		sub {
			$result = $self->{cluster}->wait_for_leader->query($sql, timeout => 120);
			return 0 if $options{idempotent} && $result->{sqlstate} eq '08007';
			return $result->{sqlstate} !~ /^(?:25006|40001|40P01)$/;
		},
		120,
		sub { $result->{stderr} });
	$result->{ok} or die "$sql: $result->{stderr}";
	return;
}

sub start
{
	my ($self, %options) = @_;
	my @nodes = $self->{cluster}->nodes;
	for (1 .. $options{writers} // 3)
	{
		push @{ $self->{writers} },
		  SteadyWrites->start(nodes => [@nodes], database => 'postgres', statement => 'SELECT transfer({id})',
			pause => $options{pause} // 0.02);
		push @nodes, shift @nodes;    # in multi-primary mode each writer has its own node
	}
	$_->wait_for_more foreach @{ $self->{writers} };
	return;
}

sub stop
{
	my ($self) = @_;
	$_->stop foreach @{ $self->{writers} };

	# A writer's last transaction may have an unknown outcome, and commit after the writer has gone.
	QuorumCluster::wait_until('the sessions of the writers to end', sub {
		!grep { $_->sql(q{SELECT count(*) FROM pg_stat_activity WHERE usename = 'shop'}) } $self->{cluster}->awake_nodes;
	});
	my $id = -(++$self->{own_transfers});
	$self->write("INSERT INTO transfer (id, amount) VALUES ($id, 0) ON CONFLICT DO NOTHING", idempotent => 1);
	return $id;
}

sub acknowledged { my ($self) = @_; return map { $_->acknowledged } @{ $self->{writers} }; }

sub assert_no_write_lost
{
	my ($self) = @_;
	local $Test::Builder::Level = $Test::Builder::Level + 1;
	my $leader = $self->{cluster}->wait_for_leader;
	is(join(' ', map { $_->missing_on($leader, 'SELECT id FROM transfer') } @{ $self->{writers} }),
		'', 'the cluster has all ' . $self->acknowledged . ' acknowledged transfers');
	return;
}

# ---- migrations

# DDL that a subscriber must run first, then statements for the cluster alone.  N is a new number.
my @MIGRATIONS = (
	[ 'ALTER TABLE account ADD COLUMN IF NOT EXISTS score_N int', 'UPDATE account SET score_N = id + N' ],
	[ 'ALTER TABLE item ALTER quantity TYPE bigint' ],
	[ undef, 'CREATE INDEX CONCURRENTLY IF NOT EXISTS transfer_N ON transfer (amount)', 'DROP INDEX IF EXISTS transfer_N' ],
	[ undef, 'TRUNCATE item' ],
	[ 'ALTER TABLE item ALTER quantity TYPE int' ],
	[ undef, 'VACUUM FULL account' ]);

sub migrate
{
	my ($self, $before) = @_;
	my $number = $self->{migrations}++;
	my ($ddl, @others) = map { defined $_ ? s/(?<![A-Z])N\b/$number/gr : undef } @{ $MIGRATIONS[ $number % @MIGRATIONS ] };
	$before->($ddl) if $before && $ddl;
	$self->write($_, idempotent => 1) foreach $ddl // (), @others;
	return;
}

# ---- faults

# So many failovers and switchovers, with a rolling restart and a replacement among them.
sub all_faults
{
	my ($count) = @_;
	my @faults = map { $_ % 3 == 0 ? 'switchover' : 'failover' } 1 .. $count;
	splice(@faults, 2 * $count / 3, 0, 'replacement');
	splice(@faults, $count / 3, 0, 'rolling restart');
	return @faults;
}

# Consumers prefer the first host that is up, so the loss of any other would not disturb them.
sub serving_node
{
	my ($self) = @_;
	my @serving = grep {
		$_->sql(q{SELECT count(*) FROM pg_replication_slots JOIN pg_stat_replication ON pid = active_pid})
	} $self->{cluster}->awake_nodes;
	return @serving ? $serving[ $self->{migrations} % @serving ] : $self->{cluster}->wait_for_leader;
}

sub make_leader
{
	my ($self, $node) = @_;
	QuorumCluster::wait_until($node->name . ' to lead', sub {
		my $leader = $self->{cluster}->wait_for_leader;
		$leader->query("SELECT quorum.transfer_leadership('" . $node->name . "')") if $leader != $node;
		return $leader == $node;
	}, 120);
	return;
}

sub await_progress
{
	my ($self) = @_;
	$_->wait_for_more foreach @{ $self->{writers} };
	$self->{progress}->(($self->{writers}[0]->acknowledged)[-1]{id}) if $self->{progress};
	return;
}

sub start_node
{
	my ($self, $node) = @_;
	$node->start;
	QuorumCluster::wait_until($node->name . ' to be ready', sub { $node->query('SELECT quorum.is_ready()')->{rows} eq 't' }, 120);
	return;
}

sub failover
{
	my ($self) = @_;
	my $node = $self->serving_node;
	$self->make_leader($node);
	$self->await_progress;
	$node->kill9(all => 1);
	$self->await_progress;
	$self->start_node($node);
	return;
}

sub switchover
{
	my ($self) = @_;
	my @nodes = $self->{cluster}->nodes;
	my $leader = $self->{cluster}->wait_for_leader;
	my ($place) = grep { $nodes[$_] == $leader } 0 .. $#nodes;
	$self->make_leader($nodes[ ($place + 1) % @nodes ]);
	return;
}

sub rolling_restart
{
	my ($self) = @_;
	foreach my $node ($self->{cluster}->nodes)
	{
		$node->stop('fast');
		$self->start_node($node);
	}
	return;
}

sub replacement
{
	my ($self) = @_;
	my $node = $self->serving_node;
	my $settings = slurp_file($node->data_dir . '/postgresql.conf');
	$node->kill9(all => 1);
	$node->wait_for_remains;
	$self->await_progress;
	$self->write("SELECT quorum.remove_node('" . $node->name . "')");

	rmtree([ $node->data_dir, $node->backup_dir, $node->archive_dir ]);
	$node->init(template => 'with_extension');
	$node->append_conf('postgresql.conf', $settings);
	$node->start;
	$self->{cluster}->join_node($node, grep { $_ != $node } $self->{cluster}->nodes);
	return;
}

sub run
{
	my ($self, $faults, %options) = @_;
	local $self->{progress} = $options{progress};
	foreach my $fault (@$faults)
	{
		my $method = $fault =~ tr/ /_/r;
		$self->migrate($options{before_migration});
		note("fault: $fault");
		$self->$method;
		$self->await_progress;
	}
	return;
}

1;
