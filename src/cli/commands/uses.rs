//! `schema uses`.

use std::path::PathBuf;

use crate::cli::terminal::output::Format;
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, block_on};
use crate::cluster::Connector;
use crate::config::ConnectionArgs;
use crate::engine::usage::{asked, uses};
use crate::failure::{ExitCode, Failure};
use crate::report;
use crate::sql::{Dialect, ServerVersion};

/// Shows which objects and recent queries use a table, a column or an index.
///
/// Reads only. If no use is found, the answer says what was not checked: a use may still exist.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema uses app.users.email
  schema uses app.users --format json
  schema uses app.users.by_email --queries /var/log/mysql/slow.log")]
pub(crate) struct Args {
    /// DB.TABLE, DB.TABLE.COLUMN or DB.TABLE.INDEX; names with dots stand in backquotes.
    #[arg(value_name = "NAME")]
    name: String,
    /// The database, where the name has none.
    #[arg(long, short = 'D', value_name = "DB")]
    database: Option<String>,
    /// A slow log, a general log, a report of pt-query-digest or plain SQL, `-` for standard input; may be repeated.
    #[arg(long, value_name = "FILE")]
    queries: Vec<PathBuf>,
    /// How to print the answer.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    // Only the quotes of names matter here.
    let asked = asked(&args.name, args.database.as_deref(), Dialect::new(ServerVersion::new(10, 11, 0)))?;
    let settings = global.settings(&args.connection)?;
    block_on(async {
        let connector = Connector::open(&settings).await?;
        let mut progress = |file: &str, bytes: u64| {
            if !global.quiet {
                output::note(&format!("{file}: {} MB read", bytes >> 20));
            }
        };
        let answer = uses(&connector, &settings, &asked, &args.queries, &mut progress).await?;
        match args.format {
            Format::Json => output::print_json(&report::uses::json(&answer))?,
            Format::Human => output::print_folded(&report::uses::human(&answer, screen::of_stdout()))?,
        }
        Ok(ExitCode::Done)
    })
}
