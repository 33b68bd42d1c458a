//! The axes of how a migration is run: session settings, policy and door.

pub struct Session {
    pub name: &'static str,
    /// What the migration begins with, after SET.
    pub migration: &'static str,
    /// The same for each connection of the client.
    pub client: &'static str,
}

const USUAL: Session = Session { name: "usual-session", migration: "", client: "" };

pub const SESSIONS: &[Session] = &[
    USUAL,
    Session { name: "client-zone", client: "time_zone = '+05:30'", ..USUAL },
    Session { name: "migration-zone", migration: "time_zone = '-03:00'", ..USUAL },
    Session { name: "lenient-client", client: "sql_mode = ''", ..USUAL },
    Session { name: "lenient-migration", migration: "sql_mode = ''", ..USUAL },
    Session {
        name: "ansi-migration",
        migration: "sql_mode = 'ANSI_QUOTES,PIPES_AS_CONCAT,STRICT_ALL_TABLES'",
        ..USUAL
    },
    Session { name: "no-stopwords", migration: "innodb_ft_enable_stopword = OFF", ..USUAL },
    Session { name: "read-committed", client: "SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED", ..USUAL },
    Session { name: "serializable", client: "SESSION TRANSACTION ISOLATION LEVEL SERIALIZABLE", ..USUAL },
];

pub struct Policy {
    pub name: &'static str,
    pub lines: &'static [&'static str],
    pub rows: usize,
    /// The statistics claim millions of rows. Only then does a plan replay a move, or a backfill beside the table's triggers.
    pub seems_large: bool,
}

const DEFAULT: Policy = Policy { name: "default-policy", lines: &[], rows: 400, seems_large: false };
/// Under this limit little goes in TOI, and a change of more than 1,000 rows is chunked.
const TINY_STALL: &str = "max_stall = \"1ms\"";

pub const POLICIES: &[Policy] = &[
    DEFAULT,
    Policy { name: "large", rows: 1200, seems_large: true, ..DEFAULT },
    Policy { name: "online", lines: &[TINY_STALL], ..DEFAULT },
    Policy { name: "online-without-copy", lines: &[TINY_STALL, "forbid = [\"shadow-table\"]"], ..DEFAULT },
    Policy { name: "chunks", lines: &[TINY_STALL], rows: 1200, ..DEFAULT },
    Policy { name: "large-without-roll", lines: &[TINY_STALL, "forbid = [\"rsu\"]"], rows: 1200, seems_large: true },
];

pub const DOORS: &[&str] = &["apply", "migrate"];
