//! The group communication's timers: why writes stall when a node comes back, and how a run makes that short.
//!
//! From the source of provider 26.4.23 (`gcomm/src/evs_proto.cpp`, `pc.cpp`), and seen with `evs.debug_log_mask`: no
//! write set is ordered from the first message of the returning node until the new view is primary. Under load that
//! takes one to three rounds of waiting for a message to be sent again:
//! 1. The members' state messages disagree about what is still on its way. A corrected one is held back by a fixed
//!    100 ms (`join_rate_limit`) and then sent after `evs.join_retrans_period`.
//! 2. A commit message that arrives before the one that it answers is dropped; `evs.join_retrans_period`.
//! 3. The first message of a member that was quicker into the new view is dropped (`handle_user_from_different_view`);
//!    `evs.keepalive_period`.
//!
//! With `pc.wait_prim` the returning node looks only every half second whether it belongs to the primary component.
//! The provider takes no period below 0.1 s (`EvsRetransPeriodMin`), so 0.1 to 0.3 s is the least.

use std::collections::BTreeMap;

/// The options with which a node comes back quickly, to be given at its start.
pub(crate) const JOIN_OPTIONS: &str = "evs.keepalive_period=PT0.1S;evs.join_retrans_period=PT0.1S;pc.wait_prim=no";

/// The options of [`JOIN_OPTIONS`] that can be set on a running server.
const TIMERS: [&str; 2] = ["evs.keepalive_period", "evs.join_retrans_period"];

/// Takes the value of `evs.keepalive_period` at a start, unless it has one of its own.
const CAUSAL_KEEPALIVE_OPTION: &str = "evs.causal_keepalive_period";

/// The least that the provider takes, in its spelling and in seconds.
const MIN_TIMER_PERIOD: (&str, f64) = ("PT0.1S", 0.1);

/// The time between two looks at the primary component, in seconds (`gcomm/src/pc.cpp`).
const WAIT_PRIM_POLL_SECONDS: f64 = 0.5;

/// A provider's options, key by key.
type Options = BTreeMap<String, String>;

/// The timers in a node's provider options that are longer than they need be, with their values.
pub(crate) fn slow_timers(options: &Options) -> Options {
    let slow = |name: &&str| {
        let value = options.get(*name)?;
        seconds(value).is_some_and(|time| time > MIN_TIMER_PERIOD.1).then(|| ((*name).to_owned(), value.clone()))
    };
    TIMERS.iter().filter_map(slow).collect()
}

/// Whether this is a timer with the value that a run gives it.
pub(crate) fn is_shortened(name: &str, value: &str) -> bool {
    (TIMERS.contains(&name) || name == CAUSAL_KEEPALIVE_OPTION)
        && seconds(value).is_some_and(|time| time <= MIN_TIMER_PERIOD.1)
}

/// The timers to give back to a node whose option files have these provider options, after a start with [`JOIN_OPTIONS`].
pub(crate) fn timers_of_files(files: &Options) -> Options {
    let of = |name: &str| files.get(name).map_or("PT1S", String::as_str);
    let causal = files.get(CAUSAL_KEEPALIVE_OPTION).map_or(of(TIMERS[0]), String::as_str);
    let all = TIMERS.map(|name| (name, of(name))).into_iter().chain([(CAUSAL_KEEPALIVE_OPTION, causal)]);
    all.filter(|(name, value)| !is_shortened(name, value)).map(|(name, value)| (name.into(), value.into())).collect()
}

/// These timers at their least, as a value for `wsrep_provider_options`.
pub(crate) fn shortest_timers_option<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    names.into_iter().map(|name| format!("{name}={}", MIN_TIMER_PERIOD.0)).collect::<Vec<_>>().join(";")
}

/// Timers with their values, as a value for `wsrep_provider_options`.
pub(crate) fn timers_as_option(timers: &Options) -> String {
    timers.iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join(";")
}

/// A `wsrep_provider_options` value as a SET of the variables that the plugin `wsrep_provider` has in its place.
pub(crate) fn timers_as_variables(option: &str) -> String {
    let assignment = |timer: &str| {
        let (name, value) =
            timer.split_once('=').filter(|(name, _)| TIMERS.contains(name) || *name == CAUSAL_KEEPALIVE_OPTION)?;
        Some(format!("GLOBAL wsrep_provider_{} = {}", name.replace('.', "_"), seconds(value)?))
    };
    format!("SET {}", option.split(';').filter_map(assignment).collect::<Vec<_>>().join(", "))
}

/// Whether the group puts out members that are late (`evs.auto_evict`). With shorter timers it would judge them more
/// harshly, so these are left alone.
pub(crate) fn has_auto_evict(options: &Options) -> bool {
    options.get("evs.auto_evict").is_some_and(|value| value != "0")
}

/// The longest stall of writes when a node with these options comes back, in seconds; `None` when they are not known.
pub(super) fn max_join_stall_seconds(options: &Options) -> Option<f64> {
    let [keepalive, retrans] = TIMERS.map(|name| seconds(options.get(name)?));
    let waits = !options.get("pc.wait_prim").is_some_and(|value| is_off(value));
    Some(2.0 * retrans? + keepalive? + if waits { WAIT_PRIM_POLL_SECONDS } else { 0.0 })
}

/// The stall with [`JOIN_OPTIONS`] on every node, in seconds.
pub(super) const MIN_JOIN_STALL_SECONDS: f64 = 3.0 * MIN_TIMER_PERIOD.1;

/// That stall as clients see it: the timers' waits, and the time that the members take to install the new view.
pub(super) const QUICK_JOIN_STALL: &str = "0.2 to 0.5 s";

/// The provider prints a switch as it was written.
pub(super) fn is_off(value: &str) -> bool {
    ["no", "false", "off", "0"].contains(&value.to_lowercase().as_str())
}

/// Reads the provider's way to write times: `PT0.1S`, `PT1M30S`, `P1D`, or plain seconds.
pub(super) fn seconds(text: &str) -> Option<f64> {
    let Some(period) = text.strip_prefix('P') else { return text.parse().ok() };
    let part = |part: &str| {
        let units = [('S', 1.0), ('M', 60.0), ('H', 3600.0), ('D', 86_400.0)];
        let part = part.trim_start_matches('T');
        units.into_iter().find_map(|(unit, factor)| Some(part.strip_suffix(unit)?.parse::<f64>().ok()? * factor))
    };
    period.split_inclusive(['D', 'H', 'M', 'S']).map(part).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_timers_are_found_and_can_be_put_back() {
        let options = |pairs: &[(&str, &str)]| -> Options {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let own = options(&[
            ("evs.join_retrans_period", "PT1S"),
            ("evs.keepalive_period", "PT0.1S"),
            ("evs.auto_evict", "0"),
        ]);
        let slow = slow_timers(&own);
        assert_eq!(timers_as_option(&slow), "evs.join_retrans_period=PT1S");
        assert_eq!(shortest_timers_option(slow.keys()), "evs.join_retrans_period=PT0.1S");
        assert_eq!(
            timers_as_option(&timers_of_files(&options(&[("evs.keepalive_period", "PT3S")]))),
            "evs.causal_keepalive_period=PT3S;evs.join_retrans_period=PT1S;evs.keepalive_period=PT3S"
        );
        assert!(!has_auto_evict(&own));
        assert!(has_auto_evict(&options(&[("evs.auto_evict", "3")])));
        // What cannot be read is left alone.
        assert!(slow_timers(&options(&[("evs.join_retrans_period", "soon")])).is_empty());
    }
}
