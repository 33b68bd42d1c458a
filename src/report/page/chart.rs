//! Charts as plain SVG: shapes only, stretched to whatever width there is. Their texts are HTML beside them.

use std::fmt::Write;

use super::lanes::was_serving;
use super::{Facts, Sampled, escaped, total_writes_per_second};
use crate::report::track::{Activity, Stage};

/// Units of a drawing's height and width.
const HEIGHT: f64 = 100.0;
const WIDTH: f64 = 1000.0;
/// After so many seconds without a measurement a curve restarts.
const MAX_SAMPLE_GAP_SECONDS: f64 = 10.0;

/// How the cluster fared, one chart below the other.
pub(super) fn charts(facts: &Facts<'_>, html: &mut String) {
    let most = facts.samples.iter().map(|sample| total_writes_per_second(sample.point)).max().unwrap_or(0);
    let mut nodes: Vec<&String> = facts.samples.iter().flat_map(|sample| sample.nodes).collect();
    nodes.sort_unstable();
    nodes.dedup();
    // In the order of the lanes, so that colours and names agree.
    nodes.sort_by_key(|node| facts.nodes.iter().position(|known| known == *node));
    chart(facts, html, "writes", ("Writes", "a second, by node"), &most.to_string(), &writes(facts, &nodes, most));

    let slowest = facts.samples.iter().map(|sample| sample.point.2).max().unwrap_or(0);
    let commits = line(facts, slowest, "--commit", |sample| Some(sample.point.2));
    let text = crate::text::seconds(slowest.max(1) as f64 / 1e3);
    chart(facts, html, "commit low", ("Commit", "slowest of each moment"), &text, &commits);

    // What waits on a node that is out is expected; what waits on the others is not.
    let waited = |sample: &Sampled<'_>, serves: bool| {
        let middle = sample.at + sample.point.1 as f64 / 2.0;
        let readings =
            sample.nodes.iter().zip(&sample.point.4).filter_map(|(node, reading)| Some((node, reading.as_ref()?)));
        let of = readings.filter(|(node, _)| was_serving(&facts.lanes, node, middle) == serves);
        of.map(|(_, reading)| reading[1]).max().unwrap_or(0)
    };
    let most = |serves| facts.samples.iter().map(|sample| waited(sample, serves)).max().unwrap_or(0);
    let longest = most(true).max(most(false));
    if longest > 5 {
        let mut queues = String::new();
        let mut words = "write sets, longest queue";
        if most(false) > 0 {
            queues = line(facts, longest, "--faint", |sample| Some(waited(sample, false)));
            words = "write sets; grey: on the node that is out";
        }
        queues += &line(facts, longest, "--commit", |sample| Some(waited(sample, true)));
        chart(facts, html, "queue low", ("Waiting", words), &longest.to_string(), &queues);
    }
    let paused = |sample: &Sampled<'_>| sample.point.4.iter().flatten().map(|reading| reading[2]).max();
    let most = facts.samples.iter().filter_map(paused).max().unwrap_or(0);
    if most >= 10 {
        let held = line(facts, most, "--commit", paused);
        let text = format!("{} % of the time", most / 10);
        chart(facts, html, "paused low", ("Flow control", "held writes back"), &text, &held);
    }
}

fn chart(facts: &Facts<'_>, html: &mut String, class: &str, (name, more): (&str, &str), top: &str, shapes: &str) {
    let _ = writeln!(
        html,
        "<div class=\"name top\">{name}<small>{more}</small></div><div class=\"chart {class}\"><span class=\"top\">{top}</span>\
         <svg viewBox=\"0 0 {WIDTH} {HEIGHT}\" preserveAspectRatio=\"none\" role=\"img\" aria-label=\"{name}, {more}; at most {top}\">{}{shapes}</svg>{}</div>",
        node_change_bands(facts),
        shade_unmeasured(facts)
    );
}

/// Covers the times in which no process measured. An empty chart would look like an outage.
fn shade_unmeasured(facts: &Facts<'_>) -> String {
    let stops = facts.rests.iter().filter(|rest| rest.activity == Activity::Stopped);
    stops.fold(String::new(), |mut out, stop| {
        let (left, width) =
            (facts.axis_percent(stop.from), facts.axis_percent(stop.to) - facts.axis_percent(stop.from));
        let text = if width > 11.0 { "not measured" } else { "" };
        let _ = write!(out, "<i class=\"rest-stopped\" style=\"left:{left:.2}%;width:{width:.2}%\">{text}</i>");
        out
    })
}

/// Where some node was being changed, behind the curves.
fn node_change_bands(facts: &Facts<'_>) -> String {
    let spans = facts.lanes.iter().flat_map(|lane| &lane.spans);
    let changed = spans.filter(|span| matches!(span.stage, Stage::Changing | Stage::Copying | Stage::Down));
    changed.fold(String::new(), |mut out, span| {
        let (left, right) = (x(facts, span.from), x(facts, span.to));
        let _ = write!(
            out,
            "<rect x=\"{left:.1}\" y=\"0\" width=\"{:.1}\" height=\"{HEIGHT}\" fill=\"var(--guide)\"/>",
            right - left
        );
        out
    })
}

fn x(facts: &Facts<'_>, at: f64) -> f64 {
    facts.axis_percent(at) * WIDTH / 100.0
}

fn y(value: u64, most: u64) -> f64 {
    HEIGHT - value as f64 / most.max(1) as f64 * (HEIGHT - 2.0)
}

/// The stretches of time in which the run was active: between a stop and `resume` nothing was measured.
fn active_stretches<'a, 'b>(facts: &'a Facts<'b>) -> impl Iterator<Item = &'a [Sampled<'b>]> {
    facts.samples.chunk_by(|one, next| next.at - (one.at + one.point.1 as f64) < MAX_SAMPLE_GAP_SECONDS)
}

/// What each node's clients wrote, one upon the other.
fn writes(facts: &Facts<'_>, nodes: &[&String], most: u64) -> String {
    let mut shapes = String::new();
    for samples in active_stretches(facts) {
        let mut below = vec![0; samples.len()];
        for node in nodes {
            let of = |sample: &Sampled<'_>| {
                let place = sample.nodes.iter().position(|known| known == *node)?;
                Some(sample.point.4.get(place)?.as_ref()?[0])
            };
            let above: Vec<u64> =
                samples.iter().zip(&below).map(|(sample, below)| below + of(sample).unwrap_or(0)).collect();
            let mut floor = curve_points(facts, samples, &below, most);
            floor.reverse();
            let _ = write!(
                shapes,
                "<path d=\"M{}L{}Z\" fill=\"{}\" fill-opacity=\".85\"><title>{}</title></path>",
                curve_points(facts, samples, &above, most).join("L"),
                floor.join("L"),
                facts.colour(node),
                escaped(node)
            );
            below = above;
        }
    }
    shapes
}

/// The points of a curve.
fn curve_points(facts: &Facts<'_>, samples: &[Sampled<'_>], heights: &[u64], most: u64) -> Vec<String> {
    let points = samples.iter().zip(heights).flat_map(|(sample, height)| {
        let (from, to) = (x(facts, sample.at), x(facts, sample.at + sample.point.1 as f64));
        let height = y(*height, most);
        // One that covers a second is a point; a longer one a step.
        if sample.point.1 > 1 { vec![(from, height), (to, height)] } else { vec![((from + to) / 2.0, height)] }
    });
    thinned(points).into_iter().map(|(x, y)| format!("{x:.1} {y:.1}")).collect()
}

/// Two points for each unit of the drawing's width, the highest: more would not be visible, and a day has thousands.
fn thinned(points: impl Iterator<Item = (f64, f64)>) -> Vec<(f64, f64)> {
    let mut kept: Vec<(f64, f64)> = Vec::new();
    for (x, y) in points {
        match &mut kept[..] {
            // The drawing counts from the top.
            [.., (first, _), (_, last)] if x - *first < 1.0 => *last = last.min(y),
            _ => kept.push((x, y)),
        }
    }
    kept
}

/// One value over time, and the surface below it.
fn line(facts: &Facts<'_>, most: u64, colour: &str, value: impl Fn(&Sampled<'_>) -> Option<u64>) -> String {
    let mut shapes = String::new();
    for samples in active_stretches(facts) {
        let middle = |sample: &Sampled<'_>| x(facts, sample.at + sample.point.1 as f64 / 2.0);
        let points = thinned(samples.iter().filter_map(|sample| Some((middle(sample), y(value(sample)?, most)))));
        let (Some((first, _)), Some((last, _))) = (points.first(), points.last()) else { continue };
        let path = points.iter().map(|(x, y)| format!("{x:.1} {y:.1}")).collect::<Vec<_>>().join("L");
        let _ = write!(
            shapes,
            "<path d=\"M{first:.1} {HEIGHT}L{path}L{last:.1} {HEIGHT}Z\" fill=\"var({colour})\" fill-opacity=\".16\"/>\
             <path d=\"M{path}\" fill=\"none\" stroke=\"var({colour})\" stroke-width=\"1.6\" stroke-linejoin=\"round\" vector-effect=\"non-scaling-stroke\"/>"
        );
    }
    shapes
}

/// Round times below the drawings, in seconds since the beginning.
pub(super) fn ticks(length: f64) -> Vec<(f64, String)> {
    const STEPS: [u32; 17] =
        [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_200, 1_800, 3_600, 7_200, 14_400, 28_800, 86_400];
    let fits = |step: &&u32| length / f64::from(**step) <= 8.0;
    let step = f64::from(*STEPS.iter().find(fits).unwrap_or(&604_800));
    let text = |at: f64| match step {
        _ if at == 0.0 => "0".to_owned(),
        step if step < 60.0 && length < 120.0 => format!("{at:.0} s"),
        step if step < 3_600.0 && length < 7_200.0 => {
            let (minutes, seconds) = ((at / 60.0).floor(), at % 60.0);
            if step < 60.0 { format!("{minutes:.0}:{seconds:02.0}") } else { format!("{minutes:.0} min") }
        }
        _ => format!("{:.0}:{:02.0} h", (at / 3_600.0).floor(), at % 3_600.0 / 60.0),
    };
    // The last one must not reach over the edge.
    let all = (0..).map(|number| f64::from(number) * step).take_while(|at| *at <= length * 0.96);
    all.map(|at| (at, text(at))).collect()
}

#[cfg(test)]
mod tests {
    use super::ticks;

    #[test]
    fn a_handful_of_round_times() {
        let texts = |length| ticks(length).into_iter().map(|(_, text)| text).collect::<Vec<_>>().join(" ");
        assert_eq!(texts(6.5), "0 1 s 2 s 3 s 4 s 5 s 6 s");
        assert_eq!(texts(95.0), "0 20 s 40 s 60 s 80 s");
        assert_eq!(texts(200.0), "0 0:30 1:00 1:30 2:00 2:30 3:00");
        assert_eq!(texts(3_000.0), "0 10 min 20 min 30 min 40 min");
        assert_eq!(texts(86_400.0), "0 4:00 h 8:00 h 12:00 h 16:00 h 20:00 h");
        assert_eq!(texts(0.5), "0");
    }
}
