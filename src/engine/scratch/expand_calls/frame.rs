//! Emulates the local variables of a stored program, for statements that run outside it.
//!
//! Each has a user variable that holds its value. A statement that names some is put into a block which declares them with their
//! own types, so the server converts and resolves them as it would in the program.

use std::collections::{BTreeMap, BTreeSet};

use crate::sql::{Block, Dialect, ProgramStep, Token, find_outside, quote_name, replaced, tokens};

/// A parameter, or a variable of DECLARE.
#[derive(Clone)]
pub(super) struct Local {
    /// The user variable that holds its value, with `@`.
    pub(super) holder: String,
    /// The variable's declared SQL type.
    pub(super) kind: String,
}

/// The context of a statement inside a stored program: default database, dialect, local variables and error handler.
#[derive(Clone)]
pub(super) struct Frame {
    pub(super) database: Option<String>,
    pub(super) dialect: Dialect,
    /// The local variables in scope, by lower-case name.
    pub(super) locals: BTreeMap<String, Local>,
    /// The conditions that CONTINUE handlers ignore here, as a handler names them.
    ignored: BTreeSet<String>,
}

const ANY_ERROR: &str = "SQLEXCEPTION";

impl Frame {
    pub(super) fn new(database: Option<String>, dialect: Dialect) -> Self {
        Self { database, dialect, locals: BTreeMap::new(), ignored: BTreeSet::new() }
    }

    /// A copy of the frame with another default database.
    pub(super) fn in_database(&self, database: Option<String>) -> Self {
        Self { database, ..self.clone() }
    }

    /// A copy of the frame in which each error counts.
    pub(super) fn without_handlers(&self) -> Self {
        Self { ignored: BTreeSet::new(), ..self.clone() }
    }

    pub(super) fn add_handlers(&mut self, block: &Block) {
        self.ignored
            .extend(block.passes_listed.iter().cloned().chain(block.passes_errors.then(|| ANY_ERROR.to_owned())));
    }

    pub(super) fn has_handlers(&self) -> bool {
        !self.ignored.is_empty()
    }

    pub(super) fn ignores(&self, code: u16, sqlstate: &str) -> bool {
        [ANY_ERROR, &code.to_string(), &format!("SQLSTATE '{sqlstate}'")].iter().any(|it| self.ignored.contains(*it))
    }

    /// A copy of the frame without local variables, as a prepared statement or a called procedure sees it.
    pub(super) fn without_locals(&self) -> Self {
        Self { locals: BTreeMap::new(), ..self.clone() }
    }

    /// The local variable that the token at `at` may refer to.
    fn local(&self, sql: &str, tokens: &[Token], at: usize) -> Option<(&String, &Local)> {
        let is =
            |at: Option<usize>, byte: u8| at.and_then(|at| tokens.get(at)).is_some_and(|token| token.is_punct(byte));
        let alone = !is(at.checked_sub(1), b'.') && !is(Some(at + 1), b'.') && !is(Some(at + 1), b'(');
        let token = tokens.get(at).filter(|token| alone && token.is_name())?;
        self.locals.get_key_value(&token.unquoted(sql, self.dialect).to_lowercase())
    }

    /// The local variables that the SQL may refer to.
    pub(super) fn locals_named_in(&self, sql: &str) -> BTreeMap<&String, &Local> {
        let tokens = if self.locals.is_empty() { Vec::new() } else { tokens(sql, self.dialect) };
        (0..tokens.len()).filter_map(|at| self.local(sql, &tokens, at)).collect()
    }

    /// Replaces local variables in the SQL by the user variables that hold their values.
    pub(super) fn with_user_variables(&self, sql: &str) -> String {
        let tokens = tokens(sql, self.dialect);
        replaced(sql, &tokens, |at, _| self.local(sql, &tokens, at).map(|(_, local)| (1, local.holder.clone())))
    }

    /// Whether [user variables](Self::with_user_variables) can replace a row change's locals: each is a number or string, in a place
    /// where only a value can stand. It then needs no block, so the plan can analyze it and run it in chunks.
    pub(super) fn can_use_user_variables(&self, sql: &str) -> bool {
        const SUBSTITUTABLE_TYPES: &[&str] =
            &["BIGINT", "CHAR", "DECIMAL", "INT", "INTEGER", "SMALLINT", "TEXT", "TINYINT", "VARCHAR"];
        const BEFORE_VALUE: &[&str] = &["AND", "BETWEEN", "ELSE", "LIKE", "OR", "THEN", "WHEN"];
        let all = tokens(sql, self.dialect);
        let values =
            find_outside(&all, |token| token.is_any(sql, &["SELECT", "SET", "VALUES", "WHERE"])).unwrap_or(all.len());
        (0..all.len()).all(|at| {
            let Some((_, local)) = self.local(sql, &all, at) else { return true };
            let is_plain = tokens(&local.kind, self.dialect)
                .first()
                .is_some_and(|word| word.is_any(&local.kind, SUBSTITUTABLE_TYPES));
            if !is_plain || at <= values {
                return false;
            }
            let (before, is_assigned) = (all[at - 1], all.get(at + 1).is_some_and(|next| next.is_punct(b'=')));
            let in_list =
                (before.is_punct(b'(') || before.is_punct(b',')) && !is_assigned && !all[at - 2].is_word(sql, "USING");
            in_list || before.is_any(sql, BEFORE_VALUE) || b"=<>+-*/%".iter().any(|sign| before.is_punct(*sign))
        })
    }

    /// Whether a statement needs its program's handler or local variables.
    pub(super) fn needs_block(&self, sql: &str) -> bool {
        self.has_handlers() || !self.locals_named_in(sql).is_empty()
    }

    /// Makes a statement runnable outside its program, wrapping it in a block if needed. With `assigns`, it may set variables.
    pub(super) fn standalone_sql(&self, sql: &str, assigns: bool) -> String {
        match self.needs_block(sql) {
            true => self.wrap_in_block(sql, assigns, true),
            false => sql.to_owned(),
        }
    }

    /// Wraps a statement in BEGIN NOT ATOMIC, declaring the local variables that it uses.
    pub(super) fn wrap_in_block(&self, sql: &str, assigns: bool, with_handlers: bool) -> String {
        let named = self.locals_named_in(sql);
        let mut block = "BEGIN NOT ATOMIC ".to_owned();
        for (name, Local { holder, kind }) in &named {
            block.push_str(&format!("DECLARE {} {kind} DEFAULT {holder}; ", quote_name(name)));
        }
        if with_handlers && self.has_handlers() {
            let conditions = Vec::from_iter(self.ignored.iter().map(String::as_str)).join(", ");
            block.push_str(&format!("DECLARE CONTINUE HANDLER FOR {conditions} BEGIN END; "));
        }
        block.push_str(&format!("{sql}; "));
        for (name, Local { holder, .. }) in named.iter().filter(|_| assigns) {
            block.push_str(&format!("SET {holder} = {}; ", quote_name(name)));
        }
        block + "END"
    }
}

/// Prints a step of a program as standalone SQL. `None` if it LEAVEs an enclosing block, or has a handler.
pub(super) fn step_as_sql(step: &ProgramStep, text: &str, labels: &[&str]) -> Option<String> {
    let all = |steps: &[ProgramStep], labels: &[&str]| -> Option<String> {
        steps.iter().map(|step| step_as_sql(step, text, labels).map(|sql| sql + "; ")).collect()
    };
    Some(match step {
        ProgramStep::Run(span) => span.of(text).to_owned(),
        ProgramStep::Leave(label) => format!("LEAVE {}", quote_name(labels.iter().find(|known| *known == label)?)),
        ProgramStep::While(condition, steps) => {
            format!("WHILE {} DO {}END WHILE", condition.of(text), all(steps, labels)?)
        }
        ProgramStep::If(branches) => {
            let mut sql = String::new();
            for (condition, steps) in branches {
                let word = if sql.is_empty() { "IF" } else { "ELSEIF" };
                sql.push_str(
                    &condition.map_or("ELSE ".to_owned(), |condition| format!("{word} {} THEN ", condition.of(text))),
                );
                sql.push_str(&all(steps, labels)?);
            }
            sql + "END IF"
        }
        ProgramStep::Block(block) if block.passes_errors || !block.passes_listed.is_empty() => return None,
        ProgramStep::Block(Block { label, steps, .. }) if label.is_empty() => {
            format!("BEGIN {}END", all(steps, labels)?)
        }
        ProgramStep::Block(Block { label, steps, .. }) => {
            format!("{}: BEGIN {}END", quote_name(label), all(steps, &[labels, &[label.as_str()]].concat())?)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_user_variable_replaces_a_local_only_where_a_value_must_stand() {
        let mut frame = Frame::new(None, Dialect::new("10.11.19".parse().unwrap()));
        for (name, kind) in [("n", "INT"), ("day", "DATE")] {
            frame.locals.insert(name.to_owned(), Local { holder: format!("@{name}"), kind: kind.to_owned() });
        }
        for (sql, expected) in [
            ("UPDATE t SET a = n", true),
            ("INSERT INTO t VALUES (1, n)", true),
            ("DELETE FROM t WHERE a BETWEEN n AND 9", true),
            ("UPDATE t SET a = day", false),
            ("UPDATE t SET a = 1, n = 2", false),
            ("INSERT INTO t (n) VALUES (1)", false),
            ("INSERT INTO t SELECT a FROM u JOIN v USING (n)", false),
            ("DELETE FROM t WHERE a = 1 LIMIT n", false),
        ] {
            assert_eq!(frame.can_use_user_variables(sql), expected, "{sql}");
        }
    }
}
