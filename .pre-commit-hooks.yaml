- id: schema-lint
  name: schema lint
  description: Pre-flight lint of migration files for MariaDB Galera clusters.
  entry: tests/tools/pre-commit-lint
  language: script
  types_or: [sql]
  require_serial: true
  verbose: true
