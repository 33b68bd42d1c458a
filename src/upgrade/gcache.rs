//! Whether the write-set cache lasts for an incremental transfer, or a node would need a full one.

use serde::{Deserialize, Serialize};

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
}
