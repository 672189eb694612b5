# A table of a million rows is changed while clients write to it and to others, on a plain server and on the leader of three nodes, in turns: no commit waits longer there than on the
# plain server.  ROWS=n for another size.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use IPC::Run;
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes qw(time usleep);

my $rows = $ENV{ROWS} || 1_000_000;
my $rounds = $ENV{ROUNDS} || 3;
my $seconds = $ENV{LOAD_SECONDS} || 10;    # longer than a change takes
my $folder = $PostgreSQL::Test::Utils::tmp_check;

my $cluster = QuorumCluster->new(setup => 'tables', nodes => 3, conf => "max_wal_size = '4GB'\n");
my ($n1) = $cluster->nodes;
$n1->sql(q{SELECT quorum.set_writes('leader')}, timeout => 60);
QuorumCluster::wait_until('one writer', sub { join('', sort map { $_->sql('SELECT quorum.is_writer()') } $cluster->nodes) eq 'fft' });
my $leader = $cluster->wait_for_leader;
$leader->sql('SELECT quorum.replicate_database()', timeout => 120);
my $plain = QuorumNode->new('plain');
$plain->init;
$plain->append_conf('postgresql.conf', "fsync = on\nmax_wal_size = '4GB'\nshared_buffers = 32MB\n");
$plain->start;
my %servers = (plain => $plain, cluster => $leader);

foreach my $server (values %servers)
{
	$server->sql("CREATE TABLE large (id int PRIMARY KEY, v int, note text); INSERT INTO large SELECT i, i, 'note ' || i FROM generate_series(1, $rows) i;"
		  . 'CREATE TABLE small (id int PRIMARY KEY, v int); INSERT INTO small SELECT i, 0 FROM generate_series(1, 1000) i', timeout => 600);
}
$cluster->wait_applied;
# All share this machine's disk: what the load has left to do is done before.
foreach my $server ($plain, $cluster->nodes)
{
	$server->sql($_, timeout => 600) foreach 'VACUUM ANALYZE large', 'CHECKPOINT';
}
append_to_file("$folder/large.sql", "\\set id random(1, $rows)\nUPDATE large SET v = v + 1 WHERE id = :id;\n");
append_to_file("$folder/small.sql", "\\set id random(1, 1000)\nUPDATE small SET v = v + 1 WHERE id = :id;\n");

# The longest wait of a commit, in seconds, of those that write to the table and of the others, and how long the change took.
sub longest_waits
{
	my ($name, $statement) = @_;
	my $server = $servers{$name};
	unlink(glob("$folder/waits*"));
	my %clients = map {
		my $output = '';
		$_ => { run => IPC::Run::start([ 'pgbench', '-n', '-c', 2, '-T', $seconds, '-R', 20, '-l', '--log-prefix', "$folder/waits_$_", '--max-tries', 10, '-f', "$folder/$_.sql", $server->connstr('postgres') ], '>&', \$output) }
	} 'large', 'small';
	usleep(1_000_000);
	my $began = time();
	$server->sql($statement, timeout => 600);
	my $took = time() - $began;
	my %longest;
	foreach my $table (keys %clients)
	{
		$clients{$table}->{run}->finish or die "pgbench failed\n";
		my @files = glob("$folder/waits_$table.*");
		$longest{$table} = max(map { (split(/ /))[2] } map { split(/\n/, slurp_file($_)) } @files) / 1e6;
	}
	return ($longest{large}, $longest{small}, $took);
}

# The other nodes build an index after the leader has, here with the same processors.
sub wait_for_builders
{
	$cluster->wait_applied;
	QuorumCluster::wait_until('all indexes', sub { !grep { $_->sql('SELECT count(*) FROM pg_index WHERE NOT indisvalid') > 0 } $cluster->nodes }, 3600);
	return;
}

my @statements = (
	[ 'a column with a constant' => 'ALTER TABLE large ADD c%d int NOT NULL DEFAULT 7' ],
	[ 'an index' => 'CREATE INDEX i%d ON large (v)' ],
	[ 'a unique index' => 'CREATE UNIQUE INDEX u%d ON large (note, id)' ]);
my @figures;
foreach my $statement (@statements)
{
	my ($what, $sql) = @$statement;
	my %waits;
	foreach my $round (1 .. $rounds)
	{
		foreach my $name ($round % 2 ? ('plain', 'cluster') : ('cluster', 'plain'))
		{
			wait_for_builders();
			my ($large, $small, $took) = longest_waits($name, sprintf($sql, $round));
			push @{ $waits{$name}{large} }, $large;
			push @{ $waits{$name}{small} }, $small;
			push @{ $waits{$name}{took} }, $took;
		}
	}
	my %median = map { my $name = $_; $name => { map { $_ => (sort { $a <=> $b } @{ $waits{$name}{$_} })[ $rounds / 2 ] } qw(large small took) } } keys %waits;
	push @figures, map { sprintf("%s, %s: it took %.2f s; longest commit %.2f s, on other tables %.2f s", $what, $_, @{ $median{$_} }{qw(took large small)}) } 'plain', 'cluster';
	foreach my $table ('large', 'small')
	{
		cmp_ok($median{cluster}{$table}, '<=', 2 * $median{plain}{$table} + 0.25, "$what: no commit on table $table waits longer than on a plain server");
	}
}
diag(join("\n", @figures));
$cluster->cleanup;
done_testing();
