//! Secondary indexes against their tables.

use galera_schema::sandbox::Error;
use mysql_async::prelude::Queryable;
use serde_json::json;

use super::{answer, fill, says};
use crate::resume::quick_config;
use crate::running::assert_same_rows;
use crate::support::{schema, schema_with, unused};

const TABLE: &str =
    "create table t (id int primary key, a int not null); insert into t select seq, seq from seq_1_to_50";

pub async fn an_index_that_lacks_rows_is_found() -> Result<(), Error> {
    let sandbox = unused().await;
    fill(&sandbox, TABLE).await?;
    assert_same_rows(&sandbox, "d.t").await;
    // A roll by hand: the changed node does not put the rows of an unchanged one into an index on a new virtual column.
    let roll = "set wsrep_osu_method = RSU; alter table d.t add v int as (a * 2) virtual, add index kv (v)";
    let [first, second, third] = sandbox.nodes() else { panic!("three nodes") };
    second.connect().await?.query_drop(roll).await.unwrap();
    first.execute("insert into d.t values (100, 7), (101, 8)").await?;
    third.value("set statement wsrep_sync_wait = 1 for select 1").await?;
    for node in [first, third] {
        node.connect().await?.query_drop(roll).await.unwrap();
    }
    schema(&sandbox, &["verify", "--rows", "d.t"]).expect_code(0);
    let expected = json!([{ "object": "d.t", "index": "kv", "node": "n2" }]);
    assert_eq!(answer(&sandbox, &["--indexes", "d.t"], 1)["indexes"]["corrupt"], expected);

    // A run cannot tell the corrupt index from the new one on the same column.
    let config = quick_config(&sandbox);
    let sql = "alter table d.t add index again (v)";
    let ran = schema_with(config.path(), &["apply", "--yes", "--format", "ndjson", "--method", "rsu", "-e", sql]);
    says(&ran.expect_code(7).stdout, "Index `kv` of d.t does not match the table on n2.");
    schema_with(config.path(), &["abort", "--yes"]).expect_code(0);

    second.execute("check table d.t extended").await?;
    assert_eq!(answer(&sandbox, &["--indexes", "d.t"], 1)["indexes"]["corrupt"], expected, "once InnoDB has marked it");
    schema(&sandbox, &["apply", "--yes", "-e", "alter table d.t drop index kv; alter table d.t add index kv (v)"])
        .expect_code(0);
    assert_eq!(answer(&sandbox, &["--indexes", "d.t"], 0)["indexes"]["read"], 6);
    Ok(())
}

pub async fn indexes_of_every_kind_raise_no_alarm_under_writes() -> Result<(), Error> {
    let sandbox = unused().await;
    let tables = "create table t (id int, k varchar(30), c char(9), f float, at timestamp null, b blob, e enum('x', 'y'), \
        low varchar(30) as (lower(k)) virtual, primary key (id, k(8)), key (c desc, f), unique (at), key (b(4)), key (k(3)), \
        key (low), key (e) ignored, unique (b), fulltext (k)); \
        insert into t (id, k, c, f, at, b, e) select seq, concat('Ä', seq), if(seq % 3, 'a ', null), seq / 7, \
        if(seq % 2, '2020-01-01' + interval seq hour, null), unhex(md5(seq)), 'y' from seq_1_to_3000; \
        create table keyless (a int, key (a)); insert into keyless select seq % 5 from seq_1_to_50";
    fill(&sandbox, tables).await?;
    let mut conn = sandbox.nodes()[0].connect().await?;
    let writer = tokio::spawn(async move {
        for round in 0..u64::MAX {
            conn.query_drop(format!("update d.t set f = f + 1, c = '{round}' where id % 500 = {round} % 500"))
                .await
                .unwrap();
        }
    });
    for _ in 0..3 {
        let found = answer(&sandbox, &["--indexes", "--full-speed", "d"], 0);
        assert_eq!(found["indexes"], json!({ "read": 18, "corrupt": [], "not_checked": [] }));
    }
    assert!(!writer.is_finished(), "the client has failed");
    writer.abort();
    Ok(())
}
