//! The two methods of copying that only earlier releases ran: pt-online-schema-change, and a shadow column.
//!
//! No plan chooses them. Their runs are still shown, and the takeover of a stopped one removes its copy.

use serde::{Deserialize, Serialize};

use super::GuardObject;
use super::facts::TableName;

/// What the names of the hidden columns begin with.
pub(crate) const SHADOW_COLUMN_PREFIX: &str = "galera_schema_new_";

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RetiredMethod {
    #[serde(rename = "NEW-COLUMN")]
    ShadowColumn,
    #[serde(rename = "PT-OSC")]
    PtOsc,
}

impl RetiredMethod {
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::ShadowColumn => "NEW-COLUMN",
            Self::PtOsc => "PT-OSC",
        }
    }
}

/// As much of such a statement's plan as is needed to find and remove its copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "method")]
pub enum RetiredCopy {
    #[serde(rename = "NEW-COLUMN")]
    ShadowColumn { new_column: HiddenColumn },
    #[serde(rename = "PT-OSC")]
    PtOsc { copy: TableName },
}

impl RetiredCopy {
    pub(super) const fn method(&self) -> RetiredMethod {
        match self {
            Self::ShadowColumn { .. } => RetiredMethod::ShadowColumn,
            Self::PtOsc { .. } => RetiredMethod::PtOsc,
        }
    }
}

/// An invisible column beside the changed one. It has the new type until the names are swapped, and the old one afterwards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HiddenColumn {
    pub table: TableName,
    /// The first changed column. It stands after `hidden` once the names are swapped.
    pub column: String,
    pub hidden: String,
    /// The triggers that write to the hidden columns.
    pub triggers: Vec<GuardObject>,
    /// The statement that drops the hidden columns.
    pub drop: String,
}
