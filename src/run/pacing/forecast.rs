//! Forecasts which step runs in which maintenance window, if each takes its worst-case time.

use jiff::{SignedDuration, Timestamp};

use super::steps::PacedStep;
use super::window::Calendar;
use crate::plan::check::{Finding, Verdict};
use crate::reason_code::ReasonCode;
use crate::text::seconds;

const WINDOW_CHECK: &str = "window";

/// How many windows are listed.
const MAX_LISTED_WINDOWS: usize = 10;
/// How many steps of one window are named.
const MAX_NAMED_STEPS: usize = 4;

/// One finding for each window that the run uses, or one that refuses it.
pub(crate) fn forecast(calendar: &Calendar, steps: &[PacedStep], now: Timestamp) -> Vec<Finding> {
    let mut forecast: Vec<(Timestamp, Vec<&str>)> = Vec::new();
    let (mut at, mut closes) = (now, None);
    for step in steps {
        let mut left = step.seconds;
        loop {
            let Some(opening) = calendar.first_opening_with_room(at, step.window_seconds_needed()) else {
                return vec![step_too_long_finding(calendar, step, at)];
            };
            at = at.max(opening.from);
            match forecast.last_mut() {
                Some((_, names)) if closes >= Some(opening.from) => names.push(&step.name),
                _ => forecast.push((at, vec![&step.name])),
            }
            closes = Some(opening.to);
            let end = SignedDuration::try_from_secs_f64(left).ok().and_then(|time| at.checked_add(time).ok());
            if let Some(end) = end.filter(|end| *end <= opening.to) {
                at = end;
                break;
            }
            left -= opening.to.duration_since(at).as_secs_f64();
            at = opening.to;
            if forecast.len() > MAX_LISTED_WINDOWS {
                break;
            }
        }
    }
    let more = (forecast.len() > MAX_LISTED_WINDOWS).then(|| "The run may need more windows than these.".to_owned());
    let night = |(from, names): &(Timestamp, Vec<&str>)| {
        let names = match &names[..] {
            [first, .., last] if names.len() > MAX_NAMED_STEPS => format!("{first}, ..., {last}"),
            few => few.join(", "),
        };
        format!("From {}, at worst: {names}.", calendar.show(*from))
    };
    let lines = forecast.iter().take(MAX_LISTED_WINDOWS).map(night).chain(more);
    lines.map(|line| Finding::note(WINDOW_CHECK, ReasonCode::Pacing, line, "")).collect()
}

fn step_too_long_finding(calendar: &Calendar, step: &PacedStep, now: Timestamp) -> Finding {
    let saw = format!(
        "No window is long enough for {}: it may take {}, and `{}` lasts {}.",
        step.name,
        seconds(step.window_seconds_needed()),
        calendar.window,
        seconds(calendar.longest(now))
    );
    let advice = "Choose a longer window. `schema plan --calibrate` may narrow the estimate, and a copy (`--method shadow-table`) \
                  can wait between chunks.";
    Finding { is_question: true, ..Finding::new(WINDOW_CHECK, Verdict::Failed, saw, advice) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn said(steps: &[(&str, f64, bool)]) -> Vec<(Verdict, String)> {
        let step = |(name, hours, in_chunks): &(&str, f64, bool)| PacedStep {
            name: (*name).to_owned(),
            holds: Vec::new(),
            seconds: hours * 3600.0,
            in_chunks: *in_chunks,
        };
        let steps: Vec<PacedStep> = steps.iter().map(step).collect();
        let found = forecast(&Calendar::in_berlin("Mon-Fri 01:00-05:00"), &steps, "2026-12-24T12:00Z".parse().unwrap());
        found.into_iter().map(|finding| (finding.verdict, finding.saw)).collect()
    }

    #[test]
    fn nodes_fall_into_nights_and_a_copy_spans_them() {
        let found = said(&[("n1", 1.5, false), ("n2", 1.5, false), ("n3", 1.5, false), ("a copy", 3.0, true)]);
        let expected = [
            "From Fri 2026-12-25 01:00 CET, at worst: n1, n2.",
            "From Mon 2026-12-28 01:00 CET, at worst: n3, a copy.",
            "From Tue 2026-12-29 01:00 CET, at worst: a copy.",
        ];
        assert_eq!(found, expected.map(|line| (Verdict::Warned, line.to_owned())));
        assert_eq!(said(&[("a copy", 1e9, true)]).len(), MAX_LISTED_WINDOWS + 1);
    }

    #[test]
    fn a_step_that_fits_no_window_is_refused() {
        let text =
            "No window is long enough for n2: it may take 4.5 h, and `Mon-Fri 01:00-05:00 Europe/Berlin` lasts 4.0 h.";
        assert_eq!(said(&[("n1", 1.0, false), ("n2", 4.5, false)]), [(Verdict::Failed, text.to_owned())]);
    }
}
