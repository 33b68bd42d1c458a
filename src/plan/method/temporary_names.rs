//! The names of a run's temporary triggers, tables and variables.

use std::fmt::Display;

/// The name prefix of the run's own triggers, which do not count as part of the user's schema.
pub(crate) const GUARD_PREFIX: &str = "galera_schema_guard_";
/// What the name of a shadow table begins with, before the swap.
pub(crate) const SHADOW_TABLE_PREFIX: &str = "galera_schema_shadow_";
/// What the name of the original table begins with, from the swap until it is dropped.
pub(crate) const OLD_TABLE_PREFIX: &str = "galera_schema_old_";
/// A user variable that marks the migration's own sessions, so that the run's triggers can tell their writes from those of clients.
pub(crate) const OWN_SESSION_VARIABLE: &str = "@galera_schema_run";
/// The named lock by which a run keeps streaming clients out of its triggers (`engine/apply/nodes/streaming_gate.rs`).
pub(crate) const STREAMING_GATE: &str = "galera_schema_streaming";
/// Marks the names of an old table that `keep_old` keeps, and of the triggers that keep it current.
pub(crate) const SWAP_BACK_TAG: &str = "k";
pub(crate) const SWAP_BACK_TABLE_PREFIX: &str = "galera_schema_shadow_k";

/// The first statement of each trigger of a run. A streaming client waits in it until the run closes its connection.
pub(crate) fn wait_at_streaming_gate() -> String {
    format!(
        "IF @@wsrep_trx_fragment_size > 0 AND {OWN_SESSION_VARIABLE} IS NULL AND IS_USED_LOCK('{STREAMING_GATE}') THEN \
         DO GET_LOCK('{STREAMING_GATE}', 60), RELEASE_LOCK('{STREAMING_GATE}'); END IF;"
    )
}

/// The triggers that a run makes, by what their names tell. Stopped runs hold such names, so their form must stay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TriggerKind {
    /// Rejects values that only one schema can hold, on all nodes or on the changed ones.
    Guard,
    /// Records the writes of clients for a replay, or rejects them behind a fence or the LOCK TABLES of a migration tool.
    Watch,
    /// Repeats the writes of clients in a shadow table.
    Mirror,
    /// Repeats them in an old table that `keep_old` keeps. It outlives its run.
    SwapBackMirror,
    /// Does the work of one of the application's triggers during a swap, and may be its only copy.
    StandIn,
}

impl TriggerKind {
    pub(crate) const fn prefix(self) -> &'static str {
        match self {
            // A digest in hex follows, so no guard's name begins like that of another kind.
            Self::Guard => GUARD_PREFIX,
            Self::Watch => "galera_schema_guard_w",
            // The tag of the shadow table follows. That of a kept table begins with [`SWAP_BACK_TAG`].
            Self::Mirror | Self::SwapBackMirror => "galera_schema_guard_m",
            Self::StandIn => "galera_schema_trigger_",
        }
    }

    /// The name of such a trigger. `owner` is the digest or tag that it shares with its siblings.
    pub(crate) fn name(self, owner: &str, place: impl Display) -> String {
        format!("{}{owner}_{place}", self.prefix())
    }

    /// The kind and the owner of a trigger. `None` for one of the application's.
    pub(crate) fn read(name: &str) -> Option<(Self, &str)> {
        let kinds = [Self::StandIn, Self::Mirror, Self::Watch, Self::Guard];
        let (kind, rest) = kinds.into_iter().find_map(|kind| Some((kind, name.strip_prefix(kind.prefix())?)))?;
        let owner = rest.rsplit_once('_').map_or(rest, |(owner, _)| owner);
        let swaps_back = kind == Self::Mirror && owner.starts_with(SWAP_BACK_TAG);
        Some((if swaps_back { Self::SwapBackMirror } else { kind }, owner))
    }

    pub(crate) fn of(name: &str) -> Option<Self> {
        Self::read(name).map(|(kind, _)| kind)
    }

    /// Whether a trigger of this name does something that the application has asked for, as its own do, and their stand-ins.
    pub(crate) fn serves_application(name: &str) -> bool {
        match Self::of(name) {
            None | Some(Self::StandIn) => true,
            Some(Self::Guard | Self::Watch | Self::Mirror | Self::SwapBackMirror) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TriggerKind::{self, *};

    #[test]
    fn names_keep_their_released_form() {
        for (kind, owner, place, name) in [
            (Guard, "0a1b2c3d", "2", "galera_schema_guard_0a1b2c3d_2"),
            (Watch, "0a1b2c3d", "insert", "galera_schema_guard_w0a1b2c3d_insert"),
            (Mirror, "3_0a1b2c", "update", "galera_schema_guard_m3_0a1b2c_update"),
            (SwapBackMirror, "k3_0a1b2c", "update", "galera_schema_guard_mk3_0a1b2c_update"),
            (StandIn, "3_0a1b2c", "0", "galera_schema_trigger_3_0a1b2c_0"),
        ] {
            assert_eq!((kind.name(owner, place).as_str(), TriggerKind::read(name)), (name, Some((kind, owner))));
        }
        assert_eq!(TriggerKind::of("galera_schema"), None);
    }
}
