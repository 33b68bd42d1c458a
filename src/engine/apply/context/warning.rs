//! A warning that the server has given for a row change in the run's session.

use std::fmt;

use crate::cluster::{ClusterError, Session};
use crate::sql::hex_text;

#[derive(Clone, Debug)]
pub(crate) struct Warning {
    code: u16,
    message: String,
}

impl Warning {
    /// The first warning of the session's last statement, or else its first note.
    pub(crate) async fn read_first(session: &mut Session) -> Result<Option<Self>, ClusterError> {
        let rows = session.query("SHOW WARNINGS").await?;
        let first = rows.iter().min_by_key(|row| row.get::<String>("Level").is_ok_and(|level| level == "Note"));
        let Some(row) = first else { return Ok(None) };
        Ok(Some(Self {
            code: row.get("Code")?,
            message: String::from_utf8_lossy(&row.get::<Vec<u8>>("Message")?).into_owned(),
        }))
    }

    /// The statement that raises it in another session.
    pub(crate) fn signal_sql(&self) -> String {
        format!("SIGNAL SQLSTATE '01000' SET MYSQL_ERRNO = {}, MESSAGE_TEXT = {}", self.code, hex_text(&self.message))
    }
}

/// The warning for a log. It is cut before the first value that it quotes, which may be a secret.
impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.message.split_once('\'') {
            Some((head, _)) if !head.to_lowercase().ends_with("column ") => write!(f, "{head}.. ({})", self.code),
            _ => write!(f, "{} ({})", self.message, self.code),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_log_gets_no_value() {
        for (message, shown) in [
            ("Data truncated for column 'code' at row 1", "Data truncated for column 'code' at row 1 (1)"),
            ("Duplicate entry 'hunter2' for key 'token'", "Duplicate entry .. (1)"),
            ("Truncated incorrect DECIMAL value: 'hunter2", "Truncated incorrect DECIMAL value: .. (1)"),
            ("Division by 0", "Division by 0 (1)"),
        ] {
            assert_eq!(Warning { code: 1, message: message.to_owned() }.to_string(), shown);
        }
    }
}
