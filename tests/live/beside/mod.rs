//! A run leaves its site as it found it: replication into the cluster, and what jobs and clients do meanwhile.

mod jobs;
mod replication;

use crate::support::Test;

pub fn tests() -> Vec<Test> {
    jobs::tests().into_iter().chain(replication::tests()).collect()
}

const ORDERS: &str = "CREATE TABLE orders (id INT PRIMARY KEY, total INT, note VARCHAR(20)); \
    INSERT INTO orders SELECT seq, 0, 'x' FROM seq_1_to_3000";
