//! The top of the page: what was done, how it ended, and the figures of the whole run.

use std::fmt::Write;

use super::lanes::Lane;
use super::words::{self, Headline};
use super::{Facts, escaped, prose, rests, total_writes_per_second};
use crate::report::track::{Activity, Note, Stage, Tone};
use crate::text::seconds;

impl Facts<'_> {
    /// From the beginning to the end, resting times of a run that was resumed included.
    fn took(&self) -> Option<f64> {
        // Where it was resumed, the summary speaks of the last part only.
        let seen = (self.to > self.from).then_some(self.to - self.from);
        seen.or(self.summary.apply_seconds).or(self.summary.upgrade_seconds)
    }

    fn predicted(&self) -> Option<f64> {
        if let Some(upgrade) = &self.upgrade {
            return upgrade.expected_seconds();
        }
        let plan = self.plan.as_ref()?;
        plan.statements.iter().map(|statement| statement.estimate.total_seconds).sum()
    }

    fn idle_time(&self) -> String {
        let cause =
            |activity| if activity == Activity::Stopped { "stopped" } else { rests::css_class_and_label(activity).1 };
        let parts =
            self.rest_seconds_by_cause().map(|(activity, time)| format!("{} while {}", seconds(time), cause(activity)));
        parts.collect::<Vec<_>>().join(", ")
    }

    pub(super) fn head(&self, word: &Headline, html: &mut String) {
        let story = self.story;
        let _ = write!(
            html,
            "<span class=\"pill {}\">{}</span>\n<h1>{}</h1>\n<p class=\"lead\">{}</p>\n<div class=\"facts\">",
            word.class,
            escaped(word.pill),
            escaped(&words::title(story, self.plan.as_ref())),
            escaped(&word.sentence),
        );
        let end = story.ended.as_deref().map_or(String::new(), |ended| {
            let same_day = ended.split(' ').next() == story.started.split(' ').next();
            format!(" – {}", if same_day { words::time_of(ended) } else { words::date_and_time(ended) })
        });
        let facts = [
            ("Started by", story.holder.clone()),
            ("When", format!("{}{end} UTC", words::date_and_time(&story.started))),
            ("Idle time", self.idle_time()),
            ("On", story.cluster.clone()),
            ("Run", story.run.clone()),
        ];
        for (name, value) in facts.iter().filter(|(_, value)| !value.is_empty()) {
            let _ = write!(html, "<span>{name} <b>{}</b></span>", prose(value));
        }
        html.push_str("</div>\n");
    }

    /// What went wrong, where, and what to do: the first thing to read.
    pub(super) fn write_failure_section(&self, word: &Headline, html: &mut String) {
        if let Some(text) = &self.summary.stall_overrun {
            let _ = writeln!(
                html,
                "<section class=\"verdict warn\">\n<h2>The stall limit was exceeded</h2>\n<p>{}</p>\n</section>",
                prose(text)
            );
        }
        let left = &self.summary.left;
        if word.why.is_empty() && word.next.is_none() && left.is_empty() {
            return;
        }
        let place = match self.node_where_stopped() {
            Some(node) if !matches!(word.class, "good" | "") => format!("It stopped at node {node}"),
            _ => "What happened".to_owned(),
        };
        let _ = write!(html, "<section class=\"verdict {}\">\n<h2>{}</h2>\n", word.class, escaped(&place));
        let _ = writeln!(html, "<p>{}</p>", prose(&word.why));
        for advice in self.advice(word) {
            let _ = writeln!(html, "<p>{}</p>", prose(advice));
        }
        if let Some((command, does)) = word.next {
            let _ = writeln!(
                html,
                "<div class=\"next\"><span>Next: {}</span><pre class=\"command\">{}</pre></div>",
                escaped(does),
                escaped(command)
            );
        }
        if !left.is_empty() {
            html.push_str("<p class=\"sub\">Not as it was found</p>\n<ul class=\"why\">");
            for left in left {
                let _ = write!(html, "<li>{}</li>", prose(left));
            }
            html.push_str("</ul>\n");
        }
        html.push_str("</section>\n");
    }

    /// What the run advised last, before it stopped: without it the next command may lead into the same failure.
    fn advice(&self, word: &Headline) -> Vec<&str> {
        const MAX_ADVICE_ITEMS: usize = 3;
        if word.next.is_none() || word.class.is_empty() || word.class == "good" {
            return Vec::new();
        }
        let last = self.notes.iter().rposition(|note| note.stage.is_some()).unwrap_or(0);
        let mut advice: Vec<&str> = Vec::new();
        for note in self.notes[last..].iter().filter(|note| note.tone == Tone::Warn) {
            if !word.why.contains(&note.text) && !advice.contains(&note.text.as_str()) {
                advice.push(&note.text);
            }
        }
        advice.split_off(advice.len().saturating_sub(MAX_ADVICE_ITEMS))
    }

    /// The node at which the run stopped.
    fn node_where_stopped(&self) -> Option<&str> {
        if let Some(node) = &self.summary.node {
            return node.as_deref();
        }
        // No process survived to record it: it is the node that something happened to last.
        let active = |note: &&&Note| {
            note.tone == Tone::Bad || !matches!(note.stage, None | Some(Stage::Serving | Stage::Settling))
        };
        self.notes.iter().rev().find(active)?.node.as_deref()
    }

    pub(super) fn tiles(&self, html: &mut String) {
        let mut tiles: Vec<(&str, String, String)> = Vec::new();
        if let Some(took) = self.took() {
            let planned = self.predicted().map_or(String::new(), |planned| format!("planned {}", seconds(planned)));
            tiles.push(("Took", seconds(took), planned));
        }
        let away = self.lanes.iter().map(Lane::longest_time_away).fold(0.0, f64::max);
        if away > 0.0 {
            let all = self.lanes.iter().filter(|lane| lane.longest_time_away() > 0.0).count();
            let turns = if all > 1 { ", one by one" } else { "" };
            let of = format!("{all} of {} nodes{turns}", self.nodes.len());
            tiles.push(("Longest that a node was out", seconds(away), of));
        }
        if let Some(stall) = self.summary.tally.as_ref().map(|it| it.longest_stall_seconds).filter(|it| *it > 0.0) {
            tiles.push(("Longest stall", seconds(stall), "of the cluster’s writes".to_owned()));
        }
        let fenced = self.summary.fenced_seconds + self.story.deployed.iter().map(|it| it.fenced_seconds).sum::<f64>();
        if fenced > 0.0 {
            tiles.push(("Writes were rejected for", seconds(fenced), "with error 1205".to_owned()));
        }
        let writes: Vec<u64> = self.samples.iter().map(|sample| total_writes_per_second(sample.point)).collect();
        if !writes.is_empty() {
            let mean = writes.iter().sum::<u64>() / writes.len() as u64;
            let poorest = self.samples.iter().map(|sample| sample.point.3).min().unwrap_or(0);
            tiles.push(("Writes a second", mean.to_string(), format!("{poorest} in the slowest second")));
            let slowest = self.samples.iter().map(|sample| sample.point.2).max().unwrap_or(0);
            tiles.push(("Slowest commit", seconds(slowest as f64 / 1e3), "of the run’s own small writes".to_owned()));
        }
        if tiles.is_empty() {
            return;
        }
        html.push_str("<div class=\"tiles\">\n");
        for (name, value, more) in tiles {
            let _ = writeln!(
                html,
                "<div class=\"tile\"><span>{name}</span><b>{}</b><span>{}</span></div>",
                escaped(&value),
                escaped(&more)
            );
        }
        html.push_str("</div>\n");
    }
}
