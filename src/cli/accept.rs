//! `--accept`.

use crate::consent::Consent;

/// The answers of a command line.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct AcceptArg {
    /// Answer the question CODE@ID, or each one of a CODE; may be repeated.
    #[arg(long, value_name = "CODE[@ID]")]
    accept: Vec<Consent>,
}

impl AcceptArg {
    pub(crate) fn consent(&self) -> Consent {
        self.accept.iter().fold(Consent::NONE, Consent::and)
    }
}
