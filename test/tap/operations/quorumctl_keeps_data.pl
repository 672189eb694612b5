# Tier: long
# quorumctl deletes nothing unnamed, other databases do not fork, and a clone is a server of its own.
# test/tap/operations/quorumctl_replace.pl has tablespaces, full disks and the identifier of existing nodes.
use strict;
use warnings;
use lib 'test/lib';
use Machine;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my ($n1, $n2, $n3) = my @machines = map { Machine->new($_) } qw(n1 n2 n3);
my $peers = join(',', map { $_->address } @machines);

sub init { my ($machine, @more) = @_; return [ 'init', $machine->as_node, '-d', 'app', '--tls', $Machine::tls, '--restart', @more ]; }
sub identifiers { return scalar keys %{ { map { $_->sql('SELECT system_identifier FROM pg_control_system()') => 1 } @_ } }; }

# Whether a client that asks for a writable server would use that database.
sub is_chosen
{
	my ($machine, $database) = @_;
	return $machine->run($machine->psql('SELECT 1', "dbname=$database target_session_attrs=read-write"))->{status} == 0 ? 1 : 0;
}

$n1->create_server;
$n1->sql('CREATE TABLE orders AS SELECT generate_series(1, 100) AS id');
$n3->create_standby($n1);
$n1->ctl_is(init($n1, '--peers', $peers), 0, qr/n1 is ready/, 'init');
$n1->sql('CREATE DATABASE wiki');
$n1->sql('CREATE TABLE page (id int)', 'wiki');

# ---- Other databases, and the system identifier
$n1->ctl_is(init($n1, '--peers', $peers), 0, qr/do not fail over: wiki\. .*read-only.*RESET default_transaction_read_only/,
	'another init names the other databases');
$_->ctl_is([ $_->join_through($n1) ], 0, qr/read-only and are never updated: wiki\. .*RESET default_transaction_read_only/,
	'so does the join of ' . $_->name) foreach $n2, $n3;
is(join(' ', map { is_chosen($_, 'wiki') } @machines), '1 0 0', 'the copies of a clone and of a standby are read-only');
is(join(' ', map { is_chosen($_, 'postgres') } @machines), '1 1 1', 'a database for maintenance is not');
is(identifiers(@machines), 3, 'each node has its own system identifier');
$n3->sql('BEGIN READ WRITE; ALTER DATABASE wiki RESET default_transaction_read_only; COMMIT', 'wiki');
ok(is_chosen($n3, 'wiki'), 'the statement in the message makes a copy writable');

like($n2->run($n2->psql('CREATE DATABASE crm', 'postgres'))->{err}, qr/WARNING: +database "crm" is not replicated/,
	'CREATE DATABASE warns');
is_deeply($n1->run($n1->psql(q{SET quorum.ddl = 'local'}), '-c', 'CREATE DATABASE own'), { status => 0, out => '', err => '' },
	'unless it is declared local');

# ---- A rebuild
my @rebuild = ($n2->join_through($n1), '--rebuild');
$n2->sql($_) foreach q{BEGIN READ WRITE; SET quorum.ddl = 'local'; CREATE TABLE notes (id int); COMMIT},
  q{SELECT pg_create_physical_replication_slot('reports')};
my $lost = $n2->ctl_is([ @rebuild, '--dry-run', '--json' ], 0, qr/./, 'a dry run of a rebuild')->{only_on_this_server};
like(join("\n", @$lost), qr/\Adatabase crm .*\ndatabase wiki .*\nreplication slot reports .*\ntable public\.notes .*\z/,
	'lists what only this node has');
$n2->ctl_is(\@rebuild, 3, qr/\A[^\n]*only this node has replication slot reports [^,]*, table public\.notes [^,]*, database crm$/m,
	'which stops the rebuild, except for the read-only copy');
$n3->ctl_is([ $n3->join_through($n1), '--rebuild' ], 3, qr/only this node has database wiki$/m, 'a copy that was made writable counts');
$n2->ctl_is([ @rebuild, @$_[ 0, 1 ] ], $_->[2], qr/\Aquorumctl: error: .*$_->[3]/, "@$_[0, 1] is refused before any step")
  foreach [ '--set', 'fsync=maybe', 2, 'Boolean' ], [ '--max-rate', 'fast', 2, 'transfer rate' ],
  [ '--set', "ssl_key_file=$n2->{home}/absent", 3, 'certificate\n.*cannot read' ],
  [ '--set', 'shared_preload_libraries=pg_quorum,absent', 3, 'absent .* not installed' ];

# ---- The first machine is reinstalled, and the set-up runs again.
$n1->kill9;
my $again = Machine->new('n1');
$again->{port} = $n1->{port};
$again->create_server;
$again->ctl_is(init($again, '--peers', $peers, @$_), 3, qr/\A[^\n]*$n2->{port} is already a member/,
	'init refuses, ' . (@$_ ? 'also without' : 'with') . ' the password') foreach [], [ '--password-file', "$again->{home}/new" ];
unlike($again->run(qw(env PGPASSWORD=wrong psql -XAtc), 'SELECT 1', "host=127.0.0.1 port=$n2->{port} dbname=app user=quorum_link")->{err},
	qr/\A\z|pg_quorum/, 'other clients get the usual error for a wrong password');
$again->ctl_is(init($again), 0, qr/n1 is ready/, 'without --peers, there is a second cluster');
$again->ctl_is([ 'allow', $again->server, $n2->address ], 0, qr/\.pgpass/, 'which would admit n2');
$n2->ctl_is([ $n2->join_through($again), $_ ], 3, qr/\A(?!.*--rebuild)[^\n]*voter "n2" of another cluster, which has a quorum/s,
	"$_ neither deletes a voter of the first, nor suggests it") foreach '--replace-data', '--rebuild';
is($n2->sql('SELECT count(*) FROM orders'), 100, 'its rows are there');

# A cluster that was given up, as after a point-in-time recovery.
$_->run_or_die(qw(pg_ctl -s -w stop -D), $_->{data}) foreach $n2, $n3;
$n2->ctl_is([ $n2->join_through($again), '--rebuild' ], 0,
	qr/move the old data.*n2 is a learner.*may need this node.*^ +database app\n +database wiki\n +database crm\n +replication slot reports$/ms,
	'a node of a cluster without a quorum is rebuilt, and its databases are named although it is stopped');
is(join(' ', glob("$n2->{data}/quorumctl.*")), '', 'the join is finished');
is(scalar(grep { -e "$_/PG_VERSION" } glob("$n2->{data}/pgsql_tmp_old_data_*")), 1, "and has kept the other cluster's data");
done_testing();
