//! What a stored program or a block does, step by step.

use super::blocks::CHARACTERISTICS;
use super::statement::{Parameter, ProcedureHead};
use crate::sql::{Cursor, Dialect, Span, Token, tokens};

/// How deeply blocks, IFs and loops may nest. Their steps are read, followed and dropped by recursion.
const MAX_NESTING: usize = 100;

/// One step. Texts are places in the program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProgramStep {
    /// A simple statement, without its semicolon.
    Run(Span),
    /// The conditions of IF and ELSEIF with what they run. ELSE has no condition.
    If(Vec<(Option<Span>, Vec<ProgramStep>)>),
    While(Span, Vec<ProgramStep>),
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
    /// A handler skips errors: `DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END`.
    pub passes_errors: bool,
    /// The error numbers and SQL states that such handlers name instead: `1060`, `SQLSTATE '42S21'`.
    pub passes_listed: Vec<String>,
    pub steps: Vec<ProgramStep>,
}

/// A program that can be followed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Program {
    /// The names of its parameters, in lower case, and their types.
    pub parameters: Vec<(String, Span)>,
    pub body: Block,
}

/// Reads CREATE PROCEDURE, BEGIN NOT ATOMIC, or a block without it.
///
/// # Errors
/// The first part that this reader does not follow: loops with cursors, CASE, handlers that do something, blocks that
/// nest too deeply, and text that is no program.
pub fn program(text: &str, dialect: Dialect) -> Result<Program, Span> {
    let tokens = tokens(text, dialect);
    let mut reader = Cursor::new(text, dialect, &tokens);
    let parameters = if reader.is("CREATE") { reader.procedure_head()? } else { Vec::new() };
    let mut body = Block::default();
    reader.step(&mut body, 0)?;
    // One block is the whole body, and its label ends it.
    if let [ProgramStep::Block(_)] = body.steps.as_slice()
        && let Some(ProgramStep::Block(only)) = body.steps.pop()
    {
        body = only;
    }
    Ok(Program { parameters, body })
}

/// Notes which errors a `DECLARE CONTINUE HANDLER FOR .. BEGIN END` ignores. `None` for any other handler.
fn add_handler(block: &mut Block, declaration: &[Token], text: &str) -> Option<()> {
    let [_, action, _, _, conditions @ .., begin, end] = declaration else { return None };
    (action.is_word(text, "CONTINUE") && begin.is_word(text, "BEGIN") && end.is_word(text, "END")).then_some(())?;
    if conditions.iter().any(|word| word.is_word(text, "SQLEXCEPTION")) {
        block.passes_errors = true;
        return Some(());
    }
    for condition in conditions.split(|token| token.is_punct(b',')) {
        block.passes_listed.push(match condition {
            [number] => number.text(text).parse::<u16>().ok()?.to_string(),
            [first, .., state] if first.is_word(text, "SQLSTATE") => {
                format!("SQLSTATE '{}'", state.text(text).trim_matches(['\'', '"']))
            }
            _ => return None,
        });
    }
    Some(())
}

impl Cursor<'_> {
    /// A keyword that must come.
    fn need(&mut self, word: &str) -> Result<(), Span> {
        self.expect(word).ok_or_else(|| self.here())
    }

    fn here(&self) -> Span {
        let end = u32::try_from(self.text.len()).unwrap_or(u32::MAX);
        self.span_at(0).unwrap_or(Span::new(end, end))
    }

    /// The next token as a label.
    fn label(&self) -> String {
        self.peek(0).map(|token| self.value(token).to_lowercase()).unwrap_or_default()
    }

    /// The parameters of CREATE PROCEDURE, and everything before its body.
    fn procedure_head(&mut self) -> Result<Vec<(String, Span)>, Span> {
        let mut parameters = Vec::new();
        for Parameter { out, name, data_type } in ProcedureHead::read(self).ok_or_else(|| self.here())?.parameters {
            // What it writes back is not followed.
            if let Some(out) = out {
                return Err(out.span);
            }
            let end = data_type.last().unwrap_or(&name).span.end;
            parameters.push((self.value(name).to_lowercase(), Span::new(name.span.end, end)));
        }
        while self.string().is_some() || self.eat_any(CHARACTERISTICS) {}
        Ok(parameters)
    }

    /// Reads steps up to END, ELSE or ELSEIF.
    fn steps(&mut self, nesting: usize) -> Result<Block, Span> {
        let mut block = Block::default();
        while !self.is_any(&["END", "ELSE", "ELSEIF"]) {
            if self.at_end() {
                return Err(self.here());
            }
            self.step(&mut block, nesting + 1)?;
        }
        Ok(block)
    }

    fn step(&mut self, block: &mut Block, nesting: usize) -> Result<(), Span> {
        /// What is not followed.
        const UNSUPPORTED_KEYWORDS: &[&str] =
            &["CASE", "CLOSE", "FETCH", "FOR", "GET", "ITERATE", "LOOP", "OPEN", "REPEAT", "RESIGNAL", "RETURN"];
        let (begins, mut label) = (self.mark(), String::new());
        if self.punct_at(1, b':') && !self.punct_at(2, b'=') {
            label = self.label();
            self.reset(begins + 2);
        }
        if self.is_any(UNSUPPORTED_KEYWORDS) || nesting > MAX_NESTING {
            return Err(self.here());
        }
        if self.eat("BEGIN") {
            let _ = self.eat("NOT") && self.eat("ATOMIC");
            let inner = self.steps(nesting)?;
            self.need("END")?;
            block.steps.push(ProgramStep::Block(Block { label, ..inner }));
        } else if self.eat("IF") {
            let mut branches = vec![self.branch("THEN", nesting)?];
            while self.eat("ELSEIF") {
                branches.push(self.branch("THEN", nesting)?);
            }
            if self.eat("ELSE") {
                branches.push((None, self.steps(nesting)?.steps));
            }
            self.need("END")?;
            self.need("IF")?;
            block.steps.push(ProgramStep::If(branches));
        } else if self.eat("WHILE") {
            let (condition, steps) = self.branch("DO", nesting)?;
            self.need("END")?;
            self.need("WHILE")?;
            let repeated = ProgramStep::While(condition.unwrap_or_default(), steps);
            block.steps.push(ProgramStep::Block(Block { label, steps: vec![repeated], ..Block::default() }));
        } else if self.eat("LEAVE") {
            let label = self.label();
            block.steps.push(ProgramStep::Leave(label));
        } else {
            let first = self.mark();
            self.skip_statement();
            let part = self.since(first);
            let (Some(start), Some(end)) = (part.first(), part.last()) else { return self.end_of_step(begins) };
            let is = |word: &str| part.iter().any(|token| token.is_word(self.text, word));
            match start.is_word(self.text, "DECLARE") {
                true if is("CURSOR") || is("CONDITION") => return Err(start.span),
                true if is("HANDLER") => add_handler(block, part, self.text).ok_or(start.span)?,
                _ => block.steps.push(ProgramStep::Run(start.span.to(end.span))),
            }
        }
        self.end_of_step(begins)
    }

    /// Steps over a label after END, and the semicolon.
    fn end_of_step(&mut self, from: usize) -> Result<(), Span> {
        self.skip_statement();
        self.bump();
        if self.mark() == from { Err(self.here()) } else { Ok(()) }
    }

    fn skip_statement(&mut self) {
        while !self.at_end() && !self.punct_at(0, b';') {
            self.bump();
        }
    }

    /// A condition, and what it runs.
    fn branch(&mut self, word: &str, nesting: usize) -> Result<(Option<Span>, Vec<ProgramStep>), Span> {
        let (start, first) = (self.mark(), self.here());
        // CASE within a condition has THEN as well.
        let mut cases = 0;
        while cases > 0 || !self.is(word) {
            if self.at_end() || self.punct_at(0, b';') {
                return Err(first);
            }
            cases += usize::from(self.is("CASE"));
            cases -= usize::from(cases > 0 && self.is("END"));
            self.bump();
        }
        let condition = self.since(start).last().map(|last| first.to(last.span)).ok_or(first)?;
        self.bump();
        Ok((Some(condition), self.steps(nesting)?.steps))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    /// A program as words: `if a {b} else {c}`.
    fn shown(steps: &[ProgramStep], text: &str) -> String {
        let one = |step: &ProgramStep| match step {
            ProgramStep::Run(span) => span.of(text).to_owned(),
            ProgramStep::Leave(label) => format!("leave {label}"),
            ProgramStep::While(condition, steps) => format!("while {} {{{}}}", condition.of(text), shown(steps, text)),
            ProgramStep::Block(block) => {
                let passes = if block.passes_errors { "!" } else { "" };
                format!("{}{passes}{{{}}}", block.label, shown(&block.steps, text))
            }
            ProgramStep::If(branches) => {
                let branch = |(condition, steps): &(Option<Span>, Vec<ProgramStep>)| {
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
    fn a_handler_may_list_its_errors() {
        let text = "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1060, SQLSTATE VALUE '42000' BEGIN END; x; END";
        let body = program(text, Dialect::new(ServerVersion::new(10, 11, 19))).unwrap().body;
        assert_eq!((body.passes_errors, body.passes_listed), (false, vec!["1060".into(), "SQLSTATE '42000'".into()]));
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
