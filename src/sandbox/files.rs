//! The files that a sandbox writes for its servers, its clients and the other commands.

use std::fs::{DirBuilder, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

use super::error::{Doing, Error, Result};

/// The account that the tool uses: all privileges.
pub(super) const ADMIN: &str = "schema";
/// The account of applications: everything in databases, nothing above them.
pub(super) const APP: &str = "app";
/// The account of HAProxy's health check: it may log in, and no more. It has no password, for the check cannot send one.
pub(super) const HEALTH_CHECK_USER: &str = "haproxy_check";

/// Writes a file that only its owner may read.
pub(super) fn write_secret(path: &Path, text: &str) -> Result<()> {
    let doing = || format!("Cannot write {}", path.display());
    let mut file = OpenOptions::new().write(true).create(true).truncate(true).mode(0o600).open(path).doing(doing)?;
    file.write_all(text.as_bytes()).doing(doing)
}

pub(super) fn write(path: &Path, text: &str) -> Result<()> {
    std::fs::write(path, text).doing(|| format!("Cannot write {}", path.display()))
}

pub(super) fn read(path: &Path) -> Result<String> {
    std::fs::read_to_string(path).doing(|| format!("Cannot read {}", path.display()))
}

/// Replaces a text in a file, and keeps whatever else a person has changed there.
pub(super) fn replace_in(path: &Path, old: &str, new: &str) -> Result<()> {
    write(path, &read(path)?.replace(old, new))
}

/// Reads a record that [`write_json`] has written.
pub(super) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Result<T> {
    serde_json::from_str(&read(path)?).map_err(std::io::Error::from).doing(|| format!("Cannot read {}", path.display()))
}

/// Writes a record. `whose` begins its name in a message: "the node's".
pub(super) fn write_json(path: &Path, record: &impl serde::Serialize, whose: &str) -> Result<()> {
    let json = serde_json::to_string_pretty(record).map_err(std::io::Error::from);
    write(path, &json.doing(|| format!("Cannot write {whose} record"))?)
}

pub(super) fn make_dir(path: &Path) -> Result<()> {
    std::fs::create_dir_all(path).doing(|| format!("Cannot make the folder {}", path.display()))
}

/// Makes a folder that only this user may change, or takes one that is so already. Others may be first in a shared place such
/// as `/tmp`, and what a sandbox's files name is run.
pub(super) fn make_own_dir(path: &Path, mode: u32) -> Result<bool> {
    let doing = || format!("Cannot make the folder {}", path.display());
    let made = match DirBuilder::new().mode(mode).create(path) {
        Ok(()) => true,
        Err(error) if error.kind() == std::io::ErrorKind::AlreadyExists => false,
        Err(source) => return Err(Error::Io { doing: doing(), source }),
    };
    must_be_ours(path)?;
    // The umask must not decide, nor whoever made it.
    std::fs::set_permissions(path, Permissions::from_mode(mode)).doing(doing)?;
    Ok(made)
}

/// Refuses a folder that belongs to somebody else, also one that somebody else's link leads to.
pub(super) fn must_be_ours(path: &Path) -> Result<()> {
    let doing = || format!("Cannot look at {}", path.display());
    let (named, real) = (path.symlink_metadata().doing(doing)?, path.metadata().doing(doing)?);
    let me = nix::unistd::geteuid().as_raw();
    if real.is_dir() && named.uid() == me && real.uid() == me {
        return Ok(());
    }
    Err(Error::Foreign(path.to_owned()))
}

/// `bytes` random bytes from the kernel in hexadecimal digits.
pub(super) fn random_hex(bytes: usize) -> Result<String> {
    let mut buffer = vec![0; bytes];
    getrandom::fill(&mut buffer).map_err(std::io::Error::from).doing(|| "Cannot draw a password".into())?;
    Ok(hex::encode(buffer))
}

/// The statements that make the accounts, one a line. They run in the first data folder, before there is a cluster.
pub(super) fn create_accounts_sql(admin_password: &str, app_password: &str) -> String {
    let check = HEALTH_CHECK_USER;
    format!(
        "set password for root@localhost = password('{admin_password}');\n\
         delete from global_priv where user in ('', 'root') and host <> 'localhost';\n\
         delete from proxies_priv where host <> 'localhost';\n\
         flush privileges;\n\
         create user `{ADMIN}`@'%' identified by '{admin_password}';\n\
         grant all privileges on *.* to `{ADMIN}`@'%' with grant option;\n\
         create user {APP}@'%' identified by '{app_password}';\n\
         grant select, insert, update, delete, create, drop, alter, index, references, create view, show view, trigger, \
         create routine, alter routine, execute, event, lock tables, create temporary tables on *.* to {APP}@'%';\n\
         create user {check}@'%';\n"
    )
}

/// An option file for the command line clients.
pub(super) fn client_cnf(user: &str, password: &str, port: u16) -> String {
    format!("[client]\nprotocol = tcp\nhost = 127.0.0.1\nport = {port}\nuser = {user}\npassword = {password}\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_of_somebody_else_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let own = dir.path().join("own");
        std::fs::create_dir(&own).unwrap();
        std::fs::set_permissions(&own, Permissions::from_mode(0o777)).unwrap();
        assert!(!make_own_dir(&own, 0o700).unwrap());
        assert_eq!(own.metadata().unwrap().permissions().mode() & 0o777, 0o700);
        // Only root can make one of somebody else's; others have `/`, which is root's.
        let foreign = if nix::unistd::geteuid().is_root() {
            std::os::unix::fs::chown(&own, Some(65534), None).unwrap();
            own
        } else {
            "/".into()
        };
        let link = dir.path().join("link");
        std::os::unix::fs::symlink(&foreign, &link).unwrap();
        for path in [foreign, link] {
            assert!(matches!(make_own_dir(&path, 0o700), Err(Error::Foreign(_))), "{}", path.display());
        }
    }
}
