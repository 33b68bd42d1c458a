//! The stand-in answers as a real ProxySQL does: to what the driver asks, and with the traps of the admin port.

use std::path::Path;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::proxysql_server::Server;
use crate::real_proxysql::{ProxySql, connect, text};
use crate::servers::balancer;

const SERVER: &str = "hostgroup_id=10 AND hostname='127.0.0.1' AND port=46062";

/// Each of them is asked in this order. What a version or a clock decides is not among them.
fn statements() -> Vec<String> {
    let servers = |table: &str| format!("SELECT * FROM {table} ORDER BY hostgroup_id, hostname, port");
    let both = || [servers("mysql_servers"), servers("runtime_mysql_servers")];
    let mut all = vec!["select @@version_comment limit 1".to_owned(), "SELECT @@wait_timeout".into()];
    all.extend(both());
    for sql in [
        &*format!("UPDATE mysql_servers SET status='OFFLINE_SOFT',weight=0 WHERE {SERVER}"),
        "UPDATE mysql_servers SET weight=7 WHERE port=46069",
        "UPDATE runtime_mysql_servers SET weight=7 WHERE port=46061",
        "UPDATE mysql_servers SET weight=7 WHERE port=46069; DELETE FROM mysql_servers WHERE port=46061",
        "LOAD MYSQL SERVERS TO RUNTIME; SELECT 1",
    ] {
        all.push(sql.into());
        all.extend(both());
    }
    all.push("LOAD MYSQL SERVERS TO RUNTIME".into());
    all.extend(both());
    let insert = |hostgroup: u16| {
        format!(
            "INSERT INTO mysql_servers (comment,compression,gtid_port,hostgroup_id,hostname,max_connections,max_latency_ms,\
             max_replication_lag,port,status,use_ssl,weight) VALUES ('it''s n',0,0,{hostgroup},'127.0.0.1',5,0,0,46062,'SHUNNED',0,3)"
        )
    };
    for sql in [
        &*insert(20),
        &insert(20),
        &format!("DELETE FROM mysql_servers WHERE {SERVER}"),
        "LOAD MYSQL SERVERS TO RUNTIME",
        "BEGIN",
        "ROLLBACK",
        "SET nosuch=1",
        "BOGUS",
        "SELECT hostname FROM runtime_proxysql_servers",
        "SELECT SessionID, user FROM stats_mysql_processlist WHERE srv_host='127.0.0.1' AND srv_port=46062",
        "SELECT variable_value FROM runtime_global_variables WHERE variable_name='mysql-monitor_username'",
        "SELECT * FROM mysql_galera_hostgroups",
        "SELECT * FROM runtime_mysql_galera_hostgroups",
    ] {
        all.push(sql.into());
        all.extend(both());
    }
    all
}

/// What was answered, as one text.
async fn answer(admin: &mut Conn, sql: &str) -> String {
    let mut result = match admin.query_iter(sql).await {
        Ok(result) => result,
        Err(mysql_async::Error::Server(error)) => return format!("{} {} {}", error.code, error.state, error.message),
        Err(error) => panic!("{sql}: {error}"),
    };
    let columns: Vec<String> =
        result.columns_ref().iter().map(|column| format!("{}:{:?}", column.name_str(), column.column_type())).collect();
    let rows: Vec<Row> = result.collect().await.unwrap();
    drop(result);
    let rows: Vec<String> = rows.into_iter().map(text).collect();
    format!("{} changed, {:?}\n{}\n{}", admin.affected_rows(), admin.info(), columns.join(","), rows.join("\n"))
}

#[tokio::test]
#[ignore = "needs ProxySQL: tests/run search"]
async fn the_stand_in_answers_as_a_real_one() {
    let program = balancer("ProxySQL").expect("proxysql in PATH, or SCHEMA_TEST_PROXYSQL");
    let parent = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("proxysql-{}", std::process::id()));
    std::fs::create_dir_all(&parent).unwrap();
    let real = ProxySql::start(&program, &parent, 1, "monitor_enabled=false").await.remove(0);
    const MEMORY: &str = "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200";
    let stand_in = Server::start(MEMORY, None);
    let rows: Vec<String> = (1..=3)
        .map(|n| {
            format!(
                "INSERT INTO mysql_servers (hostgroup_id,hostname,port,weight,max_connections,comment) \
                 VALUES (10,'127.0.0.1',{},{n}00,200,'it''s n')",
                46060 + n
            )
        })
        .chain(["LOAD MYSQL SERVERS TO RUNTIME".to_owned()])
        .collect();
    real.run_all(&rows).await;
    let (mut one, mut other) = (real.connect().await.unwrap(), connect(stand_in.port).await.unwrap());
    let mut differ = Vec::new();
    for sql in statements() {
        let (real, stand_in) = (answer(&mut one, &sql).await, answer(&mut other, &sql).await);
        if real != stand_in {
            differ.push(format!("{sql}\n  the real one: {real}\n  the stand-in: {stand_in}"));
        }
    }
    drop(real);
    std::fs::remove_dir_all(&parent).unwrap();
    assert!(differ.is_empty(), "{}", differ.join("\n\n"));
}
