#!/bin/sh
# Neutron, from Ussuri to the release in neutron.txt.   neutron.sh old|upgrade
set -eu
folder=$KEPT/neutron
[ -e "$folder" ] || {
  /usr/bin/pip3 install --quiet --no-deps --no-compile --target "$folder.partial" -r "$(dirname "$0")/neutron.txt"
  mv "$folder.partial" "$folder"
}
export PYTHONPATH="$folder" OS_DATABASE__CONNECTION="mysql+pymysql://$DB_USER:$MYSQL_PWD@$MYSQL_HOST:$MYSQL_TCP_PORT/$DB_NAME"
[ "$1" = old ] && heads="d8bdf05313f4 5c85685d616d" || heads=heads
for head in $heads; do
  /usr/bin/python3 "$folder/bin/neutron-db-manage" --subproject neutron upgrade "$head" > /dev/null
done
