//! The codes of `--accept`, so that a mistyped one does not pass in silence.

use clap::ArgMatches;

use crate::report::one_line;

#[rustfmt::skip]
pub(super) const CODES: &[&str] = &[
    "ascii-only", "audit-crash", "backup", "balancer-on-host", "beside-framework", "can-start", "cluster-hang",
    "conversion-window",
    "copied-meanwhile", "data-loss", "disk-space", "drop-all", "dropped-column-unused",
    "edited-file", "error-log", "foreign-key-gap", "generated-column-unused", "host-is-the-nodes", "insert-id-lost",
    "keep-client-values", "known-bad-versions",
    "large-write-set", "lock-released", "lost-commands", "new-column-unused", "new-member-unused",
    "new-partition-unused", "no-balancer", "no-duplicates", "no-nulls", "no-orphans", "no-rollback", "no-writes", "no-zeros", "none-applied",
    "not-in-binlog", "osu-method", "out-of-order", "package-revision", "packages-offer-it", "parents-unchanged",
    "partial-revert", "partly-applied", "pass-over", "procedure-crash", "protocol", "provider", "purge-stops", "quorum",
    "read-only-changes", "read-only-lifted", "recompute-values", "replication-stops",
    "removed-member-unused", "removed-options", "renamed-column-unused", "renumbered-file", "replanned", "roll-unsafe",
    "rows-in-partitions", "rows-satisfy-check", "rows-unchecked", "run-again", "schema-differs", "settings-change",
    "single-writer", "slow-catch-up", "start-over", "temporary-table", "trigger-fails", "unique-key-gap", "unsupported-step",
    "untested-version", "values-change", "values-fit-new-type", "values-fit-old-type", "values-in-both-ranges",
    "versioned-tables", "write-stall", "writes-rejected",
];

/// A warning for each code that does not exist. It is no error, because a script may serve several releases.
pub(super) fn warnings(matches: &ArgMatches) -> Vec<String> {
    if let Some((_, inner)) = matches.subcommand() {
        return warnings(inner);
    }
    let typed = matches.try_get_many::<String>("accept").ok().flatten().into_iter().flatten();
    // `migrate` takes `CODE@ID`.
    let codes = typed.filter_map(|answer| answer.split('@').next());
    codes.filter(|code| !code.is_empty() && !CODES.contains(code)).map(warning).collect()
}

fn warning(code: &str) -> String {
    let nearest = CODES.iter().map(|known| (strsim::levenshtein(&code.to_lowercase(), known), known)).min();
    let tip = match nearest {
        Some((..=3, known)) => format!("Did you mean `{known}`?"),
        _ => "The plan prints the codes that it needs.".to_owned(),
    };
    format!("warning: `--accept {}` is an unknown code, and has no effect. {tip}", one_line(code))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reason_code::{Consequence, ReasonCode};

    #[test]
    fn each_harm_can_be_accepted() {
        for harm in ReasonCode::ALL.iter().filter(|code| code.consequence() == Consequence::Harm) {
            assert!(CODES.contains(&harm.accept_code()), "{harm:?}");
        }
    }
}
