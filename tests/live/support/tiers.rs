//! Which command runs which live test. A test that no list names is in `tests/run full`.

use libtest_mimic::Trial;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `tests/run`: needs only MariaDB, Galera, rsync and HAProxy, and downloads nothing.
    Quick,
    /// `tests/run full`: deterministic, with pinned packages.
    Full,
    /// `tests/run long`: as those, but each takes about a minute or more.
    Long,
    /// `tests/run search`: random, or with real applications.
    Search,
    /// Started by a script of its own, which sets what it needs.
    Script,
}

/// In these lists a name that ends in `*` stands for all that begin so.
const QUICK: &[&str] = &[
    "apply::a_blocker_*",
    "apply::a_node_that_ignored_the_statement_is_mended",
    "apply::a_value_that_does_not_fit_stops_the_roll",
    "apply::clients_that_stay_stop_the_roll",
    "apply::conversion_window",
    "apply::ddl_that_fails_*",
    "apply::row_changes_keep_their_variables",
    "apply::rsu_roll_under_load",
    "apply::several_statements_in_one_roll",
    "apply::toi_*",
    "balancer::who_comes_to_an_empty_node_is_seen",
    "batches::a_*",
    "batches::killed_and_aborted",
    "checks::of_what_a_saved_plan_rests_on",
    "checks::of_what_the_account_may_do",
    "compat::verdicts_fit_the_recorded_outcomes",
    "doors::a_client_of_migrate_*",
    "doors::a_lock_on_*",
    "doors::without_a_safe_*",
    "folders::a_changelog_grows",
    "folders::a_database_is_taken_over",
    "folders::each_file_runs_once",
    "guards::a_column_that_only_some_nodes_have",
    "guards::a_wider_number_on_some_nodes",
    "guide::the_readme_tries_a_sandbox",
    "hangs::apply_*",
    "harness::*",
    "kept::comes_back_with_its_data",
    "kept::leaves_the_indexes_and_checks_of_a_drop",
    "lease::a_killed_holder_is_followed_at_once",
    "long_runs::rows_that_the_migration_adds_count_for_its_stall",
    "loss::a_delete_is_counted_*",
    "loss::needs_a_word_without_a_terminal",
    "loss::values_are_cut_as_known",
    "lossless::pull::*",
    "lossless::revert::*",
    "lossless::to::*",
    "migrate::a_service_takes_several_clients",
    "migrate::outside::a_client_gains_no_privilege",
    "migrate::outside::a_fresh_install_*",
    "migrate::outside::a_tool_that_goes_past_the_endpoint_fails",
    "migrate::outside::files_that_applications_ship",
    "migrate::questions::a_dry_run_asks_all_and_changes_nothing",
    "migrate::questions::an_answer_holds_for_one_statement",
    "migrate::refusals_*",
    "migrate::restart::a_repair_*",
    "migrate::restart::after_row_changes_and_an_implicit_index",
    "new_column::no_write_is_lost_*",
    "oracle::recorded::*",
    "plan::a_roll_without_a_balancer",
    "plan::a_saved_plan_goes_stale",
    "plan::conditions_are_still_followed",
    "plan::holders_of_locks",
    "plan::nodes_that_define_a_table_differently",
    "plan::what_a_dropped_fulltext_key_left_is_seen",
    "plan::what_cannot_be_read_is_told_with_its_place",
    "reasons::*",
    "recovery::a_revert_keeps_*",
    "recovery::the_record_*",
    "referee::case::around_child_keeps_default",
    "referee::case::around_long_unique",
    "referee::case::around_trigger_collation",
    "referee::case::auto_increment_on_zero",
    "referee::case::backfill_before_not_null",
    "referee::case::backfill_into_a_copy_that_takes_over",
    "referee::case::backfill_into_a_name_that_clients_write",
    "referee::case::backfill_with_history_triggers",
    "referee::case::chunks_grouped_join",
    "referee::case::chunks_read_what_they_cascade_into",
    "referee::case::chunks_under_safe_updates*",
    "referee::case::copy_with_stored_column_over_timestamp",
    "referee::case::create_ignore_select",
    "referee::case::create_with_select",
    "referee::case::datetime_out_of_timestamp",
    "referee::case::datetime_to_number",
    "referee::case::index_named_as_implicit",
    "referee::case::keep_check_blocks_inserts",
    "referee::case::keep_index_name_taken",
    "referee::case::kept_table_after_a_block",
    "referee::case::key_gap_between_toi_statements",
    "referee::case::myisam_to_innodb",
    "referee::case::parts_ignore_keeps_the_first",
    "referee::case::parts_make_room_for_each_other",
    "referee::case::parts_query_gathers_rows",
    "referee::case::parts_trigger_moves_the_key",
    "referee::case::prepare_after_row_changes",
    "referee::case::prepare_condition_stale_drops_table",
    "referee::case::prepare_with_parameters",
    "referee::case::procedure_condition_after_rename",
    "referee::case::procedure_has_own_sql_mode",
    "referee::case::procedure_last_insert_id",
    "referee::case::procedure_that_is_there",
    "referee::case::procedure_with_ddl_and_batches",
    "referee::case::session_insert_fails_after_others",
    "referee::case::session_query_fails",
    "referee::case::session_transaction_without_commit",
    "referee::case::set_names_latin1_overridden",
    "referee::case::shadow_column_after_update_of_another_column",
    "referee::case::stored_column_over_timestamp",
    "referee::case::table_recreated",
    "referee::case::text_to_date_junk",
    "referee::case::text_to_enum",
    "referee::case::virtual_column_with_index",
    "references::a_query_of_a_view_*",
    "references::what_fails_afterwards_was_named",
    "releases::commands_and_flags_are_still_there",
    "releases::format_1::every_key_is_read",
    "releases::format_1::rsu_is_resumed",
    "releases::format_2::every_key_is_read",
    "releases::format_2::toi_plan_runs",
    "releases::format_3::every_key_is_read",
    "releases::format_3::new_column_is_resumed",
    "releases::format_4::every_key_is_read",
    "releases::format_4::shadow_table_is_resumed",
    "report::the_metrics_count_writes",
    "resume::an_interrupted_drain_is_undone",
    "resume::toi_killed",
    "rows::a_refused_row_change_leaves_nothing",
    "rows::each_row_changes_once_*",
    "shadow_table::a_family_*",
    "shadow_table::a_row_written_after_the_plan_is_checked",
    "shadow_table::keep_old::a_family_*",
    "shadow_table::large::errors_*",
    "shadow_table::large::the_proof_*",
    "shadow_table::nothing_is_cut_and_no_id_comes_twice",
    "sites::a_pool_that_stays_*",
    "sites::leftovers_are_named_and_purged",
    "soak::known::*",
    "transcripts::*",
    "triggers::a_forgotten_name_is_no_obstacle",
    "twin::what_a_killed_plan_left_is_dropped",
    "upgrade::a_restart_*",
    "verify::every_kind_of_difference_is_found_and_repaired",
    "verify_rows::a_stopped_comparison_goes_on_from_its_checkpoint",
    "verify_rows::an_index_that_lacks_rows_is_found",
    "verify_rows::swapped_unique_values_*",
    "verify_rows::what_was_not_compared_is_not_equal",
    "wanted::a_dump_is_read_as_it_is",
    "wanted::a_rename_is_never_guessed",
    "wanted::bad_input_changes_nothing",
    "wanted::each_tenant_gets_its_own_migration",
    "wanted::pull_edit_and_apply",
    "wanted::what_is_ignored_stays",
    "wsrep_status::a_garbled_answer_is_read_again",
];

const LONG: &[&str] = &[
    "compat::verdicts_hold_on_a_live_cluster",
    "conversion::the_list_holds_on_a_server",
    "copy::a_loaded_table_*",
    "copy::killed_interrupted_and_cleared_away",
    "migrate::restart::refused_at_*",
    "migrate::restart::with_repairs_*",
    "oracle::system::generated_cases_are_predicted",
    "oracle::system::plans_are_never_cheaper",
    "references::queries_of_a_framework_are_found",
    "resume::globals_of_the_server_change_nothing",
    "rows::a_join_fills_a_large_table_in_parts",
    "rows::clients_that_write_meanwhile_lose_nothing",
    "shadow_table::updates_of_connected_*",
    "sites::a_pool_moves_twice_*",
    "sites::gtids_survive_*",
    "sites::restores_and_replicas_without_*",
    "upgrade::a_full_transfer_is_announced",
    "upgrade::faults_*",
    "upgrade::killed_at_every_step",
];

const SEARCH: &[&str] = &[
    // Depends on timing: the server cannot check and close a connection atomically (docs/dev/drains.md).
    "balancer::close_idle_never_cuts_a_transaction",
    "balancer::maxscale_*",
    "balancer::proxysql_*",
    "compat::pairs_*",
    "migrate::applications::*",
    "migrate::frameworks::*",
    "oracle::newest_servers::*",
    "oracle::next_series::*",
    "referee::first_seeds_*",
    "shadow_table::aborted_*",
    "shadow_table::faults::an_error_*",
    "shadow_table::keep_old::aborted_*",
    "shadow_table::keep_old::resumed_*",
    "shadow_table::resumed_*",
    "sites::a_physical_backup_*",
    "soak::clients_alone_do_no_harm",
    "soak::the_key_of_orders_*",
    "wsrep_status::health_checks_garble_no_reading",
];

const SCRIPT: &[&str] = &[
    "chaos::random_*",
    "hosts::*",
    "long_runs::catch_up::*",
    "long_runs::stall_limit::*",
    "migrate::applications::large::*",
    "oracle::record",
    "oracle::suites_are_predicted",
    "referee::script::*",
    "releases::record*",
    "shadow_table::benchmark::*",
    "shadow_table::keep_old::benchmark",
    "soak::script",
];

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
}

impl Tier {
    pub fn of(name: &str) -> Self {
        let lists = [(Self::Script, SCRIPT), (Self::Search, SEARCH), (Self::Long, LONG), (Self::Quick, QUICK)];
        let found = lists.into_iter().find(|(_, list)| list.iter().any(|pattern| matches(pattern, name)));
        found.map_or(Self::Full, |(tier, _)| tier)
    }

    /// The tier that `SCHEMA_TEST_TIER` names.
    pub fn chosen() -> Option<Self> {
        std::env::var("SCHEMA_TEST_TIER").ok().map(|name| match name.as_str() {
            "quick" => Self::Quick,
            "full" => Self::Full,
            "long" => Self::Long,
            "search" => Self::Search,
            other => panic!("SCHEMA_TEST_TIER is quick, full, long or search, not `{other}`"),
        })
    }
}

/// Fails on an entry that names no test: a renamed test would change its tier unnoticed.
pub fn assert_lists_are_current(tests: &[Trial]) {
    let is_stale = |pattern: &&&str| !tests.iter().any(|test| matches(pattern, test.name()));
    let stale: Vec<_> = [QUICK, LONG, SEARCH, SCRIPT].into_iter().flatten().filter(is_stale).collect();
    assert!(stale.is_empty(), "tests/live/support/tiers.rs names no test with {stale:?}");
}
