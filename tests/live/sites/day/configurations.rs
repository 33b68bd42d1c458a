//! Server settings after published deployment templates, and others that were chosen to provoke faults.

use galera_schema::sandbox::Shape;

pub struct Configuration {
    pub name: &'static str,
    pub shapes: &'static [Shape],
    /// Lines of the option file, with `; ` between them. `{node}` is the node's number, `{dir}` the sandbox's folder.
    pub options: &'static str,
    /// HAProxy's `default-server`, where it checks the nodes by HTTP.
    pub http_check: Option<&'static str>,
    /// All servers are backups, and a stick table holds the clients on one.
    pub is_sticky: bool,
    /// What follows CREATE USER for the run's account.
    pub account: &'static str,
    pub accept: Option<&'static str>,
    /// The steps that must be refused, where `*` is all of them, and the setting that the refusal must name.
    pub refuses: Option<(&'static str, &'static str)>,
}

const fn with(name: &'static str, shapes: &'static [Shape], options: &'static str) -> Configuration {
    Configuration {
        name,
        shapes,
        options,
        http_check: None,
        is_sticky: false,
        account: "",
        accept: None,
        refuses: None,
    }
}

const ONE_WRITER: &[Shape] = &[Shape::OneWriter, Shape::NoGtidMode];

pub static CONFIGURATIONS: [Configuration; 18] = [
    with("plain", &[], ""),
    Configuration {
        http_check: Some("inter 2000 rise 2 fall 5"),
        ..with(
            "kolla",
            ONE_WRITER,
            "character_set_server=utf8; init_connect='SET NAMES utf8'; collation_server=utf8_general_ci; \
             log_slave_updates=OFF; gtid_strict_mode=OFF; server_id=1; wsrep_slave_threads=4",
        )
    },
    with(
        "bitnami",
        &[Shape::NoGtidMode],
        "character_set_server=utf8; init_connect='SET NAMES utf8'; collation_server=utf8_unicode_ci; \
             log_slave_updates=OFF; gtid_strict_mode=OFF; server_id=1; sysdate_is_now=1; \
             sql_mode=STRICT_TRANS_TABLES,ERROR_FOR_DIVISION_BY_ZERO,NO_AUTO_CREATE_USER,NO_AUTO_VALUE_ON_ZERO,\
             NO_ENGINE_SUBSTITUTION,NO_ZERO_DATE,NO_ZERO_IN_DATE,ONLY_FULL_GROUP_BY; \
             query_cache_type=1; query_cache_size=64M; query_cache_limit=4M; wsrep_mode=REPLICATE_MYISAM; \
             wsrep_slave_threads=4; slow_query_log=1; log_queries_not_using_indexes=1",
    ),
    Configuration {
        http_check: Some("inter 1s rise 3 fall 3"),
        ..with(
            "openstack_ansible",
            ONE_WRITER,
            "character_set_server=utf8; init_connect='SET NAMES utf8'; gtid_strict_mode=OFF; \
             transaction_isolation=READ-COMMITTED; wait_timeout=600; wsrep_retry_autocommit=3; \
             log_bin_trust_function_creators=1; plugin_load_add=file_key_management; \
             file_key_management_filename={dir}/keys; file_key_management_encryption_algorithm=AES_CTR; \
             innodb_encrypt_tables=FORCE; innodb_encrypt_temporary_tables=ON; innodb_encrypt_log=ON; \
             innodb_encryption_threads=4; innodb_encryption_rotate_key_age=1; encrypt_binlog=ON",
        )
    },
    Configuration {
        account: "WITH MAX_USER_CONNECTIONS 10",
        ..with("operator", &[Shape::NoBinlog], "wsrep_slave_threads=1")
    },
    with(
        "cloud_foundry",
        ONE_WRITER,
        "plugin_load_add=server_audit; server_audit_logging=ON; server_audit_events=CONNECT,QUERY_DDL; \
             gtid_strict_mode=OFF; enforce_storage_engine=InnoDB; \
             sql_mode=NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION,STRICT_ALL_TABLES; userstat=1; \
             innodb_stats_on_metadata=ON; innodb_stats_persistent=OFF; innodb_strict_mode=OFF; \
             wsrep_max_ws_rows=131072; wsrep_log_conflicts=ON; log_bin_trust_function_creators=1; \
             character_set_server=utf8; collation_server=utf8_unicode_ci; wsrep_slave_threads=1",
    ),
    with(
        "sap",
        &[],
        "wsrep_sync_wait=1; wsrep_auto_increment_control=0; auto_increment_increment=3; \
             auto_increment_offset={node}; performance_schema=ON; plugin_load_add=wsrep_info; \
             wsrep_slave_threads=4; wsrep_log_conflicts=ON",
    ),
    Configuration {
        http_check: Some("inter 1s on-marked-down shutdown-sessions"),
        is_sticky: true,
        ..with(
            "red_hat",
            &[Shape::NoBinlog],
            "innodb_strict_mode=OFF; query_cache_size=16M; thread_stack=256K; wsrep_slave_threads=1",
        )
    },
    with(
        "thread_pool",
        &[Shape::OneGtidDomain],
        "plugin_load_add=server_audit; server_audit_logging=ON; server_audit_events=CONNECT,QUERY_DDL; \
             gtid_strict_mode=OFF; server_id={node}; thread_handling=pool-of-threads; thread_pool_size=4; \
             innodb_rollback_on_timeout=1; innodb_strict_mode=0; \
             sql_mode=NO_AUTO_CREATE_USER,NO_ENGINE_SUBSTITUTION; event_scheduler=ON; wsrep_max_ws_rows=131072",
    ),
    Configuration {
        accept: Some("cluster-hang"),
        ..with(
            "streaming",
            &[],
            "wsrep_trx_fragment_unit=rows; wsrep_trx_fragment_size=1000; wsrep_forced_binlog_format=ROW",
        )
    },
    with("strict", &[], "wsrep_mode=REQUIRED_PRIMARY_KEY,STRICT_REPLICATION"),
    Configuration {
        accept: Some("read-only-lifted"),
        ..with(
            "limits",
            &[Shape::ReadOnlyStandbys, Shape::LowerCaseNames],
            "autocommit=0; max_statement_time=2; idle_transaction_timeout=5; wait_timeout=10; \
             lock_wait_timeout=5; innodb_lock_wait_timeout=5; wsrep_sync_wait=7; innodb_snapshot_isolation=ON; \
             max_user_connections=20",
        )
    },
    Configuration {
        http_check: Some("weight 1 inter 10s downinter 5s rise 15 slowstart 60s"),
        ..with("slow_check", &[], "")
    },
    Configuration {
        refuses: Some(("index", "DISALLOW_LOCAL_GTID")),
        ..with("local_gtid", &[], "wsrep_mode=STRICT_REPLICATION,DISALLOW_LOCAL_GTID")
    },
    Configuration { refuses: Some(("*", "binlog_do_db")), ..with("binlog_do_db", &[], "binlog_do_db=shop") },
    Configuration { refuses: Some(("*", "replicate_do_db")), ..with("replicate_do_db", &[], "replicate_do_db=shop") },
    with("join_size", &[], "max_join_size=1000000"),
    with(
        "odd",
        &[],
        "transaction_isolation=SERIALIZABLE; sql_mode=ANSI_QUOTES,TRADITIONAL; lc_messages=de_DE; \
             innodb_force_primary_key=1; innodb_file_per_table=0; slave_skip_errors=1062,1146; \
             slave_exec_mode=IDEMPOTENT; wsrep_ignore_apply_errors=0; max_write_lock_count=16",
    ),
];
