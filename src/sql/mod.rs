//! SQL text to statements: lossless, and it never fails.
//!
//! [`split()`] reads a migration file into pieces that, joined, give the file back byte for byte. [`Statement::tokens`]
//! reads one statement as a server of the dialect's version would: what an executable comment holds is either
//! visible or not there.
//!
//! A piece is a statement, trivia, a delimiter, or a client command, of which only DELIMITER is obeyed. `\G` and `\g` end a
//! statement. USE needs no delimiter.
//!
//! Each statement carries its line and column as an editor counts them, its default database and its dialect. `client.rs` follows
//! `SET sql_mode`. A server reads the statement after SET STATEMENT in the session's mode, and the other nodes in the new one. So
//! the planner refuses a mode there that changes the parsing.
//!
//! Bodies need no DELIMITER: `stored_program/blocks.rs` follows the words that open and close blocks, Oracle's included. A body
//! that never closes takes the rest of the file and is `unfinished`.
//!
//! Each kind of text has one reader:
//!
//! | what | reader |
//! |---|---|
//! | tokens | `sql/cursor.rs` |
//! | clauses of a row change, for `lint` and `plan` | `dml/clauses.rs` |
//! | its expressions, where the safety of rows rests on them | `dml/statement.rs`, with sqlparser |
//! | CALL, PREPARE, EXECUTE, DECLARE, a procedure's head | `sql/stored_program/statement.rs` |
//! | a program's steps | `sql/stored_program/tree.rs`; `body.rs` lists the statements of any program, also one that the tree does not follow |

mod abridged;
mod client;
mod cursor;
mod definer;
mod dialect;
mod digest;
mod functions;
mod lexer;
mod mistyped;
mod position;
mod quote;
mod secret;
mod session_setup;
mod source;
mod span;
mod split;
mod statement;
mod stored_program;
mod table_name;
mod token_list;
mod version;

pub(crate) use abridged::abridged;
pub(crate) use client::{UNSAFE_CHARSETS, dialect_after, dialect_after_set, has_one_node_comment};
pub(crate) use cursor::Cursor;
pub(crate) use definer::with_definer;
pub use dialect::Dialect;
pub(crate) use digest::digest;
pub(crate) use functions::Function;
pub(crate) use lexer::unquote;
pub(crate) use lexer::without_comments;
pub use lexer::{Lexer, Token, TokenKind, replaced, tokens};
pub(crate) use mistyped::{
    is_invisible, is_typographic_quote, mistake, open_comment, stray_character, stray_character_advice,
};
pub use position::{LineIndex, Position};
pub(crate) use quote::{hex_text, leading_name, quote_account};
pub use quote::{quote_name, quote_text};
pub use secret::first_words;
pub(crate) use secret::values::Values;
pub(crate) use secret::{
    has_literal, has_secret_keyword, is_secret_variable_name, is_withheld, known as secrets, mask_keeping_length,
    may_hold_secret, span_of_strings, without_secrets, without_strings,
};
pub(crate) use session_setup::{RESET_CHARSET_SQL, SessionSetup};
pub use source::Source;
pub use span::Span;
pub(crate) use span::spliced;
pub use split::{Content, Piece, Pieces, Script, split};
pub use statement::{ClientCommand, Statement};
pub use stored_program::body::body;
pub(crate) use stored_program::statement::{ProcedureHead, ProgramStatement};
pub use stored_program::tree::{Block, Program, ProgramStep, program};
pub use table_name::TableName;
pub(crate) use token_list::{
    Parentheses, called, closing_paren_index, comma_separated, find_outside, find_word, text_of, up_to, word_separated,
};
pub use version::ServerVersion;
