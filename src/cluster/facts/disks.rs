//! Free disk space, by the server's plugin `disks`.

use std::path::Path;

use crate::cluster::{ClusterError, Session};
use crate::plan::facts::{Seen, Unseen};
use crate::server_error;
use crate::sql::hex_text;

pub(super) const DISKS: &str = "SELECT path, available, total FROM information_schema.disks";

/// In bytes.
pub(crate) struct Disk {
    pub(crate) free: u64,
    pub(crate) total: u64,
}

/// The disk of a database, whose folder may be a mount of its own.
pub(crate) async fn disk_of(session: &mut Session, database: &str) -> Result<Seen<Disk>, ClusterError> {
    let sql = format!("SELECT CONCAT(@@datadir, CAST(CONVERT({} USING filename) AS BINARY))", hex_text(database));
    session.send_ahead(&[&sql, DISKS]).await?;
    let folder: String = session.query(&sql).await?.scalar()?.unwrap_or_default();
    holding(session, &folder).await
}

pub(super) async fn holding(session: &mut Session, folder: &str) -> Result<Seen<Disk>, ClusterError> {
    let rows = match session.query(DISKS).await {
        Ok(rows) => rows,
        Err(ClusterError::Server { code: server_error::UNKNOWN_TABLE, .. }) => {
            let why = "the server's plugin `disks` is not loaded".to_owned();
            return Ok(Err(Unseen { why, grant: None }));
        }
        Err(error @ ClusterError::Server { .. }) => return Ok(Err(error.into())),
        Err(error) => return Err(error),
    };
    let mut found = Err(Unseen { why: format!("the server's list of disks has none for {folder}"), grant: None });
    let mut longest = 0;
    for row in rows.iter() {
        let mount: String = row.get(0)?;
        if Path::new(folder).starts_with(&mount) && mount.len() >= longest {
            let bytes = |column: usize| row.get::<u64>(column).map(|kibibytes| kibibytes.saturating_mul(1024));
            (found, longest) = (Ok(Disk { free: bytes(1)?, total: bytes(2)? }), mount.len());
        }
    }
    Ok(found)
}
