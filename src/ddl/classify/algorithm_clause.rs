//! The text that is sent: the user's own, with ALGORITHM and LOCK where the server honours them.

use crate::ddl::ast::{AlterTable, Append, Body, Operation};
use crate::ddl::{Algorithm, Lock};
use crate::sql::{Dialect, spliced};

/// Which clauses to add.
pub(super) struct AddedClauses {
    pub(super) algorithm: Option<Algorithm>,
    pub(super) lock: Option<Lock>,
}

#[derive(Clone, Copy)]
pub(super) enum InsertAt {
    /// After what the statement says.
    After(Append),
    /// Before the first clause, which stands at this byte: ORDER BY takes everything after it for columns.
    Before(u32),
    /// At this byte of an ALTER TABLE that has no clause.
    Alone(u32),
}

/// Puts the clauses in where the statement takes them.
pub(super) fn with_guard(text: &str, place: InsertAt, guard: &AddedClauses) -> String {
    let algorithm = guard.algorithm.map(|algorithm| ("ALGORITHM=", algorithm.keyword()));
    let clauses = algorithm.into_iter().chain(guard.lock.map(|lock| ("LOCK=", lock.keyword())));
    let (at, before, between, after) = match place {
        InsertAt::After(Append { at, comma: true }) => (at, ", ", ", ", ""),
        InsertAt::After(Append { at, comma: false }) => (at, " ", " ", ""),
        InsertAt::Before(at) => (at, "", ", ", ", "),
        InsertAt::Alone(at) => (at, " ", ", ", ""),
    };
    let added = Vec::from_iter(clauses.map(|(name, value)| format!("{name}{value}"))).join(between);
    match text.split_at_checked(at as usize) {
        Some((head, tail)) if !added.is_empty() => format!("{head}{before}{added}{after}{tail}"),
        _ => text.to_owned(),
    }
}

/// Where more clauses can be written in an ALTER TABLE.
pub(super) fn insertion_point(alter: &AlterTable, append: Append) -> InsertAt {
    let orders = alter.operations().any(|operation| matches!(operation, Operation::OrderBy(_)));
    match alter.clauses.first().filter(|_| orders) {
        Some(first) => InsertAt::Before(first.span.start),
        None if append.comma => InsertAt::After(append),
        None => InsertAt::Alone(append.at),
    }
}

/// As [`insertion_point`]; `None` beside a clause that takes neither ALGORITHM nor LOCK.
fn insertion_point_if_any(alter: &AlterTable) -> Option<InsertAt> {
    use Operation as O;
    let takes_none = |it: &O| matches!(it, O::Partition(_) | O::DiscardTablespace | O::ImportTablespace | O::Opaque);
    if alter.operations().any(takes_none) { None } else { Some(insertion_point(alter, alter.append?)) }
}

/// The ALTER TABLE `text` with this LOCK in the place of its own; `None` where it takes none.
pub(crate) fn with_lock(text: &str, alter: &AlterTable, lock: Lock) -> Option<String> {
    if alter.lock.is_none() {
        return Some(with_guard(
            text,
            insertion_point_if_any(alter)?,
            &AddedClauses { algorithm: None, lock: Some(lock) },
        ));
    }
    let written = alter.clauses.iter().filter(|clause| matches!(clause.operation, Operation::Lock(_)));
    Some(spliced(text, written.map(|clause| (clause.span.range(), format!("LOCK={}", lock.keyword())))))
}

/// The statement with this ALGORITHM and this LOCK; `None` where it takes none, or says one itself.
pub(crate) fn with_algorithm_and_lock(
    text: &str,
    dialect: Dialect,
    algorithm: Algorithm,
    lock: Lock,
) -> Option<String> {
    let statement = crate::ddl::parse(text, dialect);
    let place = match &statement.body {
        Body::AlterTable(alter) if alter.algorithm.is_none() && alter.lock.is_none() && !alter.online => {
            insertion_point_if_any(alter)?
        }
        Body::CreateIndex(index) if index.algorithm.is_none() && index.lock.is_none() => InsertAt::After(index.append),
        _ => return None,
    };
    Some(with_guard(text, place, &AddedClauses { algorithm: Some(algorithm), lock: Some(lock) }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clauses_are_separated_as_each_statement_needs() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (sql, expected) in [
            ("ALTER TABLE t", "ALTER TABLE t ALGORITHM=INSTANT, LOCK=NONE"),
            ("ALTER TABLE t FORCE", "ALTER TABLE t FORCE, ALGORITHM=INSTANT, LOCK=NONE"),
            ("ALTER TABLE t ORDER BY a", "ALTER TABLE t ALGORITHM=INSTANT, LOCK=NONE, ORDER BY a"),
            ("CREATE INDEX i ON t (a)", "CREATE INDEX i ON t (a) ALGORITHM=INSTANT LOCK=NONE"),
        ] {
            assert_eq!(
                with_algorithm_and_lock(sql, dialect, Algorithm::Instant, Lock::None).as_deref(),
                Some(expected)
            );
        }
    }
}
