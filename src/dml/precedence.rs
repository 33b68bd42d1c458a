//! MariaDB's operators for sqlparser, whose MySQL dialect binds `||`, `&&`, XOR, BINARY and the bit operators in another way.
//!
//! Source: `expr`, `predicate` and `bit_expr` in sql_yacc.yy. The live test `row_changes::conditions_are_read_as_the_server_reads_them`
//! holds this against a server.

use std::any::TypeId;

use sqlparser::ast::{CastKind, DataType, Expr, Ident, ObjectName, UnaryOperator};
use sqlparser::dialect::{self, MySqlDialect, Precedence};
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::Token;

use crate::sql::Dialect;

/// How tightly an operator binds, from the loosest to the tightest. sqlparser takes 0 for no operator.
#[derive(Clone, Copy)]
enum Binding {
    Or = 1,
    Xor,
    And,
    Not,
    Comparison,
    /// Just below BETWEEN, which groups from the right.
    BoundOfBetween,
    Between,
    Like,
    /// The server reads `a LIKE b NOT IN (1)` as `a LIKE (b NOT IN (1))`.
    NegatedTest,
    BitOr,
    BitAnd,
    Shift,
    Sum,
    Product,
    BitXor,
    Concatenation,
    Sign,
    Bang,
}

#[derive(Debug)]
pub(super) struct MariaDb(pub(super) Dialect);

fn keyword(parser: &Parser<'_>, ahead: usize) -> Keyword {
    match &parser.peek_nth_token_ref(ahead).token {
        Token::Word(word) => word.keyword,
        _ => Keyword::NoKeyword,
    }
}

impl MariaDb {
    /// How tightly the next operator binds, if it has nothing but its two operands.
    fn binary(&self, parser: &Parser<'_>) -> Option<Binding> {
        Some(match &parser.peek_token_ref().token {
            Token::StringConcat if self.0.oracle => Binding::Sum,
            Token::StringConcat => Binding::Concatenation,
            Token::Overlap => Binding::And,
            Token::Pipe => Binding::BitOr,
            Token::Ampersand => Binding::BitAnd,
            Token::ShiftLeft | Token::ShiftRight => Binding::Shift,
            Token::Caret => Binding::BitXor,
            // DIV, as `depth.rs` hands it over.
            Token::CustomBinaryOperator(_) => Binding::Product,
            _ if keyword(parser, 0) == Keyword::XOR => Binding::Xor,
            _ => return None,
        })
    }
}

/// What MariaDB has in common with MySQL.
macro_rules! as_mysql {
    ($($ability:ident)*) => { $(fn $ability(&self) -> bool { MySqlDialect {}.$ability() })* };
}

impl dialect::Dialect for MariaDb {
    as_mysql!(
        require_interval_qualifier supports_bitwise_shift_operators supports_cross_join_constraint
        supports_data_type_signed_suffix supports_double_ampersand_operator supports_group_by_with_modifier
        supports_insert_set supports_left_associative_joins_without_parens supports_limit_comma
        supports_literal_prefix_in_qualified_name supports_match_against supports_numeric_prefix supports_select_modifiers
        supports_singular_value_keyword supports_string_literal_concatenation supports_table_hints supports_table_partitions
        supports_update_order_by
    );

    /// sqlparser has more rules for MySQL, which it finds by this.
    fn dialect(&self) -> TypeId {
        TypeId::of::<MySqlDialect>()
    }

    fn is_identifier_start(&self, char: char) -> bool {
        MySqlDialect {}.is_identifier_start(char)
    }

    fn is_identifier_part(&self, char: char) -> bool {
        MySqlDialect {}.is_identifier_part(char)
    }

    fn is_delimited_identifier_start(&self, char: char) -> bool {
        char == '`'
    }

    fn is_table_factor_alias(&self, explicit: bool, word: &Keyword, parser: &mut Parser<'_>) -> bool {
        MySqlDialect {}.is_table_factor_alias(explicit, word, parser)
    }

    fn prec_value(&self, precedence: Precedence) -> u8 {
        (match precedence {
            Precedence::Or => Binding::Or,
            Precedence::And => Binding::And,
            Precedence::Is | Precedence::Eq => Binding::Comparison,
            Precedence::Between => Binding::BoundOfBetween,
            Precedence::Like => Binding::Like,
            Precedence::PlusMinus => Binding::Sum,
            Precedence::MulDivModOp => Binding::Product,
            _ => return MySqlDialect {}.prec_value(precedence),
        }) as u8
    }

    fn get_next_precedence(&self, parser: &Parser<'_>) -> Option<Result<u8, ParserError>> {
        use Keyword::{BETWEEN, IN, LIKE, NOT, REGEXP, RLIKE};
        let binding = match (keyword(parser, 0), keyword(parser, 1)) {
            (BETWEEN, _) => Binding::Between,
            (IN, _) => Binding::Like,
            (NOT, BETWEEN | IN | LIKE | REGEXP | RLIKE) => Binding::NegatedTest,
            _ => self.binary(parser)?,
        };
        Some(Ok(binding as u8))
    }

    fn parse_prefix(&self, parser: &mut Parser<'_>) -> Option<Result<Expr, ParserError>> {
        // `respelled` writes `%` for each MOD, and this one is the function.
        if parser.consume_token(&Token::Mod) {
            return Some(parser.parse_function(ObjectName::from(vec![Ident::new("MOD")])));
        }
        let (op, binding) = match (&parser.peek_token_ref().token, keyword(parser, 0)) {
            (Token::Minus, _) => (Some(UnaryOperator::Minus), Binding::Sign),
            (Token::Plus, _) => (Some(UnaryOperator::Plus), Binding::Sign),
            (Token::Tilde, _) => (Some(UnaryOperator::BitwiseNot), Binding::Sign),
            (Token::ExclamationMark, _) => (Some(UnaryOperator::Not), Binding::Bang),
            (_, Keyword::NOT) if self.0.high_not_precedence => (Some(UnaryOperator::Not), Binding::Bang),
            (_, Keyword::NOT) => (Some(UnaryOperator::Not), Binding::Not),
            (_, Keyword::BINARY) => (None, Binding::Bang),
            _ => return None,
        };
        parser.advance_token();
        Some(parser.parse_subexpr(binding as u8).map(Box::new).map(|expr| match op {
            Some(op) => Expr::UnaryOp { op, expr },
            None => Expr::Cast { kind: CastKind::Cast, expr, data_type: DataType::Binary(None), format: None },
        }))
    }
}
