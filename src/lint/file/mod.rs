//! One file as rules see it.

pub(crate) mod if_condition;
pub(crate) mod name_changes;
pub(crate) mod nested_statements;
pub(crate) mod new_columns;
pub(crate) mod new_tables;
pub(crate) mod parsed;
pub(crate) mod row_changes;
pub(crate) mod statement;
pub(crate) mod version_rows;
