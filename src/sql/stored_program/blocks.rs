//! Compound statements: which semicolons end a statement, and which stand in a stored program's body.
//!
//! Clients leave this to DELIMITER. A tool that reads a file without one has to know where a body ends, so this
//! follows the words that open and close blocks. It reads tokens, not grammar, and is meant for text that a server
//! would accept.
//!
//! All rests on knowing where a statement may begin: there IF opens a block, anywhere else it is a function, a part of
//! IF EXISTS or what END names.

/// The words between the parameters of a procedure and its body.
pub(crate) const CHARACTERISTICS: &[&str] = &[
    "COMMENT",
    "CONTAINS",
    "DATA",
    "DEFINER",
    "DETERMINISTIC",
    "INVOKER",
    "LANGUAGE",
    "MODIFIES",
    "NO",
    "NOT",
    "READS",
    "SECURITY",
    "SQL",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum BlockKind {
    Begin,
    If,
    CaseStatement,
    CaseExpression,
    Loop,
    While,
    Repeat,
    /// REPEAT after UNTIL: END follows its condition without a semicolon.
    Until,
    For,
    /// Oracle mode: declarations before BEGIN.
    Declarations,
    Package,
}

/// What has a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ProgramKind {
    Procedure,
    Function,
    Trigger,
    Event,
    Package,
}

/// How far the words before a body were read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Head {
    /// Nothing was read yet.
    Start,
    /// CREATE or ALTER, the kind of object not read yet.
    Create,
    /// The kind of object, but not its name.
    Unnamed(ProgramKind),
    /// The name. What follows, up to the body, holds no statement.
    Named(ProgramKind),
    /// A function's RETURNS, or Oracle's RETURN: from here on RETURN begins the body.
    Returns,
    /// BEGIN: a transaction unless NOT ATOMIC follows.
    Begin,
    /// SET, which SET STATEMENT .. FOR begins with.
    Set,
    /// SET STATEMENT, up to FOR: then the statement itself begins.
    SetStatement,
    /// All of it; what follows is the body.
    Body,
    /// No compound statement.
    Simple,
}

/// What the next token may be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Expected {
    /// The first of a statement.
    Statement,
    /// The first of the statement that a handler runs.
    Handled,
    /// FOR, after HANDLER.
    Handler,
    /// A condition that a handler is for.
    Condition,
    /// Any other.
    Within,
}

/// Follows the blocks of one statement.
#[derive(Clone, Debug)]
pub(crate) struct Blocks {
    head: Head,
    open: Vec<BlockKind>,
    oracle: bool,
    at: Expected,
    /// The next word is a name, whatever it looks like.
    name_follows: bool,
    /// Open parentheses before a body.
    parentheses: usize,
}

impl Blocks {
    pub(crate) fn new(oracle: bool) -> Self {
        let (head, at) = (Head::Start, Expected::Statement);
        Self { head, open: Vec::new(), oracle, at, name_follows: false, parentheses: 0 }
    }

    /// Whether the statement can hold no body at all, so that words need not be followed.
    pub(crate) fn is_simple(&self) -> bool {
        self.head == Head::Simple
    }

    /// Whether a semicolon here belongs to a body.
    pub(crate) fn is_open(&self) -> bool {
        !self.open.is_empty()
    }

    /// How many blocks are open.
    pub(crate) fn depth(&self) -> usize {
        self.open.len()
    }

    /// Whether the words before the body were read.
    pub(crate) fn is_in_body(&self) -> bool {
        self.head == Head::Body
    }

    /// A semicolon within a body.
    pub(crate) fn semicolon(&mut self) {
        // In a package it may also end a routine's head.
        self.enter_body();
        self.name_follows = false;
    }

    fn enter_body(&mut self) {
        self.head = Head::Body;
        self.at = Expected::Statement;
    }

    /// The body, of which this is the first word.
    fn enter_body_with_word(&mut self, word: &[u8]) {
        self.enter_body();
        self.within_body(word);
    }

    /// A block without a name, after its BEGIN.
    fn open_anonymous_block(&mut self) {
        self.enter_body();
        self.push(BlockKind::Begin, Expected::Statement);
    }

    fn push(&mut self, block: BlockKind, then: Expected) {
        self.open.push(block);
        self.at = then;
    }

    /// Whether the next token may be the first of a statement.
    pub(crate) fn expects_statement(&self) -> bool {
        matches!(self.at, Expected::Statement | Expected::Handled)
    }

    /// A token that is neither a word nor a semicolon; `punct` where it is a single character.
    pub(crate) fn read_other_token(&mut self, punct: Option<u8>) {
        match (self.head, punct) {
            (Head::Start, _) => self.head = Head::Simple,
            // DEFINER = account
            (Head::Create, Some(b'=')) => self.name_follows = true,
            (Head::Unnamed(_), None) => return self.finish_name(),
            (Head::Begin, _) if self.oracle => self.open_anonymous_block(),
            (Head::Named(_) | Head::Returns, Some(b'(')) => self.parentheses += 1,
            (Head::Named(_) | Head::Returns, Some(b')')) => self.parentheses = self.parentheses.saturating_sub(1),
            (Head::Returns, Some(b':')) if self.parentheses == 0 => self.enter_body(),
            _ => {}
        }
        match punct {
            Some(b'.') => {
                self.name_follows = true;
                self.at = Expected::Within;
            }
            // After a label; the `=` of `:=` takes it back.
            Some(b':') => self.at = Expected::Statement,
            // <<label>>
            Some(b'<') if self.expects_statement() => self.name_follows = true,
            Some(b'>') if self.expects_statement() => {}
            Some(b',') if matches!(self.at, Expected::Handled | Expected::Condition) => self.at = Expected::Condition,
            None if self.name_follows => self.name_follows = false,
            None if self.at == Expected::Condition => self.at = Expected::Handled,
            _ => self.at = Expected::Within,
        }
    }

    /// A word; a quoted identifier is none.
    pub(crate) fn word(&mut self, word: &str) {
        if std::mem::take(&mut self.name_follows) {
            return;
        }
        let mut upper = [0; 16];
        // No word that counts is longer.
        let upper = upper.get_mut(..word.len()).unwrap_or_default();
        if !upper.is_empty() {
            upper.copy_from_slice(word.as_bytes());
            upper.make_ascii_uppercase();
        }
        let word = &*upper;
        match self.head {
            Head::Start => self.read_first_word(word),
            Head::Create => self.read_object_kind(word),
            Head::Unnamed(ProgramKind::Package) if word == b"BODY" => {}
            Head::Unnamed(_) if matches!(word, b"IF" | b"NOT" | b"EXISTS") => {}
            Head::Unnamed(_) => self.finish_name(),
            Head::Named(_) | Head::Returns if self.parentheses > 0 => {}
            Head::Named(program) => self.after_name(program, word),
            Head::Returns => self.after_returns(word),
            Head::Begin if word == b"NOT" => {}
            Head::Begin if word == b"ATOMIC" => self.open_anonymous_block(),
            Head::Begin if self.oracle && word != b"WORK" => {
                self.open_anonymous_block();
                self.within_body(word);
            }
            Head::Set if word == b"STATEMENT" => self.head = Head::SetStatement,
            Head::SetStatement if word == b"FOR" => self.head = Head::Start,
            Head::SetStatement | Head::Simple => {}
            Head::Begin | Head::Set => self.head = Head::Simple,
            Head::Body => self.within_body(word),
        }
    }

    fn read_first_word(&mut self, word: &[u8]) {
        match word {
            b"CREATE" | b"ALTER" => self.head = Head::Create,
            b"BEGIN" => self.head = Head::Begin,
            b"SET" => self.head = Head::Set,
            b"IF" | b"CASE" | b"LOOP" | b"WHILE" | b"REPEAT" | b"FOR" => self.enter_body_with_word(word),
            b"DECLARE" if self.oracle => self.enter_body_with_word(word),
            _ => self.head = Head::Simple,
        }
    }

    fn read_object_kind(&mut self, word: &[u8]) {
        self.head = match word {
            b"PROCEDURE" => Head::Unnamed(ProgramKind::Procedure),
            b"FUNCTION" => Head::Unnamed(ProgramKind::Function),
            b"TRIGGER" => Head::Unnamed(ProgramKind::Trigger),
            b"EVENT" => Head::Unnamed(ProgramKind::Event),
            b"PACKAGE" => Head::Unnamed(ProgramKind::Package),
            b"OR" | b"REPLACE" | b"DEFINER" | b"AGGREGATE" => Head::Create,
            _ => Head::Simple,
        };
    }

    /// The name was read.
    fn finish_name(&mut self) {
        let Head::Unnamed(program) = self.head else { return };
        self.parentheses = 0;
        self.head = Head::Named(program);
        self.at = Expected::Within;
        if program == ProgramKind::Package {
            self.enter_body();
            self.open.push(BlockKind::Package);
        }
    }

    fn after_name(&mut self, program: ProgramKind, word: &[u8]) {
        match (program, word) {
            (ProgramKind::Procedure | ProgramKind::Function, b"AS" | b"IS") => self.declarations(),
            (ProgramKind::Function, b"RETURNS" | b"RETURN") => self.head = Head::Returns,
            (ProgramKind::Procedure, _) if CHARACTERISTICS.iter().any(|known| known.as_bytes() == word) => {}
            (ProgramKind::Procedure, _) => self.enter_body_with_word(word),
            (ProgramKind::Trigger, b"ROW") | (ProgramKind::Event, b"DO") => self.enter_body(),
            _ => {}
        }
    }

    /// A type may have any name, but none of these; and what a function does is RETURN or a block.
    fn after_returns(&mut self, word: &[u8]) {
        match word {
            b"AS" | b"IS" => self.declarations(),
            b"RETURN" | b"BEGIN" | b"IF" | b"CASE" | b"LOOP" | b"WHILE" | b"REPEAT" | b"FOR" => {
                self.enter_body_with_word(word)
            }
            _ => {}
        }
    }

    fn declarations(&mut self) {
        self.enter_body();
        self.open.push(BlockKind::Declarations);
    }

    fn within_body(&mut self, word: &[u8]) {
        let starts = self.expects_statement();
        let at = std::mem::replace(&mut self.at, Expected::Within);
        let top = self.open.last().copied();
        match word {
            b"FOR" if at == Expected::Handler => self.at = Expected::Condition,
            // NOT FOUND, SQLSTATE VALUE '..'
            b"NOT" | b"SQLSTATE" | b"VALUE" if at == Expected::Condition => self.at = Expected::Condition,
            _ if at == Expected::Condition => self.at = Expected::Handled,
            b"HANDLER" if !starts => self.at = Expected::Handler,
            b"BEGIN" if starts => self.begin(at, top),
            // BEGIN NOT ATOMIC, and the head of a package.
            b"NOT" | b"ATOMIC" if starts => self.at = Expected::Statement,
            b"AS" | b"IS" if top == Some(BlockKind::Package) => self.at = Expected::Statement,
            b"FOLLOWS" | b"PRECEDES" if starts && !self.is_open() => {
                self.at = Expected::Statement;
                self.name_follows = true;
            }
            b"PROCEDURE" if top == Some(BlockKind::Package) => self.head = Head::Unnamed(ProgramKind::Procedure),
            b"FUNCTION" if top == Some(BlockKind::Package) => self.head = Head::Unnamed(ProgramKind::Function),
            b"DECLARE" if self.oracle && starts && top != Some(BlockKind::Declarations) => self.declarations(),
            b"IF" if starts => self.push(BlockKind::If, Expected::Within),
            b"CASE" if starts => self.push(BlockKind::CaseStatement, Expected::Within),
            b"CASE" => self.push(BlockKind::CaseExpression, Expected::Within),
            b"LOOP" if starts => self.push(BlockKind::Loop, Expected::Statement),
            b"WHILE" if starts => self.push(BlockKind::While, Expected::Within),
            b"REPEAT" if starts => self.push(BlockKind::Repeat, Expected::Statement),
            b"FOR" if starts => self.push(BlockKind::For, Expected::Within),
            b"DO" | b"LOOP" if matches!(top, Some(BlockKind::While | BlockKind::For)) && !starts => {
                self.at = Expected::Statement
            }
            b"THEN" | b"ELSE" if top != Some(BlockKind::CaseExpression) => self.at = Expected::Statement,
            b"UNTIL" if starts && top == Some(BlockKind::Repeat) => {
                self.open.pop();
                self.open.push(BlockKind::Until);
            }
            // Elsewhere it is a name.
            b"END" if starts || matches!(top, Some(BlockKind::CaseExpression | BlockKind::Until)) => {
                self.open.pop();
                // END IF, END label
                self.name_follows = top != Some(BlockKind::CaseExpression);
            }
            _ => {}
        }
    }

    fn begin(&mut self, at: Expected, top: Option<BlockKind>) {
        match top {
            Some(BlockKind::Declarations) if at == Expected::Statement => {
                self.open.pop();
                self.push(BlockKind::Begin, Expected::Statement);
            }
            // Oracle mode: the initialisation of a package. Its END is the package's.
            Some(BlockKind::Package) if self.oracle => self.at = Expected::Statement,
            _ => self.push(BlockKind::Begin, Expected::Statement),
        }
    }
}
