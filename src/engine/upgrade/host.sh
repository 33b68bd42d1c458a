#!/bin/sh
# What an upgrade does on a host where [upgrade] has no command for it. Runs as root: host.sh ACTION [ARGUMENT...]
# Every action may run twice. Nothing is ever removed. Status 3 means "not checked".
set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l PATH="$PATH:/usr/sbin:/sbin"

fail() { echo "$*" >&2; exit 1; }
has() { command -v "$1" > /dev/null; }

if has apt-get && has dpkg-query; then manager=apt
elif has dnf; then manager=dnf
elif has zypper; then manager=zypper
else manager=none
fi

# An installation goes on when its connection is lost, so whoever resumes the run waits for it.
one_at_a_time() { exec 9> /run/galera-schema.lock; flock 9; }

# Prints only at the end: a pipe that closes must not end the package manager half-way.
to_its_end() {
  said=$(mktemp) status=0
  "$@" > "$said" 2>&1 < /dev/null || status=$?
  grep -v '^E: ' "$said" || true
  grep '^E: ' "$said" >&2 || true
  rm -f "$said"
  return $status
}

apt_versions() { apt-cache madison "${1-mariadb-server}" | awk '/Packages$/ { print $3 }'; }
dnf_versions() { dnf -q repoquery --qf '%{version}-%{release}\n' "$(rpm_server)"; }
zypper_versions() { zypper -n -q search -s -x "$(rpm_server)" | awk -F'|' '$3 ~ /package/ { gsub(/ /, "", $4); print $4 }'; }
none_versions() { fail 'The host has no apt, dnf or zypper. Give [upgrade] an install command'; }

# The package manager's spelling of a version such as 10.11.19.
full_version() {
  "${manager}_versions" | sort -rV | awk -v want="$1" '{ bare = $1; sub(/^[0-9]+:/, "", bare) }
    $1 == want || bare == want || index(bare, want "-") == 1 || index(bare, want "+") == 1 { print; found = 1; exit }
    END { exit !found }' || fail "The packages do not offer $1"
}

# NAME=VERSION of all that is built from the server's source and has not that version yet. One left behind would be removed,
# and without mariadb-backup a node cannot rejoin. The provider has a source of its own, and stays.
apt_wanted() {
  dpkg-query -Wf '${source:Package} ${binary:Package} ${Version} ${db:Status-Status}\n' |
    awk -v full="$1" '$1 ~ /^mariadb(-[0-9.]+|-enterprise)?$/ && $4 != "config-files" && $4 != "not-installed" &&
      ($3 != full || $4 != "installed") { print $2 }' |
    while read -r name; do if apt_versions "$name" | grep -qxF "$1"; then echo "$name=$1"; fi; done
}

# Configuration files that the site has edited stay as they are.
apt_get() {
  # shellcheck disable=SC2086
  apt-get -q -y --no-remove --no-install-recommends --allow-downgrades --allow-change-held-packages \
    -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" install $wanted
}

# NAME=VERSION of what an installation would unpack.
apt_unpacks() { apt_get -s | sed -n 's/^Inst \([^ ]*\) [^(]*(\([^ ]*\) .*/\1=\2/p'; }

apt_prepare() {
  apt-get -qq update || echo 'Not all package lists could be fetched.' >&2
  to_its_end apt-get -qq check || fail 'The package manager is locked, or has broken packages'
  full=$(full_version "$1")
  wanted=$(apt_wanted "$full")
  to_its_end apt_get -s || fail "apt cannot install $1 without removing a package"
  needed=$(apt_unpacks | xargs -r apt-cache show | awk '/^Installed-Size:/ { sum += $2 } END { print sum + 0 }')
  for place in /usr /var/cache/apt/archives /var/tmp; do
    free=$(df -Pk "$place" | awk 'END { print $4 }')
    [ "$free" -gt "$needed" ] || fail "The disk of $place has $((free / 1024)) MB free, and the packages need $((needed / 1024)) MB"
  done
  to_its_end apt_get --download-only
}

# Debian's scripts would start the server before its configuration is checked.
policy=/usr/sbin/policy-rc.d
apt_put_back() {
  if [ -e $policy.of-the-site ]; then mv $policy.of-the-site $policy; elif grep -qs galera-schema $policy; then rm $policy; fi
  echo "$held" | xargs -r apt-mark hold > /dev/null
}

apt_install() {
  full=$(full_version "$1")
  held=$(apt-mark showhold)
  trap apt_put_back EXIT
  if [ -e $policy ] && ! grep -qs galera-schema $policy; then mv $policy $policy.of-the-site; fi
  printf '#!/bin/sh\n# Written by galera-schema for one installation.\nexit 101\n' > $policy
  chmod 755 $policy
  # A power cut may have ended an earlier attempt.
  to_its_end dpkg --force-confdef --force-confold --configure -a || true
  wanted=$(apt_wanted "$full")
  to_its_end apt_get -o DPkg::Lock::Timeout=600
}

rpm_server() { rpm -qf --qf '%{NAME}\n' "$(command -v mariadbd)"; }

rpm_wanted() {
  full=$(full_version "$1")
  source=$(rpm -q --qf '%{VERSION}' "$(rpm_server)")
  rpm -qa --qf '%{NAME} %{VERSION}\n' | awk -v now="$source" -v to="$2$full" 'tolower($1) ~ /^mariadb/ && $2 == now { print $1 to }'
}

# Neither removes a package without being told to. The test transaction of rpm also checks the room on the disk.
# shellcheck disable=SC2086
dnf_prepare() { wanted=$(rpm_wanted "$1" -) && to_its_end dnf -y --setopt=tsflags=test --setopt=keepcache=1 --setopt=exit_on_lock=1 install $wanted; }
# shellcheck disable=SC2086
dnf_install() { wanted=$(rpm_wanted "$1" -) && to_its_end dnf -y install $wanted; }
# shellcheck disable=SC2086
zypper_install() { wanted=$(rpm_wanted "$1" =) && shift && to_its_end zypper -n install --oldpackage --no-force-resolution -l "$@" $wanted; }
zypper_prepare() { zypper_install "$1" --dry-run && zypper_install "$1" --download-only; }
none_prepare() { none_versions; }

# A bad value is logged, and the status is 0 all the same.
read_options() {
  said=$("$@" --user=mysql --help --verbose 2>&1 > /dev/null) || fail "$(echo "$said" | grep ERROR || echo "$said")"
  if echo "$said" | grep -E 'ERROR.*(nknown|while setting value|mbiguous|requires an argument|shared library)' >&2; then exit 1; fi
}

# The running server holds its data, and with it the list of its plugins, whose options would be unknown.
read_options_beside() {
  mkdir -m 777 "$scratch/data"
  read_options "$@" --datadir="$scratch/data" ${plugins:+"--plugin-load-add=$plugins"}
  echo "provider-options=$(provider_options)"
}

make_scratch() {
  scratch=$(mktemp -d -p /var/tmp)
  trap 'rm -rf "$scratch"' EXIT
  chmod 755 "$scratch"
}

# Has the new server read the configuration, from packages that are only unpacked.
try_new() {
  [ $manager = apt ] || exit 3
  full=$(full_version "$1")
  wanted=$(apt_wanted "$full") plugins=$2
  make_scratch
  cd "$scratch"
  apt_unpacks | xargs -r apt-get -qq -o APT::Sandbox::User=root download
  for deb in *.deb; do if [ -e "$deb" ]; then dpkg -x "$deb" . && rm "$deb"; fi; done
  [ -e usr/sbin/mariadbd ] || { read_options_beside mariadbd; return; }
  cp -rn /usr/lib/mysql/plugin/. usr/lib/mysql/plugin/ || true
  libraries=$(printf '%s:' "$scratch"/usr/lib/*-linux-gnu* "$scratch"/lib/*-linux-gnu*)
  # Another C library needs its own loader.
  loader=$(find . -type f -name 'ld-linux*.so*' | head -n 1)
  read_options_beside env LD_LIBRARY_PATH="${libraries%:}" ${loader:+"$loader"} usr/sbin/mariadbd --basedir="$scratch/usr" \
    --plugin-dir="$scratch/usr/lib/mysql/plugin"
}

try_installed() {
  mariadbd --no-defaults --version | grep -qF " $1-" || fail "The installed server is not $1, so a restart would be an upgrade"
  plugins=$2
  make_scratch
  read_options_beside mariadbd
}

provider_options() { my_print_defaults --mysqld | sed -n 's/^--wsrep[-_]provider[-_]options=//p' | tail -n 1 | tr -d ' "'; }

service_do() { if [ -d /run/systemd/system ]; then systemctl "$1" mariadb; else service mariadb "$1"; fi; }

# The options are for this start only.
start() {
  if [ -n "$1" ] && [ -d /run/systemd/system ] && ! systemctl show-environment | grep '^MYSQLD_OPTS=' | grep -qvF "$1"; then
    trap 'systemctl unset-environment MYSQLD_OPTS' EXIT
    systemctl set-environment MYSQLD_OPTS="--wsrep-provider-options=$(provider_options | sed 's/;*$/;/; s/^;//')$1"
  fi
  service_do start
}

upgrade_tables() {
  # Debian's unit has begun the same in the background.
  while pgrep -x 'mariadb-upgrade|mysql_upgrade' > /dev/null; do sleep 1; done
  mariadb-upgrade --skip-write-binlog
}

action=$1
shift
case $action in
  versions) "${manager}_versions" ;;
  prepare) "${manager}_prepare" "$@" ;;
  try_login) mariadb -e 'DO 0' ;;
  try_new) try_new "$@" ;;
  try_installed) try_installed "$@" ;;
  stop) one_at_a_time; service_do stop 9>&- ;;
  install) one_at_a_time; "${manager}_install" "$@" ;;
  check_config) read_options mariadbd ;;
  start) start "$@" ;;
  upgrade_tables) upgrade_tables ;;
  log) if [ -n "$1" ]; then tail -c 2000000 -- "$1"; else journalctl -u mariadb --no-pager -o cat -n 5000; fi ;;
esac
