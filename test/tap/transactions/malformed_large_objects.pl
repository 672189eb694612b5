# Tier: extra; also pg18
# A change of a large object that is malformed, or does not fit this node, is an error.
use strict;
use warnings;
use FindBin;
use lib "$FindBin::Bin/../../lib";
use PowerLoss;
use QuorumCluster;
use Test::More;
use WireClient;

my ($node) = QuorumCluster->new(setup => 'tables', nodes => 1, form => 0)->nodes;
my $sources = "$FindBin::Bin/../../../src";
my $module = PowerLoss::build_module('apply_large_object', '-Wl,-Bsymbolic', "-I$sources",
	"$sources/../test/programs/writeset_stubs.c",
	map { "$sources/$_.c" } qw(tables/rows/large_object_apply log/rows/large_object_changes log/entries/writeset
		log/entries/certifier log/entries/prepared_verdicts log/entries/table_uses base/util/compat
		base/util/compat_settings base/util/catalog_scan));
my $client = WireClient->new($node);
$client->value("CREATE FUNCTION apply_large_object(bytea) RETURNS void LANGUAGE c STRICT AS '$module';
	CREATE ROLE nobody; CREATE ROLE author");

my $NONE = 0xffffffff;

sub apply { return $client->query(q{SELECT apply_large_object('\x} . unpack('H*', $_[0]) . q{')}) =~ s/ I\z//r; }

# An item is [grantee, grantor, privileges, grant options].
sub create
{
	my ($object, $owner, @items) = @_;
	return pack('Q> a N/a* N/a* N', $object, 'c', $owner, 'comment', @items ? scalar(@items) : $NONE)
	  . join('', map { pack('N/a* N/a* C C', @$_) } @items) . pack('N N/a* N/a*', 1, 'provider', 'label');
}

# Takes pairs of page number and bytes.
sub pages
{
	my ($object, @pairs) = @_;
	return pack('Q> a N N (N N/a*)*', $object, 'p', 2048, @pairs / 2, @pairs);
}

my @valid = (create(1, 'author', [ '', 'author', 2, 0 ]), pages(1, 0, 'abc', 1, 'd'));
foreach my $change (@valid)
{
	is_deeply([ grep { apply(substr($change, 0, $_)) ne 'XX001' } 0 .. length($change) - 1 ], [], 'every truncation is refused');
	is(apply($change), '00000', 'the whole change is applied');
}

my %malformed = (
	'OID 0' => create(0, 'author'),
	'an OID of more than 32 bits' => create(2**32 + 2, 'author'),
	'an OID in "unlink all"' => pack('Q> a', 1, 'a'),
	'an unknown step' => pack('Q> a', 1, '?'),
	'an empty owner' => create(2, ''),
	'a long role name' => create(2, 'a' x 64),
	'a zero byte in a name' => create(2, "author\0"),
	'too many privileges' => pack('Q> a N/a* N/a* N', 2, 'c', 'author', '', $NONE - 1),
	'a privilege of tables' => create(2, 'author', [ 'author', 'author', 1, 0 ]),
	'a grant option for PUBLIC' => create(2, 'author', [ '', 'author', 2, 2 ]),
	'a page that is too long' => pages(1, 0, 'x' x 2049),
	'a negative page number' => pages(1, 2**31, 'x'),
	'the same page twice' => pages(1, 5, 'x', 5, 'y'));
is(apply($malformed{$_}), 'XX001', $_) foreach sort keys %malformed;

is(apply(pack('Q> a N N', 1, 'p', 8192, 0)), '0A000', 'another page size');
is(apply(create(1, 'author')), '42710', 'an OID that is in use');
is(apply(pages(2, 0, 'x')), '42704', 'pages of a missing object');
is($client->value(q{SELECT string_agg(concat_ws(' ', oid, length(lo_get(oid)), lomacl, (SELECT label FROM pg_seclabel WHERE objoid = oid)), ';')
	FROM pg_largeobject_metadata}), '1 2049 {=r/author} label', 'only the valid changes took effect');

is(apply(create(3, 'missing', [ 'missing', 'missing', 6, 0 ], [ 'author', 'missing', 2, 0 ])), '00000', 'a missing role stops nothing');
is($client->value(q{SELECT lomowner::regrole || ' ' || lomacl::text FROM pg_largeobject_metadata WHERE oid = 3}),
	'nobody {author=r/nobody}', 'and no other role gets its privileges');

done_testing();
