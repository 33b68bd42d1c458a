//! Programs from PyPI and npm, at the versions in the files beside this one. They are installed once, into `target/tmp`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use crate::support::Ran;

/// Folders for `PYTHONPATH`.
pub static PYTHON_FRAMEWORKS: LazyLock<PathBuf> =
    LazyLock::new(|| from_pypi("frameworks", include_str!("frameworks.txt")));
pub static MCP_CLIENT: LazyLock<PathBuf> = LazyLock::new(|| from_pypi("mcp", include_str!("mcp.txt")));
pub static OPTUNA: LazyLock<PathBuf> = LazyLock::new(|| from_pypi("optuna", include_str!("optuna.txt")));
pub static OPENSTACK: LazyLock<PathBuf> = LazyLock::new(|| from_pypi("openstack", include_str!("openstack.txt")));

/// The folder `node_modules` with the frameworks for JavaScript.
pub static JS_FRAMEWORKS: LazyLock<PathBuf> = LazyLock::new(|| {
    let folder = installed("js", "package-lock.json", include_str!("package-lock.json"), |folder| {
        std::fs::write(folder.join("package.json"), include_str!("package.json")).unwrap();
        let mut npm = Command::new("npm");
        npm.args(["ci", "--engine-strict", "--ignore-scripts", "--no-audit", "--no-fund"]);
        npm
    });
    folder.join("node_modules")
});

/// Python with the packages of a folder.
pub fn python(packages: &Path) -> Command {
    let mut command = Command::new("/usr/bin/python3");
    command.env("PYTHONPATH", packages).env("PYTHONDONTWRITEBYTECODE", "1");
    command
}

fn from_pypi(name: &str, requirements: &str) -> PathBuf {
    installed(name, "requirements.txt", requirements, |_| {
        let mut pip = Command::new("/usr/bin/pip3");
        pip.args(["install", "--quiet", "--no-deps", "--no-compile", "--target", ".", "-r", "requirements.txt"]);
        pip
    })
}

/// Runs `installer` in a new folder that holds `list` as `file`, unless the same list is installed there already.
fn installed(name: &str, file: &str, list: &str, installer: impl FnOnce(&Path) -> Command) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("pinned").join(name);
    let done = folder.join("installed");
    if std::fs::read_to_string(&done).ok().as_deref() != Some(list) {
        if folder.exists() {
            std::fs::remove_dir_all(&folder).unwrap();
        }
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join(file), list).unwrap();
        Ran::from(installer(&folder).current_dir(&folder).output().unwrap()).expect_code(0);
        std::fs::write(done, list).unwrap();
    }
    folder
}
