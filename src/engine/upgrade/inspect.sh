#!/bin/sh
# What the next start of a running server will meet. It only reads: inspect.sh PID_FILE DATADIR PLUGINS UNIT
# UNIT is the systemd unit that will stop or start the server, or empty. Each line of the answer begins with its kind:
#   obstacle TEXT       why the server would not stop or start
#   unknown TEXT        why its options cannot be read
#   rejected TEXT       what the installed server says against its options
#   option NAME=VALUE   a line of its option files
#   value NAME VALUE    what the server makes of them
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
for name in socket.ssl_ca socket.ssl_cert socket.ssl_key socket.ssl_password_file; do
  need -r read $name "$(option wsrep_provider_options | tr ';' '\n' | sed -n "s/ *$//; s/^ *$name *= *//p" | tail -n 1)"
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
exit 0
