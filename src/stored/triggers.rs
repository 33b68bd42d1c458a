//! The triggers of earlier releases that can miss a write, and today's text for each.

use crate::plan::{
    FITS_VARIABLE, GUARD_PREFIX, OWN_SESSION_VARIABLE, RecordTable, TriggerKind, WRITTEN_KEYS_TABLE, WatchRecord,
    idle_without_shadow, reject, reject_only_handlers,
};

/// The last format whose triggers can miss a write.
pub(crate) const LAST_UNSAFE_FORMAT: u64 = 8;

/// Up to format 7, these three let the write of a cached statement pass.
pub(super) const MIRROR_HANDLER: &str = "DECLARE EXIT HANDLER FOR 1146 BEGIN END;";
const WATCH_HANDLER: &str = "DECLARE EXIT HANDLER FOR 1054, 1146 BEGIN END;";
pub(crate) const SWITCH_HANDLER: &str = "DECLARE EXIT HANDLER FOR 1146 SET galera_schema_old = FALSE;";
/// Up to format 6, the beginning of the handler that repeats a mirror's write. It swallows an abort.
const RETRY_HANDLER_PREFIX: &str = "DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN SET STATEMENT";
/// How a trigger of format 8 ends if its fence lets a write to the backfill's own columns pass.
const UNFENCED_ENDING: &str = ")); END IF; END";

/// The query for the database, the table and the name of each such trigger on a node.
pub(crate) fn query() -> String {
    format!(
        "SELECT trigger_schema, event_object_table, trigger_name FROM information_schema.triggers WHERE \
         LEFT(trigger_name, {}) = '{GUARD_PREFIX}' AND (LOCATE('{MIRROR_HANDLER}', action_statement) OR \
         LOCATE('{WATCH_HANDLER}', action_statement) OR action_statement LIKE '%{}%{UNFENCED_ENDING}')",
        GUARD_PREFIX.len(),
        WatchRecord::ClientValue.tag("")
    )
}

/// The body or the CREATE of a trigger as this release writes it. `home` is the journal's database.
pub(crate) fn made_safe(name: &str, sql: &str, home: &str) -> String {
    if let Some((TriggerKind::Mirror | TriggerKind::SwapBackMirror, tag)) = TriggerKind::read(name) {
        let retry =
            RETRY_HANDLER_PREFIX.replace("SET STATEMENT", &format!("SET {FITS_VARIABLE} = FALSE; SET STATEMENT"));
        return sql.replacen(MIRROR_HANDLER, &idle_without_shadow(tag), 1).replace(RETRY_HANDLER_PREFIX, &retry);
    }
    let watch = name.rsplit_once('_').map_or(name, |(watch, _)| watch);
    let records = sql.contains(WRITTEN_KEYS_TABLE);
    let handlers = if records { RecordTable { home, watch }.handlers() } else { reject_only_handlers() };
    let sql = sql.replacen(WATCH_HANDLER, &handlers, 1);
    match sql.strip_suffix(UNFENCED_ENDING).filter(|_| sql.contains(&WatchRecord::ClientValue.tag(watch))) {
        Some(head) => format!("{head})); {} END IF; END", reject(&format!("{OWN_SESSION_VARIABLE} IS NULL"), watch)),
        None => sql,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_trigger_of_format_8_gets_a_fence_on_the_writes_to_new_columns() {
        let tag = WatchRecord::ClientValue.tag("w");
        let old = format!("BEGIN IF a THEN DO 0; ELSEIF b THEN INSERT INTO r VALUES ('{tag}', f(k)); END IF; END");
        let safe = made_safe("w_update", &old, "home");
        assert!(
            safe.ends_with("try restarting transaction'; END IF; END IF; END") && safe.contains("f(k)); IF (@"),
            "{safe}"
        );
        assert_eq!(made_safe("w_update", &safe, "home"), safe);
    }
}
