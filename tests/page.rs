//! The page of a run as a real browser shows it: nothing is fetched, nothing fails, and no text stands on another.
//!
//! The pictures are left in `target/tmp`, for whoever wants to look at them.

use std::path::Path;

use galera_schema::report::page::{Story, page};
use galera_schema::report::track::{Chunk, Meter, Note, Reading, Stage, Tone};
use galera_schema::run::{RunKind, RunState};
use serde_json::{Value, json};

/// When the runs here began.
const BEGAN: f64 = 1_796_000_000.0;

/// What is looked at in the page. The answer comes as a line on the browser's console.
const LOOK: &str = r#"<script>
addEventListener('load', () => {
  const boxes = [];
  const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
  for (let node; (node = walker.nextNode());) {
    if (!node.data.trim() || node.parentElement.closest('script,style,title')) continue;
    const range = document.createRange();
    range.selectNodeContents(node);
    const clip = node.parentElement.closest('.lane i')?.getBoundingClientRect();
    for (const r of range.getClientRects()) {
      if (clip && (r.left < clip.left - 1 || r.right > clip.right + 1)) boxes.push({ node, cut: true, r });
      else boxes.push({ node, r });
    }
  }
  const bad = boxes.filter(box => box.cut || box.r.right > innerWidth + 1 || box.r.left < -1).map(box => box.node.data);
  for (let i = 0; i < boxes.length; i++) for (let j = i + 1; j < boxes.length; j++) {
    const a = boxes[i], b = boxes[j];
    const wide = Math.min(a.r.right, b.r.right) - Math.max(a.r.left, b.r.left);
    const high = Math.min(a.r.bottom, b.r.bottom) - Math.max(a.r.top, b.r.top);
    if (a.node !== b.node && wide > 1 && high > 3) bad.push(a.node.data + ' / ' + b.node.data);
  }
  const spans = document.querySelectorAll('#timeline .lane i').length;
  const curves = document.querySelectorAll('#timeline svg path').length;
  const fetched = performance.getEntriesByType('resource').filter(entry => !entry.name.startsWith('data:')).length;
  const dark = matchMedia('(prefers-color-scheme: dark)').matches;
  console.log(`SEEN|${innerWidth}|${dark}|${spans}|${curves}|${fetched}|${document.documentElement.scrollHeight}|${bad.join('; ').replace(/\s+/g, ' ')}|`);
});
</script>"#;

/// What the browser said of a page.
#[derive(Debug)]
struct Seen {
    width: u32,
    dark: bool,
    spans: u32,
    curves: u32,
    fetched: u32,
    height: u32,
    bad: String,
}

fn browse(name: &str, html: &str, width: u32, height: u32, dark: bool) -> Seen {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR"));
    let look = if dark { "dark" } else { "light" };
    let (file, picture) =
        (folder.join(format!("{name}-{width}-{look}.html")), folder.join(format!("{name}-{width}-{look}.png")));
    let with_eyes = html.replace("default-src 'none'", "default-src 'none'; script-src 'unsafe-inline'");
    assert_ne!(with_eyes, html, "the page says itself that nothing may be fetched");
    // A window of a browser is at least 500 pixels wide; a frame may be as narrow as a phone.
    std::fs::write(&file, with_eyes.replace("</body>", &format!("{LOOK}</body>"))).expect("the page");
    let frame = folder.join(format!("{name}-{width}-{look}-frame.html"));
    let inner = file.file_name().expect("a name").to_string_lossy().into_owned();
    let text = format!(
        "<body style=\"margin:0\"><iframe src=\"{inner}\" style=\"border:0;width:{width}px;height:{height}px\"></iframe>"
    );
    std::fs::write(&frame, text).expect("the frame");
    let profile = tempfile::tempdir().expect("a folder");
    let out = crate::deadline::command("chromium")
        .args(["--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--no-first-run"])
        .args(["--disable-background-networking", "--disable-component-update", "--enable-logging=stderr"])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(format!("--blink-settings=preferredColorScheme={}", if dark { 0 } else { 1 }))
        .arg(format!("--window-size={width},{height}"))
        .arg(format!("--screenshot={}", picture.display()))
        .arg(format!("file://{}", frame.display()))
        .output()
        .expect("chromium, which tests/run full installs");
    let said = String::from_utf8_lossy(&out.stderr);
    let console: Vec<&str> = said.lines().filter(|line| line.contains("CONSOLE")).collect();
    let [line] = console[..] else { panic!("{name}: one line on the console, not {console:#?}\n{said}") };
    let parts: Vec<&str> = line.split('|').collect();
    let number = |at: usize| parts[at].parse().unwrap_or_else(|_| panic!("{line}"));
    Seen {
        width: number(1),
        dark: parts[2] == "true",
        spans: number(3),
        curves: number(4),
        fetched: number(5),
        height: number(6),
        bad: parts[7].to_owned(),
    }
}

fn statement(index: usize, sql: &str, method: &str, node_seconds: f64) -> Value {
    json!({
        "index": index, "file": "migrations/0042_orders.sql", "line": index * 2, "sql": sql, "kind": "alter_table",
        "object": "app.orders", "operations": [], "algorithm": if method == "RSU" { "COPY" } else { "INSTANT" }, "lock": "NONE",
        "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] }, "method": method,
        "reasons": [
            { "code": "a", "text": "The table is rebuilt row by row." },
            { "code": "b", "text": "In TOI no write of the whole cluster would finish for about 48 s, at worst 2 min; the policy allows 1.0 s." },
        ],
        "execute": sql,
        "estimate": { "rows": 4_800_000, "bytes": 870_000_000, "stall_seconds": 0.0, "total_seconds": node_seconds * 3.4, "node_seconds": node_seconds },
        "way_back": { "sql": "ALTER TABLE `app`.`orders` MODIFY `note` TEXT", "text": "The definition is as before." },
    })
}

/// A roll over three nodes, whose last node fails where `fails` says so.
fn roll(fails: bool) -> Story {
    let mut meter = Meter::default();
    let (mut notes, mut now) = (Vec::new(), BEGAN);
    let mut note = |at: f64, node: Option<&str>, stage: Option<Stage>, tone: Tone, text: &str| {
        notes.push(Note { at, node: node.map(str::to_owned), stage, activity: None, tone, text: text.to_owned() });
    };
    note(now, None, None, Tone::Plain, "apply 20261130-090000-358ed9: alter_table app.orders; nodes n1, n2, n3");
    note(
        now + 0.2,
        None,
        Some(Stage::Changing),
        Tone::Plain,
        "all   statement 1, sent to n1: ALTER TABLE app.orders ADD COLUMN shipped DATETIME",
    );
    note(now + 0.25, None, Some(Stage::Serving), Tone::Plain, "all   answered in 0.050 s");
    now += 1.0;
    let mut times = Vec::new();
    for node in ["n1", "n2", "n3"] {
        note(now, Some(node), Some(Stage::Draining), Tone::Plain, &format!("{node}  out of rotation"));
        let changing = now + 6.0;
        note(
            changing,
            Some(node),
            Some(Stage::Changing),
            Tone::Plain,
            &format!("{node}  statement 2: ALTER TABLE app.orders MODIFY note VARCHAR(500) NOT NULL DEFAULT '<none>'"),
        );
        let ready = changing + 44.0;
        times.push((node, now, changing, ready));
        if fails && node == "n3" {
            let text = "Server error 1034 on node n3: Index for table 'orders' is corrupt; try to repair it";
            note(ready - 20.0, Some(node), Some(Stage::Failed), Tone::Bad, text);
            now = ready - 10.0;
            break;
        }
        note(
            ready,
            Some(node),
            Some(Stage::CatchingUp),
            Tone::Plain,
            &format!("{node}  done in 44.00 s, 4800000 rows copied"),
        );
        note(ready + 5.0, Some(node), Some(Stage::Serving), Tone::Plain, &format!("{node}  back in rotation"));
        note(ready + 5.0, Some(node), Some(Stage::Settling), Tone::Plain, "");
        now = ready + 10.0;
    }
    let end = now;
    let mut second = BEGAN;
    while second < end {
        second += 1.0;
        for (node, away, changing, ready) in &times {
            let out = (*away..ready + 5.0).contains(&second);
            let wave = 60.0 + 14.0 * (second / 9.0).sin() + 6.0 * (second * 1.7).sin();
            let writes = if out {
                0.0
            } else if times.iter().any(|(_, away, _, ready)| (*away..ready + 5.0).contains(&second)) {
                wave * 1.5
            } else {
                wave
            };
            let queue = if (*changing..*ready).contains(&second) { (second - changing) as u64 * 90 } else { 0 };
            meter.read(node, second, Reading { writes, queue, paused: 0 });
        }
        meter.committed(2 + (second * 3.1).sin().abs() as u64 * 2 + u64::from((second as u64).is_multiple_of(37)) * 14);
        meter.second(second, |_| true);
    }
    let (from, nodes, points) = meter.take(true);
    let check = |verdict: &str, saw: &str| json!({ "check": "disk", "verdict": verdict, "saw": saw });
    let checks = json!([
        check("passed", "All 3 nodes are Synced and belong to the primary component."),
        check("warned", "How much disk is free on n1, n2, n3 could not be seen. The plan may need 2.1 GB."),
        check("passed", "No backup and no schema change is at work."),
    ]);
    let measured: Vec<Value> = times
        .iter()
        .take(if fails { 2 } else { 3 })
        .map(|(node, ..)| json!({ "statement": 2, "node": node, "seconds": 44.0 + node.len() as f64 }))
        .collect();
    Story {
        results: Vec::new(),
        run: "20261130-090000-358ed9".into(),
        kind: RunKind::Apply,
        state: if fails { RunState::Stopped } else { RunState::Done },
        title: "alter_table app.orders".into(),
        holder: "anna@deploy-1.example.com (process 4711)".into(),
        cluster: "cluster `shop` (10.0.0.1:3306, 10.0.0.2:3306, 10.0.0.3:3306)".into(),
        started: "2026-11-30 09:00:00.120000".into(),
        ended: Some("2026-11-30 09:03:01.220000".into()),
        plan: json!({
            "v": 1, "server_version": "10.11.19-MariaDB", "nodes": ["n1", "n2", "n3"],
            "passes": [{ "method": "TOI", "statements": [1] }, { "method": "RSU", "statements": [2] }],
            "statements": [
                statement(1, "ALTER TABLE app.orders ADD COLUMN shipped DATETIME NULL, ALGORITHM=INSTANT, LOCK=NONE", "TOI", 0.02),
                statement(2, "ALTER TABLE app.orders MODIFY note VARCHAR(500) NOT NULL DEFAULT '<none>', ALGORITHM=COPY", "RSU", 52.0),
            ],
        }),
        summary: json!({
            "outcome": if fails { "resumable" } else { "done" },
            "text": if fails { "Statement 2 failed on node n3: Index for table 'orders' is corrupt; try to repair it (error 1034). The nodes n1 and n2 hold the new schema." } else { "" },
            "seconds": { "total": end - BEGAN },
            "measured": measured,
        }),
        chunks: vec![Chunk {
            by: String::new(),
            sent: Vec::new(),
            notes,
            checks: serde_json::from_value(checks).expect("findings"),
            from,
            nodes,
            points,
        }],
        now: end + 60.0,
        ..Story::default()
    }
}

#[test]
#[ignore = "needs chromium: tests/run full"]
fn a_browser_shows_the_page_on_a_desk_and_on_a_phone() {
    for (name, story) in [("done", roll(false)), ("failed", roll(true))] {
        let html = page(&story);
        for (width, dark) in [(1280, false), (390, true), (1280, true), (390, false)] {
            let seen = browse(name, &html, width, if width > 500 { 2300 } else { 3700 }, dark);
            assert_eq!((seen.width, seen.dark, seen.fetched), (width, dark, 0), "{name} {seen:?}");
            assert!(seen.spans >= 9 && seen.curves >= 5, "{name}: timeline and charts are there: {seen:?}");
            assert!(seen.height > 800, "{seen:?}");
            assert_eq!(seen.bad, "", "{name} at {width}: texts that overlap or are cut off");
        }
    }
}

#[test]
fn a_failed_run_says_first_where_and_why_and_what_to_do() {
    let html = page(&roll(true));
    let place = |text: &str| html.find(text).unwrap_or_else(|| panic!("{text}"));
    let order = [
        place("Stopped half-way"),
        place("<h2>It stopped at node n3</h2>"),
        place("is corrupt"),
        place("schema resume</pre>"),
    ];
    assert!(order.is_sorted() && order[3] < place("id=\"timeline\""), "{order:?}");
}

#[test]
fn a_failure_that_is_over_is_not_where_it_stopped() {
    let mut story = roll(true);
    // Its statement failed on n1 and was retried; n3 does not get that far.
    for note in &mut story.chunks[0].notes {
        note.tone = if note.node.as_deref() == Some("n1") { Tone::Bad } else { Tone::Plain };
    }
    assert!(page(&story).contains("<h2>It stopped at node n3</h2>"));
    // The run itself knows best.
    story.summary["node"] = "n2".into();
    assert!(page(&story).contains("<h2>It stopped at node n2</h2>"));
}

#[test]
fn the_next_command_is_that_of_the_kind_of_run() {
    for (kind, next) in [
        (RunKind::Apply, "schema resume"),
        (RunKind::Upgrade, "schema upgrade resume"),
        (RunKind::BalancerCheck, "schema balancer check"),
    ] {
        let story = Story { kind, state: RunState::Stopped, ..Story::default() };
        assert!(page(&story).contains(&format!("<pre class=\"command\">{next}</pre>")), "{kind}");
    }
}

#[test]
fn a_migration_tool_that_was_killed_is_started_again() {
    let story = Story { kind: RunKind::Migrate, state: RunState::CutOff, ..Story::default() };
    let html = page(&story);
    assert!(html.contains("Cut off") && html.contains("schema migrate -- COMMAND</pre>"));
}

#[test]
fn what_others_wrote_is_no_markup_and_secrets_are_not_shown() {
    let mut story = roll(false);
    let sql = "CREATE USER a IDENTIFIED BY 'hunter2' -- <script>alert(1)</script>";
    story.plan["statements"][0]["execute"] = sql.into();
    story.holder = "<img src=x onerror=alert(1)>".into();
    story.chunks[0].notes[0].text = format!("statement: {sql}");
    let html = page(&story);
    assert!(!html.contains("<script") && !html.contains("<img"), "markup of others");
    assert!(!html.contains("hunter2"));
}

/// An upgrade whose second node does not come back.
fn upgrade() -> Story {
    let node = |name: &str| {
        json!({
            "name": name, "version": "10.11.16-MariaDB-log", "provider": null, "begin": "check", "writer": false,
            "transfer": "incremental", "window_seconds": 900.0
        })
    };
    let stages = [
        (0.0, "n1", Stage::Draining),
        (10.0, "n1", Stage::Down),
        (50.0, "n1", Stage::CatchingUp),
        (60.0, "n1", Stage::Serving),
        (70.0, "n2", Stage::Draining),
        (80.0, "n2", Stage::Down),
        (200.0, "n2", Stage::Failed),
        (215.0, "n1", Stage::Serving),
    ];
    let note = |(at, node, stage): (f64, &str, Stage)| Note {
        at: BEGAN + at,
        node: Some(node.into()),
        stage: Some(stage),
        ..Note::default()
    };
    Story {
        results: Vec::new(),
        run: "20261130-090000-358ed9".into(),
        kind: RunKind::Upgrade,
        state: RunState::Stopped,
        plan: json!({
            "v": 1, "direction": "forward", "target": { "text": "10.11.19", "version": "10.11.19" },
            "nodes": [node("n1"), node("n2"), node("n3")], "checks": [], "way_back": "The old packages are still offered.",
            "away_seconds": 60.0
        }),
        summary: json!({ "outcome": "stopped", "node": "n2", "reason": "The server of n2 does not start.",
            "seconds": { "n1": { "stop": 4.0, "install": 31.0 } } }),
        chunks: vec![Chunk { notes: stages.into_iter().map(note).collect(), ..Chunk::default() }],
        ..Story::default()
    }
}

#[test]
fn an_upgrade_has_its_nodes_and_versions_on_the_page() {
    let html = page(&upgrade());
    for text in [
        "<h2>It stopped at node n2</h2>",
        "The server of n2 does not start.",
        "schema upgrade resume</pre>",
        "<h2>Every node to 10.11.19</h2>",
        "from 10.11.16-MariaDB-log: stop 4.0 s, install 31 s",
        "class=\"down\"",
        "class=\"failed\"",
    ] {
        assert!(html.contains(text), "{text}\n{html}");
    }
}

#[test]
fn a_migration_tool_that_failed_is_not_done() {
    let summary = json!({ "exit_code": 1, "text": "The command ended with exit code 1." });
    let story = Story { kind: RunKind::Migrate, state: RunState::Failed, summary, ..Story::default() };
    let html = page(&story);
    assert!(html.contains("<span class=\"pill bad\">Failed</span>") && html.contains("exit code 1"), "{html}");
}

/// Runs of before there was a record, of another kind, or of which next to nothing is known.
#[test]
fn every_run_has_a_page() {
    let mut old = roll(false);
    old.chunks.clear();
    let bare = Story { run: "r".into(), kind: RunKind::Upgrade, state: RunState::Running, ..Story::default() };
    for story in [old, bare, Story::default()] {
        let html = page(&story);
        assert!(html.contains("</html>") && !html.contains("NaN") && !html.contains("inf%"), "{html}");
    }
}

#[test]
fn stops_pauses_and_windows_are_drawn_as_what_they_are() {
    use galera_schema::report::track::Activity::{OutsideWindow, Paused, Working};
    let at = |at: f64| Note { at: BEGAN + at, text: "it happened".into(), ..Note::default() };
    let node = |time, stage| Note { node: Some("n2".into()), stage: Some(stage), ..at(time) };
    let run = |time, activity| Note { activity: Some(activity), ..at(time) };
    let mut story = roll(false);
    let process = |notes: Vec<Note>| Chunk { by: "anna".into(), notes, ..Chunk::default() };
    let points = story.chunks[0].points[..10].to_vec();
    let first = Chunk {
        points,
        from: BEGAN as u64,
        nodes: story.chunks[0].nodes.clone(),
        ..process(vec![at(0.0), node(8.0, Stage::Settling), at(12.0)])
    };
    let second = process(vec![
        at(35.0),
        run(36.0, Paused),
        run(50.0, OutsideWindow),
        run(80.0, Working),
        node(81.0, Stage::Draining),
        at(90.0),
    ]);
    story.chunks = vec![first, second];
    let html = page(&story);
    for text in [
        "title=\"settling: 4.0 s\"",
        "title=\"stopped, not measured: 23 s\"",
        "title=\"paused: 14 s\"",
        "title=\"outside the window: 30 s\"",
        ">not measured</i></div>",
        "Idle time <b>23 s while stopped, 14 s while paused, 30 s while outside the window</b>",
    ] {
        assert!(html.contains(text), "{text}");
    }
    assert_eq!(html.matches("title=\"settling").count(), 1);
}

#[test]
fn a_check_that_could_not_see_has_not_passed() {
    let mut story = roll(false);
    story.chunks[0].checks[1].verdict = galera_schema::plan::check::Verdict::Limited;
    let html = page(&story);
    assert!(html.contains("2 of 3 checks passed") && html.contains("unseen</span><span>How much disk"));
}
