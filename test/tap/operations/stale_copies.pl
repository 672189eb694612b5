# Tier: extra
# The copy that a join has left of a local database refuses current reads, and quorum.replicate_instance()
# never replaces a database that is in use with it.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
my @databases = qw(frozen unmarked moved stopped);
my $LOCAL = q{SET default_transaction_read_only = off; SET quorum.ddl = 'local'};
my $ADOPT = q{SELECT string_agg(database, ' ') FROM quorum.replicate_instance(overwrite => true) WHERE NOT replicated};

sub alter { my ($machine, $sql) = @_; return $machine->run_or_die($machine->psql($LOCAL), '-c', $sql); }
sub rows { my ($machine, $database) = @_; return $machine->sql('SELECT count(*) FROM page', $database); }

sub init
{
	my ($machine, @more) = @_;
	return [ 'init', $machine->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart',
		'--peers', join(',', map { $_->address } @machines), @more ];
}

sub write_rows
{
	my ($machine, $database) = @_;
	$machine->run_or_die($machine->psql('INSERT INTO page SELECT generate_series(1, 10)', $database),
		'-c', 'SELECT pg_stat_force_next_flush()');
	return;
}

sub switch_to
{
	my ($machine) = @_;
	$machine->run_or_die($Machine::tool, 'switchover', $machine->server, $machine->name);
	return;
}

$n1->create_server;
$n1->ctl_is(init($n1), 0, qr/n1 is ready/, 'init for one database');
foreach my $database (@databases)
{
	$n1->sql("CREATE DATABASE $database");
	$n1->sql('CREATE TABLE page (id int)', $database);
}
$n1->sql(q{CREATE VIEW pages AS TABLE page; CREATE SEQUENCE numbers; SELECT lo_from_bytea(1, 'old')}, 'frozen');
$_->ctl_is([ $_->join_through($n1) ], 0, qr/make the copies of frozen, moved, stopped, unmarked read-only/, 'a join') foreach $n2, $n3;

# Release 1.2 left its copies writable.  One application has since moved to n2.
alter($n2, "ALTER DATABASE $_ RESET default_transaction_read_only") foreach qw(unmarked moved stopped);
write_rows($n1, $_) foreach qw(frozen stopped unmarked);
write_rows($n2, 'moved');
alter($n1, 'ALTER DATABASE stopped SET default_transaction_read_only = on');
switch_to($n2);

# ---- on the node with the stale copies ----

sub in_frozen { my ($sql) = @_; return $n2->run($n2->psql($sql, 'frozen'))->{err}; }

like(in_frozen($_), qr/database "frozen" is a frozen copy/, "the new leader refuses $_")
  foreach 'TABLE page', 'TABLE pages', 'COPY page TO STDOUT', 'TABLE numbers', 'SELECT lo_get(1)',
  'BEGIN READ WRITE; DELETE FROM page';
like($n2->run($n2->psql('TABLE page', 'dbname=frozen options=-cdefault_transaction_read_only=off'))->{err},
	qr/frozen copy/, 'whatever default the client has');
is(in_frozen('SELECT count(*) FROM pg_class'), '', 'but it shows the catalogs');
is($n2->sql(q{SET quorum.read_consistency = 'local'; SELECT count(*) FROM page}, 'frozen'), 0, 'and old rows on request');
is(rows($n2, 'moved'), 10, 'a copy that was made writable is its own');
is(rows($n1, 'stopped'), 10, 'a read-only original answers');
$n3->kill9;
$n3->start;
like($n3->run($n3->psql('TABLE page', 'frozen'))->{err}, qr/frozen copy/, 'a copy is refused from the start of its server');
QuorumCluster::wait_until('n3 to follow', sub { $n3->run($n3->psql('SELECT quorum.is_ready()'))->{out} eq "t\n" }, 180);

my $init = $n2->ctl(@{ init($n2, '--all-databases') })->{err};
my %hints = $init =~ /database "(\w+)" stays local.*?HINT: +([^\n]*)/gs;
like($hints{frozen}, qr/\AThe copy on node "n1" has been written\. This node's copy is read-only.* Switch over.* rename/,
	'the hint says which copy was written');
like($hints{unmarked}, qr/\AThe copy on node "n1" has been written\. .*no writes, and seems to be a clone/,
	'also if the clone is not read-only');
like($hints{stopped}, qr/\AThe copy on node "n1" has been made read-only\. .*seems to be a clone/,
	'a read-only original is not taken for the copy of a join');
unlike($hints{$_}, qr/overwrite/, "it offers no deletion of $_") foreach qw(frozen stopped unmarked);
like($hints{moved}, qr/This node's copy has been written.* switch over.* rename.*overwrite/,
	'where an overwrite is possible, it comes last');

is($n2->sql($ADOPT), 'frozen stopped unmarked', 'overwrite replaces only the database whose current copy the leader has');
is(rows($n1, $_), 10, "$_ has its rows") foreach qw(frozen stopped unmarked);

# ---- the written copy is out of sight, and then its statistics are gone ----

$n1->kill9;
my $result = $n2->run($n2->psql('SELECT quorum.replicate_instance()'));
like($result->{err}, qr/"frozen" stays local: .* older than that of node "n1"/, 'a frozen copy waits for a node that is down');
$n1->start;
QuorumCluster::wait_until('n1 to follow', sub { $n1->run($n1->psql('SELECT quorum.is_ready()'))->{out} eq "t\n" }, 180);
is($n2->sql($ADOPT), 'frozen stopped unmarked', 'a crash of the node with the current copies changes nothing');

# ---- the hint works ----

switch_to($n1);
alter($n1, 'ALTER DATABASE stopped RESET default_transaction_read_only');
is($n1->sql($ADOPT), '', 'after the switchover, all databases are replicated');
my $index = $n1->sql('SELECT applied_index FROM quorum.status');
foreach my $machine (@machines)
{
	$machine->sql("SELECT quorum.wait_for($index)");
	is(join(' ', map { rows($machine, $_) } @databases), '10 10 10 10', $machine->name . ' has the current rows');
}
done_testing();
