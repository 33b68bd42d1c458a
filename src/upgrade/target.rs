//! The version that an upgrade goes to, as a package manager and as a server call it.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::ProviderVersion;
use crate::sql::ServerVersion;

/// The version to install.
///
/// Package managers want their own spelling (`1:10.11.19-0+deb12u1`, `10.6.5_2-1.el9`), servers report another
/// (`10.11.19-MariaDB-0+deb12u1-log`, `10.6.5-2-MariaDB-enterprise-log`). Both begin with three numbers; what follows
/// is compared as far as the server shows it ([`Target::compare_with_running`]).
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Target {
    /// What `{version}` stands for in the commands, exactly as it was given or offered.
    pub text: String,
    /// The three numbers of the target's version.
    #[serde(with = "crate::plan::facts::version_text")]
    pub version: ServerVersion,
    /// What the package's version has after the three numbers and was asked for: the release of an enterprise server
    /// (`2`), the revision of a package (`0+deb12u1`, `1.el9`). `None` where the three numbers are all that is wanted.
    #[serde(default)]
    pub revision: Option<String>,
    /// No server is installed: the nodes have this version, and are only restarted.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart: bool,
    /// The release of the provider that is installed in the same stop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub provider: Option<String>,
    /// Each host is rebooted while its server is stopped.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reboot: bool,
    /// The one node that is restarted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<String>,
}

/// Whether a server runs a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Runs {
    Yes,
    /// The server runs another version, or another release or package revision of this one.
    No,
    /// The three numbers agree. Of the revision that was asked for, or of a restart, they say nothing.
    Unknown,
}

impl Target {
    /// Three numbers and nothing else.
    pub fn numbers(version: ServerVersion) -> Self {
        Self {
            text: version.to_string(),
            version,
            revision: None,
            restart: false,
            provider: None,
            reboot: false,
            only: None,
        }
    }

    /// Whether a node that reports this provider still needs the target's.
    pub(crate) fn replaces_provider(&self, reported: &str) -> bool {
        self.provider.as_deref().is_some_and(|wanted| ProviderVersion::read(wanted) != ProviderVersion::read(reported))
    }

    /// Whether the run is about this node.
    pub(crate) fn includes(&self, node: &str) -> bool {
        self.only.as_deref().is_none_or(|only| only == node)
    }

    /// The newest release of a series such as `11.8` that every host offers, or else the bare series. `None` for any other text.
    pub(crate) fn of_series(text: &str, available: &BTreeMap<String, Vec<Self>>) -> Option<Self> {
        let (major, minor) = text.trim().split_once('.')?;
        let first = ServerVersion::new(major.parse().ok()?, minor.parse().ok()?, 0);
        let everywhere =
            |version: &ServerVersion| available.values().all(|all| all.iter().any(|one| one.version == *version));
        let versions = available.values().flatten().map(|offer| offer.version);
        let newest = versions.filter(|version| version.series() == first.series()).filter(everywhere).max();
        Some(newest.map_or_else(|| Self { text: text.trim().to_owned(), ..Self::numbers(first) }, Self::numbers))
    }

    /// Whether the target names a series and no release. Such a target can be planned, but not installed.
    pub(crate) fn is_series(&self) -> bool {
        self.text.matches('.').count() == 1
    }

    /// Reads a version as people and package managers write it. A version without its last number is refused: an
    /// upgrade must be able to check that it arrived.
    ///
    /// # Errors
    /// A sentence that says what was expected.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        let expected = || {
            format!(
                "`{text}` is not a full version; expected something like 10.11.19, or the package's 1:10.11.19-0+deb12u1"
            )
        };
        let safe = |c: char| c.is_ascii_alphanumeric() || ".+-~:_".contains(c);
        if text.is_empty() || !text.chars().all(safe) {
            return Err(expected());
        }
        // The package's epoch is no part of the server's version.
        let bare = match text.split_once(':') {
            Some((epoch, rest)) if epoch.chars().all(|c| c.is_ascii_digit()) => rest,
            _ => text,
        };
        let (numbers, rest) = split_numbers(bare).ok_or_else(expected)?;
        let version = numbers.parse().map_err(|_| expected())?;
        Ok(Self { text: text.to_owned(), revision: revision(rest), ..Self::numbers(version) })
    }

    /// Whether a server whose `VERSION()` is `reported` runs this, as far as that shows.
    ///
    /// An enterprise server shows its release: `10.6.20-16-MariaDB-enterprise-log`. Debian and Ubuntu build the
    /// package's revision in: `10.11.19-MariaDB-0+deb12u1-log`. MariaDB's own RPM packages show neither.
    pub(crate) fn compare_with_running(&self, reported: &str) -> Runs {
        let bare = reported.strip_prefix("5.5.5-").unwrap_or(reported);
        let Some((numbers, rest)) = split_numbers(bare) else { return Runs::No };
        if numbers.parse() != Ok(self.version) {
            return Runs::No;
        }
        if self.restart {
            return Runs::Unknown;
        }
        let Some(asked) = &self.revision else { return Runs::Yes };
        let same = |yes: bool| if yes { Runs::Yes } else { Runs::No };
        let Some((release, built)) = rest.split_once("MariaDB") else { return Runs::Unknown };
        if built.starts_with("-enterprise") {
            let numbers = (leading_number(release.trim_matches('-')), leading_number(asked));
            return if let (Some(runs), Some(asked)) = numbers { same(runs == asked) } else { Runs::Unknown };
        }
        // `-0+deb12u1-log`, `-0+deb13u1 from Debian-log`
        let built = built.strip_prefix('-').unwrap_or(built);
        let built = built.split([' ', '-']).next().unwrap_or_default();
        if built.starts_with(|c: char| c.is_ascii_digit()) && !built.contains(':') {
            return same(built == asked || asked.strip_prefix(built).is_some_and(|more| more.starts_with("+b")));
        }
        Runs::Unknown
    }
}

/// The first three numbers of a version, and what follows them. A fourth number is an enterprise release.
fn split_numbers(text: &str) -> Option<(&str, &str)> {
    let end = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
    let mut dots = text[..end].match_indices('.').map(|(at, _)| at);
    let (_, second) = (dots.next()?, dots.next()?);
    let end = dots.next().unwrap_or(end);
    if end == second + 1 || text[end..].starts_with(|c: char| c.is_ascii_alphabetic()) {
        return None;
    }
    Some((&text[..end], &text[end..]))
}

/// What a package's version says after its numbers. `+maria~deb12` names the system that it was built for, and
/// `-MariaDB-log` is the end of what a server says of itself.
fn revision(rest: &str) -> Option<String> {
    let rest = rest.trim_start_matches(['-', '_', '.', '+', '~']);
    let counts = rest.starts_with(|c: char| c.is_ascii_digit());
    counts.then(|| rest.to_owned())
}

fn leading_number(text: &str) -> Option<u32> {
    let end = text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len());
    text[..end].parse().ok()
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.revision {
            None if !self.is_series() => write!(f, "{}", self.version),
            _ => write!(f, "{}", self.text),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_package_managers_offer() {
        for (text, revision) in [
            ("10.11.19", None),
            ("1:10.11.19-0+deb12u1", Some("0+deb12u1")),
            ("10.11.19-1.el9", Some("1.el9")),
            ("10.11.19_16-1.el9", Some("16-1.el9")),
            ("10.11.19.16", Some("16")),
            ("10.11.19-MariaDB-log", None),
            (" 1:10.11.19+maria~deb12 ", None),
        ] {
            let target = Target::parse(text).unwrap();
            assert_eq!(target.version, ServerVersion::new(10, 11, 19), "{text}");
            assert_eq!(target.text, text.trim());
            assert_eq!(target.revision.as_deref(), revision, "{text}");
        }
        for text in
            ["", "10.11", "10.11.", "latest", "(none)", "10.11.19; reboot", "10.11.19 x", "x:10.11.19", "10.11.19rc"]
        {
            assert!(Target::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_release_and_a_revision_are_compared_where_the_server_shows_them() {
        use Runs::{No, Unknown, Yes};
        for (target, reported, expected) in [
            ("10.11.19", "10.11.19-MariaDB-0+deb12u1-log", Yes),
            ("10.11.19", "5.5.5-10.11.18-MariaDB", No),
            ("10.11.19", "a build of our own", No),
            ("10.6.20", "10.6.20-16-MariaDB-enterprise-log", Yes),
            ("10.6.20-16", "10.6.20-16-MariaDB-enterprise-log", Yes),
            ("10.6.20-17", "10.6.20-16-MariaDB-enterprise-log", No),
            ("10.6.20_17-1.el9", "10.6.20-17-MariaDB-enterprise", Yes),
            ("1:10.6.20.17+maria~deb12", "10.6.20-16-MariaDB-enterprise", No),
            ("10.6.20-16", "10.6.20-MariaDB-enterprise", Unknown),
            ("1:10.11.19-0+deb12u1", "10.11.19-MariaDB-0+deb12u1-log", Yes),
            ("1:10.11.19-0+deb12u1+b1", "10.11.19-MariaDB-0+deb12u1", Yes),
            ("1:10.11.19-0+deb12u2", "10.11.19-MariaDB-0+deb12u1-log", No),
            ("1:11.8.3-0+deb13u1", "11.8.3-MariaDB-0+deb13u1 from Debian-log", Yes),
            ("10.11.19-1.el9", "10.11.19-MariaDB-log", Unknown),
            ("10.11.19-1.el9", "10.11.19-MariaDB", Unknown),
            ("1:10.11.19+maria~deb12", "10.11.19-MariaDB-deb12-log", Yes),
            ("10.11.19-1.el9", "10.11.19-MariaDB-1:10.11.19+maria~ubu2204", Unknown),
        ] {
            assert_eq!(
                Target::parse(target).unwrap().compare_with_running(reported),
                expected,
                "{target} on {reported}"
            );
        }
    }
}
