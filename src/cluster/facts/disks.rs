//! Free disk space, by the server's plugin `disks`.

use std::path::Path;

use crate::cluster::{ClusterError, Session};
use crate::plan::facts::{Seen, Unseen};
use crate::server_error;
use crate::sql::hex_text;

pub(super) const DISKS: &str = "SELECT path, available, total FROM information_schema.disks";

/// In bytes.
#[derive(Clone, Copy)]
pub(crate) struct Disk {
    pub(crate) free: u64,
    pub(crate) total: u64,
}

/// The disk of a database, whose folder may be a mount of its own.
pub(crate) async fn disk_of(session: &mut Session, database: &str) -> Result<Seen<Disk>, ClusterError> {
    let sql = format!("SELECT CONCAT(@@datadir, CAST(CONVERT({} USING filename) AS BINARY))", hex_text(database));
    session.send_ahead(&[&sql, DISKS]).await?;
    let folder: String = session.query(&sql).await?.scalar()?.unwrap_or_default();
    Ok(Disks::read(session).await?.holding(&folder))
}

/// A server's disks, each with its mount point.
pub(super) struct Disks(Seen<Vec<(String, Disk)>>);

impl Disks {
    pub(super) async fn read(session: &mut Session) -> Result<Self, ClusterError> {
        let rows = match session.query(DISKS).await {
            Ok(rows) => rows,
            Err(ClusterError::Server { code: server_error::UNKNOWN_TABLE, .. }) => {
                let why = "the server's plugin `disks` is not loaded".to_owned();
                return Ok(Self(Err(Unseen { why, grant: None })));
            }
            Err(error @ ClusterError::Server { .. }) => return Ok(Self(Err(error.into()))),
            Err(error) => return Err(error),
        };
        let mut disks = Vec::new();
        for row in rows.iter() {
            let bytes = |column: usize| row.get::<u64>(column).map(|kibibytes| kibibytes.saturating_mul(1024));
            disks.push((row.get::<String>(0)?, Disk { free: bytes(1)?, total: bytes(2)? }));
        }
        Ok(Self(Ok(disks)))
    }

    pub(super) fn holding(&self, folder: &str) -> Seen<Disk> {
        let above =
            self.0.as_ref().map_err(Unseen::clone)?.iter().filter(|(mount, _)| Path::new(folder).starts_with(mount));
        let nearest = above.max_by_key(|(mount, _)| mount.len()).map(|(_, disk)| *disk);
        nearest.ok_or_else(|| Unseen { why: format!("the server's list of disks has none for {folder}"), grant: None })
    }

    /// `folders` is a list as in `tmpdir`, whose members the server takes in turn.
    pub(super) fn least_free(&self, folders: &str) -> Option<u64> {
        folders.split(':').filter_map(|folder| self.holding(folder).ok()).map(|disk| disk.free).min()
    }
}
