//! A temporary object of a run, as a plan describes it.

use serde::{Deserialize, Serialize};

use crate::sql::{SessionSetup, quote_name};

/// A temporary trigger or helper table that the run creates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GuardObject {
    pub database: String,
    pub name: String,
    /// The CREATE statement, which also works if the object exists.
    pub create: String,
}

impl GuardObject {
    /// The setup and the text with which it is created. The server keeps the text of a trigger, and a dump has it. So that names no
    /// database: a load under another name would put the trigger on the table that was dumped.
    pub(crate) fn as_sent(&self, setup: &SessionSetup) -> (SessionSetup, String) {
        const HEAD: &str = "CREATE OR REPLACE TRIGGER ";
        let qualifier = quote_name(&self.database) + ".";
        let Some(rest) = self.create.strip_prefix(HEAD).and_then(|rest| rest.strip_prefix(&qualifier)) else {
            return (setup.clone(), self.create.clone());
        };
        let is_there = setup.database() == Some(&self.database);
        let setup = if is_there { setup.clone() } else { setup.and(&SessionSetup::in_database(&*self.database)) };
        (setup, format!("{HEAD}{}", rest.replacen(&format!(" ON {qualifier}"), " ON ", 1)))
    }
}
