//! Classifies a migration's statements: schema change, row change, session setting, skipped or refused. Also checks the settings
//! in SET STATEMENT and in stored programs.

use super::autocommit::is_autocommit;
use super::session_variables::SessionVariable;
use crate::ddl::Reason;
use crate::ddl::ast::{Assignment, Body, Class, Kind, Scope, Statement};
use crate::dml::sets_sequence;
use crate::reason_code::ReasonCode;
use crate::sql::{self, Cursor, Dialect, Function, TokenKind};

/// How the plan treats a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatementRole {
    /// A schema change: it is judged, and runs by some method.
    Change,
    /// A SET or query that changes the session for later statements.
    Session,
    /// A row change, which runs at its position in the migration.
    Rows,
    /// Skipped, because it would have no effect here. The text says why.
    LeftOut(&'static str),
    /// Refused, for this reason.
    Unsupported(Reason),
}

/// Variables that decide whether a statement reaches the other nodes.
const REPLICATION_SWITCHES: &[&str] = &["wsrep_desync", "wsrep_on", "wsrep_osu_method"];

/// Maintenance that the server replicates in TOI like DDL, and that a plan may hold.
const MAINTENANCE: &[Kind] = &[
    Kind::OptimizeTable,
    Kind::AnalyzeTable,
    Kind::RepairTable,
    Kind::Flush,
    Kind::InstallPlugin,
    Kind::UninstallPlugin,
    Kind::InstallSoname,
    Kind::UninstallSoname,
];

const SENT_QUERY: &str = "It changes no row. It runs in the migration's session.";

/// Classifies a statement. `text` is the SQL that it was parsed from.
pub fn role(statement: &Statement, text: &str, dialect: Dialect) -> StatementRole {
    let refused = |why: Option<Reason>| why.map(StatementRole::Unsupported);
    let own = &statement.set_statement;
    let wrong = refuse_one_node_comment(text)
        .or_else(|| refuse_multiple_statements(text, dialect))
        .or_else(|| refuse_disallowed_setting(own.iter()))
        .or_else(|| refuse_parser_mode_change(own, text, dialect));
    if let Some(refusal) = refused(wrong) {
        return refusal;
    }
    match statement.kind.class() {
        Class::Ddl if statement.body == Body::OwnAccount => StatementRole::Unsupported(setting_refused(
            "It changes the account that runs this plan, which could then no longer log in, or have other privileges. \
             Name the account that is meant: FOR 'user'@'host'.",
        )),
        Class::Ddl => refused(refuse_switch_in_program(statement.kind, text, dialect)).unwrap_or(StatementRole::Change),
        Class::Admin if MAINTENANCE.contains(&statement.kind) => StatementRole::Change,
        Class::Admin if is_sent_query(statement.kind, text, dialect) => StatementRole::LeftOut(SENT_QUERY),
        Class::Session => match (&statement.kind, &statement.body) {
            (Kind::Use, _) => StatementRole::LeftOut("The statements after it are planned with this database."),
            (Kind::Deallocate, _) => StatementRole::LeftOut("What was prepared is sent as a statement of its own."),
            (_, Body::Set(assignments)) if assignments.iter().all(is_autocommit) => StatementRole::LeftOut(
                "While autocommit is off, row changes up to the next commit run as one transaction.",
            ),
            (_, Body::Set(assignments)) => refused(
                refuse_disallowed_setting(assignments.iter().filter(|one| !is_autocommit(one)))
                    .or_else(|| refuse_set_values(assignments, text, dialect)),
            )
            .unwrap_or(StatementRole::Session),
            (Kind::Set, _) if sets_session_isolation(text, dialect) => StatementRole::Session,
            (Kind::Set, _) if next_isolation(text, dialect).is_some() => {
                StatementRole::LeftOut("The next transaction begins with this isolation level.")
            }
            (Kind::Set, _) => StatementRole::Unsupported(setting_refused(
                "This SET may affect schema changes in an unknown way. Leave it out, or write each setting in a SET of \
                 its own.",
            )),
            _ => unsupported_role(statement.kind),
        },
        Class::Transaction if statement.kind == Kind::Transaction => transaction_role(text),
        Class::Transaction if statement.kind != Kind::Xa => StatementRole::LeftOut(
            "A lock holds on one node only. Where the statements after it rely on it, triggers keep writers out on every node.",
        ),
        Class::Dml if statement.kind == Kind::Dml => match text.get(..4) {
            Some(word) if word.eq_ignore_ascii_case("LOAD") => unsupported_role(statement.kind),
            _ if calls_found_rows(text, dialect) => StatementRole::Unsupported(Reason::new(
                ReasonCode::QueryRefused,
                "FOUND_ROWS() would count a query of the run's own. Write SET @found = FOUND_ROWS() after the SELECT, and use \
                 that variable.",
            )),
            _ => StatementRole::Rows,
        },
        Class::Query | Class::Dml
            if matches!(statement.kind, Kind::Query | Kind::Show | Kind::Explain | Kind::Help | Kind::Do) =>
        {
            match refuse_writing_query(text, dialect) {
                Some(reason) => StatementRole::Unsupported(reason),
                None if sets_sequence(text, dialect) => StatementRole::Rows,
                None if sets_variables(text, dialect) => {
                    refused(refuse_side_effect(text, dialect)).unwrap_or(StatementRole::Session)
                }
                None if is_sent_query(statement.kind, text, dialect) => StatementRole::LeftOut(SENT_QUERY),
                None => StatementRole::LeftOut("It concerns one node only, and is not sent."),
            }
        }
        _ => unsupported_role(statement.kind),
    }
}

fn calls_found_rows(text: &str, dialect: Dialect) -> bool {
    const NAME: &str = "FOUND_ROWS";
    // Most statements end here, without their tokens.
    text.as_bytes().windows(NAME.len()).any(|word| word.eq_ignore_ascii_case(NAME.as_bytes()))
        && sql::called(&sql::tokens(text, dialect)).any(|name| name.is_word(text, NAME))
}

/// Whether a run sends this query. A named lock is left out: it would hold on one node only, and hold up that node's drain. So is a
/// SHOW of the last statement's warnings, which would be those of a statement of the run's own.
pub(super) fn is_sent_query(kind: Kind, text: &str, dialect: Dialect) -> bool {
    let left_out: &[&str] = match kind {
        Kind::Query | Kind::Do => &["GET_LOCK", "RELEASE_LOCK", "RELEASE_ALL_LOCKS"],
        Kind::Show => &["WARNINGS", "ERRORS"],
        Kind::CheckTable | Kind::ChecksumTable => &[],
        _ => return false,
    };
    !sql::tokens(text, dialect).iter().any(|it| it.is_any(text, left_out))
}

fn transaction_role(text: &str) -> StatementRole {
    let mut words = text.split_whitespace().map(str::to_ascii_uppercase);
    if words.next().is_some_and(|word| word.starts_with("ROLLBACK")) {
        return StatementRole::Unsupported(Reason::new(
            ReasonCode::Rollback,
            "It takes back the row changes before it. Leave out these and the ROLLBACK.",
        ));
    }
    StatementRole::LeftOut("Row changes up to COMMIT run as one transaction; schema changes commit by themselves.")
}

/// Whether a query assigns user variables: `SELECT .. INTO @a` or `SELECT @a := ..`.
fn sets_variables(text: &str, dialect: Dialect) -> bool {
    let tokens = sql::tokens(text, dialect);
    let words = Cursor::new(text, dialect, &tokens);
    tokens.iter().enumerate().any(|(at, token)| {
        let into = at.checked_sub(1).is_some_and(|before| tokens[before].is_word(text, "INTO"));
        token.kind == TokenKind::Variable
            && !token.text(text).starts_with("@@")
            && (into || words.punct_at(at + 1, b':') && words.punct_at(at + 2, b'='))
    })
}

/// Keywords of queries that can precede `(` without being a function call.
#[rustfmt::skip]
const NON_FUNCTION_WORDS: &[&str] = &[
    "all", "and", "any", "as", "between", "by", "distinct", "else", "exists", "from", "having", "in", "join", "like",
    "not", "on", "or", "over", "select", "then", "union", "using", "values", "when", "where",
];

/// More words that can precede `(` without being a function call: keywords of other statements, and type names.
#[rustfmt::skip]
const MORE_NON_FUNCTION_WORDS: &[&str] = &[
    "against", "analyse", "bigint", "case", "columns", "datetime", "dec", "decimal", "div", "double", "except", "float",
    "group", "intersect", "minus", "name_const",
    "if", "in", "index", "int", "interval", "is", "key", "limit", "match", "nchar", "numeric", "partition", "regexp",
    "rlike", "row", "set", "signed", "table", "unsigned", "update", "value", "varbinary", "varchar", "with", "xor",
];

/// What a text does besides reading: it calls a stored function, takes a lock or a number of a sequence, waits, or writes
/// a file. `None` where it only reads, so that it can be evaluated for a plan.
pub(crate) fn side_effect(text: &str, dialect: Dialect) -> Option<String> {
    let tokens = sql::tokens(text, dialect);
    let token_at = |at: Option<usize>| tokens.get(at?);
    let is = |at, words: &[&str]| token_at(at).is_some_and(|token| token.is_any(text, words));
    let punct = |at, byte| token_at(at).is_some_and(|token| token.is_punct(byte));
    for (at, token) in tokens.iter().enumerate().filter(|(_, token)| token.is_name()) {
        let name = token.unquoted(text, dialect).to_lowercase();
        let before = at.checked_sub(1);
        let of_another = punct(before, b'.');
        // In `INSERT INTO d.t (a)` the parenthesis opens a column list, not a call.
        let first = if of_another { at.checked_sub(3) } else { before };
        let calls = punct(Some(at + 1), b'(')
            && !is(first, &["INTO", "INSERT", "REPLACE", "IGNORE", "AS", "WITH", "RECURSIVE"]);
        // A name in quotes is never that of a built-in function.
        let known = !of_another
            && token.kind == TokenKind::Word
            && (Function::OneValue.applies_to(&name)
                || NON_FUNCTION_WORDS.contains(&name.as_str())
                || Function::ReadsOnly.applies_to(&name)
                || MORE_NON_FUNCTION_WORDS.contains(&name.as_str()));
        if calls && !known {
            return Some(format!("calls `{name}`"));
        }
        if name == "nextval" && of_another || name == "value" && is(before, &["NEXT"]) {
            return Some("takes a number of a sequence".to_owned());
        }
        if name == "update" && is(before, &["FOR"]) || name == "share" && is(before, &["IN"]) {
            return Some("locks rows".to_owned());
        }
        if (name == "outfile" || name == "dumpfile") && is(before, &["INTO"]) {
            return Some("writes a file".to_owned());
        }
    }
    None
}

fn refuse_side_effect(text: &str, dialect: Dialect) -> Option<Reason> {
    let does = side_effect(text, dialect)?;
    let text =
        format!("It {does}, so the plan cannot try it. Do it in an INSERT, an UPDATE or a procedure, or leave it out.");
    Some(Reason::new(ReasonCode::QueryRefused, text))
}

/// Why the values of a SET are refused: they cannot be evaluated again in each session, or would make the server parse statements
/// differently from the plan.
fn refuse_set_values(assignments: &[Assignment], text: &str, dialect: Dialect) -> Option<Reason> {
    let charset =
        assignments.iter().filter(|one| matches!(one.name.as_str(), "names" | "character_set_client" | "sql_mode"));
    for one in charset {
        if one.value.of(text).to_ascii_uppercase().contains("FROM") {
            return Some(setting_refused("It may have another value in each session. Write it out."));
        }
        let value = one.value.of(text).trim_matches(|char: char| !char.is_ascii_alphanumeric()).to_ascii_lowercase();
        let value = value.split(|char: char| !char.is_ascii_alphanumeric()).next().unwrap_or_default();
        if sql::UNSAFE_CHARSETS.contains(&value) {
            return Some(setting_refused(format!(
                "Statements are sent as UTF-8, and the server would read them as {value}. Save the file as UTF-8, and write SET NAMES utf8mb4."
            )));
        }
    }
    refuse_side_effect(text, dialect)
}

/// Refuses a `/*!99997 .. */` comment: the receiving node runs its content, and the other nodes skip it (10.11.19).
fn refuse_one_node_comment(text: &str) -> Option<Reason> {
    sql::has_one_node_comment(text).then(|| {
        Reason::new(
            ReasonCode::SeveralStatements,
            "It has a comment /*!99997 .. */, which only one node runs. Leave it out.",
        )
    })
}

/// Why a query is refused instead of skipped: it writes a file, changes rows, or calls a function that may.
fn refuse_writing_query(text: &str, dialect: Dialect) -> Option<Reason> {
    const VERBS: [&str; 4] = ["DELETE", "INSERT", "REPLACE", "UPDATE"];
    let tokens = sql::tokens(text, dialect);
    let refuse = |text: String| Some(Reason::new(ReasonCode::QueryRefused, text));
    // ANALYZE FORMAT=JSON UPDATE ..
    let verb = tokens.iter().find(|token| token.is_any(text, &["SELECT", "WITH"]) || token.is_any(text, &VERBS));
    if tokens.first().is_some_and(|first| first.is_word(text, "ANALYZE"))
        && verb.is_some_and(|verb| verb.is_any(text, &VERBS))
    {
        return refuse("ANALYZE runs the statement and changes rows. Leave out the word ANALYZE.".to_owned());
    }
    for (at, token) in tokens.iter().enumerate().filter(|(_, token)| token.is_name()) {
        if token.is_word(text, "INTO") && !sets_variables(text, dialect) {
            return refuse("It keeps what it reads in a file on one node. Leave it out.".to_owned());
        }
        let calls = tokens.get(at + 1).is_some_and(|next| next.is_punct(b'('));
        let name = token.unquoted(text, dialect).to_lowercase();
        let known = Function::OneValue.applies_to(&name)
            || NON_FUNCTION_WORDS.contains(&name.as_str())
            || MORE_NON_FUNCTION_WORDS.contains(&name.as_str())
            || at > 0 && tokens[at - 1].is_any(text, &["WITH", "RECURSIVE"])
            // With an argument, LAST_INSERT_ID sets the value that later statements read.
            || Function::ReadsOnly.applies_to(&name)
                && (name != "last_insert_id" || tokens.get(at + 2).is_some_and(|next| next.is_punct(b')')))
            || Function::Harmless.applies_to(&name);
        if calls && !known {
            return refuse(format!(
                "It calls `{name}`, which may change rows. Call it in an INSERT or UPDATE, or leave it out."
            ));
        }
    }
    None
}

/// Whether this is `SET SESSION TRANSACTION ISOLATION LEVEL`, and nothing more.
pub(in crate::plan) fn sets_session_isolation(text: &str, dialect: Dialect) -> bool {
    const WORDS: [&str; 5] = ["SET", "SESSION", "TRANSACTION", "ISOLATION", "LEVEL"];
    let tokens = sql::tokens(text, dialect);
    (6..=7).contains(&tokens.len()) && tokens.iter().zip(WORDS).all(|(token, word)| token.is_word(text, word))
}

/// The level of a `SET TRANSACTION ISOLATION LEVEL` without SESSION, which holds for one transaction.
pub(in crate::plan) fn next_isolation(text: &str, dialect: Dialect) -> Option<&'static str> {
    const LEVELS: [&str; 4] = ["READ COMMITTED", "READ UNCOMMITTED", "REPEATABLE READ", "SERIALIZABLE"];
    let words =
        Vec::from_iter(sql::tokens(text, dialect).iter().map(|word| word.text(text).to_ascii_uppercase())).join(" ");
    let level = words.strip_prefix("SET TRANSACTION ISOLATION LEVEL ")?;
    LEVELS.into_iter().find(|known| *known == level)
}

fn setting_refused(text: impl Into<String>) -> Reason {
    Reason::new(ReasonCode::SettingRefused, text)
}

/// Refuses several statements between two delimiters. The server would run them all, and only the first would be checked.
fn refuse_multiple_statements(text: &str, dialect: Dialect) -> Option<Reason> {
    let count = if text.contains(';') { sql::split(text, &dialect).statements().count() } else { 1 };
    (count > 1).then(|| Reason::new(
        ReasonCode::SeveralStatements,
        format!(
            "{count} statements stand here between two delimiters. End each with the delimiter that is in force, or set it \
             back to `;` before them."
        ),
    ))
}

/// Why the first disallowed assignment of a SET is refused; `None` if all are allowed.
fn refuse_disallowed_setting<'a>(mut assignments: impl Iterator<Item = &'a Assignment>) -> Option<Reason> {
    assignments.find_map(|assignment| {
        let name = assignment.name.as_str();
        Some(setting_refused(match assignment.scope {
            Scope::User => return None,
            Scope::Global => format!(
                "SET GLOBAL {name} changes one node only, and for everybody on it; it is not replicated. \
                 Set it on every node by hand, or in the servers' configuration."
            ),
            Scope::Session if SessionVariable::named(name).is_some() => return None,
            Scope::Session if name.starts_with("wsrep_") || name == "sql_log_bin" => format!(
                "SET {name} decides whether statements reach the other nodes. `schema` sets that itself. Leave it out."
            ),
            Scope::Session => {
                format!("SET {name} may affect schema changes in an unknown way. Leave it out.")
            }
        }))
    })
}

/// Refuses a `SET STATEMENT sql_mode` that changes how the text is parsed. The receiving node parses in the session's mode, the
/// others in the statement's (10.11.19 and 11.8.9: `DEFAULT "x"` was a string on one, an error on the others).
fn refuse_parser_mode_change(assignments: &[Assignment], text: &str, dialect: Dialect) -> Option<Reason> {
    let modes = assignments.iter().filter(|one| one.name == "sql_mode").map(|one| one.value.of(text).trim());
    let same = |mode: &str| {
        let plain = mode.strip_prefix(['\'', '"']).and_then(|mode| mode.strip_suffix(['\'', '"']));
        plain.is_some_and(|mode| dialect.with_sql_mode(mode) == dialect)
    };
    let other = modes.into_iter().any(|mode| !same(mode));
    other.then(|| {
        setting_refused(
            "The node that the statement is sent to would read its quotes in another sql_mode than the others. Write SET sql_mode = .. \
             as a statement of its own before it.",
        )
    })
}

/// Refuses a stored program whose body sets one of the [`REPLICATION_SWITCHES`]: its caller would then write to one node only. No CALL is
/// needed for that: events run by themselves, and a query that fills a table may call a function.
fn refuse_switch_in_program(kind: Kind, text: &str, dialect: Dialect) -> Option<Reason> {
    use Kind as K;
    let is_program = matches!(
        kind,
        K::CreateProcedure
            | K::CreateFunction
            | K::CreateTrigger
            | K::CreateEvent
            | K::AlterEvent
            | K::CreatePackage
            | K::CreatePackageBody
    );
    let name = if is_program { switch_within(text, dialect)? } else { return None };
    Some(setting_refused(format!(
        "Its body sets {name}: what follows it in the session of a caller would stay on one node. Leave that out, or make \
         it by hand on each node if it is meant for one."
    )))
}

/// The first of the [`REPLICATION_SWITCHES`] that is set anywhere in a text, or in a text that it quotes, as for EXECUTE IMMEDIATE.
fn switch_within(text: &str, dialect: Dialect) -> Option<&'static str> {
    let tokens = sql::tokens(text, dialect);
    let mut sets = false;
    for (at, token) in tokens.iter().enumerate() {
        let value = || token.unquoted(text, dialect);
        match token.kind {
            TokenKind::Punct(b';') => sets = false,
            TokenKind::String => {
                let found = switch_within(&value(), dialect);
                if found.is_some() {
                    return found;
                }
            }
            TokenKind::Word if token.is_word(text, "SET") => sets = true,
            TokenKind::Word | TokenKind::Quoted | TokenKind::Variable if sets => {
                let is_set =
                    matches!(tokens.get(at + 1), Some(next) if matches!(next.kind, TokenKind::Punct(b'=' | b':')));
                let name = value().to_ascii_lowercase();
                let name = name.rsplit(['.', '@']).next().unwrap_or_default().trim_matches('`');
                if let Some(switch) = REPLICATION_SWITCHES.iter().find(|switch| is_set && **switch == name) {
                    return Some(switch);
                }
            }
            _ => {}
        }
    }
    None
}

/// Notes for the user on how `max_statement_time` and `lock_wait_timeout` in these assignments are treated.
pub fn limits(assignments: &[Assignment]) -> Vec<Reason> {
    let sets = |name: &str| assignments.iter().any(|one| one.scope == Scope::Session && one.name == name);
    let mut limits = Vec::new();
    if sets("max_statement_time") {
        limits.push(Reason::new(
            ReasonCode::TimeLimit,
            "max_statement_time counts in RSU: it stops the statement on that node, and the run undoes what was \
             done. In TOI it is removed: each node has its own clock, and one could stop the statement while the \
             others finish it.",
        ));
    }
    if sets("lock_wait_timeout") {
        limits
            .push(Reason::new(ReasonCode::LockWait, "lock_wait_timeout counts in RSU. In TOI the servers ignore it."));
    }
    limits
}

/// The byte offset at which to override a `SET STATEMENT max_statement_time`: after the last setting, because the last one wins.
pub(crate) fn time_limit_override_offset(statement: &Statement) -> Option<u32> {
    let limited = statement.set_statement.iter().any(|one| one.name == "max_statement_time");
    statement.set_statement.last().filter(|_| limited).map(|last| last.value.end)
}

fn unsupported_role(kind: Kind) -> StatementRole {
    let text = match kind.class() {
        Class::Dml => {
            "A stored program or a file decides what it does, so it is unknown here. Write the statements that it runs \
             into the migration."
        }
        Class::Query => "It only reads; a schema change has no use for it.",
        Class::Transaction => {
            "Locks and transactions of a session have no meaning here: each schema change commits by itself, on each node."
        }
        Class::Session => "It needs a session of its own that lasts; statements run in separate sessions here.",
        Class::Admin => "It administers one server and is not a schema change; run it on the node that is meant.",
        Class::Unknown | Class::Ddl => "What it does is unknown.",
    };
    StatementRole::Unsupported(Reason::new(ReasonCode::NotDdl, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn read(text: &str) -> StatementRole {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        role(&crate::ddl::parse(text, dialect), text, dialect)
    }

    #[test]
    fn a_setting_is_harmless_only_when_it_is_known_to_be() {
        for text in [
            "SET foreign_key_checks = 0",
            "SET @old_mode_was = @@sql_mode, @@session.sql_mode = ''",
            "SET NAMES utf8mb4",
            "/*!40101 SET NAMES 'latin1' COLLATE latin1_bin */",
            "SET sql_mode = '', CHARACTER SET utf8",
        ] {
            assert_eq!(read(text), StatementRole::Session, "{text}");
        }
        for text in [
            "SET GLOBAL foreign_key_checks = 0",
            "SET @@global.foreign_key_checks = 0",
            "SET wsrep_on = OFF",
            "SET wsrep_osu_method := 'RSU'",
            "SET sql_log_bin = 0",
            "SET something_new = 1",
            "SET @@session.wsrep_on = OFF",
            "SET @@wsrep_on = OFF",
            "SET @@session . wsrep_on = OFF",
            "SET @@session.`wsrep_on` = OFF",
            "SET LOCAL wsrep_on = OFF",
            "SET SESSION sql_mode = '', wsrep_on = 0",
            "SET @x = 1, @@wsrep_on := 0",
            "SET NAMES utf8mb4, wsrep_on = 0",
            "SET PASSWORD FOR u = PASSWORD('x'), wsrep_on = 0",
            "SET DEFAULT ROLE r FOR u, wsrep_on = 0",
            "SET ROLE r",
            "/*!100000 SET wsrep_on = OFF */",
            "/*M! SET wsrep_on = OFF */",
            "BEGIN NOT ATOMIC SET wsrep_on = OFF; DROP TABLE t; END",
            "EXECUTE IMMEDIATE 'SET wsrep_on = OFF'",
        ] {
            assert!(matches!(read(text), StatementRole::Unsupported(_)), "{text}");
        }
    }

    #[test]
    fn the_settings_of_one_statement_are_judged_like_those_of_a_session() {
        for (settings, allowed) in [
            ("max_statement_time = 60", true),
            ("max_statement_time = 60, lock_wait_timeout = 5", true),
            ("sql_mode = ''", true),
            ("sql_mode = 'STRICT_ALL_TABLES,NO_ZERO_DATE'", true),
            ("sql_mode = 'ANSI_QUOTES'", false),
            ("sql_mode = CONCAT(@@sql_mode, ',ORACLE')", false),
            ("wsrep_on = OFF", false),
            ("max_statement_time = 60, wsrep_osu_method = 'RSU'", false),
            ("max_statement_time = 60 FOR SET STATEMENT `wsrep_on` = 0", false),
            ("something_new = 1", false),
        ] {
            for text in [
                format!("SET STATEMENT {settings} FOR ALTER TABLE t ADD c INT"),
                format!("/*!100000 SET STATEMENT {settings} FOR */ DROP TABLE t"),
                format!("/*M!100000 SET STATEMENT {settings} FOR */ CREATE VIEW v AS SELECT 1"),
            ] {
                assert_eq!(read(&text) == StatementRole::Change, allowed, "{text}");
            }
        }
    }

    #[test]
    fn no_program_is_made_that_switches_replication_off_for_its_caller() {
        for (text, allowed) in [
            ("CREATE PROCEDURE p() SET wsrep_on = OFF", false),
            ("CREATE PROCEDURE p() BEGIN SET @a = 1, @@session.wsrep_on = 0; DROP TABLE t; END", false),
            ("CREATE PROCEDURE p() SET STATEMENT wsrep_osu_method = 'RSU' FOR DROP TABLE t", false),
            ("CREATE FUNCTION f() RETURNS INT BEGIN SET @@session.`wsrep_on` := 0; RETURN 1; END", false),
            ("CREATE TRIGGER r BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1, wsrep_on = OFF", false),
            ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO SET GLOBAL wsrep_desync = ON", false),
            ("ALTER EVENT e DO SET wsrep_on = OFF", false),
            ("CREATE PACKAGE BODY k PROCEDURE p() BEGIN SET wsrep_on = 0; END; END", false),
            ("CREATE PROCEDURE p() EXECUTE IMMEDIATE 'set wsrep_on=0'", false),
            ("CREATE PROCEDURE p() BEGIN SET @s = CONCAT('SET wsrep_on', '=0', 'SET wsrep_on = 0'); END", false),
            ("CREATE PROCEDURE p() IF @@wsrep_on = 1 THEN SELECT 'wsrep_on = 1'; END IF", true),
            ("CREATE PROCEDURE p() BEGIN SET SESSION wsrep_sync_wait = 1; SELECT 1; END", true),
            ("CREATE TABLE t (a INT COMMENT 'SET wsrep_on = OFF')", true),
        ] {
            assert_eq!(read(text) == StatementRole::Change, allowed, "{text}");
        }
    }

    #[test]
    fn the_account_that_runs_the_plan_keeps_its_password_and_its_roles() {
        for (text, allowed) in [
            ("SET PASSWORD FOR 'u'@'%' = PASSWORD('x')", true),
            ("SET PASSWORD = PASSWORD('x')", false),
            ("SET PASSWORD FOR CURRENT_USER() = PASSWORD('x')", false),
            ("SET DEFAULT ROLE r FOR u", true),
            ("SET DEFAULT ROLE r", false),
        ] {
            assert_eq!(read(text) == StatementRole::Change, allowed, "{text}");
        }
    }

    #[test]
    fn nothing_hides_behind_another_delimiter() {
        for (text, allowed) in [
            ("CREATE TABLE t (a INT); SET wsrep_on = OFF; DROP TABLE s", false),
            ("SET sql_mode = ''; DROP TABLE s", false),
            ("DROP PROCEDURE IF EXISTS p; CREATE PROCEDURE p() BEGIN SELECT 1; END", false),
            ("CREATE PROCEDURE p() BEGIN SELECT 1; SELECT 2; END;", true),
            ("CREATE TABLE t (a INT COMMENT 'a; b');", true),
        ] {
            assert_eq!(matches!(read(text), StatementRole::Change), allowed, "{text}");
        }
    }

    #[test]
    fn a_keyword_changes_a_query_only_in_its_place() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (sql, expected) in [
            ("SELECT nextval, t.value, share, dumpfile INTO @a, @b, @c, @d FROM t", None),
            ("SELECT s.nextval", Some("takes a number of a sequence")),
            ("SELECT NEXT VALUE FOR s", Some("takes a number of a sequence")),
            ("SELECT a FROM t FOR UPDATE", Some("locks rows")),
            ("SELECT a FROM t FOR SYSTEM_TIME ALL", None),
            ("SELECT a FROM t LOCK IN SHARE MODE", Some("locks rows")),
            ("SELECT a INTO DUMPFILE 'f' FROM t", Some("writes a file")),
            ("SELECT other.concat(1)", Some("calls `concat`")),
        ] {
            assert_eq!(side_effect(sql, dialect).as_deref(), expected, "{sql}");
        }
        for (sql, sets) in [
            ("SELECT @a := 1", true),
            ("SELECT 1 INTO @a", true),
            ("SELECT @a >= 1", false),
            ("SELECT 1 INTO a", false),
        ] {
            assert_eq!(sets_variables(sql, dialect), sets, "{sql}");
        }
        assert!(refuse_writing_query("ANALYZE UPDATE t SET a = 1", dialect).is_some());
        assert!(refuse_writing_query("ANALYZE SELECT 1", dialect).is_none());
    }
}
