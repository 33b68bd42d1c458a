//! Decisions that take a whole migration. Each table holds a case, and its nearest neighbours that are decided otherwise.

use super::{TABLES, TableChange, plan, planned, planned_in};
use crate::plan::{LateIndexes, Method, Plan, PlannedStatement, Policy, Rolling, Situation, Strategy, VerifyRows};

fn last(sql: &str) -> PlannedStatement {
    plan(sql).statements.pop().unwrap()
}

#[test]
fn row_changes_share_a_transaction_only_if_the_user_began_one() {
    for (sql, units) in [
        ("SEED; SEED", 2),
        ("SEED; UPDATE t SET a = 1; SEED", 3),
        ("BEGIN; SEED; SEED; COMMIT", 1),
        ("BEGIN; SEED; COMMIT; BEGIN; SEED; COMMIT", 2),
        ("BEGIN; SEED; COMMIT; SEED", 2),
    ] {
        let plan = plan(&sql.replace("SEED", "INSERT INTO t (id) VALUES (1)"));
        let mut found = Vec::from_iter(plan.statements.iter().filter_map(|it| Some(it.rows()?.unit)));
        found.dedup();
        assert_eq!(found.len(), units, "{sql}");
    }
}

#[test]
fn a_removal_by_age_shares_the_clock_of_the_copy() {
    const COPY: &str = "INSERT INTO u SELECT * FROM t WHERE a < UNIX_TIMESTAMP()";
    for (later, clock) in [
        ("DELETE FROM t WHERE a < UNIX_TIMESTAMP()", Some(1)),
        ("UPDATE t SET s = NULL WHERE a < UNIX_TIMESTAMP()", Some(1)),
        ("UPDATE t SET a = UNIX_TIMESTAMP()", None),
        ("DELETE FROM t WHERE a < 5", None),
    ] {
        assert_eq!(last(&format!("{COPY}; DO 0; {later}")).rows().unwrap().clock_of, clock, "{later}");
    }
    let stamping = last(&format!("{COPY}; DO 0; UPDATE t SET s = NOW() WHERE a < UNIX_TIMESTAMP()"));
    assert_eq!(stamping.asked_codes(), ["copied-meanwhile"]);
}

#[test]
fn chunks_that_read_other_rows_keep_the_isolation_level() {
    for (sql, is_kept) in [
        ("UPDATE t SET a = b", false),
        ("UPDATE t SET a = (SELECT o.b FROM t o WHERE o.id = t.b)", true),
        ("DELETE FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.a = t.id)", true),
    ] {
        assert_eq!(last(sql).rows().unwrap().own_isolation, is_kept, "{sql}");
    }
}

#[test]
fn row_changes_share_a_batch_over_queries_and_within_a_watch() {
    let lengths = |sql: &str| crate::plan::batch_lengths(&plan(&sql.replace("SEED", "INSERT INTO u (id) VALUES (1)")));
    assert_eq!(lengths("SEED; SET @id = LAST_INSERT_ID(); SEED"), [2, 0]);
    assert_eq!(lengths("UPDATE t SET a = b; SEED; SEED; ALTER TABLE t DROP b"), [0, 2, 0, 0]);
}

#[test]
fn a_row_change_that_is_never_committed_is_refused() {
    for (before, after, method) in [
        ("SET autocommit = 0", "COMMIT", Method::Rows),
        ("SET autocommit = 0", "SET autocommit = 1", Method::Rows),
        ("SET autocommit = 0", "SET autocommit = 0", Method::Refuse),
        ("BEGIN", "SET autocommit = 1", Method::Refuse),
    ] {
        let plan = plan(&format!("{before}; INSERT INTO t (id) VALUES (1); {after}"));
        assert_eq!(plan.statements[1].method(), method, "{before}; {after}");
    }
}

#[test]
fn a_backfill_spares_what_clients_wrote_where_the_first_value_is_exact() {
    const AS_STORED: &str = "(`n` <=> DEFAULT(`n`) AND BINARY `n` <=> BINARY DEFAULT(`n`))";
    for (column, between, condition) in [
        ("INT", "", Some("`n` <=> NULL")),
        ("INT NOT NULL", "", Some("`n` <=> 0")),
        ("CHAR(9) NOT NULL", "", Some("(LENGTH(`n`) <=> 0 OR `n` IS NULL AND '' IS NULL)")),
        ("TEXT DEFAULT 'none'", "", Some("CONVERT(`n` USING utf8mb4) COLLATE utf8mb4_nopad_bin <=> 'none'")),
        ("CHAR(9) DEFAULT '5'", "", Some(AS_STORED)),
        ("BINARY(9) DEFAULT ''", "", Some(AS_STORED)),
        ("FLOAT DEFAULT 0.1", "", Some(AS_STORED)),
        ("INT DEFAULT (b + 1)", "", None),
        ("DATETIME DEFAULT NOW()", "", None),
        ("INT", "UPDATE t SET b = 1;", Some("`n` <=> NULL")),
        ("INT", "DELETE FROM u WHERE id = 1;", Some("`n` <=> NULL")),
        ("INT", "UPDATE t SET n = 1;", None),
        ("INT", "INSERT INTO t (id, n) VALUES (1, 1);", None),
    ] {
        let update = last(&format!("ALTER TABLE t ADD n {column}; {between} UPDATE t SET n = a"));
        assert_eq!(
            update.rows().unwrap().chunks.as_ref().unwrap().only_where.as_deref(),
            condition,
            "{column}; {between}"
        );
    }
}

#[test]
fn a_delete_empties_its_table_only_if_nothing_narrows_it() {
    for (sql, all) in [
        ("DELETE FROM t", true),
        ("DELETE FROM t WHERE a", false),
        ("DELETE FROM t LIMIT 5", false),
        ("DELETE FROM t PARTITION (p0)", false),
        ("DELETE t FROM t JOIN u USING (id)", false),
    ] {
        assert_eq!(last(sql).deletes.unwrap().all, all, "{sql}");
    }
}

#[test]
fn a_table_that_clients_know_is_filled_under_another_name() {
    for (sql, is_aside) in [
        ("CREATE TABLE t LIKE old; INSERT INTO t SELECT * FROM old", true),
        ("CREATE TABLE t LIKE old; CREATE INDEX i ON t (a); INSERT INTO t (id, s) SELECT id, 't' FROM old", true),
        ("CREATE TABLE n LIKE old; INSERT INTO n SELECT * FROM old", false),
        ("CREATE OR REPLACE TABLE t LIKE old; INSERT INTO t SELECT * FROM old", false),
        ("CREATE TABLE t LIKE old; INSERT INTO t (id) VALUES (1)", false),
        ("CREATE TABLE t LIKE old; INSERT INTO u SELECT * FROM t", false),
        ("CREATE TABLE t LIKE old; UPDATE t SET a = 1", false),
        ("CREATE TABLE t LIKE old; CREATE TABLE n LIKE t; INSERT INTO t SELECT * FROM old", false),
    ] {
        let plan = plan(&format!("RENAME TABLE t TO old; {sql}"));
        assert_eq!(plan.statements[1].execute.contains("galera_schema_filling_"), is_aside, "{sql}");
    }
}

#[test]
fn statements_share_a_roll_if_they_cannot_disturb_each_other() {
    let policy = Policy { forbid: [Strategy::ShadowTable].into(), ..Policy::default() };
    for (second, rolls) in [
        ("CREATE INDEX j ON t (b)", 1),
        ("CREATE INDEX j ON u (b)", 1),
        ("ALTER TABLE u ADD n INT, FORCE", 1),
        ("ALTER TABLE t ADD n INT, FORCE", 2),
        ("ALTER TABLE u MODIFY a BIGINT", 2),
    ] {
        let sql = format!("CREATE INDEX i ON t (a); {second}");
        let plan = planned("10.11.19", TABLES, &sql, &policy, Rolling::Nodes(3));
        assert!(plan.rolls());
        assert_eq!(plan.passes.iter().filter(|pass| pass.method == Method::Rsu).count(), rolls, "{second}");
    }
}

#[test]
fn plans_differ_by_a_text_a_database_or_a_rollback() {
    let saved = plan("CREATE INDEX i ON t (a)");
    let edits: [fn(&mut Plan); 5] = [
        |plan| plan.statements[0].execute.push('x'),
        |plan| plan.statements[0].source.database = None,
        |plan| plan.statements[0].rollback = None,
        |plan| plan.statements.clear(),
        |plan| plan.passes.clear(),
    ];
    assert!(saved.does_the_same(&saved));
    for (number, edit) in edits.into_iter().enumerate() {
        let mut today = saved.clone();
        edit(&mut today);
        assert!(!today.does_the_same(&saved), "edit {number}");
    }
}

#[test]
fn rows_are_compared_after_they_have_crossed_between_two_schemas() {
    for (sql, auto, always) in [
        ("ALTER TABLE t MODIFY a INT, FORCE", 1, 1),
        // A shadow table has a proof of its own.
        ("ALTER TABLE t ADD n INT, FORCE", 0, 1),
        ("ALTER TABLE t MODIFY a BIGINT", 0, 1),
        ("ALTER TABLE t ADD n INT", 0, 1),
        ("CREATE INDEX i ON t (a)", 0, 1),
        ("UPDATE t SET a = 1", 0, 1),
        ("CREATE TABLE n LIKE t", 0, 0),
    ] {
        let tables = |verify_rows| {
            let plan =
                planned("10.11.19", TABLES, sql, &Policy { verify_rows, ..Policy::default() }, Rolling::Nodes(3));
            plan.statements[0].verify_rows.len()
        };
        assert_eq!([VerifyRows::Auto, VerifyRows::Always].map(tables), [auto, always], "{sql}");
    }
}

#[test]
fn an_index_waits_for_the_backfill_unless_something_needs_it() {
    const CHANGE: &str = "DROP PRIMARY KEY, ADD PRIMARY KEY (id, b)";
    for (more, late) in [
        ("KEY j (b)", "ij"),
        ("KEY j (b) COMMENT 'x'", ""),
        ("f FLOAT DEFAULT 0", "i"),
        ("f FLOAT DEFAULT 0.1", ""),
        ("x TEXT UNIQUE", ""),
        ("v INT AS (a) VIRTUAL, KEY j (v)", "i"),
        ("n INT AUTO_INCREMENT, KEY j (n)", "i"),
        ("FOREIGN KEY (a) REFERENCES p (id)", "i"),
        ("FOREIGN KEY (a) REFERENCES p (id) ON DELETE CASCADE", ""),
    ] {
        let columns = format!("id INT PRIMARY KEY, a INT, b INT NOT NULL, KEY i (a), {more}");
        let tables = format!("CREATE TABLE p (id INT PRIMARY KEY); CREATE TABLE t ({columns})");
        let plan =
            planned("10.11.19", &tables, &format!("ALTER TABLE t {CHANGE}"), &Policy::default(), Rolling::Nodes(3));
        let shadows = plan.statements[0].shadow_tables();
        let found = LateIndexes::of(shadows.first().expect(more), TableChange::new(&columns, CHANGE).values(), shadows);
        assert_eq!(found.map(|it| it.names.concat()).unwrap_or_default(), late, "{more}");
    }
}

#[test]
fn a_temporary_table_may_become_a_real_one_unless_it_hides_another() {
    for (definition, may_be_accepted) in [
        ("n (id INT PRIMARY KEY)", true),
        ("t (id INT PRIMARY KEY)", false),
        ("n (id INT PRIMARY KEY) PARTITION BY HASH (id)", false),
    ] {
        let create = &plan(&format!("CREATE TEMPORARY TABLE {definition}")).statements[0];
        assert_eq!((create.method(), !create.questions.is_empty()), (Method::Refuse, may_be_accepted), "{definition}");
    }
}

#[test]
fn other_sessions_replay_only_the_constant_variables_that_they_need() {
    for (settings, value, replayed) in [
        ("SET @v = 1", "@v", 1),
        ("SELECT 1 INTO @v", "@v", 1),
        ("SET @v = 1", "2", 0),
        ("SET @v = 1; SET lock_wait_timeout = 5", "2", 1),
        ("SET @v = 1; SET lock_wait_timeout = @v", "2", 2),
        ("SET @v = RAND()", "@v", 0),
        ("SET @v = ROW_COUNT()", "@v", 0),
        ("SELECT MAX(a) INTO @w FROM u; SET @v = @w", "@v", 0),
    ] {
        assert_eq!(last(&format!("{settings}; UPDATE t SET a = {value}")).source.session.len(), replayed, "{settings}");
    }
}

#[test]
fn a_roll_without_a_balancer_says_what_forbids_the_copy() {
    let policy = Policy { forbid: [Strategy::ShadowTable].into(), ..Policy::default() };
    let situation =
        Situation { against_roll: Some("No load balancer is configured"), ..Situation::new("10.11.19", &policy, "") };
    let plan = planned_in(situation, "CREATE TABLE t (id INT PRIMARY KEY, a INT)", "ALTER TABLE t ADD INDEX (a)");
    assert!(plan.statements[0].why().contains("`forbid` has `shadow-table`"));
}
