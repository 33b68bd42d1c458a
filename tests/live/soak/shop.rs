//! The main job, under the sandbox's order-entry application.

use std::sync::Arc;

use galera_schema::sandbox::Error;
use galera_schema::sandbox::workload::{Figures, Profile, Shop, Workload, broken_invariants};

use super::change::{Change, Outcome};
use super::graph::DATABASE;
use super::watch::watched;
use crate::running::{assert_all_home, assert_equal, assert_same_rows};
use crate::support::shared;

const ROUNDS: usize = 5;
pub const WIDEN: &str = "ALTER TABLE items DROP FOREIGN KEY items_order;
    ALTER TABLE orders MODIFY id BIGINT UNSIGNED NOT NULL AUTO_INCREMENT;
    ALTER TABLE items MODIFY order_id BIGINT UNSIGNED NOT NULL;
    ALTER TABLE items ADD CONSTRAINT items_order FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE";

pub async fn the_key_of_orders_goes_to_bigint_and_back() -> Result<(), Error> {
    let sandbox = shared().await;
    let profile = Profile { database: DATABASE.into(), rows: 5_000, ..Profile::default() }.at_rate(150);
    let shop = Arc::new(Shop::create(&sandbox, &profile).await?);
    let workload = Workload::start_with(sandbox.app_opts()?, profile, shop.clone()).unwrap();
    let output = tempfile::NamedTempFile::new().unwrap();
    let ended = watched(&sandbox, async {
        for round in 1..=ROUNDS {
            // Every second revert swaps the old tables back, and the others copy the rows.
            let keep_old: &[&str] = if round % 2 == 0 { &["--keep-old", "1h"] } else { &[] };
            let widen = Change::apply(WIDEN).with(keep_old);
            for (change, column) in [(widen, "`id` bigint"), (Change::command("revert"), "`id` int")] {
                let change = change.with(&["--method", "shadow-table"]);
                if !matches!(change.run(&sandbox, output.path()).await, Outcome::Done) {
                    return Err(format!("In round {round}, `{}` has not run.", change.command));
                }
                let definition = assert_equal(&sandbox, "soak.orders").await;
                assert!(definition.contains(column), "{definition}");
            }
        }
        Ok(())
    });
    if let Err(why) = ended.await {
        panic!("{why}\n--- the last run\n{}", std::fs::read_to_string(&output).unwrap());
    }

    let (recording, ledger) = workload.stop();
    let (figures, seconds) = (Figures::of(&recording, recording.whole()), recording.whole().length().as_secs_f64());
    eprintln!("{:.0} commits a second for {seconds:.0} s; {:?}", figures.writes as f64 / seconds, figures.failed);
    assert!(ledger.acknowledged() > 0);
    assert_eq!(broken_invariants(sandbox.nodes(), &shop.invariants()).await?, [""; 0]);
    for node in sandbox.nodes() {
        assert_eq!(ledger.check(node, DATABASE).await?, Default::default(), "{}", node.name());
    }
    for table in ["soak.orders", "soak.items", "soak.shipments"] {
        assert_same_rows(&sandbox, table).await;
    }
    assert_all_home(&sandbox).await;
    assert!(figures.failed.keys().all(|error| error.starts_with("1213")), "{:?}", figures.failed);
    Ok(())
}
