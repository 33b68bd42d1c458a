//! The two table options of SHOW CREATE TABLE that matter before texts are compared.

use std::ops::Range;

use crate::sql::{Dialect, ServerVersion, TokenKind, tokens};

/// The text without the next AUTO_INCREMENT value, which may differ between nodes.
pub(crate) fn without_auto_increment(sql: &str) -> String {
    numeric_option_range(sql, " AUTO_INCREMENT=")
        .map_or_else(|| sql.to_owned(), |at| [&sql[..at.start], &sql[at.end..]].concat())
}

/// Whether the text is that of a sequence.
pub(crate) fn is_sequence(sql: &str) -> bool {
    numeric_option_range(sql, " SEQUENCE=").is_some()
}

/// The bytes of ` NAME=` and of the number after it, outside of quotes.
fn numeric_option_range(sql: &str, head: &str) -> Option<Range<usize>> {
    let tokens = sql.contains(head).then(|| tokens(sql, Dialect::new(ServerVersion::new(10, 11, 0))))?;
    tokens.iter().filter(|token| token.kind == TokenKind::Number).find_map(|number| {
        let before = sql[..number.span.start as usize].strip_suffix(head)?;
        Some(before.len()..number.span.end as usize)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &str = "CREATE TABLE `t,(` (\n  `a``b` int(11) NOT NULL DEFAULT 1 COMMENT 'x, (y) \\' ''',\n  \
        `c` enum('a','b)') DEFAULT NULL,\n  PRIMARY KEY (`a``b`),\n  UNIQUE KEY `u` (`c`(10)),\n  \
        CONSTRAINT `f` FOREIGN KEY (`c`) REFERENCES `p` (`id`),\n  CONSTRAINT `ck` CHECK (`a``b` > 0)\n) \
        ENGINE=InnoDB AUTO_INCREMENT=17 DEFAULT CHARSET=utf8mb4 COLLATE=utf8mb4_general_ci COMMENT='it is AUTO_INCREMENT=9'\n \
        PARTITION BY HASH (`a``b`)\nPARTITIONS 4";

    #[test]
    fn only_the_counter_itself_is_taken_away() {
        let bare = without_auto_increment(TABLE);
        assert!(!bare.contains("AUTO_INCREMENT=17") && bare.contains("it is AUTO_INCREMENT=9"));
        assert_eq!(bare.len() + " AUTO_INCREMENT=17".len(), TABLE.len());
        assert_eq!(without_auto_increment(&bare), bare);
    }

    #[test]
    fn a_comment_makes_no_sequence() {
        assert!(is_sequence("CREATE TABLE `s` (`a` int(11)) ENGINE=InnoDB SEQUENCE=1"));
        assert!(!is_sequence("CREATE TABLE `s` (`a` int(11)) ENGINE=InnoDB COMMENT='no SEQUENCE=1'"));
    }
}
