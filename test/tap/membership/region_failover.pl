# Tier: extra
# quorum.replace_node(): a promoted standby takes its primary's place, with its local rows.
use strict;
use warnings;
use lib 'test/lib';
use Lifecycle;
use Manual;
use PostgreSQL::Test::Utils;
use Region;
use Test::More;

my ($n1, $n2, $old) = Region::form(map { Region::server($_) } qw(n1 n2 n3));
my $replace = Region::on_loopback(Manual->new('docs/MARKED-TABLES.md', 'region_failover')->block(qr/replace_node/), $n1, $n2);
my $member = q{SELECT node_id FROM quorum.node_members() WHERE node_name = 'n3'};
$n1->sql(q{CREATE TABLE account (id serial PRIMARY KEY, region text); SELECT quorum.replicate('account')});
Region::await($old, 'SELECT count(*) FROM account', 0);
$old->sql(q{CREATE TABLE invoice (account int REFERENCES account ON DELETE CASCADE);
	INSERT INTO account (region) VALUES ('stays'), ('leaves'); INSERT INTO invoice SELECT id FROM account});
$old->sql(q{CREATE SUBSCRIPTION own CONNECTION 'host=127.0.0.1 port=1' PUBLICATION none WITH (connect = false)});
my $new = Region::standby_of($old);

# ---- calls that would harm the cluster
Region::refuses($new, 'a standby is not promoted by the call', $replace, '55000', qr/in recovery/);
Region::catch_up($new, $old);
Region::promote($new);
Region::refuses($new, 'a primary that still runs is not removed', $replace, '55000', qr/"n3" is still running/);
Region::refuses($new, "another region's place is not taken", Region::call('replace_node', 'n2', $n1), '55000', qr/data of node "n3"/);
is($n1->sql($member), 3, 'the members have not changed');

# ---- the leader's machine is lost, with commits that its standby lacks
$old->sql(q{SELECT quorum.transfer_leadership('n3')});
$old->sql(q{INSERT INTO account (region) VALUES ('missed')});
$n1->sql(q{DELETE FROM account WHERE region = 'leaves'});
$new->sql('ALTER SUBSCRIPTION own ENABLE');
$old->kill9;
$new->sql($replace);
is($new->voters, 'n1 n2 n3', 'one call makes the standby a voter');
$new->sql('ALTER SUBSCRIPTION own DISABLE');
$new->sql(q{INSERT INTO account (region) VALUES ('new')});
is($_->sql(q{SELECT string_agg(region, ' ' ORDER BY region) FROM account}), 'missed new stays', 'no commit is missing')
  foreach $n1, $new;
Region::await($new, 'SELECT region FROM invoice LEFT JOIN account ON id = account', 'stays');
pass('it has its local rows, and their foreign key has acted');

my $id = $n1->sql($member);
$new->sql($replace);
is($n1->sql($member), $id, 'a repeated call changes nothing');

# ---- the old primary returns
$old->start;
Region::await($old, 'SELECT role FROM quorum.status', 'removed');
Region::refuses($old, 'the old primary serves no read', 'TABLE account', '25006', qr/removed/);
Region::refuses($old, 'and no write', q{INSERT INTO account (region) VALUES ('old')}, '25006', qr/removed/);
Region::refuses($old, 'nor does it take the place back', $replace, '55000', qr/"n3" is still running/);
Lifecycle::stop($old);

# ---- switchovers without pg_rewind, after which a server is promoted with its old identity
my $other = Region::standby_of($new);
foreach my $round (1, 2)
{
	Region::catch_up($other, $new);
	Lifecycle::stop($new);
	Region::promote($other);
	Region::follow($new, $other);
	Region::answer($other, [ 'SET statement_timeout = 300', $replace ]) if $round == 2;    # an interrupted call
	$other->sql($replace);
	$other->sql(qq{INSERT INTO account (region) VALUES ('round $round'); INSERT INTO invoice VALUES (lastval())});
	is($n2->sql(q{SELECT count(*) FROM account WHERE region ^@ 'round'}), $round, "switchover $round");
	($new, $other) = ($other, $new);
}
is($new->sql('SELECT count(*) FROM invoice'), 3, 'the local rows of each primary are there');
Region::await_links($n1, $n2, $new);
is($n1->sql(q{SELECT bool_and(matches), count(*) FROM quorum.verify('account')}), 't|3', 'all copies are equal');
unlike(slurp_file($_->{log}), qr/hush/, 'the password is not logged') foreach $new, $other, $old;

# ---- a backup from before some migrations
Lifecycle::stop($other);

sub lose_after
{
	my ($migrations) = @_;
	my $backup = Region::standby_of($new);
	Lifecycle::stop($backup);
	$migrations->();
	Lifecycle::stop($new);
	$backup->start;
	Region::promote($backup);
	return $new = $backup;
}

lose_after(sub {
	$n1->sql($_) foreach 'ALTER TABLE account ADD UNIQUE (region)',
	  q{CREATE TABLE invite (id int PRIMARY KEY, region text REFERENCES account (region)); SELECT quorum.replicate('invite')};
});
is(Region::answer($new, [ $replace, 'SELECT count(*) FROM invite' ]) =~ s/\A\s+//r, 0, 'a backup may lack a key that a new table references');

my $upgrade = q{SET quorum.ddl = 'local'; ALTER TABLE account ADD plan int};
lose_after(sub {
	$n1->sql('SELECT quorum.suspend_tables()');
	Region::await($_, q{SELECT count(*) > 0 FROM quorum.problems WHERE problem = 'tables_suspended'}, 't') foreach $n2, $new;
	$_->sql($upgrade) foreach $n1, $n2, $new;
	$n1->sql('SELECT quorum.resume_tables()');
});
like(Region::answer($new, $replace), qr/resume_tables/, 'one from before an upgrade of the application is told what to do');
$new->sql($_) foreach $upgrade, 'SELECT quorum.resume_tables()', $replace;
is($new->voters, 'n1 n2 n3', 'and then takes its place');
is($new->sql('SELECT count(*), count(plan) FROM account JOIN invoice ON id = account'), '3|0', 'with its local rows');

# ---- a new server, when tables use each other's sequences
$new->sql(q{CREATE TABLE staff (id serial PRIMARY KEY); SELECT quorum.replicate('staff')});
Region::await($n1, 'SELECT count(*) FROM staff', 0);
$n1->sql(q{CREATE TABLE boss (LIKE staff INCLUDING ALL); SELECT quorum.replicate('boss')});
my $n4 = Region::server('n4');
$n4->sql(Region::call('join', 'n4', $n1));
is($n4->sql('INSERT INTO boss DEFAULT VALUES RETURNING id > 0'), 't', "a table that uses a later one's sequence is copied");

done_testing();
