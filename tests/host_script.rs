//! The script that an upgrade runs on each host, as far as it only reads. `tests/bench/packages` tries its installations.

use crate::deadline::command;

/// A start that missed these options would lose the node's gcache size, segment and TLS.
#[test]
fn provider_options_are_read_in_every_spelling() {
    let version = command("/usr/sbin/mariadbd").args(["--no-defaults", "--version"]).output().unwrap().stdout;
    let version = String::from_utf8(version).unwrap();
    let (numbers, _) = version.split_once(" Ver ").unwrap().1.split_once('-').unwrap();
    for name in ["wsrep_provider_options", "loose-wsrep_provider_options", "loose_wsrep-provider-options"] {
        let home = tempfile::tempdir().unwrap();
        let options = format!("[galera]\n{name} = \"gcache.size=2G; gmcast.segment=1\"\n");
        std::fs::write(home.path().join("my.cnf"), options).unwrap();
        let ran = command("sh")
            .args([concat!(env!("CARGO_MANIFEST_DIR"), "/src/engine/upgrade/host.sh"), "try_installed", numbers, ""])
            .env("MARIADB_HOME", home.path())
            .output()
            .unwrap();
        assert_eq!(
            String::from_utf8_lossy(&ran.stdout),
            "provider-options=gcache.size=2G;gmcast.segment=1\n",
            "{ran:?}"
        );
    }
}
