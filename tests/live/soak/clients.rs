//! What clients do to a drawn graph. Each kind of write makes appliers lock other tables than its keys name.

use std::sync::Mutex;

use galera_schema::sandbox::workload::{Application, Cycle, Dice, Request};

use super::graph::{Graph, Name, PERMANENT_ROWS, TRANSIENT_ROWS};
use crate::support::lock;

#[derive(Clone, Copy, Debug)]
enum Write {
    Update,
    NoChangeUpdate,
    Insert,
    ParentThenChild,
    Transfer,
    Upsert,
    Replace,
    Delete,
}

const MIX: [Write; 12] = [
    Write::Update,
    Write::Update,
    Write::Update,
    Write::NoChangeUpdate,
    Write::Insert,
    Write::ParentThenChild,
    Write::ParentThenChild,
    Write::ParentThenChild,
    Write::Transfer,
    Write::Upsert,
    Write::Replace,
    Write::Delete,
];

pub struct Clients {
    pub graph: Graph,
    /// What half of the transactions do. A fault needs one kind of write set at the moment of the DDL, and an even mix
    /// would seldom have it there.
    focus: Mutex<Option<(Write, Name)>>,
}

impl Application for Clients {
    fn requests(&self, Cycle { dice, .. }: Cycle<'_>) -> Vec<Request> {
        let focus = lock(&self.focus);
        let (write, table) = match &*focus {
            Some((write, table)) if dice.percent(50) => (*write, table),
            _ => (*dice.one_of(&MIX), dice.one_of(&self.graph.tables)),
        };
        vec![self.request(write, table, dice)]
    }
}

impl Clients {
    pub fn of(graph: Graph) -> Self {
        Self { graph, focus: Mutex::new(None) }
    }

    /// Draws the focus near a table that is about to change, and says what it is.
    pub fn focus_near(&self, changed: &Name, dice: &mut Dice) -> String {
        let (write, table) = (*dice.one_of(&MIX), *dice.one_of(&self.graph.around(changed)));
        *lock(&self.focus) = Some((write, table.clone()));
        format!("{write:?} on {table}")
    }

    fn request(&self, write: Write, table: &Name, dice: &mut Dice) -> Request {
        let id = dice.up_to(PERMANENT_ROWS);
        let transient = PERMANENT_ROWS + dice.up_to(TRANSIENT_ROWS);
        let book = |table: &Name, amount: i32| {
            format!("UPDATE {table} SET balance = balance + {amount}, hits = hits + 1 WHERE id = {id}")
        };
        match write {
            Write::Update => Request::Write(format!("UPDATE {table} SET hits = hits + 1 WHERE id = {id}")),
            Write::NoChangeUpdate => Request::Write(format!("UPDATE {table} SET hits = hits WHERE id = {id}")),
            Write::Insert => Request::Write(self.insert(table, 0, id)),
            Write::ParentThenChild => {
                let mut pairs = Vec::new();
                for key in self.graph.keys.iter().filter(|key| key.child == *table || key.parent == *table) {
                    pairs.push((&key.parent, &key.child));
                }
                let (parent, child) = if pairs.is_empty() { (table, table) } else { *dice.one_of(&pairs) };
                // An applier holds the child's read lock from the parent's first row. More rows make that time longer.
                let touch = format!("UPDATE {parent} SET size = {id} WHERE id BETWEEN {id} AND {id} + 5");
                Request::Transaction(vec![book(parent, -1), touch, self.insert(child, 1, id)])
            }
            Write::Transfer => Request::Transaction(vec![book(table, -1), book(dice.one_of(&self.graph.tables), 1)]),
            Write::Upsert => {
                let row = self.transient_row(table, transient, id);
                Request::Write(format!("INSERT INTO {table} SET {row} ON DUPLICATE KEY UPDATE size = {id}"))
            }
            Write::Replace => {
                Request::Write(format!("REPLACE INTO {table} SET {}", self.transient_row(table, transient, id)))
            }
            Write::Delete => Request::Write(format!("DELETE FROM {table} WHERE id = {transient}")),
        }
    }

    fn insert(&self, table: &Name, balance: i32, parent: u64) -> String {
        let mut sql = format!("INSERT INTO {table} SET balance = {balance}");
        for key in self.graph.keys_of(table) {
            sql += &format!(", {} = {parent}", key.name);
        }
        sql
    }

    /// Its parents are transient too where their deletion cascades, and otherwise the row `permanent`.
    fn transient_row(&self, table: &Name, id: u64, permanent: u64) -> String {
        let mut row = format!("id = {id}, size = {permanent}");
        for key in self.graph.keys_of(table) {
            if key.cascades() {
                row += &format!(", {} = (SELECT p.id FROM {} p WHERE p.id = {id})", key.name, key.parent);
            } else {
                row += &format!(", {} = {permanent}", key.name);
            }
        }
        row
    }
}
