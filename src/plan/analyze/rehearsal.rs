//! Compares the rehearsal of a statement on an empty copy of its table with the rules' prediction. Where they differ, the more
//! expensive answer counts.

use crate::ddl::{Algorithm, Moves, Reason};
use crate::plan::{Analysis, ServerChoice};
use crate::reason_code::ReasonCode;

impl ServerChoice {
    fn words(self) -> String {
        let lock = self.lock.map_or_else(String::new, |lock| format!(", LOCK={}", lock.keyword()));
        format!("ALGORITHM={}{lock}", self.algorithm.keyword())
    }
}

impl Analysis {
    /// Records the algorithm and lock that the server chose in the rehearsal, and raises the prediction if they are costlier.
    pub(crate) fn take_server_choice(&mut self, played: ServerChoice) {
        self.rehearsal.on_empty_copy = Some(played);
        let Some(algorithm) = self.judgement.algorithm else { return };
        let lock = self.judgement.lock;
        let rules = ServerChoice { algorithm, lock };
        // A cheaper result is no contradiction where a variable demands a copy, or where the rules lacked a fact and assumed the
        // worst.
        let demanded = self.judgement.reasons.iter().any(|reason| reason.is(ReasonCode::DemandsCopy));
        let cheaper = played.algorithm <= algorithm && played.lock <= lock;
        if played == rules || cheaper && (demanded || !self.judgement.certain) {
            return;
        }
        let worst = ServerChoice { algorithm: algorithm.max(played.algorithm), lock: lock.max(played.lock) };
        self.report_server_differs(format!(
            "On an empty copy of the table the server took {}; the rules of this program say {}. The plan counts on {}. \
             Please report the statement and the table.",
            played.words(),
            rules.words(),
            worst.words()
        ));
        if cheaper {
            return;
        }
        self.judgement.execute = format!("{}{}", self.methods.carried, self.source.sql);
        self.judgement.lock = worst.lock;
        if algorithm < worst.algorithm {
            self.judgement.algorithm = Some(worst.algorithm);
            self.job.work = worst.algorithm.into();
            self.judgement.moves = if worst.algorithm < Algorithm::Inplace { Moves::Keys } else { Moves::Rows };
        }
    }

    /// Reports that the rehearsal left another table definition than the rules predict. The plan uses the server's.
    pub(crate) fn report_other_definition(&mut self, table: &str) {
        self.report_server_differs(format!(
            "On an empty copy the server left another definition of {table} than the rules of this program foresee. The plan \
             counts on the server's. Please report the statement and the table."
        ));
    }

    fn report_server_differs(&mut self, text: String) {
        self.judgement.reasons.insert(0, Reason::new(ReasonCode::ServerDiffers, text));
    }
}
