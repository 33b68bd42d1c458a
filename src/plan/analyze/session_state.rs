//! The settings and variables that the statements so far leave in a migration's session.
//!
//! One session lives from the first statement to the last, and runs every SET and query in order. Other sessions, such as those
//! of RSU, repeat only the SETs that depend on no table, clock or earlier result. The code calls these `constant`.

use std::collections::{BTreeMap, BTreeSet};

use super::autocommit::{Autocommit, assignments};
use super::role::sets_session_isolation;
use crate::ddl::Reason;
use crate::ddl::ast::{Assignment, Kind, Scope, Statement};
use crate::dml::SessionUse;
use crate::plan::SessionStep;
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, Lexer, Token, TokenKind, tokens};

/// The settings and variables at one point of a migration.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionState {
    /// The statements so far that can be replayed in another session, and whether each sets only user variables.
    constant: Vec<(String, bool)>,
    /// For each SET in `constant`: its target and value, if it is one plain assignment. Used to drop the SETs that a dump repeats.
    copies: Vec<Option<Copied>>,
    /// A SET such as `sql_mode = @old_mode` has run, so another session needs the user variables too.
    settings_read_variables: bool,
    /// Variables whose values depend on rows, on the clock or on earlier statements.
    computed: BTreeSet<String>,
    /// The character set in which the server reads statements, where the migration has set one.
    charset: Option<String>,
    /// User variables that have saved `character_set_client`, as dumps do, with the saved value.
    saved_charsets: BTreeMap<String, Option<String>>,
    /// The migration has chosen an isolation level.
    pub(crate) sets_isolation: bool,
    pub(crate) autocommit: Autocommit,
}

/// The target of a SET with one assignment, and the variable or literal that it gets.
type Copied = (String, String);

fn simple_assignment(tree: &Statement, text: &str) -> Option<Copied> {
    let [one] = assignments(tree) else { return None };
    let value = one.value.of(text).to_ascii_lowercase();
    let is_plain = value.chars().all(|char| char.is_ascii_alphanumeric() || "@_',".contains(char));
    // These two also set other character set variables.
    let is_alone = !matches!(one.name.as_str(), "names" | "character_set_connection");
    let sign = if one.scope == Scope::User { "@" } else { "@@" };
    (is_plain && is_alone).then(|| (format!("{sign}{}", one.name), value))
}

/// Whether this is a CREATE TABLE that reads its letters as UTF-8 under SET NAMES binary: in names and comments, and in any literal
/// if the table and its columns are in UTF-8.
fn takes_bytes_as_utf8(text: &str, dialect: Dialect) -> bool {
    let mut all = tokens(text, dialect);
    all.retain(|token| !token.is_punct(b'='));
    let names_charset = |pair: &&[Token]| pair[0].is_any(text, &["CHARSET", "SET", "COLLATE"]) && pair[1].is_name();
    let options = &all[all.iter().rposition(|token| token.is_punct(b')')).unwrap_or_default()..];
    let is_all_utf8 = options.windows(2).any(|pair| names_charset(&pair))
        && all.windows(2).filter(names_charset).all(|pair| {
            pair[1].is_any(text, &["NULL", "DEFAULT"]) || pair[1].text(text).to_lowercase().starts_with("utf8")
        });
    let is_value = |pair: &[Token]| {
        pair[1].kind == TokenKind::String && !pair[1].text(text).is_ascii() && !pair[0].is_word(text, "COMMENT")
    };
    // In an expression, such a literal would be compared as bytes.
    let has_expression = all.iter().any(|token| token.is_any(text, &["AS", "CHECK"]));
    crate::ddl::parse(text, dialect).kind == Kind::CreateTable
        && (is_all_utf8 && !has_expression || !all.windows(2).any(is_value))
}

/// Whether running these SETs twice leaves the same values as running them once.
fn is_idempotent(statements: &[Option<Copied>]) -> bool {
    let mut values: BTreeMap<&str, &str> = BTreeMap::new();
    let mut run = || {
        for (name, source) in statements.iter().flatten() {
            let value = values.get(source.as_str()).copied().unwrap_or(source);
            values.insert(name, value);
        }
        values.clone()
    };
    statements.iter().all(Option::is_some) && run() == run()
}

impl SessionState {
    fn is_constant(&self, tree: &Statement, uses: &SessionUse) -> bool {
        let sets = tree.kind == Kind::Set || tree.kind == Kind::Query && !uses.sets.is_empty();
        sets && !uses.reads_tables && !uses.is_volatile && !uses.looks_back && uses.reads.is_disjoint(&self.computed)
    }

    /// Why a SET cannot run: it gives a setting a value that other sessions could not get.
    pub(crate) fn why_setting_refused(&self, tree: &Statement, text: &str, dialect: Dialect) -> Option<Reason> {
        let setting = assignments(tree).iter().find(|one| one.scope != Scope::User)?;
        let text = (!self.is_constant(tree, &SessionUse::of(text, dialect)))
            .then(|| format!("The value of {} is computed, and each node needs the same. Write it out.", setting.name));
        Some(Reason::new(ReasonCode::SettingRefused, text?))
    }

    /// Why a schema change is refused: it has a character that the session's character set would make the server misread.
    pub(crate) fn why_change_refused(&self, text: &str, dialect: Dialect) -> Option<Reason> {
        let charset = self.charset.as_deref()?;
        let widest = match charset {
            "utf8mb4" => return None,
            "utf8" | "utf8mb3" => 3,
            "binary" if takes_bytes_as_utf8(text, dialect) => 3,
            _ => 1,
        };
        let mut read = Lexer::new(text, dialect).filter(|token| token.kind != TokenKind::Comment);
        let letter = read.find_map(|token| token.text(text).chars().find(|letter| letter.len_utf8() > widest))?;
        let text = format!(
            "The file is in UTF-8 and has set the character set {charset}, so the server would not read `{letter}` as it is \
             written. Write SET NAMES utf8mb4 before this statement."
        );
        Some(Reason::new(ReasonCode::SettingRefused, text))
    }

    /// Tracks the effect of a SET or query on the session, and returns it as a step for the run.
    pub(crate) fn track_session_step(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> SessionStep {
        let uses = SessionUse::of(text, dialect);
        let constant = self.is_constant(tree, &uses);
        let sets_isolation = sets_session_isolation(text, dialect);
        self.sets_isolation |= sets_isolation;
        if constant {
            let only_variables = !sets_isolation && assignments(tree).iter().all(|one| one.scope == Scope::User);
            self.settings_read_variables |= !only_variables && !uses.reads.is_empty();
            self.constant.push((text.to_owned(), only_variables));
            self.copies.push(simple_assignment(tree, text));
            self.drop_repetition();
            self.computed.retain(|name| !uses.sets.contains(name));
        } else {
            self.computed.extend(uses.sets);
        }
        assignments(tree).iter().for_each(|assignment| self.assign(assignment, text));
        SessionStep { sql: text.to_owned(), database: database.map(ToOwned::to_owned), constant }
    }

    /// Drops the latest SETs if they repeat the ones before them without effect. A dump has the same few SETs around each table,
    /// and every later statement would otherwise carry them all.
    fn drop_repetition(&mut self) {
        /// The longest repeated run of SETs that is looked for. `mariadb-dump` has nine around a trigger.
        const MAX_REPEATED_SETS: usize = 32;
        let all = self.constant.len();
        let repeats = |length: &usize| {
            let (before, last) = self.constant[all - 2 * length..].split_at(*length);
            before == last && is_idempotent(&self.copies[all - length..])
        };
        if let Some(length) = (1..=MAX_REPEATED_SETS.min(all / 2)).find(repeats) {
            self.constant.truncate(all - length);
            self.copies.truncate(all - length);
        }
    }

    fn assign(&mut self, assignment: &Assignment, text: &str) {
        let value = assignment.value.of(text).to_ascii_lowercase();
        match (assignment.scope, assignment.name.as_str()) {
            (Scope::User, name) if value.ends_with("character_set_client") => {
                self.saved_charsets.insert(name.to_owned(), self.charset.clone());
            }
            (Scope::Session, "tx_isolation" | "transaction_isolation") => self.sets_isolation = true,
            (Scope::Session, "names" | "character_set_client") => {
                let mut words = value.split([' ', '\'', '"', '`']).filter(|word| !word.is_empty());
                self.charset = match words.next() {
                    Some(word) if word.starts_with('@') => self.saved_charsets.get(&word[1..]).cloned().flatten(),
                    word => word.filter(|word| *word != "default").map(ToOwned::to_owned),
                };
            }
            _ => {}
        }
    }

    /// Marks variables that a row change may set: their values cannot be reproduced in another session.
    pub(crate) fn mark_computed(&mut self, variables: BTreeSet<String>) {
        self.autocommit.forget(&variables);
        self.computed.extend(variables);
    }

    /// The SETs that another session must replay before this statement. User variables are left out where nothing reads them.
    pub(crate) fn sets_to_replay(&self, text: &str, dialect: Dialect) -> Vec<String> {
        let has_variables = self.constant.iter().any(|(_, only_variables)| *only_variables);
        let all = self.settings_read_variables || has_variables && !SessionUse::of(text, dialect).names.is_empty();
        self.constant.iter().filter(|(_, only_variables)| all || !only_variables).map(|(sql, _)| sql.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repetition_is_kept_only_where_it_changes_something() {
        let dialect = Dialect::new(crate::sql::ServerVersion::new(10, 11, 19));
        for (block, kept) in [
            ("SET @cs = @@character_set_client; SET character_set_client = utf8mb4; SET character_set_client = @cs", 3),
            // Four swaps leave what two leave, and not what one does.
            ("SET @t = @a; SET @a = @b; SET @b = @t", 6),
            ("SET @a = @a + 1", 4),
        ] {
            let mut session = SessionState::default();
            for sql in [block; 4].iter().flat_map(|block| block.split("; ")) {
                session.track_session_step(&crate::ddl::parse(sql, dialect), sql, dialect, None);
            }
            assert_eq!(session.sets_to_replay("DO @a", dialect).len(), kept, "{block}");
        }
    }
}
