//! `schema throttle`.

use std::time::Duration;

use serde_json::json;

use super::pause::{NOTHING_RUNS, send_requests_to_run};
use crate::cli::Global;
use crate::cli::pacing::percent;
use crate::cli::terminal::consent::Yes;
use crate::cli::terminal::output;
use crate::config::{ConnectionArgs, parse_duration};
use crate::failure::{ExitCode, Failure};
use crate::text::seconds;

/// Changes how fast the run in progress changes and copies rows.
///
/// Works from any host, and holds until the run's process ends.
#[derive(Debug, clap::Args)]
#[command(arg = output::human_only_format_arg())]
#[command(after_help = "\
Examples:
  schema throttle 25%
  schema throttle 100% --max-replica-lag 10s")]
pub(crate) struct Args {
    /// The share of the time in which row changes and copies work. 100% is full speed.
    #[arg(value_name = "SHARE", value_parser = percent, required_unless_present = "max_replica_lag")]
    share: Option<u8>,
    /// Wait while an asynchronous replica is further behind, such as 10s. 0 waits for none.
    #[arg(long, value_name = "TIME", value_parser = parse_duration)]
    max_replica_lag: Option<Duration>,
    #[command(flatten)]
    confirm: Yes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let (mut fields, mut said) = (json!({}), Vec::new());
    if let Some(share) = args.share {
        fields["throttle"] = share.into();
        said.push(format!("changes and copies rows {share}% of the time"));
    }
    if let Some(limit) = args.max_replica_lag {
        fields["max_replica_lag"] = json!(limit);
        said.push(match limit.is_zero() {
            true => "waits for no replica".to_owned(),
            false => format!("waits for replicas that are more than {} behind", seconds(limit.as_secs_f64())),
        });
    }
    let reached = send_requests_to_run("schema throttle", &fields, &args.connection, global)?;
    output::print_last_word(
        &reached.map_or(NOTHING_RUNS.to_owned(), |it| format!("Run {} {}.", it.run, said.join(", and "))),
    );
    Ok(ExitCode::Done)
}
