//! Queries out of files, line by line: the slow log, the general log, a report of pt-query-digest, or plain SQL.

use std::collections::HashMap;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;

use crate::ddl::ast::Kind;
use crate::sql::{Dialect, Lexer, ServerVersion, is_invisible};

/// A query that was seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The default database, where it is known.
    pub database: Option<String>,
    /// The query's text, maybe as a digest.
    pub text: String,
    /// How often the query was seen.
    pub count: u64,
    /// When the query was seen last, in seconds since 1970.
    pub last: Option<i64>,
}

impl Seen {
    /// Whether the text begins as a statement does. A file of any other kind has lines too.
    pub(crate) fn is_sql(&self) -> bool {
        let dialect = Dialect::new(ServerVersion::new(99, 99, 99));
        let mut words = Lexer::new(&self.text, dialect).significant().filter(|token| !token.is_punct(b'('));
        let Some((first, second)) = words.next().map(|first| (first, words.next())) else { return false };
        // `name: value` would pass for a label, and `update,17` for a statement.
        let is_data = second.is_some_and(|next| next.is_punct(b':') || next.is_punct(b',') || next.is_punct(b'='));
        !is_data
            && (first.is_any(&self.text, &["ALTER", "CREATE", "DROP", "RENAME", "SET", "START", "WITH"])
                || crate::ddl::parse(first.text(&self.text), dialect).kind != Kind::Unknown)
    }
}

/// A statement is truncated to this length: the names that it uses come earlier.
const MAX_STATEMENT_BYTES: usize = 1 << 20;

/// Reads lines of any of these files.
#[derive(Debug)]
pub struct Log {
    zone: TimeZone,
    text: String,
    database: Option<String>,
    last: Option<i64>,
    count: u64,
    /// Statements end where the next line of the general log begins, not with a semicolon.
    general: bool,
    /// The default database of each connection of the general log.
    connections: HashMap<u64, String>,
}

impl Log {
    /// `zone` is the one in which the server writes its local times.
    pub fn new(zone: TimeZone) -> Self {
        Self {
            zone,
            text: String::new(),
            database: None,
            last: None,
            count: 1,
            general: false,
            connections: HashMap::new(),
        }
    }

    /// Takes the next line, without its end; gives the query that it completes.
    pub fn line(&mut self, line: &str) -> Option<Seen> {
        if let Some(entry) = Entry::read(line) {
            let before = self.end();
            self.read_general_log_entry(&entry);
            return before;
        }
        if self.general {
            self.add(line);
            return None;
        }
        if let Some(comment) = line.strip_prefix('#') {
            let before = self.end();
            self.comment(comment.trim());
            return before;
        }
        let trimmed = line.trim();
        if self.text.is_empty() {
            let mut words = trimmed.trim_end_matches(';').split_whitespace();
            let first = words.next().unwrap_or_default();
            if first.eq_ignore_ascii_case("use") && words.clone().count() == 1 {
                self.database = words.next().map(|name| name.trim_matches('`').to_owned());
                return None;
            }
            if let Some(stamp) = trimmed.strip_prefix("SET timestamp=") {
                self.last = stamp.trim_end_matches(';').split('.').next()?.parse().ok();
                return None;
            }
            // The head that a server writes when it opens the file.
            let head = ["Tcp port:", "Time  ", "Time\t"].iter().any(|head| line.starts_with(head));
            if trimmed.is_empty() || head || trimmed.ends_with("started with:") {
                return None;
            }
        }
        self.add(line);
        // A list of queries may have no semicolons, and none of them may be lost.
        (trimmed.ends_with(';') || trimmed.ends_with("\\G") || self.text.len() >= MAX_STATEMENT_BYTES)
            .then(|| self.end())?
    }

    /// The query that stands open at the end of the file.
    pub fn end(&mut self) -> Option<Seen> {
        let text = std::mem::take(&mut self.text);
        let text = text.trim().trim_end_matches("\\G").trim_end_matches(';').trim();
        let (database, last, count) = (self.database.clone(), self.last, self.count);
        (!text.is_empty()).then(|| Seen { database, text: text.to_owned(), count, last })
    }

    fn add(&mut self, line: &str) {
        if self.text.len() < MAX_STATEMENT_BYTES {
            // What was pasted from a chat has other spaces, which would become parts of names.
            match line.is_ascii() {
                true => self.text.push_str(line),
                false => self.text.extend(line.chars().map(|char| if is_invisible(char) { ' ' } else { char })),
            }
            self.text.push('\n');
        }
    }

    /// A line of the general log.
    fn read_general_log_entry(&mut self, entry: &Entry<'_>) {
        self.general = true;
        self.count = 1;
        if let Some(time) = entry.time {
            self.last = self.parse_timestamp(time).or(self.last);
        }
        match entry.command {
            "Init DB" => _ = self.connections.insert(entry.connection, entry.argument.trim().to_owned()),
            // user@host on db; `as anonymous on` without one
            "Connect" => {
                let rest =
                    entry.argument.split_once(" on ").map(|(_, rest)| rest.split(" using ").next().unwrap_or(rest));
                match rest.map(str::trim).filter(|name| !name.is_empty()) {
                    Some(name) => _ = self.connections.insert(entry.connection, name.to_owned()),
                    None => _ = self.connections.remove(&entry.connection),
                }
            }
            "Quit" => _ = self.connections.remove(&entry.connection),
            "Query" | "Execute" | "Prepare" => {
                let text = entry.argument.trim();
                let mut words = text.split_whitespace();
                if words.next().is_some_and(|first| first.eq_ignore_ascii_case("use"))
                    && let Some(name) = words.next()
                {
                    self.connections.insert(entry.connection, name.trim_matches(['`', ';']).to_owned());
                    return;
                }
                self.database = self.connections.get(&entry.connection).cloned();
                self.add(entry.argument);
            }
            _ => {}
        }
    }

    /// A line with `#` of the slow log or of a report.
    fn comment(&mut self, comment: &str) {
        let after = |word: &str| comment.find(word).map(|at| comment[at + word.len()..].trim_start());
        if let Some(time) = comment.strip_prefix("Time: ") {
            (self.last, self.count) = (self.parse_timestamp(time), 1);
        } else if comment.starts_with("Query ") && comment.contains(" ID 0x") {
            (self.last, self.count, self.database) = (None, 1, None);
        } else if let Some(range) = comment.strip_prefix("Time range:") {
            self.last = range.split(" to ").nth(1).and_then(|time| self.parse_timestamp(time)).or(self.last);
        } else if let Some(count) = comment.strip_prefix("Count ") {
            self.count = count.split_whitespace().nth(1).and_then(|count| count.parse().ok()).unwrap_or(1);
        } else if let Some(schema) = after("Schema: ").or_else(|| comment.strip_prefix("Databases ").map(str::trim)) {
            let name = schema.split_whitespace().next().filter(|name| !name.ends_with(':'));
            self.database = name.map(ToOwned::to_owned);
        }
    }

    /// `231217 22:00:05`, `2023-12-17 22:00:05`, `2023-12-17T22:00:05.123Z`
    fn parse_timestamp(&self, text: &str) -> Option<i64> {
        let text = text.trim();
        if let Ok(stamp) = text.parse::<jiff::Timestamp>() {
            return Some(stamp.as_second());
        }
        let (date, time) = text.split_once(char::is_whitespace)?;
        let time = time.trim();
        let time = if time.len() == 7 { format!("0{time}") } else { time.to_owned() };
        let date = match (date.len(), date.is_ascii()) {
            (6, true) => format!("20{}-{}-{}", &date[..2], &date[2..4], &date[4..]),
            _ => date.to_owned(),
        };
        let local: DateTime = format!("{date}T{time}").parse().ok()?;
        Some(local.to_zoned_datetime(self.zone.clone()).ok()?.timestamp().as_second())
    }
}

/// A line that begins an entry of the general log.
struct Entry<'l> {
    time: Option<&'l str>,
    connection: u64,
    command: &'l str,
    argument: &'l str,
}

impl<'l> Entry<'l> {
    /// `231217 22:00:05\t     5 Query\tselect 1`, and the same without a time.
    fn read(line: &'l str) -> Option<Self> {
        const COMMANDS: &[&str] = &[
            "Binlog Dump",
            "Change user",
            "Close stmt",
            "Connect",
            "Execute",
            "Fetch",
            "Field List",
            "Init DB",
            "Ping",
            "Prepare",
            "Query",
            "Quit",
            "Refresh",
            "Reset stmt",
            "Shutdown",
            "Statistics",
        ];
        let (time, rest) = line.split_once('\t')?;
        let timed = time.len() >= 14 && time.starts_with(|first: char| first.is_ascii_digit());
        if !time.is_empty() && !timed {
            return None;
        }
        let rest = rest.trim_start();
        let (connection, rest) = rest.split_once(' ')?;
        let connection = connection.parse().ok()?;
        let command = COMMANDS.iter().find(|command| rest.starts_with(**command))?;
        let argument = rest[command.len()..].strip_prefix('\t').unwrap_or_default();
        Some(Self { time: timed.then_some(time), connection, command, argument })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Vec<(Option<String>, String, u64, Option<i64>)> {
        let mut log = Log::new(TimeZone::UTC);
        let mut all: Vec<Seen> = text.lines().filter_map(|line| log.line(line)).collect();
        all.extend(log.end());
        all.into_iter().map(|seen| (seen.database, seen.text, seen.count, seen.last)).collect()
    }

    fn one(
        database: Option<&str>,
        text: &str,
        count: u64,
        last: Option<i64>,
    ) -> (Option<String>, String, u64, Option<i64>) {
        (database.map(ToOwned::to_owned), text.to_owned(), count, last)
    }

    #[test]
    fn every_kind_of_file_is_read() {
        let slow = "/usr/sbin/mariadbd, Version: 10.11.19-MariaDB-log (Debian 12). started with:\n\
            Tcp port: 3306  Unix socket: /run/mysqld/mysqld.sock\n\
            Time\t\t    Id Command\tArgument\n\
            # Time: 231217 22:00:05\n\
            # User@Host: app[app] @ localhost []\n\
            # Thread_id: 5  Schema: app  QC_hit: No\n\
            # Query_time: 1.5  Lock_time: 0.0  Rows_sent: 1  Rows_examined: 2\n\
            use shop;\n\
            SET timestamp=1702850405;\n\
            select a\nfrom t;\n\
            # User@Host: app[app] @ localhost []\n\
            SET timestamp=1702850406;\n\
            select b from t;\n";
        assert_eq!(
            read(slow),
            [
                one(Some("shop"), "select a\nfrom t", 1, Some(1_702_850_405)),
                one(Some("shop"), "select b from t", 1, Some(1_702_850_406))
            ]
        );
        let general = "231217 22:00:05\t     5 Connect\tapp@localhost on app using TCP/IP\n\
            \t\t     5 Query\tselect a\nfrom t;\n\
            \t\t     5 Quit\t\n\
            231217  9:00:05\t     6 Query\tselect 1\n";
        assert_eq!(
            read(general),
            [
                one(Some("app"), "select a\nfrom t", 1, Some(1_702_850_405)),
                one(None, "select 1", 1, Some(1_702_803_605))
            ]
        );
        let report = "# Query 1: 0.1 QPS, 0.1x concurrency, ID 0xABC at byte 5 _____\n\
            # Time range: 2023-12-17 22:00:00 to 2023-12-17 22:00:05\n\
            # Attribute    pct   total     min\n\
            # Count         10     100\n\
            # Databases    app\n\
            # Query_time distribution\n\
            # EXPLAIN /*!50100 PARTITIONS*/\n\
            select a from t where id = 5\\G\n";
        assert_eq!(read(report), [one(Some("app"), "select a from t where id = 5", 100, Some(1_702_850_405))]);
        let plain = "select a from t;\n\nupdate t\n  set a = 1;\nselect b";
        assert_eq!(
            read(plain),
            [
                one(None, "select a from t", 1, None),
                one(None, "update t\n  set a = 1", 1, None),
                one(None, "select b", 1, None)
            ]
        );
    }
}
