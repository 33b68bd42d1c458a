#!/bin/sh
# What the next start of a running server will meet. It changes nothing of it: inspect.sh PID_FILE DATADIR PLUGINS UNIT [try-provider]
# UNIT is the systemd unit that will stop or start the server, or empty. Each line of the answer begins with its kind:
#   obstacle TEXT       why the server would not stop or start
#   unknown TEXT        why its options cannot be read
#   rejected TEXT       what the installed server says against its options
#   option NAME=VALUE   a line of its option files
#   value NAME VALUE    what the server makes of them
#   chooser WORD        a variable or argument that chooses the option files
#   strict NAME         an option without `loose`
#   folder PATH         the last folder from which it reads option files, if that can be written
#   warning TEXT        what on the host can get in the way of an upgrade
#   ignored NAME        a variable that the unit does not pass to the server
set -u
# The server's user may be unable to enter the folders of the caller's PATH.
export LC_ALL=C PATH="$PATH:/usr/sbin:/usr/bin:/sbin:/bin"
pid=$(cat -- "$1" 2> /dev/null) datadir=${2%/} plugins=$3 unit=$4
cd / || exit

unknown() { echo "unknown $*"; exit 0; }
of_unit() { systemctl show -p "$1" "$unit" | cut -d= -f2-; }
of_process() { awk -v key="$1:" '$1 == key { print $2 }' "/proc/$pid/status"; }
arguments() { tr '\0' '\n' < "/proc/$pid/cmdline"; }
without_secrets() { grep -vE '^[a-z]+ [^ =]*(password|passphrase|auth|secret|token|filekey)([ =]|$)'; }

[ -d /run/systemd/system ] || unit=
if [ -n "$unit" ]; then
  owner=$(grep -so '[^/]*\.service' "/proc/$pid/cgroup" | tail -n 1)
  if [ "$(of_unit ActiveState)" = inactive ] || { [ -n "$pid" ] && [ "$owner" != "$(of_unit Id)" ]; }; then
    echo "obstacle its server runs in ${owner:-no unit}, not in the unit $unit. Give [upgrade] \`stop\`, \`start\` and \`log\`"
  elif [ "$(of_unit LoadState)" != loaded ]; then
    echo "obstacle the unit $unit is $(of_unit LoadState)"
  elif { of_unit ExecStart; of_unit Environment; systemctl show-environment; } | grep -q -- '--wsrep.new.cluster'; then
    echo "obstacle the unit $unit passes --wsrep-new-cluster, so the node would found a cluster of its own"
  fi
  of_unit ExecStart | grep -q MYSQLD_OPTS || echo ignored MYSQLD_OPTS
  # An SST is taken to need 30 s, and one more for each 30 MB.
  limit=$(systemd-analyze timespan "$(of_unit TimeoutStartUSec)" 2> /dev/null | awk 'NR == 2 { printf "%.0f", $2 / 1000000 }')
  needed=$(timeout 10 du -sk "$datadir/" 2> /dev/null | awk '{ printf "%.0f", 30 + $1 / 30000 }')
  if [ "${#limit}" -lt 9 ] && [ "${limit:-0}" -gt 0 ] && [ "$limit" -lt "${needed:-0}" ]; then
    echo "warning systemd ends a start after $limit s, which an SST may outlast. Set TimeoutStartSec=infinity for the unit $unit"
  fi
fi
eval "$(apt-config shell periodic APT::Periodic::Unattended-Upgrade 2> /dev/null)"
if [ "${periodic:-0}" != 0 ] && command -v unattended-upgrade > /dev/null &&
  ! apt-config dump Unattended-Upgrade::Package-Blacklist | grep -qi mariadb && ! apt-mark showhold | grep -q '^mariadb-server'; then
  echo 'warning unattended upgrades can restart its server at any time, and undo a rollback. Add "mariadb" and "galera" to their Package-Blacklist'
elif systemctl -q is-active dnf-automatic-install.timer 2> /dev/null ||
  { systemctl -q is-active dnf-automatic.timer && grep -qE '^apply_updates *= *(yes|[Tt]rue)' /etc/dnf/automatic.conf; } 2> /dev/null; then
  echo 'warning dnf-automatic can restart its server at any time, and undo a rollback. Exclude the packages of MariaDB and Galera there'
fi
if [ -z "$pid" ] || ! grep -qsE 'mariadbd|mysqld' "/proc/$pid/cmdline"; then unknown 'its process is not visible on its host'; fi

user=$(of_process Uid) become=
if [ "$(id -u)" != "$user" ]; then
  become="setpriv --reuid $user --regid $(of_process Gid) --init-groups"
  $become true 2> /dev/null || unknown "commands cannot run as the server's user"
fi
# A unit may hide folders from its server, as ProtectHome does.
enter="nsenter -m -t $pid"
$enter true 2> /dev/null || enter=

# Runs the command whose words are the input's lines, in the server's environment. Arguments go before the command.
run() {
  { grep -zsE '^(HOME|LD_LIBRARY_PATH|(MYSQL|MARIADB)_(HOME|GROUP_SUFFIX))=' "/proc/$pid/environ"; tr '\n' '\0'; } |
    xargs -0 "$@" env -i "PATH=$PATH"
}

read_files() { { echo my_print_defaults; arguments | grep -E '^--(no-)?defaults'; echo --mysqld; } | run "$@" 2> /dev/null; }

# shellcheck disable=SC2086
files=$(read_files $become)
if [ "$files" != "$(read_files)" ]; then
  # A server that root starts reads its option files before it changes its user.
  if [ -n "$unit" ] && [ -n "$(of_unit User)" ]; then
    # shellcheck disable=SC2086
    hidden=$($become find -L /etc/mysql /etc/my.cnf /etc/my.cnf.d -name '*.cnf' ! -name debian.cnf ! -readable 2> /dev/null | xargs)
    echo "obstacle its server cannot read ${hidden:-one of its option files}"
  fi
  unknown 'only root can read some of its option files'
fi
options=$(printf '%s\n' "$files" | awk -F= -v OFS== '/^--/ { gsub(/-/, "_", $1); sub(/^__(loose_)?/, "", $1); $1 = tolower($1); print }')
printf '%s\n' "$files" | awk -F= '/^--/ && !/^--loose[-_]/ { name = tolower(substr($1, 3)); gsub(/-/, "_", name); print "strict " name }'
first_file=$(arguments | sed -n 's/^--defaults-file=//p')
folder=$({ if [ -n "$first_file" ]; then cat "$first_file"; else cat /etc/my.cnf /etc/mysql/my.cnf; fi; } 2> /dev/null |
  awk '$1 == "!includedir" { folder = $2 } END { print folder }')
if [ -d "$folder" ] && [ -w "$folder" ]; then echo "folder ${folder%/}"; fi
option() { printf '%s\n' "$options" | sed -n "s/^$1=//p" | tail -n 1; }

# need TEST VERB OPTION PATH
need() {
  case $4 in '' | none) return ;; /*) path=$4 ;; *) path=$datadir/$4 ;; esac
  # shellcheck disable=SC2086
  $enter $become test "$1" "$path" || echo "obstacle its server cannot $2 $path ($3)"
}

for name in ssl_ca ssl_capath ssl_cert ssl_key ssl_crl init_file wsrep_provider file_key_management_filename; do
  need -r read $name "$(option $name)"
done
need -r read file_key_management_filekey "$(option file_key_management_filekey | sed -n 's/^FILE://p')"
provider_options() { option wsrep_provider_options | tr ';' '\n' | sed 's/^[[:space:]]*//; s/[[:space:]]*$//; s/[[:space:]]*=[[:space:]]*/=/'; }
provider_option() { provider_options | sed -n "s/^$1=//p" | tail -n 1; }
need -w 'write to' gcache.dir "$(provider_option gcache.dir)"
for name in socket.ssl_ca socket.ssl_cert socket.ssl_key socket.ssl_password_file; do
  need -r read $name "$(provider_option $name)"
done
for name in datadir tmpdir innodb_data_home_dir innodb_log_group_home_dir innodb_undo_directory; do
  need -w 'write to' $name "$(option $name | cut -d: -f1)"
done
for name in log_bin socket pid_file; do
  need -w 'write to' $name "$(option $name | sed -n 's|/[^/]*$||p')"
done

# The running server holds its data, and with it the list of its plugins.
scratch=$($become mktemp -d -p /tmp) || unknown 'no folder can be made in /tmp'
trap '$become rm -rf "$scratch"' EXIT
# The server fits max_connections and its table cache to this limit.
prlimit --pid $$ "--nofile=$(awk '/^Max open files/ { print $4 ":" $5 }' "/proc/$pid/limits")" 2> /dev/null
for_one_start='^--wsrep.(new.cluster|start.position|cluster.address=gcomm://$|provider.options=.*(;|pc.wait_prim=no)$)'
# shellcheck disable=SC2086
help=$({
  arguments | grep -vE "$for_one_start"
  printf '%s\n' "--datadir=$scratch" ${plugins:+"--plugin-load-add=$plugins"} --help --verbose
} | run $become 2>&1)
printf '%s\n' "$help" | sed -nE "s/=[^']*'/'/; s/.*\[ERROR\] (.*(nknown|while setting value|mbiguous|requires an argument).*)/rejected \1/p"
printf '%s\n' "$options" | sed 's/^/option /' | without_secrets
printf '%s\n' "$help" | sed -n "/^-----/,/^\$/ { s|$scratch|$datadir|; s/^[a-z]/value &/p; }" | without_secrets
{ tr '\0' '\n' < "/proc/$pid/environ"; arguments; } 2> /dev/null |
  sed -nE 's/^(HOME=|(MYSQL|MARIADB)_(HOME|GROUP_SUFFIX)=|--defaults-)/chooser &/p'

[ "${5-}" = try-provider ] || exit 0

# Only a start shows whether the provider takes its options. So an empty server seeks a cluster on loopback, at a port that none can
# have, and gives up. One that founded a cluster would end in a core dump. Prints the provider's error, if it has another.
provider_error() {
  # shellcheck disable=SC2086
  empty=$($become mktemp -d -p "$scratch") || return
  own="base_dir=$empty;gcache.dir=$empty;gcache.name=$empty/cache;gcache.size=1M;gmcast.listen_addr=tcp://127.0.0.2:0"
  all="pc.announce_timeout=PT0S;pc.linger=PT0S;$1$own;pc.wait_prim=yes;pc.wait_prim_timeout=PT0S"
  # shellcheck disable=SC2086
  printf '%s\n' timeout -s KILL 10 "$(arguments | head -n 1)" --no-defaults "--user=$user" "--datadir=$empty" "--socket=$empty/socket" \
    --skip-networking --skip-ssl --skip-innodb --binlog-format=ROW --wsrep-on \
    "--wsrep-provider=$(option wsrep_provider)" "--wsrep-cluster-name=${empty##*/}" --wsrep-cluster-address=gcomm://127.0.0.1:0 \
    --wsrep-node-address=127.0.0.1 "--wsrep-provider-options=$all" | run $become 2>&1 |
    sed -n 's/.*\[ERROR\] WSREP: //p' | sed '1!d; /failed to reach primary view/d'
}
# The node's own files and addresses are left out. The size of its cache is tried on an option that takes no room.
tried=$(provider_options | grep -vE '^($|(base_(dir|host|port)|gcache\.(dir|name)|gmcast\.(group|(listen|mcast|peer)_addr)|ist\.recv_(addr|bind))=)' |
  sed -E "s/^gcache\.size=/gcache.mem_size=/; s#^(socket\.ssl_(ca|cert|key|password_file)=)([^/])#\1$datadir/\3#" | tr '\n' ';')
for _ in 1 2 3 4 5; do
  error=$(provider_error "$tried")
  # A thread that fails at once can hide its reason behind this one.
  case $error in *schedparams*) ;; *) break ;; esac
done
# An error that comes without the options too is none of theirs.
if [ -n "$error" ] && [ -z "$(provider_error '')" ]; then
  echo "obstacle the provider rejects wsrep_provider_options: ${error%.}"
fi
exit 0
