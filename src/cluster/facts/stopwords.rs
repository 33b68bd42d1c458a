//! The stopwords of a table's FULLTEXT indexes. InnoDB takes them from the session that creates or rebuilds the table, and
//! SHOW CREATE TABLE does not show them.

use super::filename;
use crate::cluster::{ClusterError, Session, quote_text};
use crate::sql::TableName;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Stopwords {
    enabled: bool,
    /// `database/table` with the words. `None` for the built-in list, which also takes the place of a table that is gone.
    table: Option<String>,
}

impl Stopwords {
    /// `None` if InnoDB keeps none for the table.
    ///
    /// The server shows them only for the table that the global `innodb_ft_aux_table` names. One block sets that and puts it back, so
    /// that a killed process cannot leave it changed. The name of a table that is gone cannot be put back, and becomes NULL.
    pub(crate) async fn of(session: &mut Session, table: &TableName) -> Result<Option<Self>, ClusterError> {
        let value =
            |key: &str| format!("(SELECT value FROM information_schema.innodb_ft_config WHERE `key` = '{key}')");
        let block = format!(
            "BEGIN NOT ATOMIC DECLARE was TEXT DEFAULT (SELECT name FROM information_schema.innodb_sys_tables \
             WHERE name = BINARY @@GLOBAL.innodb_ft_aux_table); DECLARE enabled, words TEXT; \
             SET GLOBAL innodb_ft_aux_table = {}; SET enabled = {}, words = {}; SET GLOBAL innodb_ft_aux_table = was; \
             SELECT enabled, (SELECT name FROM information_schema.innodb_sys_tables WHERE name = BINARY words); END",
            filename::encode_name_sql(table),
            value("use_stopword"),
            value("stopword_table_name"),
        );
        let rows = session.query(&block).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let table = row.get::<Option<String>>(1)?;
        Ok(row.get::<Option<String>>(0)?.map(|enabled| Self { enabled: enabled != "0", table }))
    }

    /// What stands before a CREATE TABLE so that the new table gets these stopwords on all nodes.
    pub(crate) fn prefix(&self) -> String {
        let table = self.table.as_deref().filter(|_| self.enabled).map_or_else(|| "NULL".to_owned(), quote_text);
        format!(
            "SET STATEMENT innodb_ft_enable_stopword = {}, innodb_ft_user_stopword_table = {table} FOR ",
            u8::from(self.enabled)
        )
    }
}
