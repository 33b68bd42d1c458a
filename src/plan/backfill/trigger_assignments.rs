//! The columns that a trigger assigns in the row for which it runs.

use std::collections::BTreeSet;

use crate::sql::tokens;
use crate::usage::Program;

/// The columns of NEW that a trigger may assign, in lower case. `has_out_parameters`: a procedure that it calls may do so too.
pub(super) fn assigned_by_trigger(trigger: &Program, has_out_parameters: bool) -> BTreeSet<String> {
    let (text, all) = (&trigger.text, tokens(&trigger.text, trigger.dialect));
    let (mut assigned, mut depth, mut is_in_targets) = (BTreeSet::new(), 0, false);
    for (at, token) in all.iter().enumerate() {
        depth += i32::from(token.is_punct(b'(')) - i32::from(token.is_punct(b')'));
        if token.is_word(text, "INTO") || has_out_parameters && token.is_word(text, "CALL") {
            is_in_targets = true;
        } else if token.is_punct(b';') || token.is_any(text, &["FROM", "VALUES", "VALUE", "SELECT", "SET"]) {
            is_in_targets = false;
        }
        let [row, dot, column, rest @ ..] = &all[at..] else { break };
        if !(row.is_name() && row.unquoted(text, trigger.dialect).eq_ignore_ascii_case("NEW") && dot.is_punct(b'.')) {
            continue;
        }
        let next = rest.first().map_or("", |next| next.text(text));
        // Under `sql_mode = ORACLE` the row is `:NEW`.
        let before = all[..at].iter().rfind(|before| !before.is_punct(b':'));
        let begins_assignment = depth == 0 && before.is_some_and(|it| it.is_word(text, "SET") || it.is_punct(b','));
        if is_in_targets || next.starts_with(':') || next == "=" && begins_assignment {
            assigned.insert(column.unquoted(text, trigger.dialect).to_lowercase());
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::parse;
    use crate::sql::{Dialect, ServerVersion};

    #[test]
    fn a_trigger_assigns_a_column_by_set_into_or_an_out_parameter() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (body, has_out_parameters, expected) in [
            ("SET NEW.a = NEW.b, new.`C` := 1", false, "a c"),
            ("BEGIN IF NEW.a = 1 THEN SET @x = IF(1, NEW.b = 2, 0); END IF; END", false, ""),
            ("SELECT x, y INTO NEW.a, NEW.b FROM u WHERE id = NEW.c", false, "a b"),
            ("INSERT INTO audit (a) VALUES (NEW.a)", false, ""),
            ("CALL p(NEW.a)", false, ""),
            ("CALL p(NEW.a)", true, "a"),
        ] {
            let sql = format!("CREATE TRIGGER r BEFORE UPDATE ON t FOR EACH ROW {body}");
            let trigger = Program::made(&parse(&sql, dialect), &sql, Some("d"), dialect).unwrap();
            assert_eq!(Vec::from_iter(assigned_by_trigger(&trigger, has_out_parameters)).join(" "), expected, "{body}");
        }
    }
}
