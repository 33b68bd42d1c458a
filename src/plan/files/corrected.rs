//! Resumes a file at the statement at which an earlier run failed, even if the rest of the file was edited since.

use std::collections::BTreeSet;

use sha2::{Digest, Sha256};

use crate::ddl::ast::{Class, Kind};
use crate::dml::SessionUse;
use crate::migration::{Direction, Text};
use crate::plan::PlannedStatement;
use crate::sql::{Dialect, Statement, may_hold_secret};

/// The placeholder digest for a statement that may hold a secret, which could be guessed from a real digest in the journal.
const SECRET_DIGEST_PLACEHOLDER: &str = "secret";

/// The digests of a file's statements that have run, if the plan's statements up to number `done` are complete. `planned` are
/// those of the file. `None` if one statement of the file runs as several, and only some of them are complete.
pub(super) fn digests(planned: &[&PlannedStatement], done: usize) -> Option<Vec<String>> {
    let is_one = |one: &&PlannedStatement, next: &&PlannedStatement| {
        let is_replaced = one.source.written.is_some() || next.source.written.is_some();
        let is_same = as_written(one) == as_written(next) && one.source.digest == next.source.digest;
        is_replaced && one.source.line == next.source.line && is_same
    };
    let written: Vec<&[&PlannedStatement]> = planned.chunk_by(is_one).collect();
    let has = |parts: &[&PlannedStatement], is_done: bool| {
        parts.iter().any(|part| part.touches_cluster() && (part.index <= done) == is_done)
    };
    let mut end = written.iter().rposition(|parts| has(parts, true)).map_or(0, |last| last + 1);
    // A DEALLOCATE would fail without the PREPARE before it.
    end += written[end..].iter().take_while(|parts| end > 0 && parts[0].effect.kind == Kind::Deallocate).count();
    let changes = written[..end]
        .iter()
        .filter(|parts| !sets_up_session(parts[0].effect.kind) || parts[0].source.written.is_some());
    changes.map(|parts| (!has(parts, false)).then(|| digest_of(parts[0]))).collect()
}

fn as_written(statement: &PlannedStatement) -> &str {
    statement.source.written.as_deref().unwrap_or(&statement.source.sql)
}

pub(crate) fn digest_of(statement: &PlannedStatement) -> String {
    if let Some(digest) = &statement.source.digest {
        return digest.clone();
    }
    // The journal has only a comment in the place of a statement with a secret.
    if statement.execute.is_empty() && statement.touches_cluster() {
        SECRET_DIGEST_PLACEHOLDER.to_owned()
    } else {
        digest(as_written(statement))
    }
}

/// Journals hold these digests, so what goes into them must never change. Line ends and indentation do not count.
fn digest(sql: &str) -> String {
    if may_hold_secret(sql) { SECRET_DIGEST_PLACEHOLDER.to_owned() } else { unredacted_digest(sql) }
}

/// Earlier releases knew fewer secrets, and have stored this for the others.
fn unredacted_digest(sql: &str) -> String {
    let lines: Vec<&str> = sql.lines().map(str::trim).collect();
    hex::encode(&Sha256::digest(lines.join("\n"))[..8])
}

/// Whether statements of this kind run again before the file goes on, because later ones need their effect on the session.
fn sets_up_session(kind: Kind) -> bool {
    matches!(kind, Kind::Set | Kind::SetRole | Kind::Use) || kind.class() == Class::Transaction
}

/// The applied statements that run again, by their offsets.
#[derive(Debug, Default)]
pub(crate) struct Repeated {
    pub(crate) offsets: BTreeSet<usize>,
    /// No row change is skipped, so a value that the file computes for them may be computed anew.
    pub(crate) is_complete: bool,
}

/// Where a partly applied file resumes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Rest {
    /// The offsets of the statements that do not run again.
    pub(crate) passed: BTreeSet<usize>,
    /// The offset of each applied statement, with its digest.
    pub(crate) applied: Vec<(usize, String)>,
    /// How many of those run again.
    pub(crate) repeated: usize,
    /// The number and the line of the first statement after those that have run; `None` if there is none.
    pub(crate) begins: Option<(usize, usize)>,
}

/// Why a file cannot be resumed where it failed.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Mismatch {
    /// The message that says which statement prevents it.
    pub(crate) why: String,
    /// The file has none of the statements that have run, so it may be another file of the same name.
    pub(crate) is_unrelated: bool,
}

/// Finds the statements with the digests `applied` at the beginning of a file.
pub(crate) fn rest_after_applied(
    text: &Text,
    applied: &[String],
    again: &Repeated,
    dialect: Dialect,
) -> Result<Rest, Mismatch> {
    let (mut walk, mut why, mut is_unrelated) = (Walk { applied, ..Walk::default() }, None, !applied.is_empty());
    let read = text.visit_statements(Direction::Up, dialect, |statement| {
        is_unrelated &=
            !applied.contains(&digest(statement.text)) && !applied.contains(&unredacted_digest(statement.text));
        why = why.take().or_else(|| walk.skip_or_run(statement, again).err());
        Ok(())
    });
    let lacks = (!walk.applied.is_empty()).then(|| "A statement that has run is no longer in the file.".to_owned());
    match why.or(lacks) {
        // The planner reports an unreadable file, with the place.
        Some(why) if read.is_ok() => Err(Mismatch { why, is_unrelated }),
        _ => Ok(walk.rest),
    }
}

/// The state of [`rest_after_applied`] between two statements.
#[derive(Default)]
struct Walk<'a> {
    /// The digests that have yet to be found.
    applied: &'a [String],
    rest: Rest,
    /// How many statements have been read.
    number: usize,
    /// The line and the digest of the last statement that was found.
    last: (usize, String),
    /// The user variables that the new session will have.
    variables: BTreeSet<String>,
    /// A row change will have run in the new session, for `LAST_INSERT_ID()` to refer to.
    has_changed_rows: bool,
}

impl Walk<'_> {
    fn skip_or_run(&mut self, statement: &Statement<'_>, again: &Repeated) -> Result<(), String> {
        self.number += 1;
        let kind = crate::ddl::parse(statement.text, statement.dialect).kind;
        let (uses, line) = (SessionUse::of(statement.text, statement.dialect), statement.position.line);
        let (place, own) = (format!("Statement {} (line {line})", self.number), (line, digest(statement.text)));
        let lacks_value = uses.looks_back && !self.has_changed_rows || !uses.reads.is_subset(&self.variables);
        let lost_value = || format!("{place} needs a value that an applied statement had left in the session.");
        // A value from tables, the clock or lost session state could be another one now.
        let may_be_computed = !lacks_value && (again.is_complete || !(uses.reads_tables || uses.is_volatile));
        let runs = match self.applied.split_first() {
            // That a procedure takes a secret is known only once the plan has read its body.
            Some((expected, later))
                if *expected == own.1
                    || *expected == unredacted_digest(statement.text)
                    || kind == Kind::Call && expected == SECRET_DIGEST_PLACEHOLDER =>
            {
                let is_asked_for = again.offsets.contains(&statement.offset);
                if is_asked_for && lacks_value && kind.class() != Class::Ddl && !self.rest.passed.is_empty() {
                    return Err(lost_value());
                }
                let serves_them = matches!(kind, Kind::Query | Kind::Do | Kind::Prepare | Kind::Deallocate);
                let runs = is_asked_for || serves_them && may_be_computed && !again.offsets.is_empty();
                self.rest.applied.push((statement.offset, expected.clone()));
                self.rest.repeated += usize::from(runs);
                (self.applied, self.last) = (later, own);
                runs
            }
            Some(_) if sets_up_session(kind) => may_be_computed,
            Some(_) => return Err(format!("{place} is not the one that has run in its place.")),
            // A plan does not show whether equal neighbours on one line are one statement in parts, or two.
            None if own == self.last => return Err(format!("{place} may have run already.")),
            // The variables in the body of a stored program are read only when it is called.
            None if lacks_value && kind.class() != Class::Ddl && !self.rest.passed.is_empty() => {
                return Err(lost_value());
            }
            None => {
                self.rest.begins.get_or_insert((self.number, line));
                true
            }
        };
        if runs {
            self.has_changed_rows |= kind.class() == Class::Dml;
            self.variables.extend(uses.sets);
        } else {
            self.variables
                .retain(|name| !uses.sets.contains(name) && (kind != Kind::Call || !uses.names.contains(name)));
            self.rest.passed.insert(statement.offset);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The statements of `file` that run after those in `applied`, or why none does.
    fn goes_on(applied: &[&str], file: &str) -> Result<String, String> {
        let (dialect, text) = (Dialect::new("10.11.19".parse().unwrap()), Text::new("f.sql", file));
        let applied: Vec<String> = applied.iter().copied().map(digest).collect();
        let rest =
            rest_after_applied(&text, &applied, &Repeated::default(), dialect).map_err(|mismatch| mismatch.why)?;
        let mut runs = Vec::new();
        let collect = |statement: &Statement<'_>| {
            runs.push(statement.text.to_owned());
            Ok(())
        };
        Text { passed: rest.passed, ..text }.visit_statements(Direction::Up, dialect, collect).unwrap();
        Ok(runs.join("; "))
    }

    #[test]
    fn applied_statements_are_passed_over_and_settings_run_again() {
        for (applied, file, expected) in [
            (&["DROP TABLE a"][..], "-- new\n  DROP TABLE a;\nDROP TABLE b", "DROP TABLE b"),
            (&["DROP TABLE a"], "SET @n = 1; DROP TABLE a; UPDATE b SET n = @n", "SET @n = 1; UPDATE b SET n = @n"),
            (&["DROP TABLE a"], "SET @n = NOW(); DROP TABLE a; DROP TABLE b", "DROP TABLE b"),
            (
                &["UPDATE a SET n = @n"],
                "SET @n = 1; UPDATE a SET n = @n; UPDATE b SET n = @n",
                "SET @n = 1; UPDATE b SET n = @n",
            ),
            (&["DELETE FROM a"], "DELETE FROM a;\nDELETE FROM a", "DELETE FROM a"),
            (&["CREATE USER u IDENTIFIED BY 'x'"], "CREATE USER u IDENTIFIED BY 'x'; DROP TABLE b", "DROP TABLE b"),
        ] {
            assert_eq!(goes_on(applied, file).as_deref(), Ok(expected), "{file}");
        }
    }

    #[test]
    fn what_could_run_twice_or_with_a_lost_value_is_named() {
        let insert = "INSERT INTO a VALUES ()";
        for (applied, file, expected) in [
            (
                &["DROP TABLE a", "DROP TABLE b"][..],
                "DROP TABLE a;\nDROP TABLE c",
                "Statement 2 (line 2) is not the one",
            ),
            (&["DROP TABLE a", "DROP TABLE b"], "DROP TABLE a", "no longer in the file"),
            (&[insert], "INSERT INTO a VALUES (); INSERT INTO b VALUES (LAST_INSERT_ID())", "needs a value"),
            (
                &[insert],
                "SET @n = (SELECT MAX(n) FROM a); INSERT INTO a VALUES (); UPDATE b SET n = @n",
                "needs a value",
            ),
            (
                &["DELETE FROM a WHERE @n := id"],
                "SET @n = 1; DELETE FROM a WHERE @n := id; UPDATE b SET n = @n",
                "needs a value",
            ),
            (&["CALL p(@n)"], "SET @n = 1; CALL p(@n); UPDATE b SET n = @n", "needs a value"),
            (&["CALL p()"], "CALL p(); CALL p()", "may have run"),
        ] {
            assert!(goes_on(applied, file).unwrap_err().contains(expected), "{file}");
        }
    }
}
