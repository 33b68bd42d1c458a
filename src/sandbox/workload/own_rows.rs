//! The application in which each client writes rows of its own. Two nodes never fight over a row, so an idle cluster
//! gives no errors, and each error is the work of a schema change.

use super::{Application, Cycle, Profile, Request};

pub(super) struct OwnRows;

impl Application for OwnRows {
    /// A read of any order, and then a change of an order, a new order, or a transfer.
    fn requests(&self, Cycle { profile, client, number, dice }: Cycle<'_>) -> Vec<Request> {
        let Profile { database, rows, .. } = profile;
        let (client, clients) = (u64::from(client), u64::from(profile.clients));
        let read = format!("select id, state, total from `{database}`.orders where id = {}", dice.up_to(*rows));
        let write = match dice.below(10) {
            0..4 => {
                let id = 1 + client + clients * dice.below(rows / clients);
                Request::Write(format!(
                    "update `{database}`.orders set state = 'seen', total = total + 1 where id = {id}"
                ))
            }
            4..6 => {
                // Not AUTO_INCREMENT: a server that repeats an aborted INSERT on its own can run into the number that
                // it has already given out.
                let id = rows + client + clients * number;
                Request::Write(format!(
                    "insert into `{database}`.orders (id, customer, total, placed, note) \
                     values ({id}, {client}, 1, now(), 'live')"
                ))
            }
            _ => Request::Transaction(vec![format!(
                "update `{database}`.accounts set balance = balance + 1, changed = now(3) where client = {client}"
            )]),
        };
        vec![Request::Read(read), write]
    }
}
