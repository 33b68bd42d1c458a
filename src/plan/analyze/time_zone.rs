//! Statements under a time zone of the migration's own.
//!
//! TOI does not carry the zone of a session to the other nodes. A statement that reads the zone before it is replicated, as
//! `SET STATEMENT time_zone` does, takes it along, but then the zone stays in the applier thread and spoils later statements
//! of anybody. No other variable stays there (measured on 10.11.19; `tests/live/alike.rs`).

use super::named_objects::select_source_tables;
use crate::ddl::ast::{Body, Class, CreateSource, DefaultValue, Statement};
use crate::ddl::model::{Applied, Catalog};
use crate::ddl::{DeterministicRewrite, Moves, Reason, ServerProfile, ZoneUse, has_fixed_moment, zone_use};
use crate::plan::facts::{NodeObservation, format_node_groups, nodes_by};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, quote_name, spliced, tokens};

/// A pseudo-variable among a node's globals, with the UTC offsets of its time zone. It is used to compare the nodes' zones.
pub(crate) const UTC_OFFSETS: &str = "utc_offsets";

/// A statement with the context that is needed to judge its use of the time zone.
#[derive(Clone, Copy)]
pub(crate) struct Subject<'a> {
    pub(crate) tree: &'a Statement,
    pub(crate) text: &'a str,
    pub(crate) dialect: Dialect,
    pub(crate) database: Option<&'a str>,
    pub(crate) applied: &'a Applied,
    /// The statement's work on rows; `None` where its table is empty.
    pub(crate) moves: Option<Moves>,
    pub(crate) catalog: &'a Catalog,
}

/// What the time zone means for a statement.
#[derive(Debug, Default)]
pub(crate) struct InZone {
    /// The part of the statement that depends on the time zone.
    pub(crate) uses: Option<ZoneUse>,
    /// Why the statement must not run in TOI.
    pub(crate) against: Option<Reason>,
    /// Equivalent statements that can run safely on all nodes.
    pub(crate) instead: Option<DeterministicRewrite>,
}

impl Subject<'_> {
    /// Judges the statement's use of the time zone. `session` is the zone that the migration has set, if it is not the servers'.
    pub(crate) fn in_zone(self, session: Option<&str>, servers: &ServerProfile) -> InZone {
        let uses =
            zone_use(self.tree, self.applied, self.moves, self.dialect).or_else(|| self.inherited_zone_default());
        let mut prefixes = self.tree.set_statement.iter().filter(|one| one.name == "time_zone");
        let prefix = prefixes.next_back().map(|one| one.value.of(self.text).trim());
        let own = prefix.map_or(session, |zone| (!servers.is_in_zone(zone)).then_some(zone));
        let (against, instead) = match (&uses, own) {
            // A row change reaches the other nodes as rows. Only the plan cannot read it behind the prefix.
            (_, Some(zone)) if self.tree.kind.class() == Class::Dml => {
                (None, prefix.and_then(|_| self.between_sets(zone, session)))
            }
            (Some(uses), Some(zone)) => (Some(zone_dependence_reason(uses, zone)), self.split_off_zone_defaults()),
            (None, Some(zone)) if prefix.is_some() => (Some(applier_keeps_zone_reason(zone)), self.without_prefix()),
            _ => (None, None),
        };
        InZone { uses, against, instead }
    }

    fn query(self) -> Option<&'static str> {
        let Body::CreateTable(create) = &self.tree.body else { return None };
        matches!(create.source, Some(CreateSource::Query(_))).then_some("the query")
    }

    /// The zone-dependent default that CREATE TABLE .. SELECT inherits from a source column. The other nodes get it as text.
    fn inherited_zone_default(self) -> Option<ZoneUse> {
        let read = select_source_tables(self.tree, self.text, self.database, self.dialect)?;
        let tables = read.iter().filter_map(|name| self.catalog.table(Some(&name.database), &name.table).table());
        let column = tables.flat_map(|table| &table.columns).find(|column| has_fixed_moment(column))?;
        Some(ZoneUse::of_definition(format!("the default of `{}`", column.name)))
    }

    /// The statement between a SET of its own `zone` and one that restores that of the `session`.
    fn between_sets(self, zone: &str, session: Option<&str>) -> Option<DeterministicRewrite> {
        let mut rewrite = self.without_prefix()?;
        rewrite.statements.insert(0, format!("SET time_zone = {zone}"));
        rewrite.statements.push(format!("SET time_zone = {}", session.unwrap_or("DEFAULT")));
        Some(rewrite)
    }

    /// The statement without its `SET STATEMENT time_zone`. `None` for CREATE TABLE .. SELECT, whose query may need it.
    fn without_prefix(self) -> Option<DeterministicRewrite> {
        if self.query().is_some() {
            return None;
        }
        let others = self.tree.set_statement.iter().filter(|one| one.name != "time_zone");
        let others: Vec<String> = others.map(|one| format!("{} = {}", one.name, one.value.of(self.text))).collect();
        let bare = self.tree.span.of(self.text);
        // The prefix and the statement may be in different executable comments, so such a text is not cut.
        if tokens(self.text, self.dialect).first()?.span.start > 0 {
            return None;
        }
        let sql = match others.is_empty() {
            true => bare.to_owned(),
            false => format!("SET STATEMENT {} FOR {bare}", others.join(", ")),
        };
        Some(DeterministicRewrite { statements: vec![sql], updates: false })
    }

    /// Splits a CREATE TABLE with zone-dependent defaults. CREATE cannot run in RSU but ALTER can, so the table is created with
    /// CURRENT_TIMESTAMP defaults, and an ALTER then sets the real ones.
    fn split_off_zone_defaults(self) -> Option<DeterministicRewrite> {
        let Body::CreateTable(create) = &self.tree.body else { return None };
        if create.source.is_some() || !self.tree.set_statement.is_empty() {
            return None;
        }
        let after = self.applied.after.as_deref()?;
        let fixed = create.columns.iter().filter_map(|column| match &column.default {
            Some(DefaultValue::Literal(value)) if has_fixed_moment(after.column(&column.name.value)?) => {
                Some((quote_name(&column.name.value), value.span))
            }
            _ => None,
        });
        let fixed: Vec<_> = fixed.collect();
        if fixed.is_empty() {
            return None;
        }
        let mut statements =
            vec![spliced(self.text, fixed.iter().map(|(_, span)| (span.range(), "CURRENT_TIMESTAMP")))];
        // IF NOT EXISTS leaves a table that is there as it is.
        if !create.if_not_exists || self.applied.before.is_none() {
            let set =
                fixed.iter().map(|(name, span)| format!("ALTER COLUMN {name} SET DEFAULT {}", span.of(self.text)));
            let table = create.table.span().of(self.text);
            statements.push(format!("ALTER TABLE {table} {}", set.collect::<Vec<_>>().join(", ")));
        }
        Some(DeterministicRewrite { statements, updates: false })
    }
}

fn zone_dependence_reason(uses: &ZoneUse, zone: &str) -> Reason {
    let text = format!(
        "The time zone decides {}. TOI does not carry time_zone = {zone} to the other nodes safely, and they would differ. \
         Run it after SET time_zone = DEFAULT, with its times in the zone of the servers; CONVERT_TZ() in an UPDATE converts \
         those of rows.",
        uses.what
    );
    Reason::new(ReasonCode::OwnTimeZone, text)
}

fn applier_keeps_zone_reason(zone: &str) -> Reason {
    let text = format!(
        "SET STATEMENT time_zone = {zone} stays in an applier thread of the other nodes and spoils later statements. Write SET \
         time_zone = {zone} as a statement of its own before it."
    );
    Reason::new(ReasonCode::SettingNotReplicated, text)
}

/// Why a statement that depends on the time zone cannot run on these nodes.
pub(crate) fn zones_differ(uses: &ZoneUse, nodes: &[NodeObservation]) -> Option<Reason> {
    // Compare offsets, not names: SYSTEM is each host's own zone, and a server keeps the abbreviation that it started with.
    let zones = nodes_by(nodes, |facts| facts.global(UTC_OFFSETS).unwrap_or("unknown").to_owned());
    (zones.len() > 1).then(|| {
        let text = format!(
            "The time zone decides {}, and the nodes are in different zones: {}. Give all of them the same \
             default_time_zone in their configuration, and restart them one by one.",
            uses.what,
            format_node_groups(&zones)
        );
        Reason::new(ReasonCode::TimeZonesDiffer, text)
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::migration::{Direction, Text};
    use crate::plan::{Analysis, Analyzer, Replacements, StatementRole};

    const TABLES: &str = "CREATE DATABASE d; USE d; CREATE TABLE t (id INT PRIMARY KEY, dt DATETIME, ts TIMESTAMP NULL DEFAULT \
                          '2020-01-01 12:00:00', tm TIME); CREATE TABLE g (id INT PRIMARY KEY, ts TIMESTAMP NULL, v DATETIME AS \
                          (ts) VIRTUAL, day DATE AS (DATE(v)) STORED);";

    /// The schema changes that run on servers in UTC.
    fn changes(sql: &str) -> Vec<Analysis> {
        let mut profile = ServerProfile::of("10.11.19".parse().unwrap());
        profile.set("system_time_zone", "UTC");
        let mut catalog = Catalog::from_dump(TABLES, profile.settings.clone());
        let texts = [Text::new("-e", sql.to_owned())];
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: Some("d"),
            profile: &profile,
            programs: &[],
            made: None,
        };
        let analyses = analyzer
            .analyze_deterministic(&mut catalog, &BTreeMap::new(), &mut Replacements::new())
            .unwrap()
            .statements;
        analyses.into_iter().filter(|analysis| analysis.role == StatementRole::Change).collect()
    }

    #[test]
    fn only_what_depends_on_the_zone_leaves_toi() {
        for (sql, depends) in [
            ("ALTER TABLE t MODIFY dt TIMESTAMP NULL", true),
            ("ALTER TABLE t MODIFY ts VARCHAR(30)", true),
            ("ALTER TABLE t MODIFY tm DATETIME", true),
            ("ALTER TABLE t ALTER ts SET DEFAULT '2021-01-01'", true),
            ("ALTER TABLE t ADD n TIMESTAMP NULL DEFAULT 20210101", true),
            ("ALTER TABLE t ADD n DATE DEFAULT (CURDATE())", true),
            ("ALTER TABLE t ADD n INT DEFAULT (HOUR(ts))", true),
            ("ALTER TABLE t ADD CHECK (ts > '2020-01-01')", true),
            ("ALTER TABLE g MODIFY id BIGINT", true),
            ("CREATE TABLE n SELECT * FROM t", true),
            ("CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO DELETE FROM t", true),
            (
                "CREATE TABLE n (ts TIMESTAMP NOT NULL) PARTITION BY RANGE (UNIX_TIMESTAMP(ts)) (PARTITION a VALUES LESS THAN \
                 (UNIX_TIMESTAMP('2020-01-01')))",
                true,
            ),
            ("ALTER TABLE t MODIFY dt DATETIME(3) COMMENT 'date and time'", false),
            ("ALTER TABLE t ADD n TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP", false),
            ("ALTER TABLE t ADD n TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6)", false),
            ("ALTER TABLE t ADD n DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP", false),
            ("ALTER TABLE t ADD n TIMESTAMP NOT NULL DEFAULT '0000-00-00 00:00:00', FORCE", false),
            ("ALTER TABLE g COMMENT 'x'", false),
            ("CREATE TABLE n (a DATETIME DEFAULT NOW(), b DATETIME DEFAULT '2020-01-01')", false),
            ("CREATE TABLE n LIKE t", false),
        ] {
            let own = changes(&format!("SET time_zone = '+02:00'; {sql}"));
            assert_eq!(own.iter().any(|analysis| analysis.methods.stays_here.is_some()), depends, "{sql}");
            assert!(own.iter().all(|analysis| !analysis.judgement.execute.contains("time_zone")), "{sql}");
            for same in ["'+00:00'", "'UTC'", "SYSTEM", "'+02:00'; SET time_zone = DEFAULT"] {
                let analyses = changes(&format!("SET time_zone = {same}; {sql}"));
                assert!(analyses.iter().all(|analysis| analysis.methods.stays_here.is_none()), "{same}: {sql}");
            }
        }
    }

    #[test]
    fn equal_forms_keep_the_zone_out_of_toi() {
        let sent = |sql: &str| changes(sql).into_iter().map(|analysis| analysis.source.sql).collect::<Vec<_>>();
        assert_eq!(sent("SET STATEMENT time_zone = '+02:00' FOR DROP TABLE t"), ["DROP TABLE t"]);
        assert_eq!(
            sent("SET STATEMENT lock_wait_timeout=5, time_zone='+02:00' FOR ALTER TABLE t ADD n INT"),
            ["SET STATEMENT lock_wait_timeout = 5 FOR ALTER TABLE t ADD n INT"]
        );
        assert_eq!(
            sent("SET time_zone = '+02:00'; CREATE TABLE n (a TIMESTAMP NULL DEFAULT '2020-01-01')"),
            [
                "CREATE TABLE n (a TIMESTAMP NULL DEFAULT CURRENT_TIMESTAMP)",
                "ALTER TABLE n ALTER COLUMN `a` SET DEFAULT '2020-01-01'"
            ]
        );
        let query = changes("SET STATEMENT time_zone = '+02:00' FOR CREATE TABLE n SELECT CAST(ts AS CHAR) FROM g");
        assert!(query[0].methods.stays_here.is_some());
    }
}
