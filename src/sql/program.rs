//! What a stored program or a block does, step by step.

use super::blocks::CHARACTERISTICS;
use super::{Dialect, Span, Token, TokenKind, tokens};

/// One step. Texts are places in the program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// A simple statement, without its semicolon.
    Run(Span),
    /// The conditions of IF and ELSEIF with what they run. ELSE has no condition.
    If(Vec<(Option<Span>, Vec<Step>)>),
    /// WHILE.
    While(Span, Vec<Step>),
    /// BEGIN .. END.
    Block(Block),
    /// LEAVE: the block of that name ends.
    Leave(String),
}

/// The steps of BEGIN .. END.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Block {
    /// Its label, in lower case; empty without one.
    pub label: String,
    /// A handler passes over errors: `DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END`.
    pub passes_errors: bool,
    /// What it does.
    pub steps: Vec<Step>,
}

/// A program that can be followed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// The names of its parameters, in lower case, and their types.
    pub parameters: Vec<(String, Span)>,
    /// What it does.
    pub body: Block,
}

/// Reads CREATE PROCEDURE, BEGIN NOT ATOMIC, or a block without it.
///
/// # Errors
/// The first part that this reader does not follow: loops with cursors, CASE, handlers that do something, and text that
/// is no program.
pub fn program(text: &str, dialect: Dialect) -> Result<Program, Span> {
    let mut reader = ProgramParser { text, dialect, tokens: tokens(text, dialect), at: 0 };
    let parameters = if reader.is("CREATE") { reader.head()? } else { Vec::new() };
    let mut body = Block::default();
    reader.step(&mut body)?;
    // One block is the whole body, and its label ends it.
    if let [Step::Block(_)] = body.steps.as_slice()
        && let Some(Step::Block(only)) = body.steps.pop()
    {
        body = only;
    }
    Ok(Program { parameters, body })
}

struct ProgramParser<'a> {
    text: &'a str,
    dialect: Dialect,
    tokens: Vec<Token>,
    at: usize,
}

impl ProgramParser<'_> {
    fn is(&self, word: &str) -> bool {
        self.tokens.get(self.at).is_some_and(|token| token.is_word(self.text, word))
    }

    fn punct(&self, ahead: usize, byte: u8) -> bool {
        self.tokens.get(self.at + ahead).is_some_and(|token| token.is_punct(byte))
    }

    /// Steps over the word, if it is next.
    fn take(&mut self, word: &str) -> bool {
        let found = self.is(word);
        self.at += usize::from(found);
        found
    }

    fn expect(&mut self, word: &str) -> Result<(), Span> {
        if self.take(word) { Ok(()) } else { Err(self.here()) }
    }

    fn here(&self) -> Span {
        let end = u32::try_from(self.text.len()).unwrap_or(u32::MAX);
        self.tokens.get(self.at).map_or(Span::new(end, end), |token| token.span)
    }

    fn name(&self, token: Token) -> String {
        token.unquoted(self.text, self.dialect).to_lowercase()
    }

    /// The parameters of CREATE PROCEDURE, and everything before its body.
    fn head(&mut self) -> Result<Vec<(String, Span)>, Span> {
        while !self.punct(0, b'(') {
            if self.at >= self.tokens.len() || self.is("FUNCTION") {
                return Err(self.here());
            }
            self.at += 1;
        }
        self.at += 1;
        let (mut parameters, mut depth, mut begins) = (Vec::new(), 1, true);
        while depth > 0 {
            let Some(token) = self.tokens.get(self.at).copied() else { return Err(self.here()) };
            match token.kind {
                TokenKind::Punct(b'(') => depth += 1,
                TokenKind::Punct(b')') => depth -= 1,
                TokenKind::Punct(b',') if depth == 1 => begins = true,
                // What it writes back is not followed.
                _ if begins && (self.is("OUT") || self.is("INOUT")) => return Err(token.span),
                _ if begins && !self.is("IN") => {
                    parameters.push((self.name(token), Span::new(token.span.end, token.span.end)));
                    begins = false;
                }
                _ => {}
            }
            if let Some((_, kind)) = parameters.last_mut().filter(|_| depth > 0 && !begins) {
                kind.end = token.span.end;
            }
            self.at += 1;
        }
        while self
            .tokens
            .get(self.at)
            .is_some_and(|token| token.kind == TokenKind::String || token.is_any(self.text, CHARACTERISTICS))
        {
            self.at += 1;
        }
        Ok(parameters)
    }

    /// Reads steps up to END, ELSE or ELSEIF.
    fn steps(&mut self) -> Result<Block, Span> {
        let mut block = Block::default();
        while !["END", "ELSE", "ELSEIF"].iter().any(|word| self.is(word)) {
            if self.at >= self.tokens.len() {
                return Err(self.here());
            }
            self.step(&mut block)?;
        }
        Ok(block)
    }

    fn step(&mut self, block: &mut Block) -> Result<(), Span> {
        /// What is not followed.
        const BEYOND: &[&str] = &[
            "CASE", "CLOSE", "FETCH", "FOR", "GET", "ITERATE", "LOOP", "OPEN", "REPEAT", "RESIGNAL", "RETURN", "SIGNAL",
        ];
        let (begins, mut label) = (self.at, String::new());
        if self.punct(1, b':') && !self.punct(2, b'=') {
            label = self.tokens.get(self.at).map(|token| self.name(*token)).unwrap_or_default();
            self.at += 2;
        }
        if BEYOND.iter().any(|word| self.is(word)) {
            return Err(self.here());
        }
        if self.take("BEGIN") {
            let _ = self.take("NOT") && self.take("ATOMIC");
            let inner = self.steps()?;
            self.expect("END")?;
            block.steps.push(Step::Block(Block { label, ..inner }));
        } else if self.take("IF") {
            let mut branches = vec![self.branch("THEN")?];
            while self.take("ELSEIF") {
                branches.push(self.branch("THEN")?);
            }
            if self.take("ELSE") {
                branches.push((None, self.steps()?.steps));
            }
            self.expect("END")?;
            self.expect("IF")?;
            block.steps.push(Step::If(branches));
        } else if self.take("WHILE") {
            let (condition, steps) = self.branch("DO")?;
            self.expect("END")?;
            self.expect("WHILE")?;
            let repeated = Step::While(condition.unwrap_or_default(), steps);
            block.steps.push(Step::Block(Block { label, passes_errors: false, steps: vec![repeated] }));
        } else if self.take("LEAVE") {
            let label = self.tokens.get(self.at).map(|token| self.name(*token)).unwrap_or_default();
            block.steps.push(Step::Leave(label));
        } else {
            let first = self.at;
            self.skip_statement();
            let part = self.tokens.get(first..self.at).unwrap_or_default();
            let (Some(start), Some(end)) = (part.first(), part.last()) else { return self.end(begins) };
            let is = |word: &str| part.iter().any(|token| token.is_word(self.text, word));
            match start.is_word(self.text, "DECLARE") {
                true if is("CURSOR") || is("CONDITION") => return Err(start.span),
                true if is("HANDLER") => {
                    let passes = is("CONTINUE") && is("SQLEXCEPTION");
                    let idle = [end, &part[part.len() - 2]].map(|token| token.text(self.text).to_ascii_uppercase());
                    if !passes || idle != ["END", "BEGIN"] {
                        return Err(start.span);
                    }
                    block.passes_errors = true;
                }
                _ => block.steps.push(Step::Run(start.span.to(end.span))),
            }
        }
        self.end(begins)
    }

    /// Steps over a label after END, and the semicolon.
    fn end(&mut self, from: usize) -> Result<(), Span> {
        self.skip_statement();
        self.at += usize::from(self.at < self.tokens.len());
        if self.at == from { Err(self.here()) } else { Ok(()) }
    }

    fn skip_statement(&mut self) {
        while self.at < self.tokens.len() && !self.punct(0, b';') {
            self.at += 1;
        }
    }

    /// A condition, and what it runs.
    fn branch(&mut self, word: &str) -> Result<(Option<Span>, Vec<Step>), Span> {
        let (start, first) = (self.at, self.here());
        // CASE within a condition has THEN as well.
        let mut cases = 0;
        while cases > 0 || !self.is(word) {
            if self.at >= self.tokens.len() || self.punct(0, b';') {
                return Err(first);
            }
            cases += usize::from(self.is("CASE"));
            cases -= usize::from(cases > 0 && self.is("END"));
            self.at += 1;
        }
        let condition = self.tokens.get(self.at.wrapping_sub(1)).filter(|_| self.at > start);
        let condition = condition.map(|last| first.to(last.span)).ok_or(first)?;
        self.at += 1;
        Ok((Some(condition), self.steps()?.steps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    /// A program as words: `if a {b} else {c}`.
    fn shown(steps: &[Step], text: &str) -> String {
        let one = |step: &Step| match step {
            Step::Run(span) => span.of(text).to_owned(),
            Step::Leave(label) => format!("leave {label}"),
            Step::While(condition, steps) => format!("while {} {{{}}}", condition.of(text), shown(steps, text)),
            Step::Block(block) => {
                let passes = if block.passes_errors { "!" } else { "" };
                format!("{}{passes}{{{}}}", block.label, shown(&block.steps, text))
            }
            Step::If(branches) => {
                let branch = |(condition, steps): &(Option<Span>, Vec<Step>)| {
                    let condition = condition.map_or("else", |condition| condition.of(text));
                    format!("{condition} {{{}}}", shown(steps, text))
                };
                format!("if {}", branches.iter().map(branch).collect::<Vec<_>>().join(" "))
            }
        };
        steps.iter().map(one).collect::<Vec<_>>().join("; ")
    }

    fn read(text: &str) -> Result<String, String> {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let program = program(text, dialect).map_err(|span| span.of(text).to_owned())?;
        let passes = if program.body.passes_errors { "!" } else { "" };
        let parameters: Vec<String> =
            program.parameters.iter().map(|(name, kind)| format!("{name}{}", kind.of(text))).collect();
        Ok(format!("({}){passes} {}", parameters.join(","), shown(&program.body.steps, text)))
    }

    #[test]
    fn the_steps_of_a_program() {
        for (text, expected) in [
            ("CREATE PROCEDURE p() ALTER TABLE t FORCE", "() ALTER TABLE t FORCE"),
            (
                "CREATE OR REPLACE DEFINER=a@b PROCEDURE `d`.`p`(IN a VARCHAR(3), `B` DECIMAL(3,1)) COMMENT 'x' SQL SECURITY INVOKER BEGIN x; y; END",
                "(a VARCHAR(3),b DECIMAL(3,1)) x; y",
            ),
            (
                "BEGIN NOT ATOMIC IF a = (b) THEN x; ELSEIF c THEN y; z; ELSE w; END IF; v; END",
                "() if a = (b) {x} c {y; z} else {w}; v",
            ),
            ("IF CASE WHEN 1 THEN 2 END THEN x; END IF", "() if CASE WHEN 1 THEN 2 END {x}"),
            ("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; x; END", "()! x"),
            (
                "CREATE PROCEDURE p() l: BEGIN IF a THEN LEAVE l; END IF; m: WHILE b DO x; END WHILE m; BEGIN y; END; END l",
                "() if a {leave l}; m{while b {x}}; {y}",
            ),
        ] {
            assert_eq!(read(text).as_deref(), Ok(expected), "{text}");
        }
    }

    #[test]
    fn what_is_not_followed_is_named() {
        for (text, expected) in [
            ("BEGIN NOT ATOMIC x; DECLARE c CURSOR FOR SELECT 1; END", "DECLARE"),
            ("BEGIN NOT ATOMIC LOOP x; END LOOP; END", "LOOP"),
            ("BEGIN NOT ATOMIC DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN END; END", "DECLARE"),
            ("CREATE PROCEDURE p(OUT a INT) SET a = 1", "OUT"),
            ("BEGIN NOT ATOMIC x", ""),
            ("IF a; END IF", "a"),
        ] {
            assert_eq!(read(text), Err(expected.to_owned()), "{text}");
        }
    }
}
