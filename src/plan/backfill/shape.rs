//! The shapes of row changes whose chunks need no fence. `online.rs` finds them.

use crate::sql::{Dialect, Function, called, tokens};

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum OnlineShape {
    NewColumns,
    /// It stores a value in the rows that meet this condition.
    Nulls(String),
    Deletion,
    ReplayedCopy,
    Archiving,
}

/// The names of the functions that a text calls.
fn calls(sql: &str, dialect: Dialect) -> Vec<String> {
    called(&tokens(sql, dialect)).map(|name| name.text(sql).to_ascii_lowercase()).collect()
}

/// How often a text draws by lot.
fn draws(sql: &str, dialect: Dialect) -> usize {
    let is_random = |name: &&String| Function::Volatile.applies_to(name) && !Function::Clock.applies_to(name);
    calls(sql, dialect).iter().filter(is_random).count()
}

impl OnlineShape {
    /// The fill of NULLs that stores a value where `stores` holds, unless chance may decide that. A last pass would draw again.
    pub(crate) fn of_null_fill(stores: String, dialect: Dialect) -> Option<Self> {
        const NEVER_NULL_BY_CHANCE: &str = "ceil concat floor hex left lower md5 nextval or rand random_bytes replace round sha1 \
            sha2 substr substring sys_guid to_base64 unhex upper uuid uuid_short";
        let is_listed = |name: &String| NEVER_NULL_BY_CHANCE.split(' ').any(|listed| listed == name);
        let chooses = tokens(&stores, dialect).iter().any(|word| word.is_any(&stores, &["CASE", "SELECT"]));
        (draws(&stores, dialect) == 0 || !chooses && calls(&stores, dialect).iter().all(is_listed))
            .then_some(Self::Nulls(stores))
    }

    /// [`RowWork::sweep`](crate::plan::RowWork::sweep) for a statement of this shape.
    pub(crate) fn sweep(self, sql: &str, dialect: Dialect) -> Option<String> {
        let for_values = if let Self::Nulls(stores) = &self { draws(stores, dialect) } else { 0 };
        match self {
            // Rows that are drawn by lot would be drawn again.
            _ if draws(sql, dialect) > for_values => None,
            Self::Nulls(stores) => Some(stores),
            Self::Deletion | Self::Archiving => Some("TRUE".to_owned()),
            Self::NewColumns | Self::ReplayedCopy => None,
        }
    }
}
