//! What the statements so far leave in the session of a migration.
//!
//! One session lives from the first statement to the last, and runs every SET and query in its place. Other sessions, such as those of a
//! roll, get the constant ones again.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::Reason;
use crate::ddl::ast::{Assignment, Body, Kind, Scope, Statement};
use crate::dml::SessionUse;
use crate::plan::SessionStep;
use crate::sql::{Dialect, Lexer, TokenKind};

/// The settings and variables at one point of a migration.
#[derive(Clone, Debug, Default)]
pub(crate) struct SessionState {
    /// The constant statements so far, and whether each sets variables of the user's own only.
    constant: Vec<(String, bool)>,
    /// A setting among them reads a variable.
    settings_read_variables: bool,
    /// Variables whose values depend on rows, on the clock or on earlier statements.
    computed: BTreeSet<String>,
    /// The character set in which the server reads statements, where the migration has set one.
    charset: Option<String>,
    /// Variables that hold it, as dumps have them.
    saved_charsets: BTreeMap<String, Option<String>>,
    /// The migration has chosen an isolation level.
    pub(crate) sets_isolation: bool,
}

fn assignments(tree: &Statement) -> &[Assignment] {
    if let Body::Set(assignments) = &tree.body { assignments } else { &[] }
}

impl SessionState {
    fn is_constant(&self, tree: &Statement, uses: &SessionUse) -> bool {
        let sets = tree.kind == Kind::Set || tree.kind == Kind::Query && !uses.sets.is_empty();
        sets && !uses.reads_tables && !uses.is_volatile && !uses.looks_back && uses.reads.is_disjoint(&self.computed)
    }

    /// Why a SET cannot run: it gives a setting a value that other sessions could not get.
    pub(crate) fn against_setting(&self, tree: &Statement, text: &str, dialect: Dialect) -> Option<Reason> {
        let setting = assignments(tree).iter().find(|one| one.scope != Scope::User)?;
        let text = (!self.is_constant(tree, &SessionUse::of(text, dialect)))
            .then(|| format!("The value of {} is computed, and each node needs the same. Write it out.", setting.name));
        Some(Reason::new("setting-refused", text?))
    }

    /// Why a schema change cannot run: the server would read its letters in another way than the plan does.
    pub(crate) fn against_change(&self, text: &str, dialect: Dialect) -> Option<Reason> {
        let charset = self.charset.as_deref()?;
        let widest = match charset {
            "utf8mb4" => return None,
            "utf8" | "utf8mb3" => 3,
            _ => 1,
        };
        let mut read = Lexer::new(text, dialect).filter(|token| token.kind != TokenKind::Comment);
        let letter = read.find_map(|token| token.text(text).chars().find(|letter| letter.len_utf8() > widest))?;
        let text = format!(
            "The file is in UTF-8 and has set the character set {charset}, so the server would not read `{letter}` as it is \
             written. Write SET NAMES utf8mb4 before this statement."
        );
        Some(Reason::new("setting-refused", text))
    }

    /// Follows a statement that runs in the session and changes no row.
    pub(crate) fn step(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> SessionStep {
        let uses = SessionUse::of(text, dialect);
        let constant = self.is_constant(tree, &uses);
        if constant {
            let only_variables = assignments(tree).iter().all(|one| one.scope == Scope::User);
            self.settings_read_variables |= !only_variables && !uses.reads.is_empty();
            self.constant.push((text.to_owned(), only_variables));
            self.computed.retain(|name| !uses.sets.contains(name));
        } else {
            self.computed.extend(uses.sets);
        }
        assignments(tree).iter().for_each(|assignment| self.assign(assignment, text));
        SessionStep { sql: text.to_owned(), database: database.map(ToOwned::to_owned), constant }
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

    /// Follows a row change that may set these variables.
    pub(crate) fn computes(&mut self, variables: impl IntoIterator<Item = String>) {
        self.computed.extend(variables);
    }

    /// What another session has to run before this statement. Variables are left out where nothing reads them.
    pub(crate) fn before(&self, text: &str, dialect: Dialect) -> Vec<String> {
        let has_variables = self.constant.iter().any(|(_, only_variables)| *only_variables);
        let all = self.settings_read_variables || has_variables && !SessionUse::of(text, dialect).names.is_empty();
        self.constant.iter().filter(|(_, only_variables)| all || !only_variables).map(|(sql, _)| sql.clone()).collect()
    }
}
