# Tier: long
# Release 1.5 has stored settings that no longer exist.  A rolling upgrade deletes them, but not before a node can do
# without them.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Lifecycle;
use Machine;
use OlderBuild;
use PostgreSQL::Test::Utils;
use RollingUpgrade qw(wait_for start switch_to);
use Test::More;

my $released = OlderBuild->released('1.5');
my $REMOVED = q{'^quorum\.(independent|foreign_key_actions|defer_read_barrier)$'};
my $LINES = "SELECT string_agg(name, ' ' ORDER BY name) FROM pg_file_settings WHERE name ~ $REMOVED";
my $GRANTS = "SELECT count(*) FROM pg_parameter_acl WHERE parname ~ $REMOVED";
my $ROWS = "SELECT count(*) FROM quorum.config_item WHERE name ~ $REMOVED";
append_to_file($Machine::password_file, "secret\n");

sub with_release
{
	my ($code) = @_;
	local $ENV{PATH} = $released->installation . ":$ENV{PATH}";
	local $Machine::tool = $released->quorumctl;
	return $code->();
}

sub upgrade
{
	my ($node) = @_;
	Lifecycle::stop($node);
	start($node);
	is($node->sql($LINES), '', $node->name . ' has no such line after its upgrade');
	is($node->sql('SELECT count(*) FROM pg_file_settings WHERE error IS NOT NULL'), 0, 'and no error in its files');
	return;
}

# ---- independent servers

my @nodes = my ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
with_release(sub {
	$_->create_server foreach $n1, $n2;
	$n1->run_or_die($Machine::tool, 'init', $n1->as_node, qw(-d app --independent --restart --log), $n1->{log},
		'--tls', $Machine::tls, '--peers', join(',', map { $_->address } $n2, $n3));
	$n2->run_or_die($Machine::tool, $n2->join_through($n1));
});
$n1->sql(q{CREATE TABLE account AS SELECT generate_series(1, 2) AS id; ALTER TABLE account ADD PRIMARY KEY (id)});
$n1->sql(q{SELECT quorum.replicate('account')});
is($n2->sql($LINES), 'quorum.foreign_key_actions quorum.independent', 'release 1.5 has written two of the settings');
$n2->sql('ALTER SYSTEM SET quorum.defer_read_barrier = off');
upgrade($n2);
$n2->sql('ALTER EXTENSION pg_quorum UPDATE');
is($n2->sql(q{SELECT quorum.wants_vote(), count(*) FROM pg_file_settings WHERE name ~ 'wants_vote'}), 't|0',
	'the learner keeps its wish to vote, but not as a setting');

# IPC::Run has remembered the programs of release 1.5.
$n3->create_server;
Lifecycle::stop($n3);
$n3->run_or_die(`pg_config --bindir` =~ s{\n}{/pg_ctl}r, qw(-s -w start -D), $n3->{data}, '-l', $n3->{log});
$n3->ctl_is([ $n3->join_through($n1) ], 0, qr/n3 is a voter/, 'a new server joins through release 1.5, and finds the waiting learner');
is($n3->sql($LINES), '', 'it does not take the settings over');
is($n1->sql($LINES), 'quorum.foreign_key_actions quorum.independent', 'release 1.5 keeps them');

wait_for($_, 'SELECT count(*) FROM account', 2) foreach @nodes;
$_->sql('CREATE TABLE cart (account int REFERENCES account ON DELETE CASCADE); INSERT INTO cart VALUES (1), (2)') foreach @nodes;
$n3->sql('DELETE FROM account WHERE id = 1');
ok(wait_for($n1, 'TABLE cart', 2), 'a local foreign key still acts with release 1.5');
$n2->sql('DELETE FROM cart WHERE account = 1');

upgrade($n1);
ok(wait_for($_, $GRANTS, 0), 'the privileges on the settings are revoked on ' . $_->name) foreach $n1, $n2;
Lifecycle::stop($_) foreach @nodes;

# ---- the whole server

@nodes = ($n1, $n2, $n3) = map { Machine->new($_) } qw(n1 n2 n3);
with_release(sub {
	Lifecycle::init($n1, [ $n2, $n3 ], '--all-databases', '--tls', $Machine::tls);
	$n2->run_or_die($Machine::tool, $n2->join_through($n1), '--bindir', $released->installation);
});
$n1->sql("SELECT quorum.set_server_setting($_)")
  foreach q{'quorum.foreign_key_actions', 'on'}, q{'quorum.defer_read_barrier', NULL};
wait_for($_, $LINES, 'quorum.foreign_key_actions') foreach $n1, $n2;
$n3->ctl_is([ $n3->join_through($n1) ], 0, qr/make n2 and n3 voters/, 'a new clone finds the waiting learner of release 1.5');
is($n3->sql($LINES), '', 'and does not inherit the line');
upgrade($n2);
switch_to($n2);

# Once a node has this change, it has looked at all stored settings.
$n2->sql(q{SELECT quorum.set_server_setting('lock_timeout', '1h')});
wait_for($_, 'SHOW lock_timeout', '1h') foreach @nodes;
is($n2->sql($LINES), '', 'a stored value does not return to the file');
is($n2->sql(q{SELECT count(*) FROM quorum.problems WHERE node_name <> 'n1'}), 0, 'and is no problem');
is(join(' ', map { $n1->sql($_) } $LINES, $ROWS, $GRANTS), 'quorum.foreign_key_actions 2 3',
	'release 1.5 keeps the line, the rows and the privileges under a new leader');

upgrade($n1);
ok(wait_for($_, "SELECT ($ROWS) + ($GRANTS)", 0), 'the rows and privileges are gone on ' . $_->name) foreach @nodes;
is($n2->sql(q{SELECT value FROM quorum.configuration WHERE name = 'lock_timeout'}), '1h', 'other stored settings stay');
ok(wait_for($n2, 'SELECT count(*) FROM quorum.problems', 0), 'no problem is left');

done_testing();
