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
}

/// Puts the clauses in where the statement takes them.
pub(super) fn with_guard(text: &str, place: InsertAt, guard: &AddedClauses) -> String {
    let algorithm = guard.algorithm.map(|algorithm| ("ALGORITHM=", algorithm.keyword()));
    let clauses = algorithm.into_iter().chain(guard.lock.map(|lock| ("LOCK=", lock.keyword())));
    let (at, before, after) = match place {
        InsertAt::After(append) => (append.at, if append.comma { ", " } else { " " }, ""),
        InsertAt::Before(at) => (at, "", ", "),
    };
    let Some((head, tail)) = text.split_at_checked(at as usize) else { return text.to_owned() };
    let added = clauses.flat_map(|(name, value)| [before, name, value, after]);
    [head].into_iter().chain(added).chain([tail]).collect::<Vec<_>>().concat()
}

/// Where more clauses can be written in an ALTER TABLE.
pub(super) fn place(alter: &AlterTable, append: Append) -> InsertAt {
    let orders = alter.operations().any(|operation| matches!(operation, Operation::OrderBy(_)));
    match alter.clauses.first().filter(|_| orders) {
        Some(first) => InsertAt::Before(first.span.start),
        None => InsertAt::After(append),
    }
}

/// As [`place`]; `None` beside a clause that takes neither ALGORITHM nor LOCK.
fn place_if_any(alter: &AlterTable) -> Option<InsertAt> {
    use Operation as O;
    let takes_none = |it: &O| matches!(it, O::Partition(_) | O::DiscardTablespace | O::ImportTablespace | O::Opaque);
    if alter.operations().any(takes_none) { None } else { Some(place(alter, alter.append?)) }
}

/// The ALTER TABLE `text` with this LOCK in the place of its own; `None` where it takes none.
pub(crate) fn with_lock(text: &str, alter: &AlterTable, lock: Lock) -> Option<String> {
    if alter.lock.is_none() {
        return Some(with_guard(text, place_if_any(alter)?, &AddedClauses { algorithm: None, lock: Some(lock) }));
    }
    let written = alter.clauses.iter().filter(|clause| matches!(clause.operation, Operation::Lock(_)));
    Some(spliced(text, written.map(|clause| (clause.span.range(), format!("LOCK={}", lock.keyword())))))
}

/// The statement with this ALGORITHM and this LOCK; `None` where it takes none, or says one itself.
pub(crate) fn in_this_way(text: &str, dialect: Dialect, algorithm: Algorithm, lock: Lock) -> Option<String> {
    let statement = crate::ddl::parse(text, dialect);
    let place = match &statement.body {
        Body::AlterTable(alter) => {
            let own = alter.algorithm.is_some() || alter.lock.is_some() || alter.online;
            place_if_any(alter).filter(|_| !own)?
        }
        Body::CreateIndex(index) if index.algorithm.is_none() && index.lock.is_none() => InsertAt::After(index.append),
        _ => return None,
    };
    Some(with_guard(text, place, &AddedClauses { algorithm: Some(algorithm), lock: Some(lock) }))
}
