//! The statements by which a migration runs others, and the head of a procedure. Each is read here, and nowhere else.

use crate::sql::{Cursor, Dialect, Token, closing_paren_index, comma_separated, find_word, up_to};

/// A statement of a stored program, or one that runs a program or a text. Expressions stay tokens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ProgramStatement<'t> {
    /// `CALL database.name(arguments)`
    Call { database: Option<Token>, name: Token, arguments: Vec<&'t [Token]> },
    /// `PREPARE name FROM text`
    Prepare { name: Token, text: &'t [Token] },
    /// `EXECUTE name USING ..`. `using` begins with that word, or is empty.
    Execute { name: Token, using: &'t [Token] },
    /// `EXECUTE IMMEDIATE text USING ..`
    ExecuteImmediate { text: &'t [Token], using: &'t [Token] },
    /// `DECLARE a, b INT DEFAULT 0`. `default` is empty without one.
    Declare { names: Vec<Token>, data_type: &'t [Token], default: &'t [Token] },
}

impl<'t> ProgramStatement<'t> {
    /// `None` for every other statement.
    pub(crate) fn read(sql: &'t str, dialect: Dialect, tokens: &'t [Token]) -> Option<Self> {
        let mut cursor = Cursor::new(sql, dialect, tokens);
        let at_word = |tokens: &'t [Token], word: &str| tokens.split_at(find_word(tokens, sql, &[word]));
        if cursor.eat("CALL") {
            let first = cursor.bump().filter(|token| token.is_name())?;
            let (database, name) = if cursor.eat_punct(b'.') { (Some(first), cursor.bump()?) } else { (None, first) };
            // A procedure of a package has a third name.
            (!cursor.is_punct(b'.')).then(|| Self::Call {
                database,
                name,
                arguments: list_items(cursor.remaining_tokens()),
            })
        } else if cursor.eat("PREPARE") {
            let name = cursor.bump()?;
            cursor.eat("FROM").then(|| Self::Prepare { name, text: cursor.remaining_tokens() })
        } else if cursor.eat_all(&["EXECUTE", "IMMEDIATE"]) {
            let (text, using) = at_word(cursor.remaining_tokens(), "USING");
            Some(Self::ExecuteImmediate { text, using })
        } else if cursor.eat("EXECUTE") {
            Some(Self::Execute { name: cursor.bump()?, using: at_word(cursor.remaining_tokens(), "USING").1 })
        } else {
            cursor.expect("DECLARE")?;
            let names = cursor.list(Cursor::bump)?;
            let (data_type, default) = at_word(cursor.remaining_tokens(), "DEFAULT");
            Some(Self::Declare { names, data_type, default: default.get(1..).unwrap_or_default() })
        }
    }
}

/// The name and the parameters in CREATE PROCEDURE.
pub(crate) struct ProcedureHead<'t> {
    pub(crate) name: Token,
    pub(crate) parameters: Vec<Parameter<'t>>,
}

/// `IN name type`
pub(crate) struct Parameter<'t> {
    /// The word OUT or INOUT, where it writes back.
    pub(crate) out: Option<Token>,
    pub(crate) name: Token,
    pub(crate) data_type: &'t [Token],
}

impl<'t> ProcedureHead<'t> {
    /// Reads on to the parenthesis that closes the parameters. `None` for every other statement.
    pub(crate) fn read(cursor: &mut Cursor<'t>) -> Option<Self> {
        /// CREATE OR REPLACE DEFINER = an account PROCEDURE stand within as many tokens.
        const MAX_HEAD_TOKENS: usize = 16;
        let (sql, all) = (cursor.text, cursor.remaining_tokens());
        let kind = Some(up_to(all, sql, &["PROCEDURE"]).len()).filter(|kind| *kind < MAX_HEAD_TOKENS)?;
        let open = kind + all[kind..].iter().position(|token| token.is_punct(b'('))?;
        cursor.reset(cursor.mark() + open);
        cursor.skip_parens()?;
        let parameter = |part: &'t [Token]| {
            let mode = part.iter().take_while(|token| token.is_any(sql, &["IN", "OUT", "INOUT"])).count();
            let (name, data_type) = part[mode..].split_first()?;
            let out = part[..mode].iter().find(|token| !token.is_word(sql, "IN")).copied();
            Some(Parameter { out, name: *name, data_type })
        };
        Some(Self {
            name: all[open - 1],
            parameters: list_items(&all[open..]).into_iter().filter_map(parameter).collect(),
        })
    }
}

/// The items of `(a, b)`.
fn list_items(tokens: &[Token]) -> Vec<&[Token]> {
    let inside = tokens.get(1..closing_paren_index(tokens)).unwrap_or_default();
    comma_separated(inside).filter(|item| !item.is_empty()).collect()
}
