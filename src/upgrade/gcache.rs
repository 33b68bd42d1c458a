//! Whether the write-set cache lasts for an incremental transfer, or a node would need a full one.

use serde::{Deserialize, Serialize};

use crate::plan::facts::{NodeObservation, seen_nodes};

/// What the other nodes can hand over, from their caches and the rate at which these fill.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Window {
    /// `gcache.size` of the node that keeps least, in bytes.
    pub cache_bytes: u64,
    /// How fast write sets fill the cache, in bytes a second.
    pub write_rate: f64,
    /// How long the node is expected to be away, in seconds.
    pub away_seconds: f64,
}

/// What a node will need to come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TransferForecast {
    /// The other nodes will still hold every write set that the node missed.
    Incremental,
    /// The node would miss more write sets than the others keep.
    Full,
    /// A number is missing.
    Unknown,
}

/// A donor keeps a reserve: it does not offer an incremental transfer that its cache could lose while sending. The
/// provider's own reserve is one part in 128; the rest allows for headers and for a rate that is not steady.
const USABLE_FRACTION: f64 = 0.75;

impl Window {
    /// How long a node can be away, in seconds; `None` when nothing is written.
    pub(crate) fn max_away_seconds(&self) -> Option<f64> {
        (self.write_rate > 0.0).then(|| self.cache_bytes as f64 * USABLE_FRACTION / self.write_rate)
    }

    /// Whether the node's absence fits into the window.
    pub(crate) fn forecast(&self) -> TransferForecast {
        match self.max_away_seconds() {
            Some(seconds) if seconds < self.away_seconds => TransferForecast::Full,
            _ => TransferForecast::Incremental,
        }
    }
}

/// How a node will come back after `away_seconds`, and for how many seconds the others keep what it misses; `None`
/// when that is not known, or when nothing is written.
pub(crate) fn forecast(nodes: &[NodeObservation], name: &str, away_seconds: f64) -> (TransferForecast, Option<f64>) {
    let others = || seen_nodes(nodes).filter(|(node, _)| *node != name).map(|(_, facts)| facts);
    let cache = others().map(|node| node.gcache_bytes).collect::<Option<Vec<_>>>();
    let cache = cache.and_then(|sizes| sizes.into_iter().min());
    // Both what a node writes and what it receives passes through its cache.
    let rated = others().map(|node| &node.rates).filter(|rates| rates.seconds > 0.0);
    let rate = rated.map(|rates| rates.replicated_bytes + rates.received_bytes).max_by(f64::total_cmp);
    match (cache, rate) {
        (Some(cache_bytes), Some(write_rate)) => {
            let window = Window { cache_bytes, write_rate, away_seconds };
            (window.forecast(), window.max_away_seconds())
        }
        _ => (TransferForecast::Unknown, None),
    }
}

/// The write sets that a node could send to another.
#[derive(Clone, Debug)]
pub(crate) struct WriteSetCache {
    pub cluster: String,
    /// `None` if it holds none.
    pub first: Option<i64>,
    pub last: Option<i64>,
}

/// Whether a stopped node with this `grastate.dat` may need an SST from nodes with these caches.
pub(crate) fn needs_sst(grastate: &str, caches: &[WriteSetCache]) -> bool {
    let value = |key: &str| grastate.lines().find_map(|line| line.strip_prefix(key)).map(str::trim);
    let Some(own) = value("seqno:").and_then(|it| it.parse::<i64>().ok()).filter(|own| *own >= 0) else { return true };
    let has_the_rest = |cache: &WriteSetCache| {
        Some(cache.cluster.as_str()) == value("uuid:")
            && (cache.last == Some(own) || cache.first.is_some_and(|first| (0..=own + 1).contains(&first)))
    };
    !caches.iter().any(has_the_rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cache_that_fills_sooner_than_the_node_is_back_means_a_full_transfer() {
        let window = Window { cache_bytes: 128 << 20, write_rate: 1e6, away_seconds: 60.0 };
        assert_eq!(window.forecast(), TransferForecast::Incremental);
        assert_eq!(Window { away_seconds: 120.0, ..window }.forecast(), TransferForecast::Full);
        assert_eq!(Window { write_rate: 0.0, away_seconds: 1e9, ..window }.forecast(), TransferForecast::Incremental);
    }

    #[test]
    fn an_ist_needs_the_next_write_set_of_the_same_cluster() {
        let caches = [WriteSetCache { cluster: "ab".into(), first: Some(10), last: Some(20) }];
        let state = |uuid: &str, seqno: i64| format!("# GALERA saved state\nuuid:    {uuid}\nseqno:   {seqno}\n");
        for (grastate, expected) in [
            (state("ab", 9), false),
            (state("ab", 20), false),
            (state("ab", 8), true),
            (state("ab", -1), true),
            (state("00", 15), true),
            (String::new(), true),
        ] {
            assert_eq!(needs_sst(&grastate, &caches), expected, "{grastate}");
        }
    }
}
