//! What each node was at, from when to when.

use crate::report::track::{Note, Stage};

/// A stretch of time in which a node was out of the ordinary.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Span {
    pub(super) stage: Stage,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// One node over the whole run.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Lane {
    pub(super) node: String,
    pub(super) spans: Vec<Span>,
}

impl Lane {
    /// For how long it was out of service at a time, at most. A statement that runs on all nodes at once takes none out.
    pub(super) fn longest_time_away(&self) -> f64 {
        let (mut longest, mut left, mut last) = (0.0_f64, None, f64::MIN);
        for span in &self.spans {
            let goes = !span.stage.serves() && span.stage != Stage::Changing;
            left = left.filter(|_| span.from <= last && !span.stage.serves()).or(goes.then_some(span.from));
            last = span.to;
            longest = longest.max(left.map_or(0.0, |left| span.to - left));
        }
        longest
    }
}

/// Whether the application worked with a node at that time. A statement that runs everywhere at once takes none away.
pub(super) fn was_serving(lanes: &[Lane], node: &str, at: f64) -> bool {
    let away = |lane: &Lane| {
        let mut spans = lane.spans.iter().filter(|span| !span.stage.serves());
        spans.any(|span| (span.from..span.to).contains(&at))
    };
    lanes.iter().all(away) || !lanes.iter().any(|lane| lane.node == node && away(lane))
}

/// The lanes of the nodes, in their order. What is not over when the run ends lasts until `end`.
pub(super) fn lanes(notes: &[&Note], nodes: &[String], end: f64) -> Vec<Lane> {
    nodes.iter().map(|node| Lane { node: node.clone(), spans: spans(notes, node, end) }).collect()
}

fn spans(notes: &[&Note], node: &String, end: f64) -> Vec<Span> {
    let mut spans = Vec::new();
    let (mut stage, mut since) = (Stage::Serving, 0.0);
    let last = Note { at: end, stage: Some(Stage::Serving), ..Note::default() };
    for note in notes.iter().copied().chain([&last]) {
        let next = match (note.stage, &note.node) {
            (Some(next), named) if named.as_ref().is_none_or(|named| named == node) => next,
            // The next node goes only when this one has settled, or has filled its copy.
            (Some(next), _) if next != Stage::Serving && stage.serves() => Stage::Serving,
            _ => continue,
        };
        if next != stage {
            if stage != Stage::Serving && note.at > since {
                spans.push(Span { stage, from: since, to: note.at });
            }
            (stage, since) = (next, note.at);
        }
    }
    spans
}

#[cfg(test)]
mod tests {
    use super::*;

    fn note(at: f64, node: Option<&str>, stage: Stage) -> Note {
        Note { at, node: node.map(str::to_owned), stage: Some(stage), ..Note::default() }
    }

    #[test]
    fn a_copy_takes_no_node_out_of_service() {
        let notes = [
            note(1.0, Some("a"), Stage::Copying),
            note(600.0, None, Stage::Changing),
            note(600.1, None, Stage::Serving),
        ];
        let lanes = lanes(&notes.iter().collect::<Vec<_>>(), &["a".into(), "b".into()], 601.0);
        assert_eq!((lanes[0].spans.len(), lanes[0].longest_time_away(), lanes[1].longest_time_away()), (2, 0.0, 0.0));
    }

    #[test]
    fn a_node_settles_until_the_next_one_goes() {
        let notes = [
            note(1.0, Some("a"), Stage::Draining),
            note(2.0, Some("a"), Stage::Changing),
            note(5.0, Some("a"), Stage::Serving),
            note(5.0, Some("a"), Stage::Settling),
            note(8.0, Some("b"), Stage::Draining),
            note(9.0, None, Stage::Changing),
            note(9.5, None, Stage::Serving),
        ];
        let lanes = lanes(&notes.iter().collect::<Vec<_>>(), &["a".into(), "b".into()], 10.0);
        let seen: Vec<_> = lanes[0].spans.iter().map(|span| (span.stage, span.from, span.to)).collect();
        assert_eq!(
            seen,
            [
                (Stage::Draining, 1.0, 2.0),
                (Stage::Changing, 2.0, 5.0),
                (Stage::Settling, 5.0, 8.0),
                (Stage::Changing, 9.0, 9.5)
            ]
        );
        assert_eq!(lanes[0].longest_time_away(), 4.0);
        // Drained from 8 to 9; then the statement ran everywhere.
        assert_eq!(lanes[1].longest_time_away(), 1.5);
    }
}
