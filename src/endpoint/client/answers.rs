//! The answers that a client sends as comments: `-- schema: accept[data-loss] reason`.

use crate::consent::{AnswerReader, WrittenAnswer};
use crate::endpoint::backend::Reply;
use crate::failure::Failure;
use crate::server_error;
use crate::sql::{self, Content, Dialect};

#[derive(Default)]
pub(super) struct Answers {
    /// The `mariadb` client sends a comment as a request of its own, so what is read waits here for the next statement.
    reader: AnswerReader,
    /// Those for the statement that runs now.
    pub(super) current: Vec<WrittenAnswer>,
}

impl Answers {
    /// The answers for each statement of a request, in order. The list may end before the statements do.
    ///
    /// # Errors
    /// The reply to a request whose comment has an unknown code, or stands where it could be meant for two statements.
    pub(super) fn read(&mut self, request: &str, dialect: Dialect) -> Result<Vec<Vec<WrittenAnswer>>, Box<Reply>> {
        self.current.clear();
        let mut each = Vec::new();
        if self.reader.is_empty() && !request.contains("schema:") {
            return Ok(each);
        }
        for piece in sql::split(request, &dialect).pieces() {
            if let Err((_, why)) = self.reader.read(request, &piece) {
                self.reader.take();
                let failure = Failure::refused(format!("The request was not run, because of its comment. {why}"));
                return Err(Box::new(Reply::own_error(server_error::SYNTAX_ERROR, "42000", failure)));
            }
            if matches!(piece.content, Content::Statement(_)) {
                each.push(self.reader.take());
            }
        }
        Ok(each)
    }
}
