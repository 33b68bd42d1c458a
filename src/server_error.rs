//! The numbers of MariaDB's errors that this program tells apart or gives itself, named as in the server without `ER_`.

pub(crate) const CANT_CREATE_TABLE: u16 = 1005;
pub(crate) const DB_DROP_EXISTS: u16 = 1008;
pub(crate) const CHECKREAD: u16 = 1020;
pub(crate) const OPEN_AS_READONLY: u16 = 1036;
pub(crate) const CON_COUNT_ERROR: u16 = 1040;
pub(crate) const HANDSHAKE_ERROR: u16 = 1043;
pub(crate) const DBACCESS_DENIED_ERROR: u16 = 1044;
pub(crate) const ACCESS_DENIED_ERROR: u16 = 1045;
pub(crate) const UNKNOWN_COM_ERROR: u16 = 1047;
pub(crate) const BAD_NULL_ERROR: u16 = 1048;
pub(crate) const BAD_DB_ERROR: u16 = 1049;
pub(crate) const TABLE_EXISTS_ERROR: u16 = 1050;
pub(crate) const BAD_TABLE_ERROR: u16 = 1051;
pub(crate) const SERVER_SHUTDOWN: u16 = 1053;
pub(crate) const BAD_FIELD_ERROR: u16 = 1054;
pub(crate) const DUP_ENTRY: u16 = 1062;
pub(crate) const PARSE_ERROR: u16 = 1064;
pub(crate) const NO_SUCH_THREAD: u16 = 1094;
pub(crate) const KILL_DENIED_ERROR: u16 = 1095;
pub(crate) const UNKNOWN_TABLE: u16 = 1109;
pub(crate) const TOO_BIG_ROWSIZE: u16 = 1118;
pub(crate) const WRONG_VALUE_COUNT_ON_ROW: u16 = 1136;
pub(crate) const INVALID_USE_OF_NULL: u16 = 1138;
pub(crate) const NONEXISTING_GRANT: u16 = 1141;
pub(crate) const TABLEACCESS_DENIED_ERROR: u16 = 1142;
pub(crate) const COLUMNACCESS_DENIED_ERROR: u16 = 1143;
pub(crate) const NO_SUCH_TABLE: u16 = 1146;
pub(crate) const SYNTAX_ERROR: u16 = 1149;
pub(crate) const ERROR_DURING_COMMIT: u16 = 1180;
pub(crate) const UNKNOWN_SYSTEM_VARIABLE: u16 = 1193;
pub(crate) const LOCK_WAIT_TIMEOUT: u16 = 1205;
pub(crate) const WRONG_ARGUMENTS: u16 = 1210;
/// Also: certification let another transaction win, or a statement in TOI ended it.
pub(crate) const LOCK_DEADLOCK: u16 = 1213;
pub(crate) const SPECIFIC_ACCESS_DENIED_ERROR: u16 = 1227;
pub(crate) const WRONG_VALUE_FOR_VAR: u16 = 1231;
pub(crate) const NOT_SUPPORTED_YET: u16 = 1235;
pub(crate) const SUBQUERY_NO_1_ROW: u16 = 1242;
pub(crate) const WARN_DATA_OUT_OF_RANGE: u16 = 1264;
pub(crate) const DATA_TRUNCATED: u16 = 1265;
pub(crate) const OPTION_PREVENTS_STATEMENT: u16 = 1290;
pub(crate) const UNSUPPORTED_PS: u16 = 1295;
pub(crate) const INVALID_CHARACTER_STRING: u16 = 1300;
pub(crate) const SP_DOES_NOT_EXIST: u16 = 1305;
pub(crate) const QUERY_INTERRUPTED: u16 = 1317;
pub(crate) const WRONG_OBJECT: u16 = 1347;
pub(crate) const VIEW_INVALID: u16 = 1356;
pub(crate) const TRG_ALREADY_EXISTS: u16 = 1359;
pub(crate) const NO_DEFAULT_FOR_FIELD: u16 = 1364;
pub(crate) const TRUNCATED_WRONG_VALUE_FOR_FIELD: u16 = 1366;
pub(crate) const PROCACCESS_DENIED_ERROR: u16 = 1370;
pub(crate) const DATA_TOO_LONG: u16 = 1406;
pub(crate) const TABLE_DEF_CHANGED: u16 = 1412;
pub(crate) const BINLOG_CREATE_ROUTINE_NEED_SUPER: u16 = 1419;
pub(crate) const ROW_IS_REFERENCED_2: u16 = 1451;
pub(crate) const NO_REFERENCED_ROW_2: u16 = 1452;
pub(crate) const MAX_PREPARED_STMT_COUNT_REACHED: u16 = 1461;
pub(crate) const ILLEGAL_HA_CREATE_OPTION: u16 = 1478;
pub(crate) const NO_PARTITION_FOR_GIVEN_VALUE: u16 = 1526;
pub(crate) const TRG_CORRUPTED_FILE: u16 = 1602;
pub(crate) const I_S_SKIPPED_TABLE: u16 = 1684;
pub(crate) const TABLE_IN_SYSTEM_TABLESPACE: u16 = 1809;
pub(crate) const ALTER_OPERATION_NOT_SUPPORTED: u16 = 1845;
pub(crate) const ALTER_OPERATION_NOT_SUPPORTED_REASON: u16 = 1846;
pub(crate) const CONNECTION_KILLED: u16 = 1927;
pub(crate) const STATEMENT_TIMEOUT: u16 = 1969;
/// The client's own error for a server that it cannot reach.
pub(crate) const CONNECTION_FAILED: u16 = 2003;
pub(crate) const CONSTRAINT_FAILED: u16 = 4025;
pub(crate) const GALERA_REPLICATION_NOT_SUPPORTED: u16 = 4165;

/// The account, its password, its host or its plugin is refused.
pub(crate) const LOGIN_DENIED: [u16; 10] = [1044, 1045, 1130, 1251, 1275, 1524, 1698, 1820, 1862, 4151];
/// The server, the host or the account has used up its connections.
pub(crate) const TOO_MANY_CONNECTIONS: [u16; 4] = [1040, 1129, 1203, 1226];
/// A privilege is missing: on a database, a table, a column, the server, a routine, or to create a user.
pub(crate) const PRIVILEGE_MISSING: [u16; 6] = [1044, 1142, 1143, 1227, 1370, 1410];
