//! How a run stands at this moment: what a live view shows, here or on another host.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use super::meter::Pulse;
use super::segments::{Segment, expected, seconds_left_and_total};
use super::{Note, Stage, Tone, wait_description};
use crate::event::{Event, Stamped, UpgradeEvent};
use crate::report::style::count;

/// How many seconds of the pulse are kept.
const PULSE_HISTORY_SECONDS: usize = 90;
/// How many notes are kept.
const MAX_NOTES: usize = 8;
/// How many warnings are kept.
const MAX_WARNINGS: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Row {
    pub node: String,
    /// The node's current stage.
    pub stage: Stage,
    /// When the node entered `stage`.
    pub since: f64,
    /// The node has had its turn in this pass.
    #[serde(default)]
    pub done: bool,
    /// What the node does, in the server's words or in ours.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub text: String,
    /// How much of it is done, 0 to 1, as far as the server says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub part: Option<f64>,
    /// How many seconds this stage is expected to take in all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected: Option<f64>,
    /// `expected` is the time measured on another node, not the plan's estimate.
    #[serde(default)]
    pub measured: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct End {
    /// The word for the run's outcome.
    pub outcome: String,
    pub exit_code: u8,
    /// What went wrong; empty when nothing did.
    pub text: String,
}

/// How a run stands.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct RunProgress {
    /// The run's id; empty before it has one.
    pub run: String,
    /// `apply`, `resume`, `abort`, `upgrade`.
    pub command: String,
    /// What the run does, in a line.
    pub title: String,
    /// When the run began; 0 before that.
    pub began: f64,
    /// The time of the run's last event or note.
    pub heard: f64,
    /// The nodes, in the order of their turns.
    pub nodes: Vec<Row>,
    /// What the run waits for now.
    pub doing: String,
    /// The run has waited for so long that a person may have to step in.
    #[serde(default)]
    pub needs_person: bool,
    /// A node was out of service when the run ended.
    #[serde(skip)]
    pub lacks_node: bool,
    /// Since when the run has waited for `schema resume` or for its window.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub paused: Option<f64>,
    /// The run's parts in time.
    #[serde(rename = "legs")]
    pub segments: Vec<Segment>,
    /// The cluster's last seconds, newest last.
    pub pulse: VecDeque<Pulse>,
    /// Write sets since the run began.
    #[serde(default)]
    pub writes: u64,
    /// The run's own slowest commit, in milliseconds.
    #[serde(default)]
    pub longest: u64,
    /// The last notes, newest last.
    pub notes: VecDeque<Note>,
    /// What a person should know when the run is over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Note>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<End>,
    /// How long each node's statements took, for those whose turn comes later.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub took: Vec<(usize, f64)>,
    /// The seconds that the present copy or scan still needs at its measured rate.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub step_left: Option<u64>,
    /// The planned seconds of the table that is being copied, and the share of its rows that is still missing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copying: Option<(f64, f64)>,
    /// The highest [`Self::part`] so far, in thousandths.
    #[serde(default)]
    pub reached: u16,
}

impl RunProgress {
    /// Gives a segment of today the times that it had here, if it is over.
    pub(crate) fn copy_times_if_ended(&self, segment: &mut Segment) -> bool {
        let same = self
            .segments
            .iter()
            .find(|old| old.pass == segment.pass && old.node == segment.node && old.ended.is_some());
        same.inspect(|old| (segment.began, segment.ended) = (old.began, old.ended)).is_some()
    }

    /// The nodes, before anything happens to them.
    pub fn begin(&mut self, nodes: impl IntoIterator<Item = String>, segments: Vec<Segment>) {
        // Where only some nodes have a turn, the others had theirs before.
        let mut open = segments.iter().filter(|segment| segment.ended.is_none());
        let first = open.next().filter(|segment| segment.node.is_some()).map(|segment| segment.pass);
        let is_next = |segment: &&Segment| segment.ended.is_none() && Some(segment.pass) == first;
        let waits = |node: &String| segments.iter().filter(is_next).any(|segment| segment.node.as_ref() == Some(node));
        let row = |node: String| Row { done: first.is_some() && !waits(&node), node, ..Row::default() };
        self.nodes = nodes.into_iter().map(row).collect();
        (self.segments, self.reached) = (segments, 0);
    }

    /// How many seconds are left, as far as is known: not while a node has failed, or the run is paused.
    pub fn left(&self, now: f64) -> Option<f64> {
        let failed = self.nodes.iter().any(|row| row.stage == Stage::Failed);
        if self.end.is_some() || failed || self.paused.is_some() {
            None
        } else {
            self.seconds_left_and_total(now).map(|(left, _)| left)
        }
    }

    /// How much is done, 0 to 1: the time that the work will have taken, without that in which the run only waits.
    pub fn part(&self, now: f64) -> Option<f64> {
        match &self.end {
            Some(end) if ["done", "rolled_back"].contains(&end.outcome.as_str()) => Some(1.0),
            end => {
                let (left, all) =
                    self.seconds_left_and_total(self.paused.unwrap_or(if end.is_some() { self.heard } else { now }))?;
                let part = (1.0 - left / all.max(0.001)).min(self.progress_cap_by_rows());
                Some(part.max(f64::from(self.reached) / 1e3).min(0.99))
            }
        }
    }

    /// A run that is slower than planned gets no further by the clock alone, while rows are still to be copied.
    fn progress_cap_by_rows(&self) -> f64 {
        let open = self.segments.iter().filter(|segment| segment.ended.is_none());
        let present = self.copying.map_or(0.0, |(planned, missing)| planned * missing);
        let all: f64 = self.segments.iter().map(|segment| segment.planned + segment.settle).sum();
        1.0 - (present + open.map(Segment::uncopied_seconds).sum::<f64>()) / all.max(0.001)
    }

    /// Called before any news, so that it cannot take the progress back.
    fn ratchet_progress(&mut self, at: f64) {
        // The estimate goes over all segments, which is too slow for each event of a long migration.
        if (at * 2.0).floor() > (self.heard * 2.0).floor() {
            self.reached = self.part(at).map_or(0, |part| (part * 1e3).round() as u16);
        }
    }

    fn follow_copy(&mut self, event: &Event) {
        match event {
            Event::RowsStarted { statement, .. } => {
                let of = |segment: &mut Segment| {
                    // Tables are copied in this order. Earlier ones were empty, or were done before the run was resumed.
                    let at = segment.uncopied.iter().position(|(table, _)| table == statement)?;
                    segment.uncopied.drain(..=at).next_back()
                };
                self.copying = self.segments.iter_mut().find_map(of).map(|(_, planned)| (planned, 1.0));
            }
            Event::RowsProgress { rows, pace: Some(pace), .. } => {
                let missing = 1.0 - *rows as f64 / pace.rows_expected.max(1) as f64;
                self.copying = self.copying.map(|(planned, _)| (planned, missing));
            }
            Event::ScanProgress { .. } | Event::DrainStarted { .. } | Event::ToiSent { .. } => self.copying = None,
            _ => {}
        }
    }

    /// The seconds that are left, and those of the whole run.
    fn seconds_left_and_total(&self, now: f64) -> Option<(f64, f64)> {
        let segment = self.segments.iter().find(|segment| segment.began.is_some() && segment.ended.is_none());
        let row = segment.and_then(|segment| self.nodes.iter().find(|row| Some(&row.node) == segment.node.as_ref()));
        let at_work = segment.zip(row).and_then(|(segment, row)| match row.stage {
            // It is unknown when the last client leaves; until then nothing is done.
            Stage::Draining => Some(expected(&self.segments, segment)),
            Stage::Changing if !row.measured => row.server_reported_progress(now).map(|(_, left)| left),
            _ => None,
        });
        let planned = seconds_left_and_total(&self.segments, now, at_work)?;
        // A copy has several steps, so the rate of one can only show that the plan's time is too short.
        let copying = self.nodes.iter().find(|row| row.stage == Stage::Copying);
        let step = self.step_left.map(|seconds| seconds as f64).or_else(|| copying?.progress(now).1);
        let Some(step) = step else { return Some(planned) };
        let (later, _) = seconds_left_and_total(&self.segments, now, Some(0.0))?;
        let delay = (step + later - planned.0).max(0.0);
        Some((planned.0 + delay, planned.1 + delay))
    }

    /// Whether the application works with this node. A statement that runs everywhere at once takes none away.
    pub fn serves(&self, node: &str) -> bool {
        let stays = |row: &Row| row.stage.serves();
        !self.nodes.iter().any(stays) || self.nodes.iter().find(|row| row.node == node).is_none_or(stays)
    }

    /// Another second of the cluster.
    pub fn beat(&mut self, pulse: Pulse) {
        self.writes += pulse.0;
        self.longest = self.longest.max(pulse.1);
        if self.pulse.len() >= PULSE_HISTORY_SECONDS {
            self.pulse.pop_front();
        }
        self.pulse.push_back(pulse);
    }

    /// Something has happened.
    pub fn note(&mut self, note: &Note) {
        self.ratchet_progress(note.at);
        self.heard = note.at;
        if let Some(stage) = note.stage {
            self.enter(note.node.as_deref(), stage, note.at);
        }
        if note.text.is_empty() {
            return;
        }
        if self.notes.len() >= MAX_NOTES {
            self.notes.pop_front();
        }
        self.notes.push_back(note.clone());
        if note.tone != Tone::Plain && self.warnings.len() < MAX_WARNINGS {
            self.warnings.push(note.clone());
        }
    }

    fn enter(&mut self, node: Option<&str>, stage: Stage, at: f64) {
        // A node has settled, or has filled its copy, once the next stage begins.
        for row in &mut self.nodes {
            let is_over = row.stage == Stage::Settling || row.stage == Stage::Copying && node.is_some();
            let other = is_over && node != Some(&row.node);
            if other || node.is_none_or(|node| node == row.node) {
                let stage = if other { Stage::Serving } else { stage };
                if row.stage != stage {
                    *row = Row { node: row.node.clone(), stage, since: at, done: row.done, ..Row::default() };
                }
            }
        }
        let pass = self.segments.iter().find(|segment| segment.ended.is_none()).map(|segment| segment.pass);
        // A copy works through one node, and is a segment of all.
        let concerned = |segment: &&mut Segment| {
            Some(segment.pass) == pass
                && segment.ended.is_none()
                && (segment.node.is_none() || segment.node.as_deref() == node)
        };
        let next = self.segments.iter_mut().find(concerned);
        let row = node.and_then(|node| self.nodes.iter_mut().find(|row| row.node == node));
        match stage {
            Stage::Serving | Stage::Settling => {
                if let Some(segment) = next.filter(|segment| segment.began.is_some() && segment.node.as_deref() == node)
                {
                    segment.ended = Some(at);
                    if let Some(row) = row {
                        row.done = true;
                    }
                }
            }
            _ => {
                if let Some(segment) = next {
                    segment.began.get_or_insert(at);
                }
                if let Some(row) = row {
                    row.done = false;
                }
            }
        }
    }

    /// Takes in what a run reports.
    pub fn event(&mut self, event: &Stamped, at: f64) {
        self.ratchet_progress(at);
        self.follow_copy(&event.event);
        self.heard = at;
        self.step_left = match &event.event {
            Event::RowsProgress { pace: Some(pace), .. } | Event::ScanProgress { pace, .. } => Some(pace.seconds_left),
            Event::Hint { .. } | Event::Waiting { .. } | Event::Paused { .. } | Event::Resumed { .. } => self.step_left,
            _ => None,
        };
        match &event.event {
            Event::RunStarted { command, title, nodes, .. } => {
                self.run.clone_from(&event.run);
                self.title.clone_from(title);
                (*command).clone_into(&mut self.command);
                self.began = at;
                self.doing = "looking at the nodes".to_owned();
                if self.nodes.is_empty() {
                    self.begin(nodes.clone(), Vec::new());
                }
            }
            Event::DrainStarted { node } => self.doing = format!("waiting for the clients of {node} to leave"),
            Event::DrainProgress { node, clients, .. } => {
                self.say(node, format!("{} left", count(clients, "client connection")), None);
            }
            Event::Drained { node, .. } => {
                self.say(node, "empty".to_owned(), None);
                self.doing = format!("proving that the statement stays on {node}");
            }
            Event::DdlStarted { node, statement, .. } => {
                let planned = self.expected_seconds(*statement);
                self.say(node, String::new(), None);
                let measured = self.took.iter().any(|(known, _)| known == statement);
                if let Some(row) = self.nodes.iter_mut().find(|row| row.node == *node) {
                    (row.expected, row.measured, row.since) = (planned, measured, at);
                }
                self.doing = format!("statement {statement} works on {node}");
            }
            Event::DdlProgress { node, statement, state, stage, percent, .. } => {
                let part = (stage[1] > 0).then(|| {
                    let whole = (stage[0].max(1) - 1) as f64 + (percent / 100.0).clamp(0.0, 1.0);
                    (whole / stage[1] as f64).clamp(0.0, 1.0)
                });
                self.say(node, state.clone(), part);
                // It may have waited for something.
                self.doing = format!("statement {statement} works on {node}");
            }
            Event::DdlFinished { node, statement, seconds, error, .. } => {
                self.doing = match error {
                    None => {
                        self.took.retain(|(known, _)| known != statement);
                        self.took.push((*statement, *seconds));
                        format!("{node} applies the write sets that it missed")
                    }
                    Some(_) => format!("statement {statement} has failed on {node}"),
                };
            }
            Event::CatchUpProgress { node, queue } => self.say(node, format!("{queue} write sets to apply"), None),
            Event::CaughtUp { node, .. } => {
                self.say(node, "Synced".to_owned(), None);
                self.doing = format!("giving {node} back to the load balancers");
            }
            Event::Admitted { .. } => self.doing = "looking at the nodes".to_owned(),
            Event::Settling { node, seconds } => {
                if let Some(row) = self.nodes.iter_mut().find(|row| row.node == *node) {
                    (row.expected, row.measured) = (Some(*seconds), true);
                }
                self.doing = format!("{node} serves for {seconds:.0} s before the next node goes");
            }
            Event::ToiSent { statement, .. } => {
                self.doing = format!("statement {statement} works on all nodes; writes wait meanwhile");
            }
            Event::ToiProgress { node, state, queue, .. } => {
                let queue = if *queue > 0 { format!(", {queue} write sets wait") } else { String::new() };
                self.say(node, format!("{state}{queue}"), None);
            }
            Event::ToiFinished { .. } => self.doing = "looking at the nodes".to_owned(),
            Event::RowsStarted { node, statement, .. } => {
                self.segment_begins(at);
                self.doing = format!("statement {statement} changes rows through {node}");
            }
            Event::RowsProgress { rows, pace: Some(pace), .. } => {
                self.doing = crate::report::run::rows_so_far(*rows, "copied", pace)
            }
            Event::ScanProgress { scan, rows, pace, .. } => {
                self.segment_begins(at);
                self.doing = crate::report::run::rows_so_far(*rows, scan.past_tense_verb(), pace)
            }
            Event::RowsProgress { rows, .. } => self.doing = format!("{} changed so far", count(rows, "row")),
            Event::ComparingRows { text, .. } | Event::CheckingIndexes { text } => {
                self.segment_begins(at);
                self.doing.clone_from(text);
            }
            Event::RowsFinished { .. } => {
                if let Some(segment) =
                    self.segments.iter_mut().find(|segment| segment.ended.is_none() && segment.node.is_none())
                {
                    segment.ended = Some(at);
                }
            }
            Event::Waiting { text } => self.doing.clone_from(text),
            Event::Paused { text, .. } => {
                self.paused.get_or_insert(at);
                self.doing.clone_from(text);
                self.end_settling();
            }
            Event::Resumed { .. } => {
                // The time of a pause says nothing about how long the work takes.
                let paused = at - self.paused.take().unwrap_or(at);
                let open = self.segments.iter_mut().filter(|segment| segment.ended.is_none());
                open.filter_map(|segment| segment.began.as_mut()).for_each(|began| *began += paused);
                self.nodes.iter_mut().for_each(|row| row.since += paused);
                self.doing = "going on".to_owned();
            }
            Event::RunFinished { outcome, exit_code, text, .. } => {
                self.finish(outcome.word(), *exit_code, text);
            }
            Event::Upgrade { event, node, text } => {
                let node = node.as_deref().unwrap_or("the cluster");
                match event {
                    UpgradeEvent::StepStarted { step } => self.doing = wait_description(*step, node),
                    UpgradeEvent::JoinProgress { percent, .. } => {
                        self.say(node, text.clone(), percent.map(|percent| percent / 100.0));
                    }
                    UpgradeEvent::WatchStarted => {
                        self.doing = "watching the whole cluster".to_owned();
                        self.segment_begins(at);
                    }
                    UpgradeEvent::RunFinished { outcome, exit_code, .. } => {
                        self.finish(&outcome.to_string(), *exit_code, text);
                    }
                    _ => {}
                }
            }
            _ => {}
        }
    }

    pub fn finish(&mut self, outcome: &str, exit_code: u8, text: &str) {
        self.end = Some(End { outcome: outcome.to_owned(), exit_code, text: text.to_owned() });
        self.doing.clear();
        self.needs_person = false;
        self.nodes.iter_mut().filter(|row| row.stage == Stage::Copying).for_each(|row| row.stage = Stage::Serving);
        self.end_settling();
    }

    fn end_settling(&mut self) {
        for row in &mut self.nodes {
            if row.stage == Stage::Settling {
                *row = Row { node: row.node.clone(), since: row.since, done: row.done, ..Row::default() };
            }
        }
    }

    /// What a node does. `part` is how much of it is done.
    pub fn say(&mut self, node: &str, text: String, part: Option<f64>) {
        if let Some(row) = self.nodes.iter_mut().find(|row| row.node == node) {
            (row.text, row.part) = (text, part);
        }
    }

    /// The next part that concerns all nodes begins.
    fn segment_begins(&mut self, at: f64) {
        if let Some(segment) =
            self.segments.iter_mut().find(|segment| segment.ended.is_none() && segment.node.is_none())
        {
            segment.began.get_or_insert(at);
        }
    }

    /// What a statement took on the node before, or what the segment is expected to take.
    fn expected_seconds(&self, statement: usize) -> Option<f64> {
        let known = self.took.iter().find(|(known, _)| *known == statement).map(|(_, took)| *took);
        let segment = self.segments.iter().find(|segment| segment.began.is_some() && segment.ended.is_none());
        known.or_else(|| Some(expected(&self.segments, segment?)).filter(|seconds| *seconds > 0.0))
    }
}

impl Row {
    /// How much of the stage is done, by the server's word or by time, and the seconds left.
    pub fn progress(&self, now: f64) -> (Option<f64>, Option<f64>) {
        let gone = (now - self.since).max(0.0);
        let by_time = self.expected.filter(|all| *all > 0.0).map(|all| ((gone / all).min(0.99), (all - gone).max(0.0)));
        // A plan that was wrong says nothing any more.
        let by_time = by_time.filter(|(_, left)| self.measured || *left > 0.0);
        let best = match (by_time, self.server_reported_progress(now)) {
            // What it took elsewhere is a better measure than a server's stages, which differ in length.
            (Some(time), _) if self.measured => Some(time),
            (Some(time), Some(word)) => Some(if time.0 > word.0 { time } else { word }),
            (time, word) => word.or(time),
        };
        best.map_or((self.part, None), |(part, left)| (Some(part), Some(left)))
    }

    /// As [`Row::progress`], from the server's progress report alone, once there is one.
    fn server_reported_progress(&self, now: f64) -> Option<(f64, f64)> {
        let gone = (now - self.since).max(0.0);
        self.part.filter(|part| *part > 0.02).map(|part| (part, gone / part - gone))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::track::note;
    use crate::run::Direction;

    #[test]
    fn a_pause_of_a_copy_is_over_when_it_goes_on() {
        let mut progress = RunProgress::default();
        let mut tell = |event| {
            progress.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at: 0.0, event }, 0.0);
            progress.doing.clone()
        };
        assert_eq!(tell(Event::Waiting { text: "It pauses.".into() }), "It pauses.");
        let (node, state) = ("n3".into(), "copying rows".into());
        let on = tell(Event::DdlProgress { node, statement: 1, state, stage: [1, 1], percent: 5.0, seconds: 9.0 });
        assert_eq!(on, "statement 1 works on n3");
    }

    #[test]
    fn a_node_goes_through_its_stages_and_the_progress_survives_the_journal() {
        let mut progress = RunProgress::default();
        let segment = |node: &str| Segment { node: Some(node.into()), planned: 60.0, ..Segment::default() };
        progress.begin(["n1".to_owned(), "n2".to_owned()], vec![segment("n1"), segment("n2")]);
        let mut tell = |at: f64, event: Event| {
            let event = Stamped { v: 1, ts: String::new(), run: "r".into(), at, event };
            if let Some(note) = note(&event, at) {
                progress.note(&note);
            }
            progress.event(&event, at);
            progress.clone()
        };
        let node = || "n1".to_owned();
        tell(
            0.0,
            Event::RunStarted {
                command: "apply",
                title: "t".into(),
                statements: 1,
                passes: 1,
                nodes: vec![],
                target: None,
            },
        );
        assert_eq!(tell(1.0, Event::DrainStarted { node: node() }).nodes[0].stage, Stage::Draining);
        let sql = String::new();
        tell(2.0, Event::DdlStarted { node: node(), statement: 1, direction: Direction::Forward, sql: sql.clone() });
        let reported = Event::DdlProgress {
            node: node(),
            statement: 1,
            state: "altering table".into(),
            stage: [1, 2],
            percent: 50.0,
            seconds: 3.0,
        };
        let at_work = tell(5.0, reported);
        assert_eq!((at_work.nodes[0].stage, at_work.nodes[0].part), (Stage::Changing, Some(0.25)));
        tell(12.0, Event::DdlFinished { node: node(), statement: 1, seconds: 10.0, error: None, affected_rows: 0 });
        let back = tell(13.0, Event::Admitted { node: node(), seconds: 0.1 });
        assert!(back.nodes[0].done && back.nodes[0].stage == Stage::Serving);
        assert_eq!(back.left(13.0), Some(12.0));
        tell(13.0, Event::Settling { node: node(), seconds: 5.0 });
        tell(18.0, Event::DrainStarted { node: "n2".into() });
        let second =
            tell(19.0, Event::DdlStarted { node: "n2".into(), statement: 1, direction: Direction::Forward, sql });
        assert_eq!(second.nodes[0].stage, Stage::Serving);
        // It takes as long as on the first node.
        assert_eq!(second.nodes[1].progress(24.0), (Some(0.5), Some(5.0)));
        let text = serde_json::to_string(&second).unwrap();
        assert_eq!(serde_json::from_str::<RunProgress>(&text).unwrap(), second);
    }

    #[test]
    fn a_slow_start_is_no_progress_of_a_large_copy_and_none_is_taken_back() {
        let mut progress = RunProgress::default();
        let uncopied = vec![(1, 1.0), (2, 9.0)];
        progress.begin(["n1".to_owned()], vec![Segment { planned: 10.0, uncopied, ..Segment::default() }]);
        let started = |statement| Event::RowsStarted { node: "n1".into(), statement, sql: String::new() };
        let copied = |rows, seconds| Event::RowsProgress {
            statement: 2,
            rows,
            seconds,
            pace: Some(crate::event::CopyPace::of(900, 0, rows, seconds)),
        };
        let percents = [(0.0, started(1)), (60.0, started(2)), (61.0, copied(400, 1.0)), (62.0, copied(400, 400.0))]
            .map(|(at, event)| {
                progress.event(&Stamped { v: 1, ts: String::new(), run: "r".into(), at, event }, at);
                (100.0 * progress.part(at).unwrap()).round() as u8
            });
        assert_eq!(percents, [0, 10, 50, 50]);
    }

    #[test]
    fn a_run_has_no_less_time_left_than_its_copy() {
        let mut progress = RunProgress::default();
        progress
            .begin(["n1".to_owned()], [0, 1].map(|pass| Segment { pass, planned: 20.0, ..Segment::default() }).into());
        let mut tell = |at, event| {
            let event = Stamped { v: 1, ts: String::new(), run: "r".into(), at, event };
            note(&event, at).inspect(|note| progress.note(note));
            progress.event(&event, at);
            (progress.nodes[0].stage, progress.left(at).unwrap())
        };
        let copied = |rows, seconds| {
            let pace = Some(crate::event::CopyPace::of(1_000, 0, rows, seconds));
            Event::RowsProgress { statement: 1, rows, seconds, pace }
        };
        let sql = "INSERT INTO `galera_schema_shadow_1_a` SELECT ..".to_owned();
        assert_eq!(tell(0.0, Event::RowsStarted { node: "n1".into(), statement: 1, sql }), (Stage::Copying, 40.0));
        assert_eq!(tell(1.0, copied(100, 1.0)).1, 39.0);
        assert_eq!(tell(100.0, copied(200, 100.0)).1, 400.0 + 20.0);
        assert_eq!(tell(500.0, Event::ToiFinished { statement: 1, seconds: 0.1, error: None }), (Stage::Serving, 20.0));
    }
}
