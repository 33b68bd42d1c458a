//! Whether two spellings of a setting mean the same, and what the provider takes where the files say nothing.

use std::collections::BTreeSet;

use crate::upgrade::timers::seconds;

/// The defaults of providers 26.4.18 and 26.4.23, which show them only in a running server. Left out are those that
/// follow from the host or from another option.
const PROVIDER_DEFAULTS: &str = "cert.log_conflicts=no cert.optimistic_pa=yes debug=no evs.auto_evict=0 \
    evs.delay_margin=PT1S evs.delayed_keep_period=PT30S evs.inactive_check_period=PT0.5S evs.inactive_timeout=PT15S \
    evs.join_retrans_period=PT1S evs.keepalive_period=PT1S evs.max_install_timeouts=3 evs.send_window=4 \
    evs.stats_report_period=PT1M evs.suspect_timeout=PT5S evs.use_aggregate=true evs.user_send_window=2 \
    evs.view_forget_timeout=P1D gcache.keep_pages_size=0 gcache.mem_size=0 gcache.page_size=128M gcache.recover=yes \
    gcache.size=128M gcs.fc_debug=0 gcs.fc_factor=1.0 gcs.fc_limit=16 gcs.fc_master_slave=no gcs.fc_single_primary=no \
    gcs.max_packet_size=64500 gcs.max_throttle=0.25 gcs.recv_q_hard_limit=9223372036854775807 \
    gcs.recv_q_soft_limit=0.25 gcs.sync_donor=no gmcast.peer_timeout=PT3S gmcast.segment=0 gmcast.time_wait=PT5S \
    pc.announce_timeout=PT3S pc.checksum=false pc.ignore_quorum=false pc.ignore_sb=false pc.linger=PT20S pc.npvo=false \
    pc.recovery=true pc.weight=1 repl.causal_read_timeout=PT30S repl.commit_order=3 repl.key_format=FLAT8 \
    socket.recv_buf_size=auto socket.send_buf_size=auto socket.ssl_cert= socket.ssl_key=";

pub(super) fn provider_default(name: &str) -> Option<&'static str> {
    PROVIDER_DEFAULTS.split(' ').find_map(|option| option.strip_prefix(name)?.strip_prefix('='))
}

/// Whether a server that is given `written` shows `running`.
pub(super) fn is_same(name: &str, running: &str, written: &str) -> bool {
    if let (Some(a), Some(b)) = (number(running), number(written)) {
        return (a - b).abs() < 1e-6;
    }
    let is_file = name == "log_error" || name.ends_with("_file") || name.ends_with("_index");
    if is_file && !written.is_empty() {
        // The server adds a folder and an ending.
        let endings = ["", ".err", ".index"].map(|ending| format!("/{}{ending}", written.trim_start_matches("./")));
        return endings.iter().any(|ending| format!("/{running}").ends_with(ending));
    }
    list_members(running) == list_members(written)
}

/// A switch, a size or a time.
fn number(text: &str) -> Option<f64> {
    let text = text.to_uppercase();
    let size = |(unit, power): (char, i32)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * 1024_f64.powi(power));
    match text.as_str() {
        "ON" | "YES" | "TRUE" => Some(1.0),
        "OFF" | "NO" | "FALSE" => Some(0.0),
        _ => text.parse().ok().or_else(|| seconds(&text)).or_else(|| "KMGT".chars().zip(1..).find_map(size)),
    }
}

/// The members of a list. `--help` leaves out some flags that are off.
fn list_members(text: &str) -> BTreeSet<String> {
    let text = text.to_lowercase().replace("utf8mb3", "utf8");
    let words = text.split(',').map(|word| word.trim().trim_end_matches('/'));
    // `character_set_collations` shows each character set again before its collation.
    let short = |word: &str| match word.split_once('=') {
        Some((set, _)) => word.replace(&format!("={set}_"), "="),
        None => word.to_owned(),
    };
    words.filter(|word| !word.is_empty() && !word.ends_with("=off")).map(short).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_spelling_is_no_difference() {
        for (running, same, other) in [
            ("0.500000", "0.5", "5"),
            ("1G", "1024m", "1000M"),
            ("PT1M30S", "PT90S", "PT30S"),
            ("P1D", "PT24H", "PT1H"),
            ("false", "no", "yes"),
            ("utf8mb3_bin", "utf8_bin", "utf8mb4_bin"),
            ("a=on,b=off", "a=on", "a=on,b=on"),
            ("/tmp/", "/tmp", "/var/tmp"),
        ] {
            assert!(is_same("", running, same) && !is_same("", running, other), "{running}");
        }
        assert!(is_same("log_error", "./db.err", "db") && is_same("log_error", "/a/db", "/a/db"));
        assert!(!is_same("log_error", "./db.err", "b"));
    }
}
