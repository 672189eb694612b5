
=head1 NAME

ServerWithStandby - a busy server with a synchronous standby becomes three voters

=head1 SYNOPSIS

  my $move = ServerWithStandby->new(megabytes => 5, tables => 50, migration_pause => 0.5);
  $move->follow_manual($_) foreach qw(n1 n2 n3);    # init, join of a clone, join of the standby
  $move->assert_moved;

=head1 DESCRIPTION

Three machines have the addresses of docs/MOVING.md and accept only TLS.  n1 is the primary, n2 a newly
installed server, and n3 the synchronous standby.  From C<new> until C<assert_moved>, one client writes
to all tables in turn, and another alters a table that every write uses.  C<clone_directory> puts n2's
files on another file system.

Each write returns when its server was started, and where its second copy is: on the synchronous
standby, on another voter, or nowhere.

=cut

package ServerWithStandby;

use strict;
use warnings;

use File::Temp ();
use Manual;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use SameDatabase;
use Shell;
use SteadyWrites;
use Test::More;

my $BYTES_PER_ROW = 570;    # with its share of the index

sub new
{
	my ($class, %options) = @_;
	my $self = bless { %options, certificates => PostgreSQL::Test::Utils::tempdir }, $class;
	my $cluster = $self->{cluster} = QuorumCluster->new(nodes => [], namespaces => 1, network => '10.0.0', form => 0);
	my $commands = Manual->new('docs/MOVING.md', 'three_commands')->block(qr/quorumctl init/);
	$self->{command_on} = { Shell::by_machine($commands =~ s{/etc/pg_tls}{$self->{certificates}}gr) };

	$self->create_certificate('ca', 'ca');
	my ($n1, $n2, $n3) = map { $self->add_machine($_) } 'n1', 'n2', 'n3';
	$self->set_up_primary($n1);
	$n2->{_basedir} = File::Temp::tempdir(DIR => $options{clone_directory}, CLEANUP => 1) if $options{clone_directory};
	Manual::install($n2);
	start($n2);
	$self->set_up_standby($n3, $n1);

	my @nodes = $cluster->nodes;
	$self->{writes} = SteadyWrites->start(nodes => \@nodes, statement => 'SELECT record({id})');
	$self->{migrations} = SteadyWrites->start(nodes => \@nodes, pause => $options{migration_pause}, statement => q{
		CREATE TABLE added_{id} (id serial PRIMARY KEY);
		INSERT INTO added_{id} DEFAULT VALUES;
		ALTER TABLE ledger ADD COLUMN added_{id} int DEFAULT {id}});
	$self->wait_for_clients;
	return $self;
}

sub start { my ($node) = @_; return Shell::as_account_of($node, sub { $node->start }); }

sub create_certificate
{
	my ($self, $name, $subject, @options) = @_;
	my $path = "$self->{certificates}/$name";
	system_or_bail(qw(openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -days 30),
		'-subj', "/CN=$subject", '-keyout', "$path.key", '-out', "$path.crt", @options);
	chmod(0600, "$path.key");
	return;
}

sub add_machine
{
	my ($self, $name) = @_;
	my $directory = $self->{certificates};
	my $node = Manual::machine($self->{cluster}, $name, <<"CONF", "hostssl replication replicator 10.0.0.0/24 trust\n");
listen_addresses = '*'
wal_level = replica
max_wal_senders = 10
fsync = on
log_statement = none
ssl = on
ssl_cert_file = '$directory/$name.crt'
ssl_key_file = '$directory/$name.key'
@{[ $self->{conf} // '' ]}
CONF
	$self->create_certificate($name, $node->{peer_address}, '-CA', "$directory/ca.crt", '-CAkey', "$directory/ca.key");
	return $node;
}

# The tables are loaded while wal_level is still minimal, which writes them only once.
sub set_up_primary
{
	my ($self, $node) = @_;
	my $rows = int($self->{megabytes} * 2**20 / $self->{tables} / $BYTES_PER_ROW) + 1;
	my $file = $node->basedir . '/rows.copy';
	$node->init;
	start($node);
	$node->sql('CREATE ROLE shop LOGIN; CREATE ROLE replicator LOGIN REPLICATION; CREATE DATABASE app OWNER shop',
		dbname => 'postgres');
	$node->sql(
		"COPY (SELECT id, 0, repeat(md5(id::text), 15) FROM generate_series(1, $rows) AS id) TO '$file' (FORMAT binary);\n"
		  . join('', map { qq{
			BEGIN;
			CREATE TABLE t$_ (id int, writes int, filler text);
			COPY t$_ FROM '$file' (FORMAT binary, FREEZE);
			ALTER TABLE t$_ ADD PRIMARY KEY (id), OWNER TO shop;
			COMMIT;} } 1 .. $self->{tables})
		  . 'SET default_statistics_target = 1; VACUUM ANALYZE',
		timeout => 3600);
	unlink($file);

	# The setting is read before the voters, because it is cleared after they have increased.
	$node->sql(qq{
		CREATE FUNCTION second_copy() RETURNS text LANGUAGE plpgsql SECURITY DEFINER AS \$\$
		BEGIN
			IF current_setting('synchronous_standby_names') <> '' AND current_setting('synchronous_commit') = 'on' THEN
				RETURN 'standby';
			ELSIF to_regclass('quorum.status') IS NULL THEN
				RETURN 'nowhere';
			END IF;
			RETURN (SELECT CASE WHEN voters > 1 THEN 'voter' ELSE 'nowhere' END FROM quorum.status);
		END \$\$;
		SET ROLE shop;
		CREATE TABLE ledger (id bigint PRIMARY KEY);
		CREATE FUNCTION record(number bigint) RETURNS json LANGUAGE plpgsql AS \$\$
		BEGIN
			INSERT INTO ledger (id) VALUES (number);
			EXECUTE format('UPDATE t%s SET writes = writes + 1 WHERE id = 1', number % $self->{tables} + 1);
			RETURN json_build_object('started', pg_postmaster_start_time(), 'second_copy', second_copy());
		END \$\$});
	$node->stop;
	Manual::configure($node);
	$node->append_conf('postgresql.conf', "synchronous_standby_names = 'n3'");
	start($node);
	return;
}

sub base_backup
{
	my ($self, $machine, $directory, @options) = @_;
	my $conninfo = 'host=10.0.0.1 port=5432 user=replicator application_name=' . $machine->name
	  . " sslmode=verify-full sslrootcert=$self->{certificates}/ca.crt";
	system_or_bail($machine->in_namespace, 'pg_basebackup', '--checkpoint=fast', '-d', $conninfo, '-D', $directory, @options);
	return;
}

sub set_up_standby
{
	my ($self, $node, $primary) = @_;
	$self->base_backup($node, $node->data_dir, '--write-recovery-conf', '--create-slot', '--slot=n3');
	Manual::configure($node);
	$node->append_conf('postgresql.conf', "unix_socket_directories = '" . $node->host . "'");
	start($node);
	QuorumCluster::wait_until('a synchronous standby',
		sub { $primary->sql('SELECT sync_state FROM pg_stat_replication') eq 'sync' });
	return;
}

sub wait_for_clients
{
	my ($self) = @_;
	$self->{$_}->wait_for_more foreach 'migrations', 'writes';
	return;
}

# Runs the command that the manual has for this machine.
sub follow_manual
{
	my ($self, $name) = @_;
	my $node = $self->{cluster}->node($name);
	return Shell::run($node, $self->{command_on}{ $node->{peer_address} });
}

# The acknowledged writes that had to wait for a restart, and the others.
sub writes_by_restart
{
	my ($self) = @_;
	my @all = $self->{writes}->acknowledged;
	my (@restarted, @others);
	foreach my $i (0 .. $#all)
	{
		my $is_first = $i > 0 && $all[$i]{result}{started} ne $all[ $i - 1 ]{result}{started};
		push @{ $is_first ? \@restarted : \@others }, $all[$i];
	}
	return (\@restarted, \@others);
}

sub assert_moved
{
	my ($self) = @_;
	my ($cluster, $writes, $migrations) = @$self{qw(cluster writes migrations)};
	$self->wait_for_clients;
	$_->stop foreach $migrations, $writes;
	$cluster->wait_applied;

	my ($restarted, $others) = $self->writes_by_restart;
	is(scalar(@$restarted), 1, 'the application saw one restart');
	is(join("\n", map { @{ $_->{errors} } } @$others), '', 'no other write failed');
	cmp_ok(scalar(grep { @{ $_->{errors} } } $migrations->acknowledged), '<=', 1, 'nor did another migration')
	  or diag(map { "$_->{errors}[0]\n" } grep { @{ $_->{errors} } } $migrations->acknowledged);
	my @copies = map { $_->{result}{second_copy} } $writes->acknowledged;
	is(join(' ', @copies[ 0, grep { $copies[$_] ne $copies[ $_ - 1 ] } 1 .. $#copies ]),
		'standby voter', 'each write had a second copy: first on the standby, then on a voter');

	foreach my $node ($cluster->nodes)
	{
		my $name = $node->name;
		is($node->status('voters'), 3, "$name knows three voters");
		unlike(slurp_file($node->logfile), qr/copying the replicated tables/, "$name has made no logical copy");
		is(join(' ', $writes->missing_on($node, 'SELECT id FROM ledger')), '', "$name has all acknowledged writes");
		is(join(' ', $migrations->missing_on($node, q{SELECT substr(attname, 7) FROM pg_attribute WHERE attrelid = 'ledger'::regclass})),
			'', "$name has all acknowledged migrations");
		is($node->sql(q{SELECT current_setting('synchronous_standby_names'), count(*) FROM pg_replication_slots}),
			'|0', "$name neither waits nor keeps WAL for the former standby");
		isnt($node->sql(q{SELECT setting FROM pg_file_settings WHERE name = 'quorumctl.plain_standbys' ORDER BY seqno DESC LIMIT 1}),
			'on', "$name may prepare transactions after a restart");
		is($node->sql(q{SELECT bool_and(ssl) FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) WHERE usename = 'quorum_link'}),
			't', "the links to $name use TLS");
	}
	SameDatabase::assert_same_database('after the move', $cluster->nodes);
	return;
}

1;
