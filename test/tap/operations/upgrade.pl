# Tier: long; also upgrade
# A cluster of the previous release with a history (all types, sequences, tokens, an open outcome, a removed node, a trimmed log) is upgraded node by node under
# load, with a bulk load beside small transactions.  What was stored is there, what was named answers as before, and no outage is longer than a failover.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use FaultLoad;
use OlderBuild;
use POSIX qw(_exit);
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;
use Time::HiRes ();

my $longest_outage_s = $ENV{LONGEST_OUTAGE} || 3;

# Each name of the extension, with what it takes and gives, and the settings.
my $surface = q{
	SELECT string_agg(line, E'\n' ORDER BY line) FROM (
		SELECT p.proname || '(' || pg_get_function_arguments(p.oid) || ') ' || coalesce(pg_get_function_result(p.oid), '') AS line
		FROM pg_proc p WHERE pronamespace = 'quorum'::regnamespace
		UNION ALL
		SELECT format('%s.%s %s %s', c.relname, a.attname, a.attnum, format_type(a.atttypid, a.atttypmod))
		FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
		WHERE c.relnamespace = 'quorum'::regnamespace AND c.relkind IN ('r', 'v') AND a.attnum > 0
		UNION ALL
		SELECT name || ' ' || vartype || ' ' || context FROM pg_settings WHERE name LIKE 'quorum.%') AS lines};

my $released = OlderBuild->released('1.5');
my $cluster = QuorumCluster->new(
	nodes => 4,
	form => 0,
	extension => $released->extension,
	conf => "quorum.log_keep_size = 16MB\nquorum.log_retention_size = 32MB");
$released->install($_) foreach $cluster->nodes;
$cluster->form;
my ($first, $second, $third, $removed) = $cluster->nodes;

# ---- its history ----------------------------------------------------------------------------------------------------
my $leader = $cluster->wait_for_leader;
$leader->sql(q{
	CREATE TABLE every_type (
		id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, number serial UNIQUE, a bool, b smallint, c bigint, d numeric(20, 4), e real, f double precision, g text,
		h varchar(20), i char(5), j bytea, k json, l jsonb, m uuid, n date, o time, p timetz, q timestamp, r timestamptz, s interval, t inet, u cidr, v macaddr,
		w point, x box, y int[], z text[][], aa int4range, ab tstzrange, ac int4multirange, ad tsvector, ae tsquery, af bit(5), ag varbit, ah money, ai polygon);
	INSERT INTO every_type (a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, w, x, y, z, aa, ab, ac, ad, ae, af, ag, ah, ai)
	SELECT n % 2 = 0, n, n::bigint << 40, n / 7.0, n / 3.0, 'NaN', repeat('ü', n), 'v' || n, 'c', decode(md5(n::text), 'hex'), '{"a": 1,  "a": 2}', '{"b": [1, null]}',
		md5(n::text)::uuid, '0044-03-15 BC', '24:00', '12:00+05:30', 'infinity', '2020-02-29 12:00:00.123456+00', '1 mon -1 day 00:00:01', '::1', '10.0.0.0/8',
		'08:00:2b:01:02:03', '(1,2)', '((0,0),(1,1))', ARRAY[n, NULL], '{{a,b},{c,"d e"}}', '[1,5)', '(,2020-01-01)', '{[1,3),[5,8)}', 'a:1 fat:2A', 'fat & !rat',
		B'10101', B'1', 12.34, '((0,0),(1,1),(2,0))'
	FROM generate_series(1, 50) AS n;
	SELECT quorum.replicate('every_type');
	CREATE TABLE long_ago (id int PRIMARY KEY, filler text);
	SELECT quorum.replicate('long_ago');
	CREATE TABLE bulk (portion int, id int, filler text, PRIMARY KEY (portion, id));
	SELECT quorum.replicate('bulk')});
$leader->sql(q{BEGIN; SET LOCAL quorum.token = 'kept'; INSERT INTO long_ago VALUES (0, 'with a token'); COMMIT});

# Whoever is told 08007 does not know what became of it.
my $open;
foreach my $attempt (1 .. 20)
{
	$leader = $cluster->wait_for_leader;
	my @others = map { $_->worker_pid('consensus') } grep { $_ != $leader } $cluster->nodes;
	my $session = $leader->session;
	$session->query("SET quorum.commit_timeout = '300ms'; BEGIN; SET LOCAL quorum.token = 'open $attempt'; INSERT INTO long_ago VALUES (-$attempt, 'open')");
	kill('STOP', @others);
	$session->query('COMMIT');
	kill('CONT', @others);
	$open = $attempt if $session->{stderr} =~ /outcome of the transaction is not known/;
	$session->quit;
	last if $open;
}
ok($open, 'there is a transaction of which nobody was told what became of it');

$cluster->wait_for_leader;
$first->sql(q{SELECT quorum.remove_node('n4')}, timeout => 90);
$removed->{outside} = 1;
# In portions that the release commits on a busy machine, too.
$cluster->write_until_ok(qq{SET quorum.commit_timeout = '9s'; INSERT INTO long_ago SELECT i, string_agg(md5((i * j)::text), '')
	FROM generate_series($_ * 40 + 1, $_ * 40 + 40) AS i, generate_series(1, 1500) AS j GROUP BY i ON CONFLICT DO NOTHING})
  foreach 0 .. 39;
QuorumCluster::wait_until('the log to be trimmed', sub { !grep { $_->sql('SELECT first_held_index FROM quorum.stats') <= 1 } $first, $second, $third }, 180);
my %was = map { $_ => $first->sql($_) } $surface, q{SELECT * FROM quorum.outcome('kept')};

sub missing_names
{
	my ($node) = @_;

	# resync() and suspend_tables() have gained an optional last argument, so their old calls still work.
	my $added = qr/(?:, keep_references boolean DEFAULT false|relations regclass\[\] DEFAULT NULL::regclass\[\])(?=\))/;
	my %has = map { (s/$added//r => 1) } split(/\n/, $node->sql($surface));

	# What 1.6 has renamed or removed; the changelog lists it.
	my $changed = qr/^quorum\.(foreign_key_actions|defer_read_barrier|independent)\ |keep_rows|discard
	  |^(node_counters|token_samples)\(|^node_\w+_1_[12]\(|^removed_key\./x;
	return join("\n", grep { !$has{$_} && !/$changed/ } split(/\n/, $was{$surface}));
}

# ---- node by node, under load ---------------------------------------------------------------------------------------

# Portion after portion, each in one transaction, on whatever node takes it; none is tried again.  Those that were acknowledged are listed in a file.
my ($portion_rows, $portions_file) = (5000, "$PostgreSQL::Test::Utils::tmp_check/portions");

sub start_bulk_load
{
	my $pid = fork() // die "fork: $!";
	return $pid if $pid;
	my $stopped = 0;
	local $SIG{TERM} = sub { $stopped = 1; };
	for (my $portion = 1; !$stopped; $portion++)
	{
		my $node = ($first, $second, $third)[ $portion % 3 ];
		my $result = eval { $node->query("INSERT INTO bulk SELECT $portion, i, repeat('x', 300) FROM generate_series(1, $portion_rows) AS i", timeout => 60) };
		append_to_file($portions_file, "$portion\n") if $result && $result->{ok};
		Time::HiRes::sleep(0.1);
	}
	_exit(0);
}

sub acknowledged_portions
{
	my @portions = -e $portions_file ? split(/\n/, slurp_file($portions_file)) : ();
	return @portions;
}

sub wait_for_portions
{
	my ($count) = @_;
	my $before = acknowledged_portions();
	QuorumCluster::wait_until('the bulk load to go on', sub { acknowledged_portions() >= $before + $count }, 120);
	return;
}

@{ $cluster->{nodes} } = ($first, $second, $third);
my $load = FaultLoad->new($cluster, clients => 4, watch => 0, pause_us => 5_000);
$load->start;
$load->wait_for_writes(100);
my $bulk_load = start_bulk_load();
wait_for_portions(3);
foreach my $node ($first, $second, $third)
{
	my $since = time();
	$released->remove($node);
	$load->wait_for_write($since);
	QuorumCluster::wait_until($node->name . ' to take part', sub { ($node->status('has_quorum') // '') eq 't' });
	$cluster->wait_applied;
	$load->wait_for_writes(100);
	wait_for_portions(3);
	is(missing_names($node), '', $node->name . ' has all names as they were');
}
kill('TERM', $bulk_load);
waitpid($bulk_load, 0);
$load->stop;
my ($longest, $last) = (0, undef);
foreach my $ended (sort { $a <=> $b } map { $_->[1] } @{ $load->{all_acknowledged} })
{
	$longest = $ended - $last if defined $last && $ended - $last > $longest;
	$last = $ended;
}
cmp_ok($longest, '<', $longest_outage_s, sprintf('the longest time without an acknowledged write was %.1f s', $longest));
$load->check(least_acknowledged => 400);

# ---- all is there ---------------------------------------------------------------------------------------------------
$_->sql('ALTER EXTENSION pg_quorum UPDATE') foreach $cluster->nodes;
is(missing_names($first), '', 'the updated extension has all names as they were');
$cluster->wait_for_newest_log_format;
is($second->sql(q{SELECT * FROM quorum.outcome('kept')}), $was{q{SELECT * FROM quorum.outcome('kept')}}, 'a token of the release is known');
is($third->query(q{BEGIN; SET LOCAL quorum.token = 'kept'; INSERT INTO long_ago VALUES (-100, 'again'); COMMIT})->{sqlstate}, '23505', 'and takes effect once');
QuorumCluster::wait_until('tokens to be kept in a table', sub { $third->sql(q{SELECT count(*) FROM quorum.tables WHERE table_name = 'transaction_token' AND state = 'active'}) eq '1' });
my $kept_tokens = $third->sql('SELECT count(*) FROM quorum.transaction_token WHERE is_committed');
$third->sql(q{BEGIN; SET LOCAL quorum.token = 'after the upgrade'; INSERT INTO long_ago VALUES (-101, 'once'); COMMIT});
$cluster->wait_applied;
is($_->sql('SELECT count(*) FROM quorum.transaction_token WHERE is_committed'), $kept_tokens + 1, 'a new one is kept, on ' . $_->name) foreach $cluster->nodes;
my $outcome = $third->sql("SELECT outcome FROM quorum.outcome('open $open')");
is($outcome, $third->sql("SELECT CASE WHEN count(*) = 1 THEN 'committed' ELSE 'rejected' END FROM long_ago WHERE id = -$open"), "what was open is told: $outcome");
foreach my $table ('every_type', 'long_ago', 'bulk', $load->tables)
{
	is($first->sql("SELECT bool_and(matches) FROM quorum.verify('$table')", timeout => 120), 't', "$table is the same on all nodes");
}
my @portions = acknowledged_portions();
is($second->sql('SELECT count(*) FROM (SELECT FROM bulk GROUP BY portion HAVING count(*) = ' . $portion_rows . ' AND portion IN (' . join(', ', @portions) . ')) AS whole'),
	scalar(@portions), 'each portion of the bulk load that was acknowledged is there: ' . @portions);
is($second->sql("SELECT count(*) FROM (SELECT FROM bulk GROUP BY portion HAVING count(*) <> $portion_rows) AS part"), 0, 'and none in part');
my $numbers = $second->sql('INSERT INTO every_type (a) VALUES (true) RETURNING id > 50 AND number > 50');
is($numbers, 't', 'sequences go on');

# ---- the removed node comes back ------------------------------------------------------------------------------------
$released->remove($removed);
QuorumCluster::wait_until('it to hear that it was removed', sub { ($removed->status('role') // '') eq 'removed' });
$removed->sql('SELECT quorum.leave_cluster()', timeout => 60);
$removed->sql('ALTER EXTENSION pg_quorum UPDATE');
my $join = $removed->query("SELECT quorum.join_cluster('n4', '" . $removed->peer_conninfo . "', via => '" . $first->peer_conninfo(user => 'quorum_operator') . "', overwrite => true)",
	timeout => 180);
ok($join->{ok}, 'a node that the release had removed joins with its rows') or diag($join->{stderr});
is($removed->digest('every_type'), $first->digest('every_type'), 'and has what the others have');
$cluster->cleanup;
done_testing();
