//! Classified statements, observed facts and a policy become a plan, which is data and the only thing that runs.

pub mod accounts;
mod analyze;
mod backfill;
mod batches;
mod build;
pub mod check;
mod estimate;
mod execution;
pub mod facts;
pub mod files;
mod gaps;
mod guard_object;
pub mod known_problems;
mod method;
mod new_tables;
mod overtaking;
pub(crate) mod past;
mod policy;
mod privileges;
mod questions;
mod quorum;
mod redact;
mod retired;
mod revert;
mod rewrite;
pub(crate) mod roll_order;
mod row_checks;
pub(crate) mod script;
mod seal;
pub(crate) mod setup_notes;
mod shadow_table;
mod situation;
mod steps;
mod title;
mod types;
mod verify_rows;
mod watch;

pub use analyze::analysis::{Analyses, Analysis, DataConcerned, MethodFacts, PartOf, Replacements, RowChangeFacts};
pub(crate) use analyze::autocommit::without_autocommit;
pub use analyze::dependents::{dependents, taken};
pub(crate) use analyze::dependents::{obstacle, warnings};
pub(crate) use analyze::named_objects::routine;
pub use analyze::named_objects::{Named, UnqualifiedName};
pub use analyze::role::{StatementRole, limits, role};
pub(crate) use analyze::role::{side_effect, time_limit_override_offset};
pub use analyze::row_origin::Rows;
pub(crate) use analyze::session_variables::{InCopy, SESSION_VARIABLES, SessionVariable};
pub use analyze::texts::Analyzer;
pub(crate) use analyze::texts::{named_in_plan, reanalyze};
pub(crate) use analyze::time_zone::{UTC_OFFSETS, zones_differ};
pub(crate) use analyze::unreplicated_tables::{SchemaSoFar, is_unreplicated, not_replicated, replicates_by_text};
pub(crate) use analyze::wsrep_mode::why_wsrep_mode_refuses;
pub use backfill::NewNames;
pub(crate) use backfill::{SourceColumn, locked_tables};
pub(crate) use batches::{BATCH_CHECK_INTERVAL, Batch, batch_lengths, note_batch_starts};
pub use build::build;
pub use estimate::Amount;
pub(crate) use estimate::busy::{Traffic, contended_tables};
pub use estimate::catch_up::WriteLoad;
pub(crate) use estimate::chunk_time::ChunkTime;
pub use estimate::rates::{Cost, Costs, RateSource, Rates, Sample, Timing, Timings};
pub(crate) use estimate::round_trips::Delays;
pub(crate) use estimate::send_window::SendWindow;
pub use estimate::stall_model::StallModel;
pub use estimate::work::{Job, WorkKind};
pub(crate) use estimate::write_set::{MIN_CHUNK_ROWS, RowBytes, max_unchunked_rows};
pub(crate) use estimate::{COPY_STALL_SECONDS, roll_seconds};
pub use execution::{ConversionWindow, Execution, KeyFence, Method, RowWork, TableGuards, Trial};
pub(crate) use gaps::Gap;
pub use guard_object::GuardObject;
pub(crate) use method::advice::drop_refused_advice;
pub use method::alternatives::alternatives;
pub use method::connections::Connections;
pub(crate) use method::connections::Hang;
pub use method::decide::{Decision, Facts, Rolling, decide};
pub use method::passes::passes;
pub(crate) use method::rejected_writes::{is_rejected_write, rejecting_table};
pub(crate) use method::temporary_names::STREAMING_GATE;
pub(crate) use method::temporary_names::{
    GUARD_PREFIX, OLD_TABLE_PREFIX, OWN_SESSION_VARIABLE, SHADOW_TABLE_PREFIX, SWAP_BACK_TABLE_PREFIX, TriggerKind,
};
pub(crate) use new_tables::{NewTables, TINY_ROWS};
pub(crate) use overtaking::obstacle_to_overtaking;
pub(crate) use policy::MAX_ROWS_PER_TRANSACTION;
pub use policy::{AfterDrainTimeout, Policy, Strategy, VerifyRows};
pub use privileges::grants::Grant;
pub(crate) use privileges::grants::like;
pub(crate) use privileges::own_definer::note_implicit_definer;
pub use privileges::{Level, Need, Right, When, needs};
pub(crate) use quorum::stays_primary;
pub(crate) use redact::RESULT_DIFFERS_MESSAGE;
pub(crate) use retired::SHADOW_COLUMN_PREFIX;
pub use retired::{HiddenColumn, RetiredCopy, RetiredMethod};
pub(crate) use revert::{REVERT_TEXT_NAME, Revert, definitions_left_by};
pub(crate) use rewrite::create_select::may_insert_rows;
pub use rewrite::keep_dropped::{Keeping, keep};
pub use roll_order::Failover;
pub(crate) use row_checks::deferred::defer_row_checks;
pub(crate) use row_checks::forbids_duplicates;
pub use row_checks::{DataCheck, LateCheck, Parent, RowsMet, data_checks};
pub use script::line::{Route, ScriptLine};
pub use script::sent::SentSql;
pub use seal::FORMAT;
pub(crate) use seal::seal_of;
pub use shadow_table::inflow::Inflow;
pub use shadow_table::revertible_swap::{OldTable, RevertibleSwap, SwapBack, SwapId};
pub(crate) use shadow_table::values::{Values, shape};
pub use shadow_table::{
    AlterStep, KeyNames, KeyStage, Keyless, LateIndexes, Link, Mirror, RangeProof, RowCopy, ShadowLink, ShadowTable,
    with_row_variables,
};
pub(crate) use shadow_table::{FITS_VARIABLE, idle_without_shadow, parent_of};
pub use situation::Situation;
pub(crate) use steps::{CopyStage, CopyStep, NewIndexes, PassStep};
pub use types::{
    Basis, Cascade, Deletion, Dependent, Destroyed, Earlier, EarlierFill, Estimate, FencedSource, Idempotence,
    IfWritten, Keeps, LeftTable, OldText, Override, Pass, Plan, PlannedStatement, Replay, ReplayedColumn,
    ReplayedUpdate, ScratchResult, ServerChoice, SessionStep, Split, SplitStatement, StatementEffect, StatementSource,
    Watch, Writer,
};
pub use watch::WantedWatch;
pub use watch::late::LateWatch;
pub(crate) use watch::late_planning::{WITHOUT_FOREIGN_KEY_CHECKS, defer_null_checks, drop_accepted_orphan_checks};
pub(crate) use watch::new_column::holds_one_of;
pub(crate) use watch::{
    RecordTable, SourceCheck, WRITTEN_KEYS_COLUMNS, WRITTEN_KEYS_TABLE, WatchRecord, reject, reject_only_handlers,
};

#[cfg(test)]
pub(crate) mod tests;
