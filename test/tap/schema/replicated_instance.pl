# quorum.replicate_instance(), and the life of one database.  test/soak/instance_databases.pl has the rest.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use Instance;
use Test::More;

my $cluster = Instance->new(nodes => 2, conf => "fsync = off\nquorum.election_timeout = 10s");
my $leader = $cluster->wait_for_leader;
my ($follower) = $cluster->followers;
my $LIST = q{SELECT string_agg(datname || ':' || datdba::regrole, ' ' ORDER BY datname) FROM pg_database
	WHERE datname !~ '^(template|postgres|pg_quorum_)'};

is($leader->sql('SELECT * FROM quorum.replicate_instance()', timeout => 180), "postgres|t|\ntemplate1|t|",
	'all databases are replicated');
$leader->sql('CREATE ROLE app CREATEDB; CREATE TABLE t AS SELECT 1 AS id', dbname => 'template1', timeout => 120);
my $created = $leader->query('SET ROLE app; CREATE DATABASE a', timeout => 120);
ok($created->{ok}, 'a role with CREATEDB creates a database') or diag($created->{stderr});
unlike($created->{stderr}, qr/not replicated/, 'and is not told that it stays on this node');
$leader->sql('INSERT INTO t VALUES (2)', dbname => 'a');
$cluster->all_show_in('a', 'SELECT sum(id) FROM t', 3, 'a new database has the rows of its template, and its own');
$follower->refuses('a follower refuses DROP DATABASE', 'DROP DATABASE a', '25006', qr/read-only/);

$leader->sql('SET ROLE app; ALTER DATABASE a RENAME TO b', timeout => 120);
$cluster->all_show_in('postgres', $LIST, 'b:app', 'its owner renames it');
$leader->sql('SET ROLE app; DROP DATABASE b; RESET ROLE; DROP ROLE app', timeout => 120);
$cluster->all_show_in('postgres', $LIST, '', 'and drops it');
ok($_->poll_query_until('postgres', 'SELECT count(*) = 3 FROM pg_database'), $_->name . ' removes it')
  foreach $cluster->nodes;

done_testing();
