# Tier: extra
# A cluster of whole servers refuses what would leave part of it unreplicated, or hand its data to the wrong role.
# "make coverage" lists the errors that no test reaches.
use strict;
use warnings;
use lib 'test/lib';
use Guards;
use PostgreSQL::Test::Utils;
use QuorumCluster;
use Test::More;

my $cluster = QuorumCluster->new(nodes => 1, setup => 'server', conf => "max_prepared_transactions = 2\n");
my $node = $cluster->wait_for_leader;
my @HOME = (dbname => $node->{home});
my $LOCAL = 'SET quorum.ddl = local;';
$node->sql('CREATE ROLE stranger; CREATE TABLE t (id int PRIMARY KEY, v text)');
$node->sql("$LOCAL CREATE ROLE resident");
$node->sql('CREATE DATABASE model IS_TEMPLATE true');

# ---- all databases stay replicated

Guards::check($node,
	[ 'multi-primary mode', q{SELECT quorum.set_writes('any')}, '0A000', qr/while the whole instance is replicated/ ],
	[ 'one local database', 'SELECT quorum.unreplicate_database()', '0A000', qr/one database of a replicated instance/ ],
	[ 'one local schema', q{SELECT quorum.unreplicate_schema('public')}, '55000', qr/with the database/ ],
	[ 'an adoption from another database', 'SELECT quorum.replicate_instance()', '0A000', qr/only in database/ ],
	[ 'an adoption in a transaction', 'BEGIN; SELECT quorum.replicate_instance()', '25001', qr/transaction block/, @HOME ],
	[ 'a label by hand', q{SECURITY LABEL FOR pg_quorum_cluster ON DATABASE model IS NULL}, '0A000', qr/labels itself/ ],
	[ 'a label that is committed later', "$LOCAL BEGIN; SECURITY LABEL FOR pg_quorum_cluster ON DATABASE home IS NULL; PREPARE TRANSACTION 'p'",
		'0A000', qr/changed the label/, @HOME ],
	[ 'a view of a local table', "$LOCAL CREATE TABLE own (); RESET quorum.ddl; CREATE VIEW v AS TABLE own", '0A000', qr/cannot depend on table own/ ],
	[ 'an idempotency key that would be lost', q{SELECT quorum.outcome('key')}, '0A000', qr/only in database "home"/ ],
	[ 'a malformed label', "$LOCAL SECURITY LABEL FOR pg_quorum_cluster ON DATABASE model IS 'x'", '22023', qr/not a valid label/ ]);

# ---- commands for databases and indexes

Guards::check($node,
	[ 'the name of a dropped database', 'CREATE DATABASE pg_quorum_dropped_1', '42939', qr/reserved/ ],
	[ 'the name of a replaced database', 'ALTER DATABASE model RENAME TO pg_quorum_replaced_1', '42939', qr/reserved/ ],
	[ 'an owner that other nodes lack', 'CREATE DATABASE new OWNER resident', '0A000', qr/local role "resident"/ ],
	[ 'dropping a template', 'DROP DATABASE model', '42809', qr/template database/ ],
	[ 'dropping the current database', 'DROP DATABASE postgres', '55006', qr/currently open/ ],
	[ 'the name of a leftover index', 'CREATE INDEX CONCURRENTLY t_ccnew ON t (v)', '42939', qr/cannot create index/ ]);

my $subscribe = "CREATE SUBSCRIPTION s CONNECTION '" . $node->peer_conninfo . q{' PUBLICATION p WITH (connect = false)};
$node->sql($subscribe, dbname => 'model');
$node->sql('ALTER DATABASE model IS_TEMPLATE false; CREATE ROLE feeder SUPERUSER');
$node->sql("SET ROLE feeder; $subscribe", @HOME);
Guards::check($node,
	[ 'dropping a database with a subscription', 'DROP DATABASE model', '55006', qr/logical replication subscription/ ],
	[ "a change of a subscription's owner from elsewhere", 'ALTER ROLE feeder NOSUPERUSER', '0A000', qr/change of role "feeder"/ ]);

# ---- the snapshot of a copy

my $import = q{SET TRANSACTION SNAPSHOT 'pg_quorum-0};
my $BEGIN = 'BEGIN ISOLATION LEVEL REPEATABLE READ, READ ONLY;';
my $PEER = 'SET ROLE quorum_link;';
my ($tag) = $node->sql(q{SELECT label FROM pg_shseclabel WHERE objoid = (SELECT oid FROM pg_database WHERE datname = 'postgres')})
  =~ /(\d+)/;
my $cluster_id = Guards::cluster_id($node);
Guards::check($node,
	[ 'an import by an ordinary role', "SET ROLE stranger; $BEGIN $import-$tag'", '42501', qr/to import the snapshot/ ],
	[ 'an import after a query', "$PEER $BEGIN SELECT; $import-$tag'", '25001', qr/at the start of a transaction/ ],
	[ 'an import of nothing', "$PEER $BEGIN $import-$tag'", '55000', qr/could not import/ ],
	[ 'a copy of one database', "$PEER $BEGIN CALL quorum.send_tables(2, '$cluster_id')", '55000', qr/only together with/ ]);

# ---- the stored configuration

sub login_rule { my ($rule) = @_; return "SELECT quorum.set_login_rule('rule', '$rule')"; }

Guards::check($node,
	[ 'a setting without a name', q{SELECT quorum.set_server_setting(NULL, '1')}, '22004', qr/must not be null/ ],
	[ 'a malformed list of libraries', q{SELECT quorum.set_server_setting('session_preload_libraries', '"x')}, '22023', qr/list syntax/ ],
	[ 'a malformed login rule', login_rule('host all all 127.0.0.1/32 guess'), '22023', qr/would not be valid/ ]);

my $path = $node->data_dir . '/pg_hba.conf';
my $rule = login_rule('host postgres stranger 127.0.0.1/32 reject');
$node->sql($rule);
QuorumCluster::wait_until('the rule to be written', sub { slurp_file($path) =~ /stranger/ });
my $intact = slurp_file($path);

sub write_rules
{
	my ($text) = @_;
	open(my $file, '>', $path) or die "$path: $!";
	print $file $text;
	close($file) or die "$path: $!";
	return;
}

foreach my $case ([ 'without its end mark', $intact =~ s/(stranger.*\n).*\n/$1/r, qr/lacks a mark/ ], [ 'that is empty', '', qr/empty/ ])
{
	my ($name, $text, $message) = @$case;
	write_rules($text);
	Guards::check($node, [ "a change of a pg_hba.conf $name", $rule =~ s/reject/scram-sha-256/r, 'F0000', $message ]);
	is(slurp_file($path), $text, 'the file is left alone');
}
write_rules($intact);

# ---- a server that is not a member yet

my $outsider = $cluster->add_instance('n2');
$outsider->{outside} = 1;
$outsider->sql(q{SELECT lo_from_bytea(0, 'mine')}, @HOME);
my $join = sprintf(q{SELECT quorum.join_cluster('n2', '%s', via => '%s')}, $outsider->peer_conninfo,
	$node->peer_conninfo(user => 'quorum_operator'));
Guards::check($outsider, [ 'a join that would replace its large objects', $join, '55000', qr/has large objects/ ]);

is($node->sql(q{SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database}), 'home model postgres template0 template1',
	'the databases are unchanged');

done_testing();
