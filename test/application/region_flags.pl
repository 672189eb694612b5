# Unleash, a server of feature flags that migrates when it starts, runs in three regions with shared flags and tokens.
# It is upgraded by a major version, and then one region fails over to its standby.  test/run/check-regions installs it.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../lib";
use HTTP::Tiny;
use IPC::Run;
use JSON::PP;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Region;
use Test::More;

my ($OLD, $NEW) = sort { $a cmp $b } glob("$ENV{TESTDIR}/build/unleash/*");
my $ADMIN = '*:*.first-admin-token';
my $FLAGS = 'admin/projects/default/features';
my $http = HTTP::Tiny->new(timeout => 60, proxy => undef, http_proxy => undef);
my %programs;    # by the name of the region
my %is_on;       # each flag, as last acknowledged

END { local $? = $?; $_->{process}->kill_kill(grace => 1) foreach values %programs; }

sub request
{
	my ($region, $method, $path, $body, $token) = @_;
	my $answer = $http->request($method, "http://127.0.0.1:$programs{ $region->name }{port}/api/$path", {
		headers => { authorization => $token // $ADMIN, 'content-type' => 'application/json' },
		$body ? (content => encode_json($body)) : () });
	die "$region->{name}: $method $path: $answer->{status} $answer->{content}\n" unless $answer->{success};
	return $answer->{content} ? decode_json($answer->{content}) : undef;
}

sub stop { my ($region) = @_; return delete($programs{ $region->name })->{process}->kill_kill(grace => 5); }

sub start
{
	my ($version, $variables, @regions) = @_;
	local %ENV = (PATH => $ENV{PATH}, INIT_ADMIN_API_TOKENS => $ADMIN, %$variables);
	foreach my $region (@regions)
	{
		my $port = PostgreSQL::Test::Cluster::get_free_port();
		my $log = "$PostgreSQL::Test::Utils::log_path/unleash_$region->{name}.out";
		my @command = ('node', "$FindBin::Bin/region_flags.cjs", $version, $region->{home}, $region->port, $port);
		$programs{ $region->name } = { port => $port, process => IPC::Run::start(\@command, '<', '/dev/null', '>>', $log, '2>&1') };
	}
	foreach my $region (@regions)
	{
		QuorumCluster::wait_until("Unleash in $region->{name}", sub {
			$programs{ $region->name }{process}->pumpable or die "Unleash has ended in $region->{name}\n";
			return eval { request($region, GET => $FLAGS) };
		}, 300, sub { $@ });
	}
	return;
}

# Each region creates a flag, and the next one switches it.  A token from the first region reads them all everywhere.
sub use_flags
{
	my ($phase, @regions) = @_;
	foreach my $number (0 .. $#regions)
	{
		my ($creator, $switcher) = @regions[ $number, $number - 1 ];
		my $flag = "$phase-$creator->{name}";
		request($creator, POST => $FLAGS, { name => $flag, type => 'release' });
		request($switcher, POST => "$FLAGS/$flag/environments/development/on", {});
		$is_on{$flag} = 1;
	}
	my ($oldest) = grep { $is_on{$_} } sort keys %is_on;
	request($regions[-1], POST => "$FLAGS/$oldest/environments/development/off", {});
	$is_on{$oldest} = 0;

	my $token = request($regions[0], POST => 'admin/api-tokens',
		{ type => 'client', tokenName => $phase, environment => 'development', projects => ['*'] })->{secret};
	foreach my $region (@regions)
	{
		my $flags = request($region, GET => $FLAGS)->{features};
		my %shown = map { $_->{name} => scalar(grep { $_->{name} eq 'development' && $_->{enabled} } @{ $_->{environments} }) } @$flags;
		is_deeply(\%shown, \%is_on, "$phase: $region->{name} has every flag as it was switched last");
		ok((grep { $_->{secret} eq $token } @{ request($region, GET => 'admin/api-tokens')->{tokens} }), 'and the new token');
	}
	return;
}

my @regions = my ($n1, $n2, $n3) = Region::form(map { Region::server($_) } qw(n1 n2 n3));
foreach my $region (@regions)
{
	my $rules = "$region->{data}/pg_hba.conf";
	rename($rules, "$rules.old") or die "rename: $!";
	append_to_file($rules, "local app app trust\n" . slurp_file("$rules.old"));
	$region->sql($_) foreach 'CREATE ROLE app LOGIN; ALTER DATABASE app OWNER TO app', 'SELECT pg_reload_conf()',
	  'GRANT EXECUTE ON FUNCTION quorum.replicate_tables, quorum.suspend_tables, quorum.resume_tables TO app';
}

# ---- one region installs Unleash, the others begin with its dump, and then they share the flags and tokens
start($OLD, {}, $n1);
stop($n1);
my $dump = "$n1->{home}/dump";
$n1->run_or_die(qw(pg_dump -Fc --no-sync --exclude-schema quorum -d app -h), $n1->{home}, '-p', $n1->port, '-f', $dump);
$_->run_or_die(qw(pg_restore --single-transaction -d app -h), $_->{home}, '-p', $_->port, $dump) foreach $n2, $n3;
$n1->sql(q{SET ROLE app; SELECT quorum.replicate_tables('{projects, environments, project_environments, features,
	feature_environments, feature_strategies, api_tokens, api_token_project}')});
start($OLD, {}, @regions);
use_flags('first', @regions);

# ---- the upgrade
$n2->sql('SET ROLE app; SELECT quorum.suspend_tables()');
stop($_) foreach @regions;
start($NEW, { PGOPTIONS => '-c quorum.ddl=local' }, @regions);
$n1->sql('SET ROLE app; SELECT quorum.resume_tables(overwrite => true)');
use_flags('upgraded', @regions);

# ---- the failover, to a standby that lacks the last switches
my $standby = Region::standby_of($n3);
my $events = $n3->sql('SELECT count(*) FROM events');
Region::catch_up($standby, $n3);
Region::promote($standby);
use_flags('unreplayed', @regions);
$n3->kill9;
stop($n3);
$standby->sql(Region::call('replace_node', 'n3', $n1, $n2));
cmp_ok($standby->sql('SELECT count(*) FROM events'), '>=', $events, 'the region keeps its own events');
start($NEW, {}, $standby);
use_flags('failed-over', $n1, $n2, $standby);

is($n1->sql(q{SELECT bool_and(matches) FROM quorum.tables, quorum.verify(format('%I.%I', schema_name, table_name)::regclass)}),
	't', 'all copies are equal');
done_testing();
