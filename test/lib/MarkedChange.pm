
=head1 NAME

MarkedChange - a change of marked tables that one server makes, and that concerns another server's local objects

=head1 SYNOPSIS

  my $change = MarkedChange->prepare($cluster, 'drop-column', $caller, $neighbor);
  $change->commit;          # while the neighbor is away; otherwise commit_beside_neighbor
  $change->make_way;        # the neighbor's operator drops what conflicts with the change
  $change->finish;

=head1 DESCRIPTION

A harmless change alters the table "account", on which every server has local objects.  A conflicting one cannot be
applied on the neighbor without a loss.  It uses the tables "coupon" and "voucher" and the neighbor's schema "trial",
which exist only during the step.

=cut

package MarkedChange;

use strict;
use warnings;

use Test::More;

my $COLUMNS = '(id int PRIMARY KEY, code text UNIQUE, legacy int)';
my $COUPON = qq{CREATE TABLE coupon $COLUMNS; INSERT INTO coupon VALUES (1, 'spring', 0), (2, 'fall', 1);
	SELECT quorum.replicate('coupon')};
my $VOUCHER = "CREATE TABLE voucher $COLUMNS; INSERT INTO voucher VALUES (1, 'shared', 0)";
my $OWN_VOUCHER = "CREATE TABLE voucher $COLUMNS; INSERT INTO voucher VALUES (1, 'only on this server', 0)";

# {n} is a new number.
my %harmless = (
	'rows' => 'UPDATE account SET credit = credit + 1; TRUNCATE admin; INSERT INTO admin DEFAULT VALUES',
	'add-column' => 'ALTER TABLE account ADD token_{n} uuid DEFAULT gen_random_uuid()',
	'retype' => 'ALTER TABLE account ALTER credit TYPE numeric(999, {n}) USING credit + 1',
	'unique' => 'ALTER TABLE account ADD CONSTRAINT key_{n} UNIQUE (plan, id), ADD CONSTRAINT check_{n} CHECK (id <> 0)',
	'new-table' => $COUPON);

# shared: prepares the marked tables.  own: prepares the neighbor.
my %conflicting = (
	'drop-column' => {
		shared => $COUPON,
		own => 'CREATE TABLE trial.sale AS SELECT 1 AS coupon; CREATE VIEW trial.old AS SELECT legacy FROM coupon;
			CREATE POLICY recent ON trial.sale AS RESTRICTIVE USING (coupon IN (SELECT id FROM coupon WHERE legacy = 0))',
		sql => 'ALTER TABLE coupon DROP legacy CASCADE' },
	'drop-key' => {
		shared => $COUPON,
		own => q{CREATE TABLE trial.sale (code text REFERENCES coupon (code)); INSERT INTO trial.sale VALUES ('fall')},
		sql => 'ALTER TABLE coupon DROP CONSTRAINT coupon_code_key CASCADE' },
	'drop-table' => {
		shared => $COUPON,
		own => 'CREATE TABLE trial.history AS SELECT id, coupon AS old_row FROM coupon',
		sql => 'DELETE FROM coupon; DROP TABLE coupon CASCADE' },
	'retype-viewed' => {
		shared => $COUPON,
		own => 'CREATE MATERIALIZED VIEW trial.old AS SELECT legacy FROM coupon',
		sql => 'ALTER TABLE coupon ALTER legacy TYPE text' },
	'truncate' => {
		shared => $COUPON,
		own => 'CREATE TABLE trial.sale (coupon int REFERENCES coupon); INSERT INTO trial.sale VALUES (1), (NULL)',
		sql => 'TRUNCATE coupon CASCADE' },
	'rename' => { shared => $COUPON, own => $OWN_VOUCHER, sql => 'ALTER TABLE coupon RENAME TO voucher' },
	'mark' => { own => $OWN_VOUCHER, sql => "$VOUCHER; SELECT quorum.replicate('voucher')" },
	'overwrite' => {
		own => "$OWN_VOUCHER; CREATE TABLE trial.sale (id int REFERENCES voucher); INSERT INTO trial.sale VALUES (1);
			CREATE VIEW trial.holder AS SELECT id, code FROM trial.sale JOIN voucher USING (id)",
		sql => "$VOUCHER; SELECT quorum.replicate_tables('{voucher}', overwrite => true)" });

sub harmless { return [ 'rows', grep { $_ ne 'rows' } sort keys %harmless ]; }
sub all { return [ @{ harmless() }, sort keys %conflicting ]; }

sub prepare
{
	my ($class, $cluster, $name, $caller, $neighbor) = @_;
	my $self = bless { %{ $conflicting{$name} // { sql => $harmless{$name} } },
		cluster => $cluster, caller => $caller, neighbor => $neighbor }, $class;
	my $number = 1 + $cluster->{changes}++;
	$self->{sql} =~ s/\{n\}/$number/g;
	$cluster->change_shared($caller, $self->{shared}) if $self->{shared};
	$cluster->catch_up($_) foreach $cluster->machines;
	$cluster->change_own($neighbor, "CREATE SCHEMA trial; $self->{own}") if $self->{own};
	return $self;
}

sub is_in_conflict { my ($self) = @_; return defined $self->{own}; }

sub commit
{
	my ($self) = @_;
	$self->{cluster}->require_shared($self->{caller});
	return $self->{cluster}->change_shared(@$self{qw(caller sql)});
}

# A conflicting change may be refused.  It must then name the neighbor, and succeed after that has made way.
sub commit_beside_neighbor
{
	my ($self) = @_;
	my ($cluster, $caller, $neighbor) = @$self{qw(cluster caller neighbor)};
	return $self->commit unless $self->is_in_conflict;
	my $result = $cluster->attempt($caller, "SET ROLE shop; $self->{sql}");
	return $cluster->accept_shared($caller) if $result->{ok};
	like($result->{stderr}, qr/ERROR:  (?!XX).*\b$neighbor->{name}\b/s, 'the refusal names the other server');
	$self->make_way;
	return $self->commit;
}

# change_own() first checks that nothing has been lost so far.  During a rejoin, dropping a foreign key to a marked
# table needs quorum.ddl = 'local'.
sub make_way
{
	my ($self) = @_;
	my ($cluster, $neighbor) = @$self{qw(cluster neighbor)};
	delete $self->{own} or return;
	my $has_own_rows = $cluster->look($neighbor, 'TABLE voucher') =~ /only on/;
	my $aside = $cluster->execute($neighbor, q{SELECT string_agg(', ' || nspname, '') FROM pg_namespace WHERE nspname ^@ 'set_aside_'});
	return $cluster->change_own($neighbor,
		"RESET ROLE; SET quorum.ddl = 'local'; DROP SCHEMA trial$aside CASCADE; " . ($has_own_rows ? 'DROP TABLE voucher' : ''));
}

# Requires that the neighbor is a member again and has caught up.
sub finish
{
	my ($self) = @_;
	my ($cluster, $caller, $neighbor) = @$self{qw(cluster caller neighbor)};
	return unless $self->{sql} =~ /coupon|voucher/;
	$self->make_way;

	# A copy of the tables keeps a dropped one as a local table, if local objects need it.
	$cluster->execute($neighbor, 'DROP TABLE IF EXISTS coupon') if $self->{sql} =~ /DROP TABLE/;
	$cluster->require_shared($_) foreach $cluster->machines;
	my $emptying = $cluster->execute($caller, q{SELECT string_agg(format('DELETE FROM %I;', table_name), ' ')
		FROM quorum.tables WHERE table_name IN ('coupon', 'voucher')});
	return $cluster->change_shared($caller, "$emptying DROP TABLE IF EXISTS coupon, voucher CASCADE");
}

1;
