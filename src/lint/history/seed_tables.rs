//! Tables that the files of a history fill only with rows which they write out, such as roles and countries: few, as a rule.

use foldhash::HashSet;

use crate::ddl::ast::{Kind, Statement};
use crate::lint::file::nested_statements::Executed;
use crate::lint::file::statement::Unit;
use crate::sql::Lexer;

/// Tables by where their rows come from, in lower case.
#[derive(Clone, Debug, Default)]
pub(crate) struct Listed {
    /// Only from the text of the files.
    tables: HashSet<String>,
    /// From queries, too.
    copied: HashSet<String>,
}

impl Listed {
    /// Follows a statement on the way up.
    pub(crate) fn follow(&mut self, unit: &Unit<'_>) {
        let Some(dml) = unit.dml().filter(|dml| dml.verb.inserts()) else { return };
        let (table, lists) = (dml.table.name.value.to_lowercase(), unit.lists_rows(dml));
        // If no file creates the table, it is unknown what fills it.
        if self.copied.contains(&table) || lists && (unit.before.is_none() || self.tables.contains(&table)) {
            return;
        }
        if lists {
            self.tables.insert(table);
        } else {
            self.tables.remove(&table);
            self.copied.insert(table);
        }
    }

    /// Those of the names that are such tables.
    pub(crate) fn among(&self, mut names: HashSet<String>) -> HashSet<String> {
        names.retain(|name| self.tables.contains(name));
        names
    }
}

/// What changes of rows name before they write rows out, in lower case.
pub(crate) fn names_in_row_changes(statements: &[(Statement, Executed<'_>)]) -> HashSet<String> {
    let changes = statements.iter().filter(|(ast, _)| ast.kind == Kind::Dml);
    let names = changes.flat_map(|(_, Executed { text, dialect, .. })| {
        let tokens = Lexer::new(text, *dialect).take_while(|token| !token.is_word(text, "VALUES"));
        let names = tokens.filter(|token| token.is_name());
        names.map(|name| name.unquoted(text, *dialect).to_lowercase())
    });
    names.collect()
}
