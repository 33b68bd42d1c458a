//! Names the objects that will depend on the account which applies a plan.

use super::definer::definer;
use super::has_definer;
use crate::ddl::Reason;
use crate::plan::{Method, Plan, PlannedStatement};
use crate::reason_code::ReasonCode;
use crate::sql::{Cursor, Dialect, tokens};
use crate::text::first_few;

/// Adds one note for all such objects, at the first. `account` is the one that applies the plan, where that is known.
pub(crate) fn note_implicit_definer(plan: &mut Plan, account: Option<&str>) {
    let dialect = plan.dialect();
    let mut own = Vec::from_iter(plan.statements.iter_mut().filter(|it| runs_as_its_creator(it, dialect)));
    let names = Vec::from_iter(own.iter().filter_map(|it| it.effect.object.clone()));
    let Some(first) = own.first_mut() else { return };
    let text = format!(
        "The account {} becomes the definer of {}. If that account is dropped, each statement that uses such an object fails \
         (1449). A DEFINER clause names a lasting account.",
        account.unwrap_or("that applies this"),
        first_few(&names)
    );
    first.reasons.push(Reason::new(ReasonCode::DefinerMustStay, text));
}

fn runs_as_its_creator(statement: &PlannedStatement, dialect: Dialect) -> bool {
    if statement.idle || statement.method() == Method::Refuse || !has_definer(statement.effect.kind) {
        return false;
    }
    let tokens = tokens(&statement.source.sql, dialect);
    let words = Cursor::new(&statement.source.sql, dialect, &tokens);
    definer(words).is_none() && words.find_phrase(&["SQL", "SECURITY", "INVOKER"]).is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_runs_as_the_applying_account_is_named() {
        for (sql, is_named) in [
            ("CREATE TRIGGER x BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1", true),
            ("CREATE DEFINER = CURRENT_USER VIEW x AS SELECT 1", true),
            ("CREATE SQL SECURITY DEFINER VIEW x AS SELECT 1", true),
            ("CREATE PROCEDURE x() DO 1", true),
            ("CREATE EVENT x ON SCHEDULE EVERY 1 DAY DO DO 1", true),
            ("CREATE DEFINER = app@'%' VIEW x AS SELECT 1", false),
            ("CREATE SQL SECURITY INVOKER VIEW x AS SELECT 1", false),
            ("CREATE TABLE x (id INT PRIMARY KEY)", false),
        ] {
            let mut plan = crate::plan::tests::plan(sql);
            note_implicit_definer(&mut plan, Some("tool@%"));
            assert_eq!(plan.statements[0].why().contains("tool@% becomes the definer of app.x."), is_named, "{sql}");
        }
    }
}
