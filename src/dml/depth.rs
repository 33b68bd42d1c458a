//! The one way into sqlparser. Its trees are shallow enough for any recursive walk on a stack of [`STACK_BYTES`].
//!
//! sqlparser limits most of its own recursion. But it reads `a OR b OR c` in a loop, into a tree that is as deep as the chain is
//! long, and every visit, clone, comparison and print of that tree is recursive. So the chains that programs generate are balanced
//! here. A text that is still too deep counts as unread, like one that sqlparser does not know.

use std::mem::replace;
use std::ops::ControlFlow;

use sqlparser::ast::{BinaryOperator, Expr, Query, SetExpr, Table, TableFactor, Value, VisitMut, VisitorMut};
use sqlparser::dialect::Dialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};

/// The stack that a thread needs to read SQL, also in a build without optimisation. Memory is taken only for the part that is used.
pub const STACK_BYTES: usize = 64 << 20;

/// How deeply parentheses, subqueries and joins may nest.
pub(super) const MAX_NESTING: usize = 200;
/// The depth of a balanced tree, and so the length of a chain that cannot be balanced, such as `a - b - c`.
const MAX_DEPTH: usize = 2_000;
/// Bounds a tree before it is balanced. sqlparser drops it by recursion if the rest of the text is no SQL.
const MAX_LINKS: usize = 500_000;
/// A chain of up to so many operators keeps its shape.
const SHORT_CHAIN: usize = 16;

/// What `parse` makes of a text. `None` where sqlparser does not know all of it, or where it is too deep.
pub(super) fn shallow_tree<T: VisitMut>(
    grammar: &dyn Dialect,
    sql: &str,
    parse: impl FnOnce(&mut Parser<'_>) -> Result<T, ParserError>,
) -> Option<T> {
    let mut tokens = Tokenizer::new(grammar, sql).tokenize_with_location().ok()?;
    if !is_within_limits(&tokens) {
        return None;
    }
    make_div_an_operator(&mut tokens);
    let mut parser = Parser::new(grammar).with_recursion_limit(MAX_NESTING).with_tokens_with_locations(tokens);
    let mut tree = parse(&mut parser).ok()?;
    tree.visit(&mut Balancer { depth: 0 }).is_continue().then_some(tree)
}

/// Checks what sqlparser's own limit does not count.
fn is_within_limits(tokens: &[TokenWithSpan]) -> bool {
    use Keyword::{DEFAULT, EXCEPT, FALSE, INTERSECT, JOIN, NULL, NoKeyword, STRAIGHT_JOIN, THEN, TRUE, UNION, WHEN};
    // `starts` has the nesting at the start of each open parenthesis.
    let (mut starts, mut nesting, mut links) = (Vec::new(), 0, 0);
    for TokenWithSpan { token, .. } in tokens {
        match token {
            Token::LParen => {
                nesting += 1;
                starts.push(nesting);
            }
            Token::RParen => nesting = starts.pop().map_or(nesting, |start| start - 1),
            // No type or expression of MariaDB has it, and each would wrap all that stands before it.
            Token::LBracket => return false,
            Token::Whitespace(_) | Token::Comma | Token::Period | Token::Number(..) | Token::SingleQuotedString(_) => {}
            Token::Word(word) => match word.keyword {
                NoKeyword | NULL | DEFAULT | TRUE | FALSE | WHEN | THEN => {}
                // sqlparser nests `a JOIN b JOIN c`. A server joins 61 tables at most.
                JOIN | STRAIGHT_JOIN => nesting += 1,
                UNION | EXCEPT | INTERSECT => (nesting, links) = (starts.last().copied().unwrap_or(0), links + 1),
                _ => links += 1,
            },
            _ => links += 1,
        }
        if nesting > MAX_NESTING || links > MAX_LINKS {
            return false;
        }
    }
    true
}

/// For the keyword DIV, sqlparser would clone the left operand, which is not balanced yet.
fn make_div_an_operator(tokens: &mut [TokenWithSpan]) {
    let mut is_name = false;
    for TokenWithSpan { token, .. } in tokens {
        if !is_name && matches!(token, Token::Word(word) if word.keyword == Keyword::DIV) {
            *token = Token::CustomBinaryOperator("DIV".to_owned());
        }
        if !matches!(token, Token::Whitespace(_)) {
            is_name = *token == Token::Period;
        }
    }
}

/// Balances each chain before the visit goes down into it, and stops where the tree is too deep all the same.
struct Balancer {
    depth: usize,
}

impl Balancer {
    const fn enter(&mut self, levels: usize) -> ControlFlow<()> {
        self.depth += levels;
        if self.depth > MAX_DEPTH { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    const fn leave(&mut self, levels: usize) -> ControlFlow<()> {
        self.depth -= levels;
        ControlFlow::Continue(())
    }
}

/// Each table of WITH can read the one before it, and a walk follows that.
fn levels_of(query: &Query) -> usize {
    1 + query.with.as_ref().map_or(0, |with| with.cte_tables.len())
}

impl VisitorMut for Balancer {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        balance_condition(expr);
        // The operator of `make_div_an_operator`.
        if let Expr::BinaryOp { op, .. } = expr
            && matches!(op, BinaryOperator::Custom(word) if word == "DIV")
        {
            *op = BinaryOperator::MyIntegerDivide;
        }
        self.enter(1)
    }

    fn post_visit_expr(&mut self, _: &mut Expr) -> ControlFlow<()> {
        self.leave(1)
    }

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        balance_set_operations(&mut query.body);
        self.enter(levels_of(query))
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.leave(levels_of(query))
    }

    fn pre_visit_table_factor(&mut self, _: &mut TableFactor) -> ControlFlow<()> {
        self.enter(1)
    }

    fn post_visit_table_factor(&mut self, _: &mut TableFactor) -> ControlFlow<()> {
        self.leave(1)
    }
}

/// AND, OR and XOR are associative, also with NULL.
fn balance_condition(condition: &mut Expr) {
    let Expr::BinaryOp { op: chained @ (BinaryOperator::And | BinaryOperator::Or | BinaryOperator::Xor), .. } =
        condition
    else {
        return;
    };
    let chained = chained.clone();
    let (mut rest, mut length) = (&*condition, 0);
    while let Expr::BinaryOp { left, op, .. } = rest
        && *op == chained
    {
        (rest, length) = (left, length + 1);
    }
    if length <= SHORT_CHAIN {
        return;
    }
    let (mut first, mut others) = (replace(condition, Expr::value(Value::Null)), Vec::new());
    for _ in 0..length {
        if let Expr::BinaryOp { left, op, right } = first {
            others.push((op, right));
            first = *left;
        }
    }
    *condition = *balanced(Box::new(first), others, |left, op, right| Box::new(Expr::BinaryOp { left, op, right }));
}

/// The queries and operators keep their order, and so their text. Which of them group together is lost: no reader asks that.
fn balance_set_operations(body: &mut SetExpr) {
    let (mut rest, mut length) = (&mut *body, 0);
    while let SetExpr::SetOperation { left, right, .. } = rest {
        // INTERSECT binds more tightly, so its chains stand on the right.
        balance_set_operations(right);
        (rest, length) = (left, length + 1);
    }
    if length <= SHORT_CHAIN {
        return;
    }
    let nothing = SetExpr::Table(Box::new(Table { table_name: None, schema_name: None }));
    let (mut first, mut others) = (replace(body, nothing), Vec::new());
    while let SetExpr::SetOperation { left, op, set_quantifier, right } = first {
        others.push(((op, set_quantifier), right));
        first = *left;
    }
    *body = *balanced(Box::new(first), others, |left, (op, set_quantifier), right| {
        Box::new(SetExpr::SetOperation { left, op, set_quantifier, right })
    });
}

/// Joins neighbours until one tree is left. `others` has each further operand with the operator before it, the last one first.
fn balanced<T, Op>(mut first: T, mut others: Vec<(Op, T)>, join: impl Fn(T, Op, T) -> T) -> T {
    while let Some((op, second)) = others.pop() {
        first = join(first, op, second);
        let mut pairs = Vec::new();
        while let Some((before, one)) = others.pop() {
            pairs.push(match others.pop() {
                Some((op, next)) => (before, join(one, op, next)),
                None => (before, one),
            });
        }
        pairs.reverse();
        others = pairs;
    }
    first
}
