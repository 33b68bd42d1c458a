//! The DDL that brings one node's object to the form of the others.

use super::definition::{Definition, Object, ObjectKind};
use crate::ddl::repair_table;
use crate::sql::quote_name;

/// Statements, in order, for a node that has `have` where the others have `want`. A line that begins with `--` is
/// advice: what would destroy something is never ready to be run.
pub(crate) fn statements(object: &Object, have: Option<&Definition>, want: Option<&Definition>) -> Vec<String> {
    match (have, want) {
        (_, Some(Definition::Known { context, sql })) => {
            let have = match have {
                Some(Definition::Known { sql, .. }) => Some(sql.as_str()),
                _ => None,
            };
            let mut statements: Vec<String> = session_settings_sql(context).into_iter().collect();
            if object.kind == ObjectKind::Trigger {
                // The server shows a trigger as it was typed, mostly without its database.
                statements.push(format!("USE {}", quote_name(&object.database)));
            }
            statements.extend(definition_statements(object, have, sql));
            statements
        }
        (Some(_), None) => vec![format!(
            "-- No other node has it. If nobody needs it: DROP {} {};",
            object.kind.sql(),
            object.quoted()
        )],
        _ => Vec::new(),
    }
}

/// What a session must have set before the statement means the same.
fn session_settings_sql(context: &[(String, String)]) -> Option<String> {
    let known = ["sql_mode", "character_set_client", "collation_connection"];
    let pairs: Vec<String> = context
        .iter()
        .filter(|(name, _)| known.contains(&name.as_str()))
        .map(|(name, value)| format!("{name} = '{}'", value.replace('\'', "''")))
        .collect();
    (!pairs.is_empty()).then(|| format!("SET SESSION {}", pairs.join(", ")))
}

fn definition_statements(object: &Object, have: Option<&str>, want: &str) -> Vec<String> {
    match (object.kind, have) {
        (ObjectKind::User, have) => grants(have, want),
        (ObjectKind::Table | ObjectKind::Database | ObjectKind::Sequence, None) => vec![want.to_owned()],
        (ObjectKind::Database, Some(have)) => {
            let comment = if have.contains(" COMMENT ") && !want.contains(" COMMENT ") { " COMMENT ''" } else { "" };
            vec![want.replacen("CREATE", "ALTER", 1) + comment]
        }
        (ObjectKind::Sequence, Some(_)) => {
            let want = want.replacen("CREATE", "ALTER", 1);
            vec![want.rsplit_once(" ENGINE=").map_or(want.as_str(), |(head, _)| head).to_owned()]
        }
        (ObjectKind::Table, Some(have)) => repair_table(have, want).unwrap_or_else(|| {
            vec![format!("-- No single statement repairs it; the other nodes have: {}", one_line(want))]
        }),
        // Some node runs it already; created as it stands, it would run twice.
        (ObjectKind::Event, _) => vec![or_replace(&want.replacen(" PRESERVE ENABLE", " PRESERVE DISABLE ON SLAVE", 1))],
        _ => vec![or_replace(want)],
    }
}

/// `CREATE ...` to `CREATE OR REPLACE ...`.
fn or_replace(sql: &str) -> String {
    match sql.strip_prefix("CREATE OR REPLACE ") {
        Some(_) => sql.to_owned(),
        None => sql.replacen("CREATE ", "CREATE OR REPLACE ", 1),
    }
}

fn one_line(sql: &str) -> String {
    sql.split('\n').map(str::trim).collect::<Vec<_>>().join(" ")
}

/// An account's lines: the first creates it, the others grant. Passwords are not shown, so an account itself can only
/// be advised on.
fn grants(have: Option<&str>, want: &str) -> Vec<String> {
    let have: Vec<&str> = have.map(|text| text.lines().collect()).unwrap_or_default();
    let wanted: Vec<&str> = want.lines().collect();
    let mut statements = Vec::new();
    for line in &have {
        if !wanted.contains(line) {
            statements.extend(line.strip_prefix("GRANT ").and_then(|grant| {
                let (what, rest) = grant.split_once(" TO ")?;
                let who = rest.split(" WITH ").next()?.split(" IDENTIFIED ").next()?;
                Some(format!("REVOKE {what} FROM {who}"))
            }));
        }
    }
    for line in wanted {
        if !have.contains(&line) {
            statements.push(match line.starts_with("GRANT ") && !line.contains("IDENTIFIED") {
                true => line.to_owned(),
                false => format!("-- Give the account the form of the other nodes (SHOW CREATE USER there): {line}"),
            });
        }
    }
    statements
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(body: &str) -> String {
        format!("CREATE TABLE `app`.`t` (\n{body}\n) ENGINE=InnoDB")
    }

    #[track_caller]
    fn check(have: &str, want: &str, expected: &[&str]) {
        let object = Object::new(ObjectKind::Table, "app", "t");
        let known = |sql: &str| Definition::Known { context: Vec::new(), sql: sql.to_owned() };
        let statements = statements(&object, Some(&known(have)), Some(&known(want)));
        assert_eq!(statements, expected);
    }

    #[test]
    fn columns_come_go_change_and_move() {
        let base = table("  `a` int(11),\n  `b` int(11),\n  `c` int(11)");
        check(
            &base,
            &table("  `a` int(11),\n  `n` int(11),\n  `b` bigint(20),\n  `d` int(11)"),
            &[
                "ALTER TABLE `app`.`t` DROP COLUMN `c`, ADD COLUMN `n` int(11) DEFAULT NULL AFTER `a`, MODIFY COLUMN `b` bigint(20) DEFAULT NULL, \
               ADD COLUMN `d` int(11) DEFAULT NULL",
            ],
        );
        check(
            &base,
            &table("  `c` int(11),\n  `a` int(11),\n  `b` int(11)"),
            &["ALTER TABLE `app`.`t` MODIFY COLUMN `c` int(11) DEFAULT NULL FIRST"],
        );
    }

    #[test]
    fn keys_come_go_and_change() {
        check(
            &table(
                "  `a` int(11) NOT NULL,\n  KEY `k` (`a`),\n  CONSTRAINT `f` FOREIGN KEY (`a`) REFERENCES `p` (`id`)",
            ),
            &table(
                "  `a` int(11) NOT NULL,\n  PRIMARY KEY (`a`),\n  CONSTRAINT `f` FOREIGN KEY (`a`) REFERENCES `q` (`id`)",
            ),
            &[
                "ALTER TABLE `app`.`t` DROP FOREIGN KEY `f`",
                "ALTER TABLE `app`.`t` DROP KEY `k`, ADD PRIMARY KEY (`a`), ADD CONSTRAINT `f` FOREIGN KEY (`a`) \
                 REFERENCES `q` (`id`) ON DELETE RESTRICT ON UPDATE RESTRICT",
            ],
        );
        check(
            &table("  `a` int(11),\n  KEY `k2` (`a`),\n  KEY `k1` (`a`)"),
            &table("  `a` int(11),\n  KEY `k1` (`a`),\n  KEY `k2` (`a`)"),
            &["ALTER TABLE `app`.`t` DROP KEY `k2`, DROP KEY `k1`, ADD KEY `k1` (`a`), ADD KEY `k2` (`a`), FORCE"],
        );
    }

    #[test]
    fn options_and_partitions() {
        check(
            &format!("{} ROW_FORMAT=COMPRESSED COMMENT='x'\n PARTITION BY HASH (`a`)", table("  `a` int(11)")),
            &format!("{} DEFAULT CHARSET=utf8mb4", table("  `a` int(11)")),
            &[
                "ALTER TABLE `app`.`t` ROW_FORMAT=DEFAULT, DEFAULT CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci, COMMENT=''",
                "ALTER TABLE `app`.`t` REMOVE PARTITIONING",
            ],
        );
    }

    #[test]
    fn what_only_one_node_has_is_never_dropped_by_itself() {
        let object = Object::new(ObjectKind::Table, "app", "t");
        let have = Definition::shown(&object, Vec::new(), "CREATE TABLE `t` (\n  `a` int(11)\n) ENGINE=InnoDB");
        let statements = statements(&object, Some(&have), None);
        assert!(statements[0].starts_with("-- ") && statements[0].contains("DROP TABLE `app`.`t`"));
    }

    #[test]
    fn routines_come_with_their_settings() {
        let object = Object::new(ObjectKind::Procedure, "app", "p");
        let want = Definition::Known {
            context: vec![("sql_mode".into(), "ANSI".into()), ("database_collation".into(), "utf8mb4_bin".into())],
            sql: "CREATE DEFINER=`root`@`%` PROCEDURE `app`.`p`() SELECT 1".into(),
        };
        assert_eq!(
            statements(&object, None, Some(&want)),
            ["SET SESSION sql_mode = 'ANSI'", "CREATE OR REPLACE DEFINER=`root`@`%` PROCEDURE `app`.`p`() SELECT 1"]
        );
    }
}
