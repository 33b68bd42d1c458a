//! What a server did with a statement on an empty copy of its table, held against what the rules say. Where they differ, the
//! more expensive answer counts.

use crate::ddl::{Algorithm, Moves, Reason};
use crate::plan::{Analysis, ServerChoice};
use crate::reason_code;

impl ServerChoice {
    fn words(self) -> String {
        let lock = self.lock.map_or_else(String::new, |lock| format!(", LOCK={}", lock.keyword()));
        format!("ALGORITHM={}{lock}", self.algorithm.keyword())
    }
}

/// The reason that the rules and the server differ.
const DIFFERS: &str = "server-differs";

impl Analysis {
    /// Takes over what the server did on an empty copy.
    pub(crate) fn take_server_choice(&mut self, played: ServerChoice) {
        self.rehearsal.on_empty_copy = Some(played);
        let Some(algorithm) = self.judgement.algorithm else { return };
        let lock = self.judgement.lock;
        let rules = ServerChoice { algorithm, lock };
        // What is demanded by a variable is not what the server would need. Where the rules lack a fact, they take the worst.
        let demanded = self.judgement.reasons.iter().any(|reason| reason.code == reason_code::DEMANDS_COPY);
        let cheaper = played.algorithm <= algorithm && played.lock <= lock;
        if played == rules || cheaper && (demanded || !self.judgement.certain) {
            return;
        }
        let worst = ServerChoice { algorithm: algorithm.max(played.algorithm), lock: lock.max(played.lock) };
        self.differs(format!(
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

    /// Says that the server leaves another definition than the rules foresee. Its own one counts from then on.
    pub(crate) fn leaves_other(&mut self, table: &str) {
        self.differs(format!(
            "On an empty copy the server left another definition of {table} than the rules of this program foresee. The plan \
             counts on the server's. Please report the statement and the table."
        ));
    }

    fn differs(&mut self, text: String) {
        self.judgement.reasons.insert(0, Reason::new(DIFFERS, text));
    }
}
