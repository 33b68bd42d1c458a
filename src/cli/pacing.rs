//! `--window`, `--hold-before` and the throttle.

use std::time::Duration;

use clap::builder::{PossibleValuesParser, TypedValueParser};

use crate::config::{Address, parse_duration};
use crate::plan::check::{Finding, Verdict};
use crate::report::{self, Style};
use crate::run::pacing::{Hold, Pacing, Window};

/// When a run may work.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct PacingArgs {
    /// Work only in these times, such as 'Mon-Fri 01:00-05:00 Europe/Berlin'. No step begins that may end after them.
    #[arg(long, value_name = "'DAYS HH:MM-HH:MM ZONE'")]
    window: Option<Window>,
    /// Wait for `schema resume` before each such step, and notify; may be repeated.
    #[arg(long, value_name = "STEP", value_delimiter = ',', value_parser = hold_parser())]
    hold_before: Vec<Hold>,
    /// Wait between chunks and between nodes while an asynchronous replica is further behind, such as 10s.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_replica_lag: Option<Duration>,
    /// A replica for --max-replica-lag; may be repeated. [default: those that are connected to a node]
    #[arg(long = "replica", value_name = "HOST:PORT", value_parser = address)]
    replicas: Vec<String>,
}

/// When and how fast a schema change may work.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct RunPacingArgs {
    #[command(flatten)]
    times: PacingArgs,
    /// The share of the time in which row changes and copies work, such as 25%. `schema throttle` changes it meanwhile.
    #[arg(long, value_name = "SHARE", value_parser = percent)]
    throttle: Option<u8>,
}

impl RunPacingArgs {
    pub(super) fn applied_over(&self, configured: Pacing) -> Pacing {
        Pacing { throttle: self.throttle, ..self.times.applied_over(configured) }
    }
}

impl PacingArgs {
    /// What was typed, in the place of what is configured.
    pub(super) fn applied_over(&self, configured: Pacing) -> Pacing {
        Pacing {
            window: self.window.clone().or(configured.window),
            hold_before: self.hold_before.clone(),
            max_replica_lag: self.max_replica_lag.or(configured.max_replica_lag),
            replicas: self.replicas.clone(),
            throttle: configured.throttle,
        }
    }
}

fn hold_parser() -> impl TypedValueParser<Value = Hold> {
    const ALL: [Hold; 3] = [Hold::Swap, Hold::DataLoss, Hold::Node];
    let hold = |name: String| ALL.into_iter().find(|hold| hold.name() == name).ok_or("no such step");
    PossibleValuesParser::new(ALL.map(Hold::name)).try_map(hold)
}

fn address(text: &str) -> Result<String, String> {
    text.parse::<Address>().map(|_| text.to_owned()).map_err(|_| "write HOST:PORT".to_owned())
}

/// Reads `25%`.
pub(super) fn percent(text: &str) -> Result<u8, String> {
    let number = text.strip_suffix('%').and_then(|number| number.parse().ok());
    number.filter(|number| (1..=100).contains(number)).ok_or_else(|| "write a share from 1% to 100%".to_owned())
}

/// The findings of the pacing that a person should see.
pub(super) fn render_findings(findings: &[Finding], style: Style) -> String {
    report::plan::findings(findings.iter().filter(|finding| finding.verdict >= Verdict::Warned), style)
}
