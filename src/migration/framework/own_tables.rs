//! The tables in which frameworks keep their own state.

/// The tables in which frameworks record what has run, in lower case.
#[rustfmt::skip]
pub(crate) const VERSION_TABLES: &[&str] = &[
    "__diesel_schema_migrations", "__drizzle_migrations", "_prisma_migrations", "_sqlx_migrations", "_yoyo_migration",
    "alembic_version", "atlas_schema_revisions", "databasechangelog", "django_migrations", "flyway_schema_history",
    "goose_db_version", "gorp_migrations", "knex_migrations", "play_evolutions", "schema_migrations", "schemaversion",
];

const LOCK_TABLES: &[&str] = &["databasechangeloglock", "knex_migrations_lock", "yoyo_lock"];

/// Whether a name in lower case is that of a framework's version table or lock table.
pub(crate) fn is_framework_table(name: &str) -> bool {
    VERSION_TABLES.contains(&name) || LOCK_TABLES.contains(&name)
}

/// A sentence on what the framework that sends this query needs after a failed migration, before it starts again.
pub(crate) fn repair_step(query: &str) -> Option<&'static str> {
    const STEPS: [(&[&str], &str); 4] = [
        (&["flyway_schema_history"], "Flyway has marked the migration as failed: run `flyway repair` first."),
        (
            &["schema_migrations", "dirty"],
            "golang-migrate has marked the version as dirty: run `migrate force N` first, where N is the version before it.",
        ),
        (
            &["_prisma_migrations"],
            "Prisma has marked the migration as failed: run `prisma migrate resolve --rolled-back NAME` first.",
        ),
        (
            &["_sqlx_migrations"],
            "SQLx has marked the migration as partly applied: delete its row in _sqlx_migrations first.",
        ),
    ];
    let query = query.get(..2000).unwrap_or(query).to_lowercase();
    STEPS.iter().find(|(words, _)| words.iter().all(|word| query.contains(word))).map(|(_, step)| *step)
}
