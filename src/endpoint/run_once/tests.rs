use super::*;

/// In a history, capitals are schema changes, `table:x` writes constants, and `table+x` computes from rows. `!S` is the statement
/// at which it stopped, and `?S` one that lacked consent.
fn memory(history: &str) -> Memory {
    let mut memory = Memory { is_own: true, ..Memory::default() };
    for text in history.split(' ') {
        if let Some(digest) = text.strip_prefix(['!', '?']) {
            memory.stop = Some(Stop { digest: digest.to_owned(), needs_consent: text.starts_with('?') });
            continue;
        }
        let (tables, digest) = (tables(text), Some(text.to_owned()));
        let write = Write {
            tables: tables.clone(),
            digest: digest.clone(),
            reads_rows: text.contains('+'),
            ..Write::default()
        };
        memory.completed.push(Completed {
            digest,
            write: (!tables.is_empty()).then_some(write),
            tables,
            is_after_stop: memory.stop.is_some(),
            undone: text == "UNDONE",
            ..Completed::default()
        });
    }
    memory
}

fn tables(text: &str) -> Vec<String> {
    text.split_once([':', '+']).map(|(table, _)| table.to_owned()).into_iter().collect()
}

/// What becomes of each statement that is sent, where the server takes every one: `run`, `pass`, or the doubt, which is then passed
/// over. The tool has queried the table `version`.
fn outcomes(memory: Memory, sent: &str) -> String {
    let mut run_once = RunOnce::default();
    run_once.load(BTreeMap::from([(String::new(), vec![memory])]));
    run_once.note_read(["version".to_owned()]);
    let mut outcome = |text: &str| match run_once.verdict_on_write("", text, &tables(text), text.contains('+')) {
        Verdict::Done(place) => {
            run_once.skip_as_continuation("", place);
            "pass".to_owned()
        }
        Verdict::InDoubt(place, Doubt::Completed) => {
            run_once.skip_as_continuation("", place);
            "listed".to_owned()
        }
        Verdict::InDoubt(place, doubt) => {
            run_once.apply_answer("", place, doubt, Answer::PassOver);
            run_once.skip_as_continuation("", place);
            format!("{doubt:?}")
        }
        verdict => {
            let tables = tables(text);
            run_once.note_statement_ran(
                "",
                text,
                verdict,
                if tables.is_empty() { Ran::Schema { created: None } } else { Ran::Rows(&tables) },
            );
            "run".to_owned()
        }
    };
    sent.split(' ').map(&mut outcome).collect::<Vec<_>>().join(" ")
}

#[test]
fn a_second_start_runs_nothing_twice() {
    for (history, sent, expected) in [
        // A script without a version table is followed to where it stopped. Each statement is skipped once.
        ("A t+1 B", "A t+1 B C A", "pass listed pass run run"),
        ("A A", "A A A", "pass pass run"),
        ("A UNDONE B", "A UNDONE B", "pass run pass"),
        // The step after the last note is skipped, and a later step may have the same text.
        ("t+1 A version:1 t+1 B", "t+1 B version:2 C t+1", "listed pass run run run"),
        // After a question, a loop that has read its own writes sends other values. Those of a later step are new.
        ("t:100 t:200 ?DROP", "t:10000 t:20000 DROP t:1", "OtherValues pass run run"),
        ("t:100 ?DROP", "t:100 u:1 DROP", "listed run run"),
        // A mark before the step, and the mark of its failure, note nothing.
        ("version:dirty t+1 ?DROP version:failed", "version:dirty t+1 DROP", "run listed run"),
        // The tool sends its first statement at every start.
        ("A B version:1 ?DROP", "A DROP A", "pass run run"),
        ("A B version:1 C", "A C", "pass pass"),
        // The statement at which it stopped has the text of an earlier one.
        ("A version:1 ?A", "A", "run"),
        // A queried table that is computed from its own rows is no version table.
        ("version:1 version+1 ?DROP", "version:1 version+1", "listed listed"),
    ] {
        assert_eq!(outcomes(memory(history), sent), expected, "{history}");
    }
}

#[test]
fn what_may_be_meant_as_a_new_statement_is_asked_about() {
    for (history, sent, expected) in [
        ("t+1 A version:1", "t+1", "Noted"),
        ("t+1 A version:1 !TYPO", "t+1", "Noted"),
        ("A version:1", "log:now A", "run Noted"),
        // The time in its text is another, after a failure or a kill. A later change of that table is new.
        ("t+noon !KEY", "t+night KEY", "OtherValues run"),
        ("t+noon", "t+night t+1", "OtherValues run"),
        ("t+1 ?DROP", "NEW t+1", "run Diverged"),
        ("t+1 version:1 ?DROP", "u:1 t+1", "run Diverged"),
    ] {
        assert_eq!(outcomes(memory(history), sent), expected, "{history}");
    }
}

#[test]
fn another_command_runs_its_bookkeeping_and_is_asked_about_the_rest() {
    let other = || Memory { is_own: false, ..memory("version:clear t+1 u+1 ?DROP") };
    assert_eq!(outcomes(other(), "version:clear version:1"), "run run");
    assert_eq!(outcomes(other(), "NEW t+1 u+1"), "run OtherCommand listed");
}

#[test]
fn after_a_cleanup_by_hand_definitions_run_again_and_row_changes_are_asked_about() {
    let mut cleaned = memory("A t+1 t+2");
    cleaned.completed.iter_mut().for_each(|one| one.doubt = Some(Doubt::SchemaChanged));
    assert_eq!(outcomes(cleaned, "A t+1 t+2"), "run SchemaChanged SchemaChanged");
}

#[test]
fn one_list_has_the_row_changes_of_the_unfinished_step() {
    let mut memory = memory("t+0 version:1 A t+1 version:dirty u+1 ?DROP");
    for one in &mut memory.completed {
        (one.run, one.summary) = ("first".to_owned(), one.digest.clone().unwrap());
    }
    memory.completed[4].notes_from = 4;
    let mut run_once = RunOnce::default();
    run_once.load(BTreeMap::from([(String::new(), vec![memory])]));
    run_once.note_read(["version".to_owned()]);
    let Verdict::InDoubt(place, doubt) = run_once.verdict("", "t+1") else { panic!("it is not in doubt") };
    let (id, list) = run_once.list("", place, doubt);
    assert_eq!(Vec::from_iter(list.iter().map(|one| one.shown.as_str())), ["t+1", "u+1"]);
    assert!(id == list_id("first") && list.iter().all(|one| one.lists.contains(&id)));
    // The answer that a refusal has printed does not cover what is found out later.
    assert!(!run_once.listed("", place, Doubt::TableRecreated).lists.contains(&id));

    let lacking = run_once.apply_answer("", place, doubt, Answer::RunAgain);
    assert_eq!(lacking, Some(("first".to_owned(), "t+1".to_owned())));
    assert_eq!(run_once.verdict("", "t+1"), Verdict::New);
    assert!(matches!(run_once.verdict("", "u+1"), Verdict::InDoubt(_, Doubt::Completed)));
}

#[test]
fn row_changes_that_were_too_many_to_record_are_asked_about() {
    for (history, sent, expected) in [
        ("t+1 u+many !KEY", "t+1 u+2 u+3 KEY u+4", "listed Unrecorded pass run run"),
        // The next step is new.
        ("u+many", "u+2 u+3 version:1 u+4", "Unrecorded pass run run"),
        ("u+many version:1 A", "A u+2", "pass run"),
    ] {
        let mut memory = memory(history);
        let many = memory.completed.iter_mut().find(|one| one.tables == ["u"]).unwrap();
        (many.digest, many.doubt) = (None, Some(Doubt::Unrecorded));
        assert_eq!(outcomes(memory, sent), expected, "{history}");
    }
}
