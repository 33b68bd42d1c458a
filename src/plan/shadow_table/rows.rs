//! The SQL that brings a table's rows into its shadow table: the mirror triggers, the backfill, and the proof that both are equal.

use serde::{Deserialize, Serialize};

use super::keyless::Keyless;
use super::range_proof::RangeProof;
use super::row_sql::{RowSql, SOURCE_ALIAS};
use super::row_variables::with_row_variables;
use super::{AlterStep, CLAIMS_SUFFIX, UNFIT_SUFFIX, shadow_name};
use crate::ddl::handler::Handler;
use crate::ddl::model::BaseType;
use crate::dml::{Chunks, narrowed};
use crate::plan::facts::TableName;
use crate::plan::method::temporary_names::{SWAP_BACK_TAG, wait_at_streaming_gate};
use crate::plan::{LateCheck, SHADOW_TABLE_PREFIX, TriggerKind, Values};
use crate::quirk::Quirk;
use crate::sql::quote_name;

/// How the rows of a table reach its shadow table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCopy {
    /// The SET under which all SQL here runs. Its strict mode makes a value that does not fit an error, for any client.
    pub settings: String,
    pub mirrors: Vec<Mirror>,
    /// The INSERT .. SELECT of the rows that the shadow table lacks.
    pub backfill: String,
    #[serde(rename = "parts")]
    pub chunks: Chunks,
    /// The SELECT that locks a chunk's source rows before they are copied, as the SQL before and after the key range.
    pub lock: (String, String),
    /// Row checks for values that only ALTER TABLE is known to convert. They run before the backfill, and before the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irregular: Vec<LateCheck>,
    /// Only without `proof`: the query for the row counts and checksums of both tables.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub checksums: String,
    /// The columns that are compared, in the order of their checksums.
    pub compared: Vec<String>,
    /// How both tables are compared one key range at a time. Only a stored plan can lack it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proof: Option<RangeProof>,
    /// How rows are copied and compared instead, where `chunks` has no unique key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keyless: Option<Keyless>,
}

/// An AFTER trigger that repeats a client's write in the shadow table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    pub trigger: String,
    /// INSERT, UPDATE or DELETE.
    pub event: String,
    pub body: String,
}

impl Mirror {
    fn of(tag: &str, (event, body): (&str, String)) -> Self {
        Self {
            trigger: TriggerKind::Mirror.name(tag, event.to_ascii_lowercase()),
            event: event.to_owned(),
            body: format!("BEGIN {} {} {body} END", idle_without_shadow(tag), wait_at_streaming_gate()),
        }
    }
}

/// Without its shadow table a trigger does nothing, so one statement starts or ends all mirrors at once.
pub(crate) fn idle_without_shadow(tag: &str) -> String {
    Handler::TableAbsent { database: None, table: &format!("{SHADOW_TABLE_PREFIX}{tag}"), then: "" }.to_string()
}

impl RowCopy {
    /// `step` has the migration's time zone. `validates_checks`: a row that violates a CHECK would fail the ALTER too. The error is a
    /// sentence on why the rows cannot be copied.
    pub(super) fn of(
        table: &TableName,
        tag: &str,
        values: Values<'_>,
        step: &AlterStep,
        validates_checks: bool,
    ) -> Result<Self, String> {
        let shadow = shadow_name(table, tag, "");
        let sql = RowSql::of(&shadow, values, step.is_in_utc || !values.depend_on_zone(), &step.ties)?;
        let from = format!("{} AS {SOURCE_ALIAS} FORCE INDEX ({})", table.quoted(), quote_name(&sql.key.index.name));
        let head = format!("{} FROM {from} WHERE ", sql.insert_selected());
        let backfill = format!("{head}NOT EXISTS (SELECT 1 FROM {} WHERE {})", sql.shadow, sql.same_row(SOURCE_ALIAS));
        // A shared lock through a secondary index would leave the rows themselves unlocked.
        let mode = if values.before.is_clustered_by(sql.key.index) { "LOCK IN SHARE MODE" } else { "FOR UPDATE" };
        let has_timestamp = sql.key.columns.iter().any(|(old, _)| old.data_type.base == BaseType::Timestamp);
        let zone = if has_timestamp { "'+00:00'" } else { &step.zone };
        let compared = Vec::from_iter(values.compared().map(|(old, _)| old.name.clone()));
        let is_untouched = sql.untouched_condition(table, values.before);
        // An ALTER in place leaves values that violate a CHECK, such as '' in a new JSON NOT NULL column. Clients' writes have
        // passed the table's own checks by the time that they are mirrored.
        let skips_checks = !validates_checks && !values.after.checks.is_empty() && !tag.starts_with(SWAP_BACK_TAG);
        let unchecked = if skips_checks { ", check_constraint_checks = 0" } else { "" };
        let in_zone = match (values.depend_on_zone(), skips_checks) {
            (true, _) => format!("SET STATEMENT time_zone = {zone}{unchecked} FOR "),
            (false, true) => "SET STATEMENT check_constraint_checks = 0 FOR ".to_owned(),
            (false, false) => String::new(),
        };
        let mut keyless = None;
        let mut mirrors = match (tag.starts_with(SWAP_BACK_TAG), sql.key.counter) {
            (true, Some(_)) => return Err("The new table has no unique key.".to_owned()),
            (true, None) => {
                sql.mirror_back_bodies(values, &is_untouched, &in_zone, &shadow_name(table, tag, UNFIT_SUFFIX))?
            }
            (false, Some(counter)) => {
                let counting = Keyless::of(table, &shadow_name(table, tag, CLAIMS_SUFFIX), &sql, values);
                keyless.insert(counting).mirror_bodies(&sql, values, counter, &in_zone)
            }
            (false, None) => sql.mirror_bodies(values, &is_untouched, &in_zone),
        };
        if Quirk::ReparsesTriggers.is_in(step.dialect.version) {
            mirrors = mirrors.map(|body| with_row_variables(&body, values.before, step.dialect));
        }
        Ok(Self {
            // `exists_to_in` would read the whole shadow table for each chunk. Foreign key checks put the parents' keys into the
            // write set, so that certification sees a delete of a parent on another node.
            settings: format!(
                "SET NAMES utf8mb4, SESSION sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), \
                 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO'), \
                 time_zone = {zone}, foreign_key_checks = 1, unique_checks = 1, innodb_lock_wait_timeout = 1, \
                 optimizer_switch = 'exists_to_in=off'{unchecked}"
            ),
            mirrors: ["INSERT", "UPDATE", "DELETE"].into_iter().zip(mirrors).map(|it| Mirror::of(tag, it)).collect(),
            chunks: Chunks {
                table: table.clone(),
                shown: Some(SOURCE_ALIAS.to_owned()),
                key: sql.key.chunks_by.clone(),
                condition: (head.len(), backfill.len()),
                stamps: false,
                in_order: false,
                only_where: None,
                reads_itself: false,
                grouped: Vec::new(),
                fails_alike: false,
                own_children: Vec::new(),
            },
            backfill,
            lock: (format!("SELECT COUNT(*) FROM {from} WHERE"), mode.to_owned()),
            irregular: values.irregular_value_checks(),
            checksums: String::new(),
            compared: match keyless {
                Some(_) => vec![compared.join(", ")],
                None => compared,
            },
            proof: Some(sql.range_proof(values, &from)),
            keyless,
        })
    }

    /// The backfill without its WHERE.
    pub(crate) fn insert(&self) -> &str {
        self.backfill[..self.chunks.condition.0].trim_end_matches(" WHERE ")
    }

    /// The condition for a chunk's rows: those of a range, except the ones that are `mirrored` already.
    pub(crate) fn rows_to_copy(&self, after: Option<&[String]>, end: &[String], mirrored: &[Vec<String>]) -> String {
        let range = self.chunks.range(Some(SOURCE_ALIAS), after, end);
        if mirrored.is_empty() {
            range
        } else {
            format!("{range} AND {}", self.chunks.none_of(Some(SOURCE_ALIAS), mirrored))
        }
    }

    /// Copies the rows that meet a condition. It fails if the shadow table has one of them.
    pub(crate) fn insert_all(&self, condition: &str) -> String {
        format!("{} WHERE {condition} {}", self.insert(), self.lock.1)
    }

    /// For one transaction: locks the rows that meet a condition, and copies those that the shadow table lacks.
    pub(crate) fn insert_missing(&self, condition: &str) -> Vec<String> {
        if let Some(keyless) = &self.keyless {
            return keyless.insert_missing(condition);
        }
        let (query, mode) = &self.lock;
        vec![format!("{query} {condition} {mode}"), narrowed(&self.backfill, self.chunks.condition, condition)]
    }

    /// Where the key is not unique: the row check that it tells the rows of a range apart well enough.
    pub(crate) fn too_many_ties_check(&self, range: &str) -> Option<LateCheck> {
        self.keyless.is_some().then(|| Keyless::too_many_ties_check(&self.chunks, range))
    }
}
