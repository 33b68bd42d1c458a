//! One event a line.

use super::{Line, words};
use crate::event::Stamped;
use crate::report::Style;

/// The event as one line of JSON, with the newline. Each has a `text` for people.
pub fn ndjson(event: &Stamped) -> String {
    let mut line = serde_json::to_value(event).unwrap_or_default();
    if line.get("text").is_none()
        && let Some(Line::Log(text) | Line::Progress(text)) = words(event, Style::plain(u16::MAX))
    {
        line["text"] = text.into();
    }
    crate::report::json(&format!("{line}\n")).into_owned()
}

#[cfg(test)]
mod tests {
    use serde_json::{Map, json};

    use super::*;
    use crate::event::{Event, UpgradeEvent};
    use crate::plan::check::Verdict;
    use crate::run::RunState;
    use crate::upgrade::Step;

    fn line(run: &str, event: Event) -> String {
        ndjson(&Stamped { v: 1, ts: "T".into(), run: run.into(), at: 0.5, event })
    }

    fn of_upgrade(event: UpgradeEvent, node: Option<&str>) -> Event {
        Event::Upgrade { event, node: node.map(Into::into), text: "Why.".into() }
    }

    #[test]
    fn kind_and_stamp_stand_on_one_level() {
        let joined = UpgradeEvent::Joined { transfer: "full", seconds: 1.5, write_sets: None };
        let times = Map::from_iter([("wall_seconds".to_owned(), json!(2.0))]);
        for (event, expected) in [
            (Event::DrainStarted { node: "n1".into() }, r#""drain_started","node":"n1","text":"n1  out of rotation""#),
            (Event::Hint { node: None, text: "Why.".into() }, r#""hint","text":"Why.""#),
            (
                of_upgrade(joined, Some("n1")),
                r#""joined","transfer":"full","seconds":1.5,"write_sets":null,"node":"n1","text":"Why.""#,
            ),
            (
                of_upgrade(UpgradeEvent::StepStarted { step: Step::ReadLog }, Some("n1")),
                r#""step_started","step":"read_log","node":"n1","text":"Why.""#,
            ),
            (
                of_upgrade(UpgradeEvent::Check { code: "backup".into(), finding: Verdict::Warned }, None),
                r#""check","code":"backup","finding":"warning","text":"Why.""#,
            ),
            (
                of_upgrade(UpgradeEvent::RunFinished { outcome: RunState::Stopped, exit_code: 6, times }, None),
                r#""run_finished","outcome":"stopped","exit_code":6,"wall_seconds":2.0,"text":"Why.""#,
            ),
        ] {
            assert_eq!(line("r", event), format!(r#"{{"v":1,"ts":"T","run":"r","at":0.5,"kind":{expected}}}"#) + "\n");
        }
    }
}
