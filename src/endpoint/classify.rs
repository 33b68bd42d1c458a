//! What a statement asks for, as far as the endpoint does something about it.

use std::collections::BTreeMap;

use super::parsed;
use crate::ddl::ast::{Body, Class, Kind, ObjectName, Statement};
use crate::dml::{Name, SessionUse, Verb};
use crate::sql::{self, Dialect, Function, ProgramStatement, TokenKind};
use crate::wire::Message;

/// What a statement asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Intent {
    /// Nothing that concerns the endpoint.
    Other,
    /// The statement sets variables, perhaps ones that change how SQL is parsed.
    Set,
    /// The statement writes rows, or may.
    Rows,
    /// A row change that any session could run, with the tables that it names.
    Bulk(Vec<Name>),
    /// The statement calls a procedure, which may write rows.
    Call,
    /// The statement rolls the transaction back.
    Rollback,
    /// The statement rolls back a part of the transaction, or may.
    PartialRollback,
    Commit,
    /// The statement commits the open transaction, gives table locks back, and begins a transaction.
    Begin,
    /// The statement sets the default database.
    Use,
    /// The statement creates or drops a temporary table.
    Temporary,
    /// The statement sets a savepoint.
    Savepoint,
    /// The statement locks tables, until the session unlocks them or begins a transaction.
    Lock,
    Unlock,
    /// A schema change, unless all these tables are temporary. With no names it is always a schema change.
    Change(Vec<ObjectName>),
    /// PREPARE name FROM text: what comes after FROM.
    Prepare {
        name: String,
        text: String,
    },
    /// DEALLOCATE PREPARE name.
    Deallocate(String),
    /// EXECUTE name.
    Execute(String),
    /// EXECUTE IMMEDIATE text: what gives the text.
    ExecuteText(String),
}

impl Intent {
    pub(super) fn may_change_rows(&self) -> bool {
        matches!(self, Self::Rows | Self::Bulk(_) | Self::Call)
    }

    pub(super) fn ends_transaction(&self) -> bool {
        matches!(self, Self::Commit | Self::Rollback | Self::Begin)
    }
}

pub(super) fn classify(text: &str, dialect: Dialect) -> Intent {
    let tree = crate::ddl::parse(text, dialect);
    let temporary = match &tree.body {
        Body::CreateTable(create) => create.temporary,
        Body::Drop(drop) => drop.temporary,
        Body::Sequence(sequence) => sequence.temporary,
        _ => false,
    };
    match tree.kind {
        _ if temporary => Intent::Temporary,
        // The client's own account: the endpoint's is another one.
        _ if tree.body == Body::OwnAccount => Intent::Other,
        Kind::CreateTable | Kind::CreateView | Kind::CreateSequence => Intent::Change(Vec::new()),
        _ if matches!(&tree.body, Body::Maintenance(work) if work.local) => Intent::Other,
        Kind::DropTable | Kind::RenameTable | Kind::OptimizeTable | Kind::AnalyzeTable | Kind::RepairTable => {
            Intent::Change(listed_tables(&tree))
        }
        Kind::AlterTable | Kind::TruncateTable | Kind::CreateIndex | Kind::DropIndex => {
            Intent::Change(tree.objects.into_iter().take(1).collect())
        }
        kind if kind.class() == Class::Ddl => Intent::Change(Vec::new()),
        Kind::Set => Intent::Set,
        Kind::Use => Intent::Use,
        // After SET STATEMENT .. FOR, where there is one.
        Kind::Prepare | Kind::Execute => prepared(text.get(tree.span.start as usize..).unwrap_or(text), dialect),
        Kind::Deallocate => sql::tokens(text, dialect)
            .iter()
            .rfind(|token| token.is_name())
            .map_or(Intent::Other, |name| Intent::Deallocate(name.unquoted(text, dialect).to_lowercase())),
        Kind::LockTables => Intent::Lock,
        Kind::UnlockTables => Intent::Unlock,
        Kind::Transaction => {
            let tokens = sql::tokens(text, dialect);
            let is = |word: &str| tokens.first().is_some_and(|first| first.is_word(text, word));
            match () {
                // ROLLBACK TO a savepoint keeps what was written before it.
                () if is("ROLLBACK") && !tokens.iter().any(|token| token.is_word(text, "TO")) => Intent::Rollback,
                () if is("ROLLBACK") || is("XA") => Intent::PartialRollback,
                () if is("COMMIT") => Intent::Commit,
                () if is("START") || is("BEGIN") => Intent::Begin,
                () if is("SAVEPOINT") => Intent::Savepoint,
                () => Intent::Other,
            }
        }
        Kind::Call => Intent::Call,
        kind if kind.class() == Class::Dml => bulk_change_tables(text, dialect).map_or(Intent::Rows, Intent::Bulk),
        _ => Intent::Other,
    }
}

/// The existing tables of a statement that takes a list of them.
pub(super) fn listed_tables(tree: &Statement) -> Vec<ObjectName> {
    match &tree.body {
        Body::Drop(drop) if tree.kind == Kind::DropTable => drop.names.clone(),
        Body::Maintenance(work) => work.tables.clone(),
        Body::RenameTable { renames, .. } => {
            let mut tables = Vec::new();
            for (at, pair) in renames.iter().enumerate() {
                if renames[..at].iter().all(|earlier| earlier.to.qualified(None) != pair.from.qualified(None)) {
                    tables.push(pair.from.clone());
                }
            }
            tables
        }
        _ => Vec::new(),
    }
}

/// Whether a statement calls a procedure or is a block, so that the server may run DDL for it.
pub(super) fn may_hold_ddl(text: &str, asked: &Intent, dialect: Dialect) -> bool {
    *asked == Intent::Call || *asked == Intent::Rows && crate::ddl::parse(text, dialect).kind == Kind::Compound
}

/// Whether a statement is a query or a SET that may read rows: from a table, or through a function.
pub(super) fn may_read_rows(text: &str, asked: &Intent, dialect: Dialect) -> bool {
    matches!(asked, Intent::Other | Intent::Set)
        && sql::tokens(text, dialect).iter().any(|token| token.is_word(text, "FROM") || token.is_punct(b'('))
}

/// Whether a SET may turn `autocommit` on, which commits.
pub(super) fn turns_autocommit_on(text: &str, dialect: Dialect) -> bool {
    let sets_it_on = |assignment: &[sql::Token]| {
        let Some(equals) = assignment.iter().position(|token| token.is_punct(b'=')) else { return false };
        let (name, value) = assignment.split_at(equals);
        let is_it = |word: &sql::Token| {
            let word = word.text(text).to_ascii_lowercase();
            ["autocommit", "@@autocommit", "@@session.autocommit", "@@local.autocommit"].contains(&word.as_str())
        };
        let is_off = matches!(value, [_, off] if off.text(text) == "0" || off.is_any(text, &["OFF", "FALSE"]));
        name.iter().any(is_it) && !is_off
    };
    sql::comma_separated(&sql::tokens(text, dialect)).any(sets_it_on)
}

/// The tables of an UPDATE, a DELETE or an INSERT .. SELECT that needs at most the user variables of its session, and leaves
/// it nothing.
fn bulk_change_tables(text: &str, dialect: Dialect) -> Option<Vec<Name>> {
    let change = parsed::change(text, dialect)?;
    let many = matches!(change.verb, Verb::Update | Verb::Delete) || change.divisible.is_ok();
    let is_own = |token: &sql::Token| {
        token.is_punct(b'?')
            || token.kind == TokenKind::Variable && token.text(text).starts_with("@@")
            || token.is_word(text, "RETURNING")
            || token.kind == TokenKind::Word && Function::Caller.applies_to(token.text(text))
    };
    let only_reads_variables = || {
        let uses = SessionUse::of(text, dialect);
        uses.sets.is_empty() && !uses.looks_back
    };
    let any_session =
        || (!change.needs_session || only_reads_variables()) && !sql::tokens(text, dialect).iter().any(is_own);
    (many && any_session()).then_some(change.named)
}

/// `PREPARE name FROM text`, `EXECUTE name USING ..`, `EXECUTE IMMEDIATE text USING ..`.
fn prepared(text: &str, dialect: Dialect) -> Intent {
    let tokens = sql::tokens(text, dialect);
    let lower = |name: sql::Token| name.unquoted(text, dialect).to_lowercase();
    let written = |expression: &[sql::Token]| sql::text_of(text, expression).unwrap_or_default().to_owned();
    match ProgramStatement::read(text, dialect, &tokens) {
        Some(ProgramStatement::Prepare { name, text }) => Intent::Prepare { name: lower(name), text: written(text) },
        Some(ProgramStatement::ExecuteImmediate { text, .. }) => Intent::ExecuteText(written(text)),
        Some(ProgramStatement::Execute { name, .. }) => Intent::Execute(lower(name)),
        _ => Intent::Other,
    }
}

/// For a query of system variables with `@@socket` among them: the same query, with a path that does not exist in its place. Some
/// drivers ask for it at their login, and move to that socket if they can. Their DDL would then go past the endpoint.
pub(super) fn without_socket(text: &str, dialect: Dialect) -> Option<String> {
    let tokens = sql::tokens(text, dialect);
    let (select, list) = tokens.split_first()?;
    let is_plain = list.iter().all(|token| token.kind == TokenKind::Variable || token.is_punct(b','));
    let socket = list.iter().find(|token| token.text(text).eq_ignore_ascii_case("@@socket"))?;
    let (head, tail) = (text.get(..socket.span.start as usize)?, text.get(socket.span.end as usize..)?);
    (select.is_word(text, "SELECT") && is_plain)
        .then(|| format!("{head}'/nonexistent' AS `{}`{tail}", socket.text(text)))
}

/// A text that was prepared, and the default database then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct PreparedText {
    pub(super) text: String,
    pub(super) database: Option<String>,
}

/// Texts that were prepared, and wait to be run.
#[derive(Debug, Default)]
pub(super) struct Prepared {
    /// By the statement id that the node assigned.
    by_number: BTreeMap<u32, PreparedText>,
    /// By the name given in PREPARE.
    by_name: BTreeMap<String, PreparedText>,
    last: Option<u32>,
    /// The types of the parameters, by the node's number. Their count is half the length.
    types: BTreeMap<u32, Vec<u8>>,
}

/// Stands for the statement that was prepared last.
const LAST_PREPARED_ID: u32 = u32::MAX;

impl Prepared {
    pub(super) fn keep(&mut self, number: u32, parameters: usize, text: PreparedText) {
        self.last = Some(number);
        self.types.insert(number, vec![0; 2 * parameters]);
        self.by_number.insert(number, text);
    }

    /// A PREPARE has failed, so there is no last prepared statement.
    pub(super) fn forget_last(&mut self) {
        self.last = None;
    }

    pub(super) fn keep_named(&mut self, name: String, text: PreparedText) {
        self.by_name.insert(name, text);
    }

    pub(super) fn forget_named(&mut self, name: &str) {
        self.by_name.remove(name);
    }

    pub(super) fn named(&self, name: &str) -> Option<PreparedText> {
        self.by_name.get(name).cloned()
    }

    /// The text after the number in a command.
    pub(super) fn numbered(&self, command: &[u8]) -> Option<PreparedText> {
        let number = statement_id(command)?;
        let number = if number == LAST_PREPARED_ID { self.last? } else { number };
        self.by_number.get(&number).cloned()
    }

    pub(super) fn close(&mut self, command: &[u8]) {
        if let Some(number) = statement_id(command) {
            self.by_number.remove(&number);
            self.types.remove(&number);
        }
    }

    /// An EXECUTE with the types of its parameters. A client sends them with the first one only, which the node may not have got.
    /// It names its statement by number, since the engine prepares statements in the session too.
    pub(super) fn with_types(&mut self, message: &Message) -> Message {
        const EXECUTE: u8 = 0x17;
        let mut payload = message.payload.clone();
        let number = statement_id(&payload).filter(|_| payload[0] == EXECUTE);
        let number = number.and_then(|number| if number == LAST_PREPARED_ID { self.last } else { Some(number) });
        if let Some(number) = number {
            payload[1..5].copy_from_slice(&number.to_le_bytes());
        }
        if let Some(types) = number.and_then(|number| self.types.get_mut(&number)).filter(|types| !types.is_empty()) {
            // After the number: a flag, a count, and a bit for each NULL.
            let flag = 10 + (types.len() / 2).div_ceil(8);
            match payload.get(flag) {
                Some(0) => drop(payload.splice(flag..=flag, [1].into_iter().chain(types.iter().copied()))),
                _ => payload.get(flag + 1..flag + 1 + types.len()).into_iter().for_each(|sent| *types = sent.to_vec()),
            }
        }
        Message { payload, number: message.number }
    }
}

fn statement_id(command: &[u8]) -> Option<u32> {
    Some(u32::from_le_bytes(command.get(1..5)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn only_what_changes_definitions_is_held_up() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let change = |text: &str| match classify(text, dialect) {
            Intent::Change(names) => Some(names.into_iter().map(|name| name.qualified(None)).collect::<Vec<_>>()),
            _ => None,
        };
        for (text, expected) in [
            ("ALTER TABLE t ADD c INT", Some(vec!["t"])),
            ("/* hint */ alter table d.t add c int", Some(vec!["d.t"])),
            ("/*!50100 ALTER TABLE t ADD c INT */", Some(vec!["t"])),
            ("SET STATEMENT max_statement_time = 1 FOR ALTER TABLE t ADD c INT", Some(vec!["t"])),
            ("CREATE TABLE t (a INT)", Some(vec![])),
            ("CREATE TABLE t AS SELECT 1", Some(vec![])),
            ("DROP TABLE a, b", Some(vec!["a", "b"])),
            ("RENAME TABLE a TO b", Some(vec!["a"])),
            ("TRUNCATE t", Some(vec!["t"])),
            ("CREATE UNIQUE INDEX i ON t (a)", Some(vec!["t"])),
            ("OPTIMIZE TABLE t", Some(vec!["t"])),
            ("GRANT SELECT ON *.* TO u", Some(vec![])),
            ("CREATE OR REPLACE VIEW v AS SELECT 1", Some(vec![])),
            ("OPTIMIZE LOCAL TABLE t", None),
            ("CREATE TEMPORARY TABLE t (a INT)", None),
            ("DROP TEMPORARY TABLE t", None),
            ("SET PASSWORD = PASSWORD('x')", None),
            ("SELECT GET_LOCK('a', 1)", None),
            ("SHOW CREATE TABLE t", None),
        ] {
            let expected = expected.map(|names| names.into_iter().map(ToOwned::to_owned).collect());
            assert_eq!(change(text), expected, "{text}");
        }
    }

    #[test]
    fn texts_after_prepare_and_execute_are_found() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let prepare = |name: &str, text: &str| Intent::Prepare { name: name.to_owned(), text: text.to_owned() };
        for (text, expected) in [
            ("PREPARE s FROM @sql", prepare("s", "@sql")),
            ("prepare `S` from 'DROP TABLE t'", prepare("s", "'DROP TABLE t'")),
            ("DROP PREPARE `S`", Intent::Deallocate("s".to_owned())),
            ("EXECUTE s USING @a", Intent::Execute("s".to_owned())),
            ("EXECUTE IMMEDIATE CONCAT('DROP ', @x) USING 1", Intent::ExecuteText("CONCAT('DROP ', @x)".to_owned())),
            ("PREPARE s FROM CONVERT(@sql USING utf8)", prepare("s", "CONVERT(@sql USING utf8)")),
            ("UPDATE d.t SET a = 1", Intent::Bulk(vec![(Some("d".to_owned()), "t".to_owned())])),
            ("UPDATE t SET a = ?", Intent::Rows),
            ("DELETE FROM t RETURNING a", Intent::Rows),
            ("UPDATE t SET a = @x", Intent::Bulk(vec![(None, "t".to_owned())])),
            ("UPDATE t SET a = (@x := @x + 1)", Intent::Rows),
            ("INSERT INTO t VALUES (1)", Intent::Rows),
            ("CALL p()", Intent::Call),
            ("UPDATE t SET a = CURRENT_USER()", Intent::Rows),
            ("UPDATE t SET a = @@identity", Intent::Rows),
            ("ROLLBACK", Intent::Rollback),
            ("rollback work", Intent::Rollback),
            ("ROLLBACK TO SAVEPOINT s", Intent::PartialRollback),
            ("SAVEPOINT s", Intent::Savepoint),
            ("LOCK TABLES t WRITE", Intent::Lock),
            ("start transaction", Intent::Begin),
            ("COMMIT", Intent::Commit),
        ] {
            assert_eq!(classify(text, dialect), expected, "{text}");
        }
    }

    #[test]
    fn only_turning_autocommit_on_commits() {
        for (text, commits) in [
            ("SET AUTOCOMMIT = 1", true),
            ("SET @a = 0, @@session.autocommit = ON", true),
            ("SET autocommit = @old", true),
            ("SET autocommit = 0, @a = 1", false),
            ("SET @old = @@autocommit", false),
        ] {
            assert_eq!(turns_autocommit_on(text, Dialect::new(ServerVersion::new(10, 11, 19))), commits, "{text}");
        }
    }

    #[test]
    fn the_last_statement_may_go_without_its_number() {
        let mut prepared = Prepared::default();
        let text = PreparedText { text: "DROP TABLE t".to_owned(), database: Some("d".to_owned()) };
        prepared.keep(7, 0, text.clone());
        for command in [&[0x17, 7, 0, 0, 0][..], &[0x17, 0xFF, 0xFF, 0xFF, 0xFF]] {
            assert_eq!(prepared.numbered(command).as_ref(), Some(&text));
        }
        prepared.close(&[0x19, 7, 0, 0, 0]);
        assert_eq!(prepared.numbered(&[0x17, 7, 0, 0, 0]), None);
    }
}
