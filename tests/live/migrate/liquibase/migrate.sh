#!/bin/sh
# Runs Liquibase, whose folder is $1, with MariaDB's JDBC driver. The other arguments are its command.
set -eu
home=$1
shift
export LIQUIBASE_COMMAND_URL="jdbc:mariadb://$MYSQL_HOST:$MYSQL_TCP_PORT/$DB_NAME"
export LIQUIBASE_COMMAND_USERNAME="$DB_USER" LIQUIBASE_COMMAND_PASSWORD="$DB_PASSWORD" LIQUIBASE_HOME="$home"
exec /usr/bin/java -jar "$home/internal/lib/liquibase-core.jar" "$@" --changelog-file=changelog.yaml
