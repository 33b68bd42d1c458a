//! What a soak has covered.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use galera_schema::sandbox::workload::Figures;

#[derive(Default)]
pub struct Totals {
    pub changes: u64,
    /// Changes that had at least one question.
    pub asked: u64,
    pub kinds: Counts,
    pub commands: Counts,
    pub methods: Counts,
    pub questions: Counts,
    client_errors: Counts,
    commits: usize,
    under_load: Duration,
}

#[derive(Default)]
pub struct Counts(BTreeMap<String, usize>);

impl Counts {
    pub fn add(&mut self, name: &str, count: usize) {
        *self.0.entry(name.to_owned()).or_default() += count;
    }
}

impl Totals {
    pub fn add_load(&mut self, figures: &Figures, time: Duration) {
        self.commits += figures.writes;
        self.under_load += time;
        for (error, count) in &figures.failed {
            self.client_errors.add(error.split(':').next().unwrap(), *count);
        }
    }

    pub fn percent_without_question(&self) -> f64 {
        100.0 - 100.0 * self.asked as f64 / self.changes.max(1) as f64
    }
}

impl fmt::Display for Counts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let counts: Vec<String> = self.0.iter().map(|(name, count)| format!("{name}: {count}")).collect();
        f.write_str(&if counts.is_empty() { "none".into() } else { counts.join(", ") })
    }
}

impl fmt::Display for Totals {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.under_load.as_secs_f64();
        writeln!(f, "changes        {}, {:.1} % without a question", self.changes, self.percent_without_question())?;
        writeln!(f, "kinds          {}", self.kinds)?;
        writeln!(f, "commands       {}", self.commands)?;
        writeln!(f, "methods        {}", self.methods)?;
        writeln!(f, "questions      {}", self.questions)?;
        writeln!(f, "clients        {:.0} commits a second for {seconds:.0} s", self.commits as f64 / seconds)?;
        write!(f, "their errors   {}", self.client_errors)
    }
}
