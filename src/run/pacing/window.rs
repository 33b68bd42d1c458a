//! The times in which a run may work: `Mon-Fri 01:00-05:00 Europe/Berlin`.

use std::fmt;
use std::str::FromStr;

use jiff::civil::{Date, DateTime, Time};
use jiff::tz::{AmbiguousOffset, TimeZone};
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

const DAYS: [&str; 7] = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/// The number of minutes in a day.
const MINUTES_PER_DAY: u16 = 24 * 60;
/// How many days are looked ahead. Each weekday comes twice, so once without a change of the clocks.
const LOOKAHEAD_DAYS: usize = 17;

/// A weekly window, by the wall clock of a time zone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Window {
    text: String,
    /// The weekdays on which the window opens, beginning with Monday.
    days: [bool; 7],
    /// The opening and closing times, in minutes since midnight of the day on which the window opens.
    from: u16,
    to: u16,
    zone: String,
}

impl Window {
    pub fn zone(&self) -> &str {
        &self.zone
    }
}

impl FromStr for Window {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let words: Vec<&str> = text.split_whitespace().collect();
        let wrong = |why: &str| format!("{why}; write a window like 'Mon-Fri 01:00-05:00 Europe/Berlin'");
        let [days, times, zone] = words[..] else { return Err(wrong("it takes days, times and a time zone")) };
        let days =
            weekdays(days).ok_or_else(|| wrong(&format!("`{days}` is not Mon-Fri, Sat,Sun, daily or the like")))?;
        let range = times.split_once('-').and_then(|(from, to)| Some((minutes(from)?, minutes(to)?)));
        let (from, to) = range
            .filter(|(from, to)| *from < MINUTES_PER_DAY && from != to)
            .ok_or_else(|| wrong(&format!("`{times}` is not a range of HH:MM-HH:MM")))?;
        let to = if to < from { to + MINUTES_PER_DAY } else { to };
        Ok(Self { text: words.join(" "), days, from, to, zone: zone.to_owned() })
    }
}

fn weekdays(text: &str) -> Option<[bool; 7]> {
    if text.eq_ignore_ascii_case("daily") {
        return Some([true; 7]);
    }
    let number = |name: &str| DAYS.iter().position(|day| day.eq_ignore_ascii_case(name));
    let mut days = [false; 7];
    for part in text.split(',') {
        let (first, last) = part.split_once('-').unwrap_or((part, part));
        let (first, last) = (number(first)?, number(last)?);
        (0..=(last + 7 - first) % 7).for_each(|later| days[(first + later) % 7] = true);
    }
    Some(days)
}

fn minutes(text: &str) -> Option<u16> {
    let (hour, minute) = text.split_once(':').filter(|(_, minute)| minute.len() == 2)?;
    let (hour, minute) = (u16::from(hour.parse::<u8>().ok()?), u16::from(minute.parse::<u8>().ok()?));
    Some(hour * 60 + minute).filter(|all| minute < 60 && *all <= MINUTES_PER_DAY)
}

impl TryFrom<String> for Window {
    type Error = String;

    fn try_from(text: String) -> Result<Self, String> {
        text.parse()
    }
}

impl From<Window> for String {
    fn from(window: Window) -> Self {
        window.text
    }
}

impl fmt::Display for Window {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A window with the rules of its time zone.
#[derive(Clone, Debug)]
pub(crate) struct Calendar {
    pub(crate) window: Window,
    pub(crate) zone: TimeZone,
}

/// One stretch of time in which the window is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Opening {
    pub(crate) from: Timestamp,
    pub(crate) to: Timestamp,
}

impl Calendar {
    /// The first opening that has room for so many seconds, from `now` on. `None` when none is that long.
    pub(crate) fn first_opening_with_room(&self, now: Timestamp, seconds: f64) -> Option<Opening> {
        let has_room = |it: &Opening| it.to > now && it.to.duration_since(it.from.max(now)).as_secs_f64() >= seconds;
        self.openings(now).into_iter().find(has_room)
    }

    /// The length in seconds of the window's longest opening.
    pub(crate) fn longest(&self, now: Timestamp) -> f64 {
        self.openings(now).iter().map(|it| it.to.duration_since(it.from).as_secs_f64()).fold(0.0, f64::max)
    }

    /// A time as the window's clock shows it.
    pub(crate) fn show(&self, time: Timestamp) -> String {
        time.to_zoned_datetime(self.zone.clone()).strftime("%a %Y-%m-%d %H:%M %Z").to_string()
    }

    /// The window's coming openings, starting with yesterday's, which may still be open. Adjacent ones are merged.
    fn openings(&self, now: Timestamp) -> Vec<Opening> {
        let yesterday = self.zone.to_datetime(now).date().yesterday().ok();
        let days = std::iter::successors(yesterday, |day| day.tomorrow().ok()).take(LOOKAHEAD_DAYS);
        let mut openings: Vec<Opening> = Vec::new();
        for day in
            days.filter(|day| self.window.days[usize::from(day.weekday().to_monday_zero_offset().unsigned_abs())])
        {
            let (Some(from), Some(to)) =
                (self.wall_clock_instant(day, self.window.from), self.wall_clock_instant(day, self.window.to))
            else {
                continue;
            };
            match openings.last_mut() {
                Some(last) if last.to >= from => last.to = to,
                _ if from < to => openings.push(Opening { from, to }),
                _ => {}
            }
        }
        openings
    }

    /// The first instant at which the wall clock shows `minutes` past midnight of `day`. A skipped time maps to the clock change.
    fn wall_clock_instant(&self, day: Date, minutes: u16) -> Option<Timestamp> {
        let time = DateTime::from_parts(day, Time::midnight()).checked_add(SignedDuration::from_mins(minutes.into()));
        let time = self.zone.to_ambiguous_timestamp(time.ok()?);
        let (is_skipped, earlier) = (matches!(time.offset(), AmbiguousOffset::Gap { .. }), time.earlier().ok()?);
        if is_skipped { self.zone.following(earlier).next().map(|jump| jump.timestamp()) } else { Some(earlier) }
    }
}

#[cfg(test)]
impl Calendar {
    /// A calendar in Central European time.
    pub(crate) fn in_berlin(days_and_times: &str) -> Self {
        let window = format!("{days_and_times} Europe/Berlin").parse().unwrap();
        Self { window, zone: TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn midnight_and_daylight_saving_time() {
        const HOUR: f64 = 3600.0;
        // 2026-12-25 is a Friday. The clocks change on 2027-03-28 and on 2026-10-25.
        for (window, now, seconds, from, to) in [
            ("Mon-Fri 01:00-05:00", "2026-12-25T01:00Z", HOUR, "2026-12-25T00:00Z", "2026-12-25T04:00Z"),
            ("Mon-Fri 01:00-05:00", "2026-12-25T03:01Z", HOUR, "2026-12-28T00:00Z", "2026-12-28T04:00Z"),
            ("Mon-Fri 01:00-05:00", "2026-12-25T04:00Z", 0.0, "2026-12-28T00:00Z", "2026-12-28T04:00Z"),
            ("Fri 22:00-06:00", "2026-12-26T02:00Z", HOUR, "2026-12-25T21:00Z", "2026-12-26T05:00Z"),
            ("Sat,Sun 00:00-24:00", "2026-12-25T12:00Z", 40.0 * HOUR, "2026-12-25T23:00Z", "2026-12-27T23:00Z"),
            ("sun-MON 23:00-00:00", "2026-12-27T23:00Z", 0.0, "2026-12-28T22:00Z", "2026-12-28T23:00Z"),
            ("daily 01:00-05:00", "2027-03-27T12:00Z", 3.0 * HOUR, "2027-03-28T00:00Z", "2027-03-28T03:00Z"),
            ("daily 01:00-05:00", "2027-03-27T12:00Z", 3.5 * HOUR, "2027-03-28T23:00Z", "2027-03-29T03:00Z"),
            ("daily 01:00-02:30", "2027-03-27T12:00Z", 0.0, "2027-03-28T00:00Z", "2027-03-28T01:00Z"),
            ("daily 02:30-05:00", "2027-03-27T12:00Z", 0.0, "2027-03-28T01:00Z", "2027-03-28T03:00Z"),
            ("Sun 02:00-03:00", "2027-03-22T12:00Z", 0.0, "2027-04-04T00:00Z", "2027-04-04T01:00Z"),
            ("daily 01:00-05:00", "2026-10-24T12:00Z", 5.0 * HOUR, "2026-10-24T23:00Z", "2026-10-25T04:00Z"),
        ] {
            let found = Calendar::in_berlin(window).first_opening_with_room(now.parse().unwrap(), seconds);
            assert_eq!(found, Some(Opening { from: from.parse().unwrap(), to: to.parse().unwrap() }), "{window} {now}");
        }
        let now = "2026-12-25T00:00Z".parse().unwrap();
        assert_eq!(Calendar::in_berlin("daily 01:00-05:00").first_opening_with_room(now, 4.1 * HOUR), None);
    }

    #[test]
    fn what_is_no_window_is_named() {
        for (text, word) in [
            ("Mon-Fri 01:00-05:00", "time zone"),
            ("Mo-Fr 01:00-05:00 UTC", "`Mo-Fr`"),
            ("Mon 1-5 UTC", "`1-5`"),
            ("Mon 01:00-01:00 UTC", "`01:00-01:00`"),
            ("Mon 01:60-24:01 UTC", "`01:60-24:01`"),
            ("Mon 24:00-01:00 UTC", "`24:00-01:00`"),
        ] {
            assert!(text.parse::<Window>().unwrap_err().contains(word), "{text}");
        }
    }
}
