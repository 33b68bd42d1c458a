//! Inlines functions that a migration creates to ask about the server: `CREATE FUNCTION is_new() .. RETURN VERSION() > '10'`.
//!
//! They do not exist yet when the plan evaluates a SET or a query, so their expression is evaluated instead. The run sends the
//! statement as it was written.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::Reason;
use crate::ddl::ast::{Kind, Statement};
use crate::dml::SessionUse;
use crate::plan::side_effect;
use crate::reason_code::ReasonCode;
use crate::sql::{Cursor, Dialect, body, replaced, tokens};

/// The functions so far that have no parameter, and return one expression that reads no table, variable or clock.
#[derive(Debug, Default)]
pub(crate) struct ConstantFunctions {
    /// The expressions, by `database.name` in lower case.
    expressions: BTreeMap<String, String>,
    /// The functions that the session has called. Each new session of the run calls them again.
    called: BTreeSet<String>,
}

impl ConstantFunctions {
    /// Tracks CREATE and DROP FUNCTION. Refuses one that replaces or drops a function which a later session must call again.
    pub(crate) fn follow(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> Option<Reason> {
        let name = tree.objects.first().filter(|_| matches!(tree.kind, Kind::CreateFunction | Kind::DropFunction))?;
        let name = name.qualified(database).to_lowercase();
        self.expressions.remove(&name);
        if self.called.contains(&name) {
            let text = "A variable was set by this function, and a roll or a resumed run sets it again. Drop it in a later migration.";
            return Some(Reason::new(ReasonCode::QueryRefused, text));
        }
        self.expressions.extend(expression(text, dialect).map(|expression| (name, expression.to_owned())));
        None
    }

    /// A SET or a query with the expressions in the place of its calls. `None` where it calls none of these functions.
    pub(crate) fn inline(
        &mut self,
        kind: Kind,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> Option<String> {
        if self.expressions.is_empty() || !matches!(kind, Kind::Set | Kind::Query | Kind::Do) {
            return None;
        }
        let (tokens, home) = (tokens(text, dialect), database?);
        let words = Cursor::new(text, dialect, &tokens);
        let called = |at: usize| {
            let is_call = tokens[at].is_name() && words.punct_at(at + 1, b'(') && words.punct_at(at + 2, b')');
            let is_qualified = at > 0 && words.punct_at(at - 1, b'.');
            let name = (is_call && !is_qualified).then(|| format!("{home}.{}", tokens[at].unquoted(text, dialect)))?;
            self.expressions.get_key_value(&name.to_lowercase())
        };
        self.called.extend((0..tokens.len()).filter_map(called).map(|(name, _)| name.clone()));
        let inlined = replaced(text, &tokens, |at, _| called(at).map(|(_, expression)| (3, format!("({expression})"))));
        (inlined != text).then_some(inlined)
    }
}

/// The expression that a CREATE FUNCTION returns, if the function is constant and has no parameters.
fn expression(create: &str, dialect: Dialect) -> Option<&str> {
    let words = tokens(create, dialect);
    let has_no_parameter = words
        .windows(3)
        .any(|three| three[0].is_punct(b'(') && three[1].is_punct(b')') && three[2].is_word(create, "RETURNS"));
    let [only] = body(create, dialect)[..] else { return None };
    let (verb, expression) = only.of(create).split_at_checked("RETURN".len())?;
    // A RETURN inside a branch or loop may not be reached.
    let branches =
        words.iter().any(|word| word.span.start < only.start && word.is_any(create, &["THEN", "DO", "LOOP", "REPEAT"]));
    let uses = SessionUse::of(expression, dialect);
    let is_constant =
        !uses.reads_tables && !uses.is_volatile && !uses.needs_session() && side_effect(expression, dialect).is_none();
    (has_no_parameter && verb.eq_ignore_ascii_case("RETURN") && !branches && is_constant).then_some(expression.trim())
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::StatementRole;
    use crate::plan::analyze::texts::analyzed;

    /// The SQL that the plan evaluates for the last statement; `None` where it is refused.
    fn tried(function: &str, then: &str) -> Option<String> {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let sql = format!("CREATE FUNCTION {function}; {then}");
        let last = analyzed(sql, "app", &mut Catalog::new(profile.settings.clone()), &profile).pop().unwrap();
        (!matches!(last.role, StatementRole::Unsupported(_))).then(|| last.trial_sql().to_owned())
    }

    #[test]
    fn only_a_constant_function_is_tried_by_its_expression() {
        let constant = "f() RETURNS BOOL RETURN VERSION() > '10'";
        assert_eq!(
            tried(constant, "SELECT IF(F(), 1, 0) INTO @a").unwrap(),
            "SELECT IF((VERSION() > '10'), 1, 0) INTO @a"
        );
        assert_eq!(tried("f() RETURNS INT BEGIN RETURN 1; END", "SET @a = `f`()").unwrap(), "SET @a = (1)");
        assert_eq!(tried(constant, "SET @a = f(1)"), None);
        assert_eq!(tried(constant, "SET @a = other.f()"), None);
        assert_eq!(tried(constant, "SET @a = f(); DROP FUNCTION f"), None);
        for function in [
            "f() RETURNS INT RETURN (SELECT MAX(id) FROM t)",
            "f() RETURNS INT RETURN RAND()",
            "f(n INT) RETURNS INT RETURN 1",
            "f() RETURNS INT BEGIN IF 0 THEN RETURN 1; END IF; END",
            "f() RETURNS INT RETURN g()",
            "f() RETURNS INT RETURN @n := 1",
            "f() RETURNS INT BEGIN DELETE FROM t; RETURN 1; END",
        ] {
            assert_eq!(tried(function, "SET @a = f()"), None, "{function}");
        }
    }
}
