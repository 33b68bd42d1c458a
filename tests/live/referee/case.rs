//! A case: tables, a migration, and how it is run. One file holds it:
//!
//! ```text
//! -- What it is about, in any number of lines.
//! -- expect: run
//! -- [tables]
//! CREATE TABLE ..
//! -- [migration]
//! ALTER TABLE ..
//! -- [client]
//! One statement a line, sent round and round through the balancer during the run. {n} is the round, from 1.
//! After ` -- counts as: ` stands what the plain server gets in its place.
//! -- [after]
//! One statement a line, sent at the end to the cluster and to the plain server. The answers must agree.
//! ```
//!
//! | setting | meaning |
//! |---|---|
//! | `expect` | `run`; `refusal`; `failure`: the plain client fails, and so must the run; `foreseen failure`: the plan says so; `question`: a followed case ends at one that has a cause |
//! | `tier` | `quick` or `long`; left out: `full` |
//! | `methods used` | all that a run takes, as `Run::methods` names them; `none` where its events show none |
//! | `refusal says` | words of the refusal |
//! | `purge` | a table whose kept old table is dropped when the client has ended |
//! | `policy` | a line for `[policy]` |
//! | `args` | more arguments of the command |
//! | `through` | `migrate`, in the place of `apply` |
//! | `tables` | `busy`: readers keep all tables in use during the run |
//! | `zones` | the time zones of the three nodes; the plain server has the first |
//! | `global` | `name = value`: a global variable of all servers |
//! | `replica` | `name = value`: the filter of a replica of the first node, which must end with that node's tables |
//! | `ignore` | columns that differ by nature, as `table.column`: they are compared between the nodes only |
//! | `unless told` | the code of a reason: if the plan gives it, only the nodes are compared |
//! | `client starts`, `client stops` | kinds of events; left out: the start and the end of the run |
//! | `client twin` | when the plain server gets the client's writes: `before` the migration (the default), `after` it, `never`, `either`: each write before it or after it, or `between`: also at an empty line in it |
//! | `client habit` | `prepared-once`, `prepared-each-use`, `procedures` or `renewing-pool`; left out: `text` |
//! | `client session` | what each of its connections sends after SET |
//! | `client saves` | `whole rows`: for each UPDATE it reads `SELECT *`, and writes all other columns back as well |
//! | `client rounds` | it ends after so many |
//! | `client reconnects after` | milliseconds, if its habit keeps connections; left out: 2,000 |
//! | `client may get` | errors that are right |
//! | `server loses rows of` | a table of which the plain server is known to lose rows: more rows there count as its bug |
//! | `follow` | `next`: each `Next:` is followed to the end, and `pairs` judges. Only such a case has the settings below |
//! | `seems large` | a table whose statistics claim two million rows |
//! | `fault` | `SIGKILL 20 ms after step 3`, or `SIGTERM`: a step is a line of progress |
//! | `may ask` | codes that the run has cause to ask: `no-rollback`, and the right one of `keep-client-values` and `recompute-values` |
//! | `client breaks` | conditions of a roll that the client does not keep, so the operator does not accept them |
//! | `allows` | leniencies for rows that only some cases get: `filled-by-client`, `source-stays` |
//! | `may end` | other outcomes than the expected one to which a race can lead, as a trial prints them |
//! | `fills`, `stamps`, `triggers write` | what its backfills, ON UPDATE, and the table's UPDATE triggers write, as `table` or `table.column` |

use std::fmt;

const SETTINGS: [&str; 34] = [
    "tables",
    "expect",
    "tier",
    "methods used",
    "refusal says",
    "purge",
    "policy",
    "args",
    "through",
    "zones",
    "global",
    "replica",
    "ignore",
    "unless told",
    "client starts",
    "client stops",
    "client twin",
    "client habit",
    "client session",
    "client saves",
    "client rounds",
    "client reconnects after",
    "client may get",
    "server loses rows of",
    "follow",
    "seems large",
    "fault",
    "may ask",
    "client breaks",
    "allows",
    "may end",
    "fills",
    "stamps",
    "triggers write",
];

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Case {
    pub about: Vec<String>,
    pub settings: Vec<(String, String)>,
    pub tables: String,
    pub migration: String,
    pub client: Vec<String>,
    pub after: Vec<String>,
}

pub fn is_setting(key: &str) -> bool {
    SETTINGS.contains(&key)
}

impl Case {
    pub fn parse(text: &str) -> Result<Self, String> {
        let (mut case, mut part) = (Self::default(), "");
        for line in text.lines() {
            if let Some(name) = line.strip_prefix("-- [").and_then(|rest| rest.strip_suffix(']')) {
                part = name;
                continue;
            }
            match part {
                "tables" => case.tables += &format!("{line}\n"),
                "migration" => case.migration += &format!("{line}\n"),
                "client" | "after" | "" if line.is_empty() => {}
                "client" => case.client.push(line.into()),
                "after" => case.after.push(line.into()),
                "" => {
                    let line = line.strip_prefix("-- ").ok_or_else(|| format!("`{line}` is in no part"))?;
                    match line.split_once(": ") {
                        Some((key, value)) if is_setting(key) => case.settings.push((key.into(), value.into())),
                        // Sentences begin with a capital, so this is a setting with a typing error.
                        Some((key, _)) if key.bytes().all(|b| b.is_ascii_lowercase() || b == b' ') => {
                            return Err(format!("`{key}` is no setting"));
                        }
                        _ => case.about.push(line.into()),
                    }
                }
                other => return Err(format!("`{other}` is no part")),
            }
        }
        Ok(case)
    }

    pub fn all<'a>(&'a self, key: &'a str) -> impl Iterator<Item = &'a str> {
        self.settings.iter().filter(move |(name, _)| name == key).map(|(_, value)| value.as_str())
    }

    pub fn get<'a>(&'a self, key: &'a str) -> Option<&'a str> {
        self.all(key).next()
    }

    pub fn may_ask(&self, code: &str) -> bool {
        self.words("may ask").contains(&code)
    }

    /// The right answer on the values that its client stores in new columns, if it stores any.
    pub fn answer_on_values(&self) -> Option<&str> {
        self.words("may ask").into_iter().find(|code| code.ends_with("-values"))
    }

    pub fn words<'a>(&'a self, key: &'a str) -> Vec<&'a str> {
        self.all(key).flat_map(str::split_whitespace).collect()
    }
}

impl fmt::Display for Case {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        for line in &self.about {
            writeln!(out, "-- {line}")?;
        }
        for (key, value) in &self.settings {
            writeln!(out, "-- {key}: {value}")?;
        }
        write!(out, "-- [tables]\n{}-- [migration]\n{}", self.tables, self.migration)?;
        for (name, lines) in [("client", &self.client), ("after", &self.after)] {
            if !lines.is_empty() {
                writeln!(out, "-- [{name}]\n{}", lines.join("\n"))?;
            }
        }
        Ok(())
    }
}
