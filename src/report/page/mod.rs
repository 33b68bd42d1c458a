//! One page of HTML for one run, for a change ticket: it needs nothing else, no script and no network.

mod chart;
mod deploy;
mod head;
mod lanes;
mod rests;
mod words;

use std::fmt::Write;

use serde::Deserialize;
use serde_json::Value;

use super::script;
use super::style::count;
use super::track::{Activity, Chunk, Note, Point, Stage, Tone};
use crate::plan::check::Verdict;
use crate::plan::{Method, Plan, PlannedStatement};
use crate::run::{RunKind, RunState, RunSummary, StatementResult};
use crate::sql::without_secrets;
use crate::text::seconds;
use crate::upgrade::{Step, UpgradePlan};

pub use deploy::Deployed;
use lanes::{Lane, Span, lanes};
use rests::Rest;
pub(crate) use words::notes_of_steps;
use words::{clock, verdict};

const STYLE: &str = include_str!("style.css");

/// What the journal knows of a run.
#[derive(Clone, Debug, Default)]
pub struct Story {
    pub run: String,
    pub kind: RunKind,
    /// How far the run has come.
    pub state: RunState,
    /// What the run does, in a line.
    pub title: String,
    /// The user who started the run, and from where.
    pub holder: String,
    /// The cluster, in words.
    pub cluster: String,
    /// When the run began. This and `ended` are in UTC, as the journal has them.
    pub started: String,
    /// `None` while the run is open.
    pub ended: Option<String>,
    /// The plan, as the journal has it.
    pub plan: Value,
    /// How the run ended, as the journal has it.
    pub summary: Value,
    /// What has become of each statement.
    pub results: Vec<StatementResult>,
    /// For a `migrate` command: the statements of its tool.
    pub deployed: Vec<Deployed>,
    /// The run's record. A run of an older version has none.
    pub chunks: Vec<Chunk>,
    /// What its steps show, where there is no record.
    pub notes: Vec<Note>,
    /// The time at which the page is written.
    pub now: f64,
}

/// A value at a time.
struct Sampled<'a> {
    at: f64,
    point: &'a Point,
    nodes: &'a [String],
}

/// What the page is made from.
struct Facts<'a> {
    story: &'a Story,
    summary: RunSummary,
    plan: Option<Plan>,
    upgrade: Option<UpgradePlan>,
    notes: Vec<&'a Note>,
    samples: Vec<Sampled<'a>>,
    nodes: Vec<String>,
    lanes: Vec<Lane>,
    rests: Vec<Rest>,
    from: f64,
    to: f64,
}

pub fn page(story: &Story) -> String {
    let facts = Facts::of(story);
    let word = verdict(story, &facts.summary, facts.plan.as_ref());
    let mut html = format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n<meta name=\"viewport\" \
         content=\"width=device-width, initial-scale=1\">\n<meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; \
         style-src 'unsafe-inline'; img-src data:\">\n<link rel=\"icon\" href=\"data:,\">\n<title>{} – {}</title>\n<style>\n{STYLE}</style>\n\
         </head>\n<body>\n<main>\n",
        escaped(&story.title),
        escaped(word.pill)
    );
    facts.head(&word, &mut html);
    facts.write_failure_section(&word, &mut html);
    facts.tiles(&mut html);
    facts.write_timeline(&mut html);
    facts.statements(&mut html);
    facts.write_deploy(&mut html);
    facts.write_version_changes(&mut html);
    facts.checks(&mut html);
    facts.log(&mut html);
    facts.write_sent_sql(&mut html);
    let _ = write!(
        html,
        "<footer>Run {} · written {} by schema {} from the cluster’s own journal</footer>\n</main>\n</body>\n</html>\n",
        escaped(&story.run),
        clock(story.now, "%Y-%m-%d %H:%M UTC"),
        env!("CARGO_PKG_VERSION")
    );
    html
}

/// Text as HTML shows it. Nothing in it is markup, in an attribute neither.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for char in super::printable(text).chars() {
        match char {
            '&' => out.push_str("&amp;"),
            '<' => out.push_str("&lt;"),
            '>' => out.push_str("&gt;"),
            '"' => out.push_str("&quot;"),
            '\'' => out.push_str("&#39;"),
            char => out.push(char),
        }
    }
    out
}

/// A sentence. What stands in backquotes in it is a name or a command.
fn prose(text: &str) -> String {
    let text = escaped(text);
    let parts: Vec<&str> = text.split('`').collect();
    if parts.len().is_multiple_of(2) {
        return text;
    }
    let quoted =
        |(at, part): (usize, &&str)| if at % 2 == 1 { format!("<code>{part}</code>") } else { (*part).to_owned() };
    parts.iter().enumerate().map(quoted).collect()
}

/// A statement as it may be shown.
fn displayable_sql(sql: &str) -> String {
    escaped(&without_secrets(sql))
}

impl<'a> Facts<'a> {
    fn of(story: &'a Story) -> Self {
        let plan = Plan::deserialize(&story.plan).ok();
        let upgrade = UpgradePlan::deserialize(&story.plan).ok();
        let recorded: Vec<&Note> = story.chunks.iter().flat_map(|chunk| &chunk.notes).collect();
        let notes = if recorded.is_empty() { story.notes.iter().collect() } else { recorded };
        let samples: Vec<Sampled<'_>> = story
            .chunks
            .iter()
            .flat_map(|chunk| {
                let at = |point: &Point| (chunk.from + point.0) as f64;
                chunk.points.iter().map(move |point| Sampled { at: at(point), point, nodes: &chunk.nodes })
            })
            .collect();
        let mut nodes = match (&plan, &upgrade) {
            (Some(plan), _) => plan.nodes.clone(),
            (None, Some(upgrade)) => upgrade.nodes.iter().map(|node| node.name.clone()).collect(),
            (None, None) => Vec::new(),
        };
        let measured = story.chunks.iter().flat_map(|chunk| &chunk.nodes);
        for node in notes.iter().filter_map(|note| note.node.as_ref()).chain(measured) {
            if !nodes.contains(node) {
                nodes.push(node.clone());
            }
        }
        let from = notes.first().map_or(f64::MAX, |note| note.at);
        let from = samples.first().map_or(from, |sample| from.min(sample.at));
        let to = notes.last().map_or(0.0, |note| note.at);
        let to = samples.last().map_or(to, |sample| to.max(sample.at + sample.point.1 as f64));
        let (from, to) = if from < to { (from, to) } else { (0.0, 0.0) };
        let (mut lanes, rests) = (lanes(&notes, &nodes, to), rests::rests(&story.chunks, to));
        for rest in &rests {
            lanes.iter_mut().for_each(|lane| rests::cut_rest_from_lane(rest, lane));
        }
        Self {
            story,
            summary: RunSummary::read(&story.summary),
            plan,
            upgrade,
            notes,
            samples,
            nodes,
            lanes,
            rests,
            from,
            to,
        }
    }

    /// Where something is on the axis of time, in per cent.
    fn axis_percent(&self, at: f64) -> f64 {
        ((at - self.from) / (self.to - self.from).max(0.001) * 100.0).clamp(0.0, 100.0)
    }

    fn write_timeline(&self, html: &mut String) {
        if self.to <= self.from || self.lanes.is_empty() {
            return;
        }
        html.push_str(
            "<section id=\"timeline\">\n<h2>What each node did, and the cluster's load</h2>\n<div class=\"legend\">",
        );
        for stage in Stage::ALL {
            if stage == Stage::Serving
                || self.lanes.iter().any(|lane| lane.spans.iter().any(|span| span.stage == stage))
            {
                let _ = write!(html, "<span><i class=\"{}\"></i>{}</span>", class(stage), stage.words());
            }
        }
        for (activity, _) in self.rest_seconds_by_cause() {
            let (class, words) = rests::css_class_and_label(activity);
            let _ = write!(html, "<span><i class=\"{class}\"></i>{words}</span>");
        }
        html.push_str("</div>\n<div class=\"plot\">\n");
        self.lane_of_the_run(html);
        for lane in &self.lanes {
            self.lane(lane, html);
        }
        if !self.samples.is_empty() {
            chart::charts(self, html);
        }
        html.push_str("<div></div><div class=\"axis\">");
        for (at, text) in chart::ticks(self.to - self.from) {
            let _ = write!(html, "<span style=\"left:{:.2}%\">{text}</span>", self.axis_percent(self.from + at));
        }
        html.push_str("</div>\n</div>\n</section>\n");
    }

    /// For how many seconds the run rested, by cause.
    fn rest_seconds_by_cause(&self) -> impl Iterator<Item = (Activity, f64)> {
        let all = |activity| {
            self.rests.iter().filter(|rest| rest.activity == activity).map(|rest| rest.to - rest.from).sum::<f64>()
        };
        let causes = [Activity::Stopped, Activity::Paused, Activity::OutsideWindow];
        causes.map(|activity| (activity, all(activity))).into_iter().filter(|(_, time)| *time > 0.0)
    }

    fn lane_of_the_run(&self, html: &mut String) {
        if self.rests.is_empty() {
            return;
        }
        html.push_str("<div class=\"name\">The run</div><div class=\"lane run\">");
        for Rest { activity, from, to } in &self.rests {
            let (left, width) = (self.axis_percent(*from), self.axis_percent(*to) - self.axis_percent(*from));
            let (class, words) = rests::css_class_and_label(*activity);
            let title = format!("{words}: {}", seconds(to - from));
            let text = if width > 22.0 { title.as_str() } else { "" };
            let _ = write!(
                html,
                "<i class=\"{class}\" style=\"left:{left:.2}%;width:{width:.2}%\" title=\"{title}\">{text}</i>"
            );
        }
        html.push_str("</div>\n");
    }

    fn lane(&self, lane: &Lane, html: &mut String) {
        let out = if lane.longest_time_away() > 0.0 {
            format!("out for {}", seconds(lane.longest_time_away()))
        } else {
            String::new()
        };
        let _ = write!(
            html,
            "<div class=\"name\">{}{}<small>{out}</small></div><div class=\"lane\">",
            if self.samples.is_empty() {
                String::new()
            } else {
                format!("<i style=\"background:{}\"></i>", self.colour(&lane.node))
            },
            escaped(&lane.node)
        );
        for Span { stage, from, to } in &lane.spans {
            let (left, right) = (self.axis_percent(*from), self.axis_percent(*to));
            let long = seconds(to - from);
            // What does not fit is in the title.
            let text = if right - left > 11.0 { long.as_str() } else { "" };
            let _ = write!(
                html,
                "<i class=\"{}\" style=\"left:{left:.2}%;width:{:.2}%\" title=\"{}: {long}\">{text}</i>",
                class(*stage),
                right - left,
                stage.words()
            );
        }
        html.push_str("</div>\n");
    }

    /// The colour of a node's writes.
    fn colour(&self, node: &String) -> String {
        format!("var(--node-{})", self.nodes.iter().position(|known| known == node).unwrap_or(0) % 6)
    }

    fn statements(&self, html: &mut String) {
        let Some(plan) = &self.plan else { return };
        let _ = writeln!(html, "<section id=\"statements\">\n<h2>{}</h2>", count(plan.statements.len(), "statement"));
        for statement in &plan.statements {
            self.statement(statement, html);
        }
        html.push_str("</section>\n");
    }

    fn statement(&self, statement: &PlannedStatement, html: &mut String) {
        let algorithm = statement.algorithm.map_or(String::new(), |algorithm| format!("{} · ", algorithm.keyword()));
        let result = self.story.results.iter().find(|result| result.index == statement.index);
        let state = result.map_or(String::new(), |result| format!("{} · ", result.state.words()));
        let _ = write!(
            html,
            "<div class=\"statement\">\n<header><span class=\"pill\">{}</span><b>{}</b><span>{state}{}{}:{}</span></header>\n",
            words::method(statement.method()),
            escaped(statement.effect.object.as_deref().unwrap_or(statement.effect.kind.name())),
            escaped(&algorithm),
            escaped(&statement.source.file),
            statement.source.line
        );
        let sent = if statement.execute.is_empty() { &statement.source.sql } else { &statement.execute };
        let _ = writeln!(html, "<pre>{}</pre>", displayable_sql(sent.trim()));
        if !statement.reasons.is_empty() {
            html.push_str("<ul class=\"why\">");
            for reason in super::plan::reasons(statement) {
                let _ = write!(html, "<li>{}</li>", prose(&reason.text));
            }
            html.push_str("</ul>\n");
        }
        for destroyed in &statement.destroys {
            let _ = writeln!(html, "<p class=\"sub\">Destroys data: {}</p>", escaped(&destroyed.to_string()));
        }
        self.write_time_comparison(statement, html);
        if let Some(way) = &statement.rollback {
            html.push_str("<p class=\"sub\">Rollback</p>\n");
            if let Some(sql) = way.sql.as_deref().filter(|sql| !sql.is_empty()) {
                let _ = writeln!(html, "<pre>{}</pre>", displayable_sql(sql));
            }
            if !way.text.is_empty() {
                let _ = writeln!(html, "<p class=\"lead\">{}</p>", prose(&way.text));
            }
        }
        html.push_str("</div>\n");
    }

    /// What was predicted beside what was measured.
    fn write_time_comparison(&self, statement: &PlannedStatement, html: &mut String) {
        if let Some(plan) = self.plan.as_ref().filter(|_| statement.method().swaps()) {
            for &(pass, took) in &self.summary.copy_seconds {
                let together = plan.statements_of(pass);
                if together.last().is_some_and(|last| last.index == statement.index) {
                    let planned = together.iter().map(|it| it.estimate.total_seconds).sum();
                    bars(planned, vec![("the whole copy".to_owned(), took)], html);
                }
            }
            return;
        }
        let of_it = self.summary.measured.iter().filter(|one| one.statement == statement.index);
        let took = of_it.map(|one| (one.node.clone().unwrap_or("all nodes".into()), one.seconds)).collect();
        let estimate = &statement.estimate;
        let planned = if statement.method() == Method::Rsu {
            estimate.node_seconds
        } else {
            estimate.node_seconds.or(estimate.total_seconds)
        };
        bars(planned, took, html);
    }

    /// From which version each node went to which.
    fn write_version_changes(&self, html: &mut String) {
        let Some(plan) = &self.upgrade else { return };
        let _ = writeln!(
            html,
            "<section id=\"upgrade\">\n<h2>Every node to {}</h2>\n<ul class=\"plain\">",
            escaped(&plan.target.text)
        );
        for node in &plan.nodes {
            let took = self.summary.upgrade_step_seconds.get(&node.name);
            let long = |step: Step| took?.get(step.name()).filter(|time| **time >= 0.5).map(|time| (step, *time));
            let steps: Vec<String> = Step::ALL
                .into_iter()
                .filter_map(long)
                .map(|(step, time)| format!("{} {}", step.name().replace('_', " "), seconds(time)))
                .collect();
            let joined = self.summary.joins.get(&node.name).map_or(String::new(), |how| format!("; transfer: {how}"));
            let _ = writeln!(
                html,
                "<li><span>{}</span><span>from {}{}{}</span></li>",
                escaped(&node.name),
                escaped(node.version.as_deref().unwrap_or("a version that was not seen")),
                escaped(&if steps.is_empty() { String::new() } else { format!(": {}", steps.join(", ")) }),
                escaped(&joined)
            );
        }
        html.push_str("</ul>\n");
        let away =
            self.lanes.iter().map(|lane| (lane.node.clone(), lane.longest_time_away())).filter(|(_, away)| *away > 0.0);
        bars(Some(plan.away_seconds).filter(|away| *away > 0.0), away.collect(), html);
        let _ = write!(
            html,
            "<p class=\"sub\">Rollback</p>\n<p class=\"lead\">{}</p>\n</section>\n",
            prose(&plan.way_back)
        );
    }

    fn checks(&self, html: &mut String) {
        let of_plan = self.story.chunks.iter().flat_map(|chunk| &chunk.checks);
        let of_plan = of_plan.map(|finding| (finding.verdict, format!("{} {}", finding.saw, finding.advice)));
        let of_upgrade = self.upgrade.iter().flat_map(|plan| &plan.checks);
        let all = of_plan.chain(of_upgrade.map(|check| (check.verdict, check.text.clone())));
        let with_sign = |(verdict, text)| match verdict {
            Verdict::Passed => ("good", "ok", text),
            Verdict::Limited => ("warn", "unseen", text),
            Verdict::Warned => ("warn", "note", text),
            Verdict::Failed => ("bad", "failed", text),
            Verdict::Unseen => ("bad", "unseen", text),
        };
        let mut checks: Vec<_> = all.map(with_sign).collect();
        if checks.is_empty() {
            return;
        }
        let passed = checks.iter().filter(|(class, ..)| *class == "good").count();
        // What a person should know comes first.
        checks.sort_by_key(|(class, ..)| *class == "good");
        let _ = writeln!(
            html,
            "<section id=\"checks\">\n<h2>{passed} of {} passed before it began</h2>\n<ul class=\"plain\">",
            count(checks.len(), "check")
        );
        for (class, sign, text) in checks {
            let _ = writeln!(
                html,
                "<li><span class=\"pill {class}\">{sign}</span><span>{}</span></li>",
                prose(text.trim())
            );
        }
        html.push_str("</ul>\n</section>\n");
    }

    fn write_sent_sql(&self, html: &mut String) {
        let all = script::recorded_statements(&self.story.chunks);
        if all.is_empty() {
            return;
        }
        html.push_str("<section id=\"sent\">\n<h2>The SQL that was sent</h2>\n<details>\n");
        let _ = writeln!(html, "<summary>{}</summary>", count(all.len(), "statement"));
        for sent in all {
            let database = sent.database.as_ref().map_or_else(String::new, |name| format!(", in {name}"));
            let (about, sql) = (escaped(&(script::circumstances(sent) + &database)), escaped(sent.sql.trim()));
            let _ = writeln!(html, "<p class=\"lead\">{about}</p>\n<pre>{sql}</pre>");
        }
        html.push_str("</details>\n</section>\n");
    }

    fn log(&self, html: &mut String) {
        let said: Vec<&&Note> = self.notes.iter().filter(|note| !note.text.is_empty()).collect();
        let Some(first) = said.first() else { return };
        let _ = writeln!(
            html,
            "<section id=\"log\">\n<h2>Step by step</h2>\n<p class=\"lead\">From {} on.</p>\n<ul class=\"plain log\">",
            clock(first.at, "%H:%M:%S UTC")
        );
        for note in &said {
            let class = match note.tone {
                Tone::Plain => "",
                Tone::Warn => "warn",
                Tone::Bad => "bad",
            };
            let _ = writeln!(
                html,
                "<li class=\"{class}\"><span title=\"{}\">{}</span><span>{}</span></li>",
                clock(note.at, "%H:%M:%S UTC"),
                words::format_elapsed(note.at - first.at),
                displayable_sql(&note.text)
            );
        }
        html.push_str("</ul>\n</section>\n");
    }
}

/// What was predicted, and what was measured, by node.
fn bars(planned: Option<f64>, took: Vec<(String, f64)>, html: &mut String) {
    if took.is_empty() {
        return;
    }
    let longest = took.iter().map(|(_, took)| *took).chain(planned).fold(0.001, f64::max);
    html.push_str("<p class=\"sub\">Predicted, and measured</p>\n<div class=\"bars\">");
    let rows = planned.map(|planned| ("plan", "plan".to_owned(), planned));
    for (class, name, time) in rows.into_iter().chain(took.into_iter().map(|(node, took)| ("", node, took))) {
        let _ = write!(
            html,
            "<span>{}</span><i class=\"{class}\" style=\"width:{:.1}%\"></i><span>{}</span>",
            escaped(&name),
            time / longest * 100.0,
            seconds(time)
        );
    }
    html.push_str("</div>\n");
}

/// Writes a second, of all nodes.
fn total_writes_per_second(point: &Point) -> u64 {
    point.4.iter().flatten().map(|reading| reading[0]).sum()
}

fn class(stage: Stage) -> &'static str {
    match stage {
        Stage::Serving => "serving",
        Stage::Draining => "draining",
        Stage::Changing => "changing",
        Stage::Copying => "copying",
        Stage::Down => "down",
        Stage::CatchingUp => "catching_up",
        Stage::Settling => "settling",
        Stage::Failed => "failed",
    }
}
