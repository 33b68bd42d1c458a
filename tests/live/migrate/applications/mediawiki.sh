#!/bin/sh
# MediaWiki 1.35 to 1.39.   mediawiki.sh old|upgrade
set -eu
for package in bullseye/mediawiki bookworm/mediawiki bookworm/mediawiki-classes; do
  "$TESTS/tools/fetch-package" $package "$KEPT/${package#*/}-${package%/*}"
done

if [ "$1" = old ]; then
  cd "$KEPT/mediawiki-bullseye/usr/share/mediawiki/maintenance"
  { echo "ALTER DATABASE CHARACTER SET binary;"; cat tables.sql tables-generated.sql; } | mariadb --no-defaults -u"$DB_USER" "$DB_NAME"
  exit
fi

wiki=$KEPT/mediawiki-bookworm/usr/share/mediawiki
cp -rn "$KEPT/mediawiki-classes-bookworm/usr/share/mediawiki/." "$wiki"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cat > "$work/LocalSettings.php" << 'END'
<?php
$wgServer = 'http://127.0.0.1';
$wgDBserver = getenv('MYSQL_HOST') . ':' . getenv('MYSQL_TCP_PORT');
$wgDBname = getenv('DB_NAME');
$wgDBuser = getenv('DB_USER');
$wgDBpassword = getenv('MYSQL_PWD');
$wgDBTableOptions = 'ENGINE=InnoDB, DEFAULT CHARSET=binary';
$wgCacheDirectory = __DIR__;
// A job keeps the id of its request, which is random otherwise.
$wgExtensionFunctions[] = fn() => WebRequest::overrideRequestId('upgrade');
END
php "$wiki/maintenance/update.php" --conf "$work/LocalSettings.php" --quick --skip-external-dependencies > "$work/log" 2>&1 || {
  tail -20 "$work/log" >&2
  exit 1
}
