//! The build script. It gives `schema --version` the commit, where the source is a git checkout.

use std::path::Path;
use std::process::Command;

/// What the program is made of.
const SOURCES: [&str; 4] = ["src", "docs/rules", "Cargo.toml", "Cargo.lock"];

fn main() {
    let mut watched = Vec::from(SOURCES.map(String::from));
    // A debug build is not repeated for a commit alone. It goes on naming the state from which it was built.
    if std::env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        watched.extend(git(&["rev-parse", "--git-path", "logs/HEAD"]).filter(|log| Path::new(log).exists()));
    }
    for path in watched {
        println!("cargo::rerun-if-changed={path}");
    }
    println!("cargo::rustc-env=SCHEMA_VERSION={}{}", env!("CARGO_PKG_VERSION"), commit().unwrap_or_default());
}

fn commit() -> Option<String> {
    let id = git(&["rev-parse", "--short=8", "HEAD"])?;
    let changes = git(&[&["status", "--porcelain", "--"], &SOURCES[..]].concat())?;
    Some(format!(" ({id}{})", if changes.is_empty() { "" } else { ", modified" }))
}

fn git(arguments: &[&str]) -> Option<String> {
    // Without `--git-dir`, a source archive that is unpacked inside another repository would get that one's commit.
    let output = Command::new("git").args(["--git-dir=.git", "--no-optional-locks"]).args(arguments).output().ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
