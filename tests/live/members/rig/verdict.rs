//! What must hold when a run has ended and all nodes are back.

use galera_schema::sandbox::workload::broken_invariants;
use serde_json::Value;

use super::gate::{creates_the_copy, is_chunk};
use super::{Site, application};
use crate::referee::snapshot::Snapshot;
use crate::support::{PATIENCE, caught_up, schema};

/// Tables, triggers, columns and foreign keys of the program.
const LEFTOVERS: &str = "SELECT GROUP_CONCAT(name) FROM (
    SELECT table_name name FROM information_schema.tables WHERE table_schema = 'app'
    UNION SELECT trigger_name FROM information_schema.triggers WHERE trigger_schema = 'app'
    UNION SELECT column_name FROM information_schema.columns WHERE table_schema = 'app'
    UNION SELECT constraint_name FROM information_schema.referential_constraints WHERE constraint_schema = 'app'
    ) objects WHERE name REGEXP 'galera'";

impl Site {
    /// The change is made with the copy that was begun first, and the cluster is sound. Stops the clients.
    pub async fn assert_done(&mut self) {
        self.assert_one_copy();
        self.assert_sound().await;
        assert!(self.shows_the_change().await, "the change is not made");
    }

    /// The tables are defined as before the change, and the cluster is sound. Stops the clients.
    pub async fn assert_undone(&mut self) {
        self.assert_sound().await;
        assert!(!self.shows_the_change().await, "the change is still there");
    }

    fn assert_one_copy(&self) {
        let steps = self.gate.take_steps();
        let mut since_first_chunk = steps.iter().skip_while(|step| !is_chunk(step));
        assert!(!since_first_chunk.any(|step| creates_the_copy(step)), "a copy was thrown away, and begun again");
    }

    async fn shows_the_change(&self) -> bool {
        let query = format!("SELECT 1 FROM {}", self.change.shows_in);
        caught_up(&self.node(0)).await;
        self.node(0).value(&query).await.unwrap().is_some()
    }

    pub async fn assert_no_leftovers(&self) {
        for node in self.sandbox.nodes().iter().filter(|node| node.is_running()) {
            caught_up(node).await;
            assert_eq!(node.value(LEFTOVERS).await.unwrap(), None, "left over on {}", node.name());
        }
    }

    /// Every node serves, has every write, and has the rows, indexes and triggers of the others. No run is open.
    async fn assert_sound(&mut self) {
        for node in self.sandbox.nodes() {
            node.wait_synced(PATIENCE).await.unwrap();
        }
        self.assert_no_leftovers().await;
        self.all_serve().await;
        self.stop_clients().await;
        let (first, others) = self.sandbox.nodes().split_at(1);
        assert_eq!(broken_invariants(first, &application::invariants()).await.unwrap(), [""; 0], "writes are lost");
        let expected = Snapshot::take(&first[0], "app", &[]).await.unwrap();
        assert_eq!(expected.corruption(), [""; 0]);
        for node in others {
            let differences = Snapshot::take(node, "app", &[]).await.unwrap().unlike(&expected);
            assert_eq!(differences, [""; 0], "{} serves, and differs", node.name());
        }
        let status = schema(&self.sandbox, &["status", "--format", "json"]).expect_code(0).stdout;
        assert_eq!(serde_json::from_str::<Value>(&status).unwrap()["run"], Value::Null, "a run is still open");
    }
}
