# A plugin for pt-online-schema-change: it copies the columns that the plan names.
#
# By itself the tool leaves out every column in whose definition it finds the word "generated", also in a comment, and a generated
# column that becomes a plain one (3.2.1). It copies a column that is in `is_col` of the table and has a name in `renamed_cols`.
package pt_online_schema_change_plugin;

use strict;
use warnings;

sub new {
    my ($class) = @_;
    return bless {}, $class;
}

sub init {
    my ($self, %args) = @_;
    my $table  = $args{orig_tbl}{tbl_struct};
    my @copied = @{ $table->{cols} }[ split /,/, $ENV{SCHEMA_COPIED_COLUMNS} ];
    die "The table has other columns than the plan.\n" if !@copied || grep { !defined } @copied;
    $table->{is_col} = { map { $_ => 1 } @copied };
    %{ $args{renamed_cols} } = map { $_ => $_ } @copied;
    return;
}

1;
