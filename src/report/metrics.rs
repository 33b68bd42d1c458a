//! A run in the text format of Prometheus, for node_exporter's textfile collector.

use std::fmt::Write;

use super::track::{RunProgress, Stage};
use crate::verify::rows::{RowComparison, RowVerdict};

/// The file's whole text. `exit_code` is there when the command has ended; `needs_person` when somebody has to do something.
pub fn text(progress: &RunProgress, now: f64, exit_code: Option<u8>) -> String {
    let mut page = Page(String::new());
    let running = u8::from(progress.began > 0.0 && exit_code.is_none());
    page.gauge("run_active", "Whether a run is in progress.", running);
    let info = format!("{{run=\"{}\",command=\"{}\"}}", label(&progress.run), label(&progress.command));
    page.family("run_info", "gauge", "The run that this file is about.", &[(info, 1.0)]);
    if progress.began > 0.0 {
        page.gauge("run_start_time_seconds", "When the run began, in seconds since 1970.", progress.began);
    }
    if let Some(part) = progress.part(now) {
        page.gauge(
            "run_progress_ratio",
            "How much of the run is done, by time, from 0 to 1.",
            round_to_thousandths(part),
        );
    }
    if let Some(left) = progress.left(now) {
        let text = "When the run is expected to end, in seconds since 1970.";
        page.gauge("run_expected_end_time_seconds", text, (now + left).round());
    }
    if let Some(code) = exit_code {
        page.gauge("run_exit_code", "The exit code of the command, see docs/reference/codes.md.", code);
        page.gauge("run_end_time_seconds", "When the command ended, in seconds since 1970.", now.round());
    }
    let needed = u8::from(exit_code.map_or(progress.needs_person, needs_person));
    page.gauge("run_needs_person", "Whether the run waits for a person, or did not do its work.", needed);
    let stages: Vec<(String, f64)> = progress
        .nodes
        .iter()
        .flat_map(|row| {
            Stage::ALL.map(|stage| {
                let name = stage.words().replace(' ', "_");
                let labels = format!("{{node=\"{}\",stage=\"{name}\"}}", label(&row.node));
                (labels, f64::from(u8::from(row.stage == stage)))
            })
        })
        .collect();
    page.family("node_stage", "gauge", "The stage of each node: 1 for its stage, 0 for the others.", &stages);
    let text = "Write sets that the cluster replicated since the run began.";
    page.family("writes_total", "counter", text, &[(String::new(), progress.writes as f64)]);
    let text = "The longest commit of a small write that the run makes.";
    page.gauge("longest_commit_seconds", text, progress.longest as f64 / 1e3);
    if let Some(pulse) = progress.pulse.back().filter(|_| exit_code.is_none()) {
        page.gauge("commit_seconds", "How long a small write of the run takes to commit now.", pulse.1 as f64 / 1e3);
        page.gauge("receive_queue_length", "Write sets that wait on the node where most do.", pulse.2 as f64);
        let text = "The part of the last second in which flow control paused writes.";
        page.gauge("flow_control_paused_ratio", text, pulse.3 as f64 / 1e3);
    }
    page.0
}

/// The file's whole text after `schema verify`. `rows` is there when rows were compared.
pub fn of_verify(rows: Option<&RowComparison>, exit_code: u8, began: f64, now: f64) -> String {
    let mut page = Page(String::new());
    page.gauge("verify_exit_code", "0 if the nodes are equal, 1 if they differ, 4 if that is not known.", exit_code);
    page.gauge("verify_end_time_seconds", "When the comparison ended, in seconds since 1970.", now.round());
    page.gauge("verify_duration_seconds", "How long it took.", round_to_thousandths(now - began));
    if let Some(rows) = rows {
        page.gauge("verify_rows_compared", "The rows that were compared.", rows.rows() as f64);
        let unknown = rows.tables.iter().filter(|table| table.verdict() == RowVerdict::Unknown).count();
        page.gauge("verify_tables_unknown", "Tables whose rows could not all be compared.", unknown as f64);
        let different = rows.tables.iter().filter(|table| !table.differences.is_empty());
        let different: Vec<(String, f64)> = different
            .map(|table| (format!("{{table=\"{}\"}}", label(&table.table.to_string())), table.differences.len() as f64))
            .collect();
        page.family("verify_rows_different", "gauge", "Rows that were found to differ, by table.", &different);
    }
    page.0
}

/// Whether a command that ended so leaves something for a person to do. Also one that was refused or undone: what it was to
/// change is not changed.
pub fn needs_person(exit_code: u8) -> bool {
    exit_code != 0
}

fn round_to_thousandths(value: f64) -> f64 {
    (value * 1e3).round() / 1e3
}

/// The value of a label.
fn label(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}

struct Page(String);

impl Page {
    fn gauge(&mut self, name: &str, help: &str, value: impl Into<f64>) {
        self.family(name, "gauge", help, &[(String::new(), value.into())]);
    }

    fn family(&mut self, name: &str, kind: &str, help: &str, samples: &[(String, f64)]) {
        if samples.is_empty() {
            return;
        }
        let _ = writeln!(self.0, "# HELP galera_schema_{name} {help}\n# TYPE galera_schema_{name} {kind}");
        for (labels, value) in samples {
            let _ = writeln!(self.0, "galera_schema_{name}{labels} {value}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::track::{Pulse, Segment};

    #[test]
    fn every_family_is_reported_once_and_ends_its_line() {
        let mut progress =
            RunProgress { run: "r\"1".into(), command: "apply".into(), began: 100.0, ..RunProgress::default() };
        let segment = Segment { node: Some("n1".into()), planned: 40.0, began: Some(100.0), ..Segment::default() };
        let began = progress.began;
        progress.begin(["n1".to_owned()], vec![segment]);
        progress.began = began;
        progress.beat(Pulse(120, 40, 3, 10));
        progress.beat(Pulse(100, 20, 3, 10));
        let text = text(&progress, 110.0, None);
        for line in [
            "galera_schema_run_active 1",
            "galera_schema_run_info{run=\"r\\\"1\",command=\"apply\"} 1",
            "galera_schema_run_progress_ratio 0.25",
            "galera_schema_run_expected_end_time_seconds 140",
            "galera_schema_node_stage{node=\"n1\",stage=\"in_service\"} 1",
            "galera_schema_node_stage{node=\"n1\",stage=\"draining\"} 0",
            "# TYPE galera_schema_writes_total counter",
            "galera_schema_writes_total 220",
            "galera_schema_longest_commit_seconds 0.04",
            "galera_schema_commit_seconds 0.02",
        ] {
            assert!(text.lines().any(|one| one == line), "{line}\n{text}");
        }
        let mut types: Vec<&str> = text.lines().filter(|line| line.starts_with("# TYPE")).collect();
        let all = types.len();
        types.sort_unstable();
        types.dedup();
        assert_eq!(types.len(), all);
        assert!(text.ends_with('\n'));
        progress.needs_person = true;
        assert!(super::text(&progress, 110.0, None).contains("\ngalera_schema_run_needs_person 1\n"));
        let ended = super::text(&progress, 150.0, Some(6));
        for line in ["galera_schema_run_active 0", "galera_schema_run_exit_code 6", "galera_schema_run_needs_person 1"]
        {
            assert!(ended.lines().any(|one| one == line), "{line}\n{ended}");
        }
    }
}
