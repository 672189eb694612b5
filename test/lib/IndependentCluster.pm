
=head1 NAME

IndependentCluster - three servers that share marked tables, and what each operator expects of their own server

=head1 SYNOPSIS

  my $cluster = IndependentCluster->new('sql');                     # or 'quorumctl'
  $cluster->change_own($n2, 'CREATE VIEW own.v AS TABLE plan');     # may change what only n2 has
  $cluster->change_shared($n1, 'DELETE FROM admin');                # may change the marked tables
  $cluster->check('after the step');                                # nothing else has changed

=head1 DESCRIPTION

The cluster remembers an Inventory of each server, and one of the marked tables.  Only C<change_own>, C<change_shared>
and C<expect_own> renew them, so the checks find every change that nobody has asked for.

A client writes each of its ids to the marked table "ledger" and the local table "receipt", in one transaction.  Its
server must have both rows or neither, whatever the client was told (P28).

=cut

package IndependentCluster;

use strict;
use warnings;
use parent 'OperatedCluster';

use Carp qw(croak);
use DirectQuery;
use Inventory;
use Lifecycle;
use Machine;
use PostgreSQL::Test::Utils;
use SteadyWrites;
use Test::More;

# {name} is the server's name.  The role "shop" owns everything.
my $SCHEMA = <<'SQL';
GRANT CREATE ON DATABASE app TO shop;
GRANT CREATE ON SCHEMA public TO shop;
SET ROLE shop;
CREATE TABLE plan (id int PRIMARY KEY, name text);
CREATE TABLE account (id serial PRIMARY KEY, mail text UNIQUE, plan int REFERENCES plan, credit int DEFAULT 0);
CREATE TABLE admin (id serial PRIMARY KEY);
CREATE TABLE ledger (id bigint PRIMARY KEY);
INSERT INTO plan VALUES (1, 'basic plan'), (2, 'large plan');

CREATE SCHEMA own;
CREATE TABLE own.receipt (id bigint PRIMARY KEY);
CREATE TABLE own.invoice (id serial PRIMARY KEY, account int REFERENCES account ON DELETE CASCADE,
	server text DEFAULT '{name}');
CREATE TABLE own.audit (event text);
CREATE VIEW own.mails_{name} AS SELECT id, mail FROM account;
CREATE MATERIALIZED VIEW own.plans AS SELECT id, '{name}' AS server FROM plan;

CREATE FUNCTION audit() RETURNS trigger LANGUAGE plpgsql
	AS $$BEGIN INSERT INTO own.audit VALUES (TG_OP || ' on {name}'); RETURN NULL; END$$;
CREATE TRIGGER audit_{name} AFTER INSERT OR DELETE ON account FOR EACH ROW EXECUTE FUNCTION audit();
CREATE INDEX index_{name} ON account (plan, credit);
CREATE STATISTICS statistics_{name} ON plan, credit FROM account;
CREATE POLICY basic ON account USING (plan = 1);
CREATE PUBLICATION publication_{name} FOR TABLE account;
ALTER TABLE account ENABLE ROW LEVEL SECURITY, SET (fillfactor = 90);
GRANT SELECT, UPDATE (credit) ON account TO clerk_{name};
COMMENT ON TABLE account IS 'the same everywhere';
SQL

sub new
{
	my ($class, $form) = @_;
	my $method = { sql => \&_form_in_sql, quorumctl => \&_form_with_quorumctl }->{$form}
	  or croak("a cluster is formed with \"sql\" or \"quorumctl\", not with \"$form\"");
	my ($first) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
	my $self = bless { machines => \@machines, form => $form, rows => {}, receipts => {}, sessions => {} }, $class;
	_create_server($machines[$_], 10 + $_) foreach 0 .. $#machines;
	$self->{own}{ $_->name } = $self->_own_inventory($_) foreach @machines;
	$self->$method(@machines);
	$self->allow_marking($_) foreach @machines;

	# Marking would share the first server's trigger, and makes the others' their own.
	my ($trigger) = $SCHEMA =~ s/\{name\}/n1/gr =~ /^(CREATE TRIGGER .*)$/m;
	$self->change_shared($first, qq{DROP TRIGGER audit_n1 ON account;
		SELECT quorum.replicate_tables('{plan, account, admin, ledger}'); SET LOCAL quorum.ddl = 'local'; $trigger});
	$self->check('after the set-up');
	return $self;
}

sub _create_server
{
	my ($machine, $number) = @_;
	my $name = $machine->name;
	$machine->create_server;
	append_to_file("$machine->{data}/pg_hba.conf",
		"host app shop 127.0.0.1/32 trust\nhost wiki clerk_$name 192.0.2.$number/32 scram-sha-256\n");
	append_to_file("$machine->{data}/postgresql.conf", "jit = off\nquorum.lock_grace_period = 1s\n");
	$machine->sql($_)
	  foreach "ALTER SYSTEM SET statement_timeout = '${number}min'", 'SELECT pg_reload_conf()',
	  "CREATE ROLE shop LOGIN; CREATE ROLE clerk_$name LOGIN", "CREATE DATABASE wiki OWNER clerk_$name",
	  $SCHEMA =~ s/\{name\}/$name/gr;
	$machine->sql("CREATE TABLE page AS SELECT 'page of $name' AS body", 'wiki');
	return;
}

sub _form_in_sql
{
	my ($self, $first, @others) = @_;
	append_to_file($Machine::password_file, "secret\n");
	foreach my $machine ($self->machines)
	{
		append_to_file("$machine->{data}/postgresql.conf",
			"shared_preload_libraries = pg_quorum\nquorum.database = app\n");
		append_to_file("$machine->{data}/pg_hba.conf", "host all,replication quorum_link 127.0.0.1/32 scram-sha-256\n");
		append_to_file("$machine->{home}/.pgpass", $_->address . ":*:quorum_link:secret\n") foreach $self->machines;
		chmod(0600, "$machine->{home}/.pgpass", $Machine::password_file);
		Lifecycle::stop($machine);
		$machine->start;
		$machine->sql(q{CREATE EXTENSION pg_quorum;
			CREATE ROLE quorum_link LOGIN REPLICATION PASSWORD 'secret' IN ROLE quorum_peer, quorum_admin});
	}
	$first->sql(sprintf(q{SELECT quorum.create_cluster('n1', '%s')}, _new_conninfo($first)));
	$_->sql('SELECT quorum.join_cluster(' . $self->join_arguments($_) . ')') foreach @others;
	return;
}

sub _form_with_quorumctl
{
	my ($self, $first, @others) = @_;
	$first->run_or_die($Machine::tool, 'init', $first->as_node, qw(-d app --restart --no-adopt --writes any),
		'--log', $first->{log}, '--peers', join(',', map { $_->address } @others));
	$self->ctl($_, [ $self->join_command($_), '--logical' ]) foreach @others;
	return;
}

sub allow_marking
{
	my ($self, $machine) = @_;
	return $self->execute($machine,
		'GRANT EXECUTE ON FUNCTION quorum.replicate, quorum.replicate_tables, quorum.unreplicate TO shop');
}

# ---- statements

# Returns { ok, rows, stderr, sqlstate }.
sub query
{
	my ($self, $machine, $sql, @options) = @_;
	local $DirectQuery::open_sessions = $self->{sessions};
	return DirectQuery::run($machine, $sql, dbname => 'app', timeout => $PostgreSQL::Test::Utils::timeout_default, @options);
}

# The rows, or the error.  The session stays open, which saves most of the test's CPU time.
sub look
{
	my ($self, $machine, $sql) = @_;
	my $result = $self->query($machine, $sql, repeated => 1);
	return $result->{ok} ? $result->{rows} : $result->{stderr};
}

# Repeats the transaction after a conflict or during an election, as an application would.
sub attempt
{
	my ($self, @query) = @_;
	my $result;
	OperatedCluster::await('a statement to be admitted', sub {
		$result = $self->query(@query);
		return $result->{sqlstate} =~ /^(?:40001|40P01|25006)$/ ? $result->{stderr} : ();
	});
	return $result;
}

sub execute
{
	my ($self, $machine, $sql, @options) = @_;
	my $result = $self->attempt($machine, $sql, @options);
	die "on $machine->{name}, " . substr($sql, 0, 200) . " fails:\n$result->{stderr}\n" unless $result->{ok};
	return $result->{rows};
}

sub leader
{
	my ($self) = @_;
	my @leaders;
	OperatedCluster::await('one leader', sub {
		@leaders = grep { $self->look($_, q{SELECT role = 'leader' AND has_quorum FROM quorum.status}) eq 't' } $self->machines;
		return @leaders == 1 ? () : @leaders . ' nodes lead';
	});
	return $leaders[0];
}

sub _new_conninfo { my ($machine) = @_; return "host=127.0.0.1 port=$machine->{port} dbname=app user=quorum_link"; }

sub join_arguments
{
	my ($self, $machine) = @_;
	return sprintf(q{'%s', '%s', via => '%s'}, $machine->name,
		map { $self->conninfo_of($_) || _new_conninfo($_) } $machine, $self->leader);
}

# ---- what is asked of the servers

sub _own_inventory
{
	my ($self, $machine) = @_;
	return $self->execute($machine, Inventory::own_query(), repeated => 1) . "\n"
	  . $self->execute($machine, q{SELECT 'row page ' || body FROM page}, dbname => 'wiki', repeated => 1);
}

# A linearizable read returns after the server has applied all earlier commits.
sub catch_up { my ($self, $machine) = @_; return $self->execute($machine, 'TABLE plan', repeated => 1); }

sub _shared_inventory
{
	my ($self, $machine) = @_;
	$self->catch_up($machine);
	return $self->execute($machine, Inventory::shared_query(), repeated => 1);
}

sub change_own
{
	my ($self, $machine, $sql) = @_;
	$self->require_own($machine);
	$self->execute($machine, "SET ROLE shop; $sql");
	$self->{own}{ $machine->name } = $self->_own_inventory($machine);
	return;
}

sub accept_shared { my ($self, $machine) = @_; return $self->{shared} = $self->_shared_inventory($machine); }

sub change_shared
{
	my ($self, $machine, $sql) = @_;
	$self->execute($machine, "SET ROLE shop; $sql");
	return $self->accept_shared($machine);
}

# What a backup of this server that begins now must bring back, for expect_own().
sub own_state
{
	my ($self, $machine) = @_;
	$self->acknowledged;
	return { inventory => $self->{own}{ $machine->name }, receipts => { %{ $self->{receipts}{ $machine->name } // {} } } };
}

sub expect_own
{
	my ($self, $machine, $state) = @_;
	$self->{own}{ $machine->name } = $state->{inventory};
	$self->{receipts}{ $machine->name } = $state->{receipts};
	return;
}

# ---- the application

# A day's work.  It fails if a sequence was set back, and deletes a row that older backups still have.
sub work
{
	my ($self, @machines) = @_;
	foreach my $machine (@machines)
	{
		my $mail = 'user ' . ++$self->{users};
		$self->change_own($machine, qq{INSERT INTO account (mail, plan) VALUES ('$mail', 1);
			INSERT INTO own.invoice (account) SELECT id FROM account WHERE mail = '$mail';
			DELETE FROM admin; INSERT INTO admin DEFAULT VALUES});
	}
	return $self->accept_shared($machines[-1]);
}

sub start_client
{
	my ($self, $machine) = @_;
	return if $self->{client} && $self->{clients_server} == $machine;
	$self->stop_client;
	local $ENV{PGSSLMODE} = 'disable';
	$self->{clients_server} = $machine;
	$self->{client} = SteadyWrites->start(nodes => [$machine], pause => 0.25,
		statement => 'INSERT INTO own.receipt VALUES ({id}); INSERT INTO ledger VALUES ({id})');
	return $self->wait_for_write;
}

sub acknowledged
{
	my ($self) = @_;
	$self->{receipts}{ $self->{clients_server}->name }{ $_->{id} } = 1
	  foreach $self->{client} ? $self->{client}->acknowledged : ();
	return $self->SUPER::acknowledged;
}

# ---- the checks, which die because later steps would build on the damage

sub _require_none
{
	my ($title, @findings) = @_;
	die join("\n    ", "$title:", @findings) . "\n" if @findings;
	return;
}

sub _missing
{
	my ($self, $machine, $table, @ids) = @_;
	my %has = map { $_ => 1 } split(/\n/, $self->execute($machine, "TABLE $table", repeated => 1));
	return map { "lost: row $table ($_)" } sort grep { !$has{$_} } @ids;
}

sub require_own
{
	my ($self, $machine) = @_;
	my $expected = $self->own_state($machine);
	return _require_none("local rows or objects of $machine->{name} have changed unasked",
		Inventory::differences($expected->{inventory}, $self->_own_inventory($machine)),
		$self->_missing($machine, 'own.receipt', keys %{ $expected->{receipts} }));
}

sub require_shared
{
	my ($self, $machine) = @_;
	return _require_none("the marked tables on $machine->{name} are not as the last change left them",
		Inventory::differences($self->{shared}, $self->_shared_inventory($machine)),
		$self->_missing($machine, 'ledger', $self->acknowledged));
}

sub _require_whole_transactions
{
	my ($self) = @_;
	my ($lowest, $highest) = $self->{client}->id_range;
	return _require_none('a transaction of the client has committed only one of its two rows',
		$self->execute($self->{clients_server}, qq{SELECT id FROM ledger l FULL JOIN own.receipt r USING (id)
			WHERE (l.id = r.id) IS NULL AND id BETWEEN $lowest AND $highest}, repeated => 1) || ());
}

sub problems
{
	my ($self) = @_;
	return map { $self->look($_, 'SELECT node_name, problem, detail FROM quorum.problems') || () } $self->machines;
}

sub check
{
	my ($self, $when) = @_;
	OperatedCluster::await('three healthy voters', sub {
		grep { $_ ne "n1|t|\nn2|t|\nn3|t|" }
		  map { $self->look($_, 'SELECT node_name, is_voter, trouble FROM quorum.nodes ORDER BY 1') } $self->machines;
	});
	if ($self->{client})
	{
		$self->wait_for_write;
		$self->_require_whole_transactions;
	}
	$self->require_shared($_) foreach $self->machines;
	$self->work($self->machines);    # which first checks what each server has of its own
	pass("each server has its own rows and objects, and the marked tables, $when");
	OperatedCluster::await('an empty quorum.problems', sub { $self->problems });
	return;
}

1;
