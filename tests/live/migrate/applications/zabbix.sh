#!/bin/sh
# Zabbix 5.0 to 6.0.   zabbix.sh old|upgrade
#
# The server upgrades its database when it starts, and never exits. So it is ended once its log says that it is done.
set -eu
for release in bullseye bookworm; do
  "$TESTS/tools/fetch-package" $release/zabbix-server-mysql "$KEPT/zabbix-server-mysql-$release"
done

if [ "$1" = old ]; then
  cd "$KEPT/zabbix-server-mysql-bullseye/usr/share/zabbix-server-mysql"
  # The collation that Zabbix demands. No host is monitored, so the server contacts nothing.
  { echo "ALTER DATABASE CHARACTER SET utf8 COLLATE utf8_bin;"; zcat schema.sql.gz images.sql.gz data.sql.gz
    echo "UPDATE hosts SET status = 1 WHERE status = 0;"; } | mariadb --no-defaults -u"$DB_USER" "$DB_NAME"
  exit
fi

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat > "$work/conf" << END
DBHost=$MYSQL_HOST
DBPort=$MYSQL_TCP_PORT
DBName=$DB_NAME
DBUser=$DB_USER
DBPassword=$MYSQL_PWD
AllowUnsupportedDBVersions=1
AllowRoot=1
ListenIP=127.0.0.1
LogFile=$work/log
LogFileSize=0
PidFile=$work/pid
SocketDir=$work
END
"$KEPT/zabbix-server-mysql-bookworm/usr/sbin/zabbix_server" --foreground --config "$work/conf" > /dev/null &
server=$!
until grep -qs 'database upgrade fully completed' "$work/log"; do
  kill -0 $server 2> /dev/null || { tail -5 "$work/log" >&2; exit 1; }
  sleep 0.1
done
kill $server
wait $server || true
# What the server writes once it runs, and the names that it draws at random, differ by nature.
mariadb --no-defaults -u"$DB_USER" "$DB_NAME" -e "DELETE FROM auditlog; DELETE FROM ha_node; UPDATE config SET instanceid = '';
  UPDATE widget_field SET value_str = '' WHERE name = 'reference'"
