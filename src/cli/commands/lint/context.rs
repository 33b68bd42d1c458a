//! Context: a dump, sizes, a version.

use super::Args;
use crate::cli::beside;
use crate::cli::terminal::output;
use crate::engine::usage::read_queries;
use crate::failure::Failure;
use crate::lint::{Context, LintConfig};
use crate::plan::Policy;

/// What the command line says about the servers.
pub(super) fn read_context(args: &Args, config: &LintConfig, policy: Policy) -> Result<Context, Failure> {
    let mut context = Context { runs_through_schema: config.runs_through_schema, policy, ..Context::default() };
    context.stats = args.stats.as_deref().map(beside::stats).transpose()?;
    let measured = context.stats.as_ref().and_then(|stats| stats.server_version.as_deref());
    if let Some(version) = args.server_version.as_deref().or(config.server_version.as_deref()).or(measured) {
        context.version = Some(version.parse().map_err(|error| Failure::usage(format!("{error}.")))?);
    }
    if let Some(path) = &args.schema {
        context.read_schema(&beside::read_schema_dump(path, context.dialect())?);
    }
    let dialect = context.dialect();
    for file in &args.queries {
        let read = read_queries(file, &mut |_, _| (), &mut |seen, source| context.queries.add(seen, source, dialect))?;
        if let Err(blind) = read {
            output::note(&format!("Not looked at: {}: {} {}", blind.source, blind.why, blind.next));
        }
    }
    Ok(context)
}
