//! A trial of many generated migrations, on clusters that take turns with the seeds.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use super::case::Case;
use super::judge::{Judge, Outcome, Verdict};
use super::leniency::Leniency;
use super::recipe::{Method, Recipe};
use super::shapes::Shape;
use super::shrink::shrink;
use crate::support::{UsedClusters, incidents, lock};

const OUTCOMES: [(Outcome, &str); 14] = [
    (Outcome::Skipped, "skipped"),
    (Outcome::Run, "run"),
    (Outcome::Refused, "refused"),
    (Outcome::Undone, "undone"),
    (Outcome::Failed, "failed-alike"),
    (Outcome::ServerBug, "server-bug"),
    (Outcome::Asked, "asked"),
    (Outcome::Unanswered, "unanswered"),
    (Outcome::Aborted, "aborted"),
    (Outcome::Different, "DIFFERENT"),
    (Outcome::Stopped, "STOPPED"),
    (Outcome::Harmed, "NEXT-HARMS"),
    (Outcome::Stranded, "NO-WAY-ON"),
    (Outcome::Broken, "BROKEN"),
];

pub fn word(outcome: Outcome) -> &'static str {
    OUTCOMES.iter().find(|(one, _)| *one == outcome).unwrap().1
}

/// Makes the case of a seed.
pub type Generator = fn(u64) -> Case;

pub struct Trial {
    /// A seed whose case the plain server rejects is replaced by the next one after these.
    pub seeds: Range<u64>,
    /// The distance between its seeds. Several trials can take turns in one range.
    pub step: u64,
    pub clusters: u64,
    /// No migration is begun after this time.
    pub limit: Duration,
    /// How many runs the shrinking of one difference may take.
    pub shrinking: u64,
    /// Where each difference is written, as a case.
    pub folder: PathBuf,
    pub shapes: Vec<Shape>,
    pub forced: Option<&'static Method>,
    /// Where the migrations come from, if not from the shapes.
    pub generator: Option<Generator>,
}

/// How many migrations have ended how, by a heading such as `kind parts`.
#[derive(Default)]
pub struct Totals {
    counts: BTreeMap<String, BTreeMap<Outcome, usize>>,
    /// The lines of those that were different or broken.
    pub faults: Vec<String>,
}

impl Trial {
    pub async fn run(&self) -> Totals {
        let (seeds, totals, begun) = (Mutex::new(self.seeds.clone()), Mutex::new(Totals::default()), Instant::now());
        let next = || {
            let mut seeds = lock(&seeds);
            let seed = seeds.start;
            if seeds.is_empty() || begun.elapsed() >= self.limit {
                return None;
            }
            seeds.start += self.step;
            Some(seed)
        };
        let runtime = tokio::runtime::Handle::current();
        // A thread for each cluster: comparing rows and taking a cluster down must not hold up the clients of others.
        tokio::task::block_in_place(|| {
            std::thread::scope(|scope| {
                for _ in 0..self.clusters {
                    scope.spawn(|| {
                        let clusters = UsedClusters;
                        let mut judge = Judge::default();
                        while let Some(seed) = next() {
                            if runtime.block_on(self.one(&mut judge, seed, &totals)) == Outcome::Skipped {
                                lock(&seeds).end += self.step;
                            }
                        }
                        drop((judge, clusters));
                        lock(&totals).faults.extend(incidents::judge().err());
                    });
                }
            });
        });
        totals.into_inner().unwrap()
    }

    /// Judges the recipe of a seed, and shrinks a difference. Returns its case, and the headings under which it counts.
    async fn of_recipe(&self, judge: &mut Judge, seed: u64) -> (Case, Verdict, Vec<String>) {
        let mut recipe = Recipe::draw(seed, &self.shapes, self.forced);
        let mut verdict = judge.judge(&recipe.case()).await;
        let mut headings = vec![format!("asked {}", recipe.method.name)];
        headings.extend(recipe.migrate.then(|| "with migrate".into()));
        if verdict.outcome == Outcome::Different {
            (recipe, verdict) = shrink(judge, recipe, verdict, self.shrinking).await;
        }
        // Of a difference, only the kinds that are left after shrinking count.
        headings.extend(recipe.kinds().iter().map(|kind| format!("kind {kind}")));
        (recipe.case(), verdict, headings)
    }

    async fn one(&self, judge: &mut Judge, seed: u64, totals: &Mutex<Totals>) -> Outcome {
        let begun = Instant::now();
        let (case, verdict, mut headings) = if let Some(generator) = self.generator {
            let case = generator(seed);
            let verdict = judge.judge(&case).await;
            (case, verdict, Vec::new())
        } else {
            self.of_recipe(judge, seed).await
        };
        let (outcome, seconds) = (verdict.outcome, begun.elapsed().as_secs_f64());
        headings.push("all".to_owned());
        headings.extend(verdict.headings.iter().cloned());
        headings.extend(verdict.methods.iter().map(|method| format!("used {method}")));
        headings.extend(verdict.leniencies.iter().map(|leniency| heading_of(*leniency)));
        headings.extend((verdict.sent > 0).then(|| "with clients".into()));
        headings.extend(verdict.rejected.then(|| "with client errors".into()));
        let mut line = format!("{} {seconds:.1}s {}", word(outcome), case.about[0]);
        for leniency in &verdict.leniencies {
            write!(line, " [{}]", leniency.name()).unwrap();
        }
        if outcome != Outcome::Run {
            write!(line, " -- {}", verdict.text).unwrap();
        }
        let fault = outcome >= Outcome::Different;
        if fault {
            write!(line, " -- {}", self.save(seed, case, &verdict).display()).unwrap();
        }
        eprintln!("{line}");
        if outcome == Outcome::Skipped {
            return outcome;
        }
        let mut totals = lock(totals);
        totals.faults.extend(fault.then_some(line));
        for heading in headings {
            totals.count(heading, outcome);
        }
        outcome
    }

    fn save(&self, seed: u64, mut case: Case, verdict: &Verdict) -> PathBuf {
        case.about.push(format!("Seen: {}", verdict.text.replace('\n', " ")));
        let file = self.folder.join(format!("seed-{seed}.sql"));
        std::fs::create_dir_all(&self.folder).unwrap();
        std::fs::write(&file, case.to_string()).unwrap();
        std::fs::write(file.with_extension("log"), &verdict.output).unwrap();
        file
    }
}

fn heading_of(leniency: Leniency) -> String {
    format!("leniency {}", leniency.name())
}

impl Totals {
    pub fn count(&mut self, heading: String, outcome: Outcome) {
        *self.counts.entry(heading).or_default().entry(outcome).or_default() += 1;
    }

    /// Of a hundred migrations, how many completed and left the same.
    pub fn percent_run(&self) -> usize {
        let Some(all) = self.counts.get("all") else { return 0 };
        let ran: usize = all.iter().filter(|(outcome, _)| outcome.has_run()).map(|(_, count)| count).sum();
        100 * ran / all.values().sum::<usize>()
    }

    pub fn has_used(&self, method: &str) -> bool {
        self.counts.get(&format!("used {method}")).is_some_and(|counts| counts.contains_key(&Outcome::Run))
    }

    pub fn table(&self) -> String {
        let occurs = |outcome: &Outcome| self.counts.values().any(|counts| counts.contains_key(outcome));
        let columns: Vec<_> = OUTCOMES.iter().filter(|(outcome, _)| occurs(outcome)).collect();
        let mut text = format!("{:30}{:>14}", "", "migrations");
        text.extend(columns.iter().map(|(_, word)| format!("{word:>14}")));
        for (heading, counts) in &self.counts {
            write!(text, "\n{heading:30}{:14}", counts.values().sum::<usize>()).unwrap();
            text.extend(columns.iter().map(|(outcome, _)| format!("{:14}", counts.get(outcome).unwrap_or(&0))));
        }
        let unused = Leniency::ALL.iter().filter(|leniency| !self.counts.contains_key(&heading_of(**leniency)));
        let unused = Vec::from_iter(unused.map(|leniency| leniency.name())).join(", ");
        format!("{text}\nleniencies that no case has needed: {unused}\n{} % ran\n", self.percent_run())
    }
}
