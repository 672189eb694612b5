
=head1 NAME

Monitoring - Prometheus and its exporters beside a cluster of a test

=head1 SYNOPSIS

  my $monitoring = Monitoring->new($cluster);    # undef unless QUORUM_MONITORING names the folder that test/run/check-monitoring makes
  $monitoring->wait_for('QuorumNodeLags');       # that alarm fires, and no other; '' is none
  $monitoring->wait_for_pending('QuorumNodeHasProblem', 'n2');    # for alerts that take minutes to fire; '' is no node
  my @unknown = $monitoring->unknown_metrics;    # that the dashboard or an alarm asks for, and no exporter gives
  $monitoring->stop;

=cut

package Monitoring;

use strict;
use warnings;

use HTTP::Tiny;
use IPC::Run;
use JSON::PP;
use Manual;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

sub new
{
	my ($class, $cluster) = @_;
	my $folder = $ENV{QUORUM_MONITORING} or return;
	my $self = bless { folder => $folder, runs => [], log => "$PostgreSQL::Test::Utils::tmp_check/log" }, $class;
	my $page = Manual->new('docs/MONITORING.md', 'Monitoring');
	my $exporter = $page->block(qr/DATA_SOURCE_NAME/) =~ s/(?=prometheus-)/exec $folder\//r =~ s/(?=queries\.yaml)/$folder\//r;
	my @targets;
	foreach my $node ($cluster->nodes)
	{
		my $address = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
		my $server = 'host=' . $node->host . ' port=' . $node->port . ' dbname=postgres';

		# The exporter's own metrics would cost too much at one scrape a second.
		$self->_start('exporter_' . $node->name, 'bash', '-c', $exporter =~ s/host=\S+ dbname=app/$server/r =~ s/\n\z/ "\$@"/r, 'bash',
			'--disable-default-metrics', '--disable-settings-metrics', '--no-collector.database', '--no-collector.bgwriter',
			"--web.listen-address=$address");
		push @targets, $address;
	}
	$self->{targets} = \@targets;
	$self->{address} = '127.0.0.1:' . PostgreSQL::Test::Cluster::get_free_port();
	my $data = "$PostgreSQL::Test::Utils::tmp_check/prometheus_$$";    # tests that run together have one folder
	my $config = "$data.yaml";
	my $job = $page->block(qr/scrape_configs/) =~ s/(?=alarms\.yaml)/$folder\//r;
	$job =~ s/targets: \K.*/encode_json(\@targets)/e or die 'the example has no targets';
	PostgreSQL::Test::Utils::append_to_file($config, "global: {scrape_interval: 1s, evaluation_interval: 1s}\n$job");
	$self->_start('prometheus', "$folder/prometheus", "--config.file=$config", "--storage.tsdb.path=$data",
		"--web.listen-address=$self->{address}");
	QuorumCluster::wait_until('Prometheus to hear of all nodes', sub { my @up = $self->_query('pg_quorum_status_voters'); return @up == @targets }, 60);
	return $self;
}

sub _start
{
	my ($self, $name, @command) = @_;
	my $log = "$self->{log}/$name.log";
	push @{ $self->{runs} }, IPC::Run::start(\@command, '<', '/dev/null', '>', $log, '2>&1');
	return;
}

sub _get
{
	my ($self, $url) = @_;
	my $answer = HTTP::Tiny->new(timeout => 10)->get($url);
	return $answer->{success} ? $answer->{content} : '';
}

sub _query
{
	my ($self, $expression) = @_;
	my $answer = $self->_get("http://$self->{address}/api/v1/query?" . HTTP::Tiny->new->www_form_urlencode({ query => $expression }));
	return $answer ? @{ decode_json($answer)->{data}{result} } : ();
}

# The alarms that fire, by name, each once.  These clusters have no WAL archive, so the alert about
# that would depend on how long a test takes; test/monitoring/archive_alerts.yaml covers it.
sub firing
{
	my ($self) = @_;
	my %names = map { $_->{metric}{alertname} => 1 } $self->_query('ALERTS{alertstate="firing",alertname!="QuorumNotArchiving"}');
	return join(', ', sort keys %names);
}

sub wait_for
{
	my ($self, $expected, $meanwhile) = @_;
	my $as_expected = eval {
		QuorumCluster::wait_until('alarms', sub { $meanwhile->() if $meanwhile; return $self->firing eq $expected }, 60);
	};
	ok($as_expected, $expected ne '' ? "the alarm $expected fires, and no other" : 'no alarm fires') or diag('firing: ' . $self->firing);
	return;
}

sub wait_for_pending
{
	my ($self, $alert, $expected) = @_;
	my $nodes = sub { join(' ', sort map { $_->{metric}{node_name} } $self->_query(qq{ALERTS{alertname="$alert"}})) };
	eval { QuorumCluster::wait_until($alert, sub { $nodes->() eq $expected }, 60) };
	return is($nodes->(), $expected, "the alert $alert is pending for " . ($expected || 'no node'));
}

sub unknown_metrics
{
	my ($self) = @_;
	my %known = map { $_ => 1 } map { /^(\w+)/gm } map { $self->_get("http://$_/metrics") } @{ $self->{targets} };
	my @asked = map { PostgreSQL::Test::Utils::slurp_file("$self->{folder}/$_") =~ /\b(pg_quorum_\w+)/g } 'dashboard.json', 'alarms.yaml';
	return (scalar(@asked), grep { !$known{$_} } @asked);
}

sub stop
{
	my ($self) = @_;
	$_->kill_kill(grace => 10) foreach splice(@{ $self->{runs} });
	return;
}

sub DESTROY { my ($self) = @_; $self->stop; return; }

1;
