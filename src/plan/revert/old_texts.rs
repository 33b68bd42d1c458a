//! Brings the old texts of views, triggers, routines and events back, each as soon as all that it names is as before.

use std::collections::BTreeSet;

use crate::plan::{OldText, PlannedStatement};
use crate::sql::{Dialect, quote_name, quote_text, tokens};

/// The texts that wait, each with the other names in it, in lower case.
#[derive(Default)]
pub(super) struct Restorations<'p>(Vec<(&'p OldText, BTreeSet<String>)>);

impl<'p> Restorations<'p> {
    pub(super) fn add(&mut self, texts: &'p [OldText], dialect: Dialect) {
        for text in texts.iter().filter(|text| text.time_zone.is_none()) {
            let sql = text.sql.as_deref().unwrap_or_default();
            let mut names =
                BTreeSet::from_iter(tokens(sql, dialect).iter().map(|it| it.unquoted(sql, dialect).to_lowercase()));
            names.remove(&text.object.name.to_lowercase());
            self.0.push((text, names));
        }
    }

    /// The statements that can run before the inverses of the `earlier` ones.
    pub(super) fn take_due(&mut self, earlier: &[&PlannedStatement]) -> Vec<String> {
        let mut sql = Vec::new();
        while let Some(at) = self.0.iter().position(|(_, names)| !self.awaits_other_object(names, earlier)) {
            sql.extend(statements(self.0.remove(at).0));
        }
        sql
    }

    /// Those that name one another, as routines may.
    pub(super) fn take_rest(self) -> impl Iterator<Item = String> {
        self.0.into_iter().flat_map(|(text, _)| statements(text))
    }

    fn awaits_other_object(&self, names: &BTreeSet<String>, earlier: &[&PlannedStatement]) -> bool {
        let changes = earlier.iter().filter(|it| it.rows().is_none() && !it.effect.kind.is_of_trigger());
        let changed = changes.flat_map(|it| &it.effect.names).map(|name| &name.table);
        changed.chain(self.0.iter().map(|(text, _)| &text.object.name)).any(|name| names.contains(&name.to_lowercase()))
    }
}

/// Why an event does not come back, if it had another time zone than the servers.
pub(super) fn time_zone_objection(text: &OldText) -> Option<String> {
    let (zone, sql) = text.time_zone.as_ref().zip(text.sql.as_ref())?;
    Some(format!(
        "The event {} had time_zone '{zone}', which TOI does not carry to the other nodes. Create it again, with its \
         times in the zone of the servers: {sql}",
        text.object
    ))
}

fn statements(OldText { object, sql, sql_mode, collation, .. }: &OldText) -> Vec<String> {
    let Some(sql) = sql.clone() else {
        return vec![format!("DROP {} IF EXISTS {}", object.kind.sql(), object.quoted())];
    };
    let (mut before, mut after) = (vec![format!("USE {}", quote_name(&object.database))], Vec::new());
    for (name, value, reset) in [
        ("sql_mode", sql_mode, "SET sql_mode = DEFAULT"),
        // DEFAULT alone would give the servers' character set, which may be latin1.
        ("collation_connection", collation, "SET collation_connection = DEFAULT, NAMES utf8mb4"),
    ] {
        if let Some(value) = value {
            before.push(format!("SET {name} = {}", quote_text(value)));
            after.push(reset.to_owned());
        }
    }
    [before, vec![sql], after].concat()
}
