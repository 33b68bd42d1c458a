//! Under 1,000 writes a second: is every planted difference found, and nothing else?

use galera_schema::sandbox::{Options, Sandbox, Scoped};
use serde_json::Value;

use crate::hot::{HOT_ROW, Hot};
use crate::planted::{on_one_node, plants, prepare, reported, take};
use crate::verify;

/// The tables that clients write to.
const WRITTEN: [&str; 5] = ["rows.types", "rows.parts", "rows.queue", "rows.keyless", "rows.history"];

fn answer(sandbox: &Sandbox, names: &[&str]) -> (i32, Value) {
    let output = verify(sandbox).args(names).args(["--rows", "--format", "json", "--full-speed"]).output().unwrap();
    let answer = serde_json::from_slice(&output.stdout);
    (output.status.code().unwrap(), answer.unwrap_or_else(|_| panic!("{}", String::from_utf8_lossy(&output.stderr))))
}

pub async fn run(count: usize) {
    let sandbox = Scoped::up("rows", &Options::default()).await.unwrap();
    prepare(&sandbox).await;
    let nodes = sandbox.nodes();
    nodes[1].execute("set global time_zone = '+05:45'").await.unwrap();
    let hot = Hot::start(&sandbox, 1_000).await;

    let (kinds, numbers) = (plants(), (0..count).collect::<Vec<_>>());
    let (mut found, mut invented) = (0, 0);
    for (round, numbers) in numbers.chunks(kinds.len()).enumerate() {
        let node_of = |number: usize| (number + round) % nodes.len();
        for (plant, number) in kinds.iter().zip(numbers) {
            plant.on(&nodes[node_of(*number)], *number).await;
        }
        let in_hot_row = format!("update types set last = last + 1, changed = changed where id = {HOT_ROW}");
        on_one_node(&nodes[node_of(0)], "rows", &in_hot_row).await;
        let mut rows = reported(&answer(&sandbox, &["rows"]).1);
        let expected = serde_json::json!(["rows.types", HOT_ROW.to_string(), ["last"], [nodes[node_of(0)].name()]]);
        assert!(take(&mut rows, &[expected]), "the difference in the hot row was not found");
        for (plant, number) in kinds.iter().zip(numbers) {
            match take(&mut rows, &plant.expected(&nodes[node_of(*number)], *number)) {
                true => found += 1,
                false => eprintln!("not found: {}", plant.sql),
            }
        }
        rows.iter().for_each(|row| eprintln!("not planted: {row}"));
        invented += rows.len();
        // The others get the same changes, and all are equal again.
        for (at, node) in nodes.iter().enumerate() {
            for (plant, number) in kinds.iter().zip(numbers).filter(|(_, number)| node_of(**number) != at) {
                plant.on(node, *number).await;
            }
            if node_of(0) != at {
                on_one_node(node, "rows", &in_hot_row).await;
            }
        }
    }
    println!("planted {count} of {} kinds: {found} found, {invented} other rows reported", kinds.len());

    let (mut alarms, mut unknown) = (0, 0);
    for run in 0..count {
        // The other tables stand still, so the answer for them cannot vary.
        let (code, answer) = answer(&sandbox, if run == 0 { &["rows"] } else { &WRITTEN });
        if code != 0 {
            eprintln!("exit {code}: {} {}", answer["differences"], answer["rows"]["not_compared"]);
            *(if code == 1 { &mut alarms } else { &mut unknown }) += 1;
        }
    }
    println!("{count} runs on equal nodes: {alarms} false alarms, {unknown} without an answer");
    println!("{:.0} writes a second meanwhile", hot.stop().await);
    assert_eq!((found, invented, alarms, unknown), (count, 0, 0, 0));
}
