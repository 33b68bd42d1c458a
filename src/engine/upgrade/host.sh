#!/bin/sh
# What an upgrade does on a host where [upgrade] has no command for it. Runs as root: host.sh [provider] ACTION [ARGUMENT...]
# After `provider`, the actions `prepare`, `keep` and `install` mean Galera's package instead of the server's.
# Every action may run twice. A package is only ever removed for its successor. Status 3 means "not checked".
set -eu
export LC_ALL=C DEBIAN_FRONTEND=noninteractive NEEDRESTART_MODE=l PATH="$PATH:/usr/sbin:/sbin"

fail() { echo "$*" >&2; exit 1; }
has() { command -v "$1" > /dev/null; }

if has apt-get && has dpkg-query; then manager=apt
elif has dnf; then manager=dnf
elif has zypper; then manager=zypper
else manager=none
fi
# What stands between the name of a package and its version.
if [ $manager = dnf ]; then joiner=-; else joiner='='; fi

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

# The package whose versions are meant, where that is not the server's.
subject=
apt_versions() { apt-cache madison "${1-${subject:-mariadb-server}}" | awk '/Packages$/ { print $3 }'; }
# Both ignore the case of a name, by which alone MariaDB's packages differ from a distribution's.
dnf_versions() {
  exact=${subject:-$(rpm_server)}
  dnf -q repoquery --qf '%{name} %{version}-%{release}\n' "$exact" | awk -v name="$exact" '$1 == name { print $2 }'
}
zypper_versions() {
  exact=${subject:-$(rpm_server)}
  zypper -n -q search -s -x "$exact" | tr -d ' ' | awk -F'|' -v name="$exact" '$2 == name && $3 == "package" { print $4 }'
}
none_versions() { fail 'The host has no apt, dnf or zypper. Give [upgrade] an install command'; }

# The package manager's spelling of a version such as 10.11.19. An Enterprise release, which the server calls 11.8.5-2,
# is 1:11.8.5.2+maria~ubu2404 for apt, and 11.8.5_2-1.el9 for rpm.
full_version() {
  "${manager}_versions" | sort -rV | awk -v want="$1" '
    function fits(text) { return text == want || index(text, want "-") == 1 || index(text, want "+") == 1 }
    { bare = $1; sub(/^[0-9]+:/, "", bare); dashed = bare }
    match(bare, /^[0-9]+\.[0-9]+\.[0-9]+[._]/) { dashed = substr(bare, 1, RLENGTH - 1) "-" substr(bare, RLENGTH + 1) }
    $1 == want || fits(bare) || fits(dashed) { print; found = 1; exit }
    END { exit !found }' || fail "The packages do not offer $1"
}

# The three numbers of a package's version, with which the server's own version begins.
three_numbers() { echo "${1#*:}" | sed 's/[-+_].*//' | cut -d. -f1-3; }

# The packages that `prove` has chosen besides those that are installed. An interrupted installation finds them here again.
notes=/var/lib/galera-schema
noted() { cat "$notes/packages-$full" 2> /dev/null || true; }
note() { [ "$action" = foresee ] || { mkdir -p $notes && echo "$1" >> "$notes/packages-$full"; }; }

apt_offers() { apt_versions "$1" 2> /dev/null | grep -qxF "$full"; }
apt_offered() { apt-cache pkgnames mariadb- | while read -r name; do if apt_offers "$name"; then echo "$name"; fi; done; }

# NAME=VERSION of all that is built from the server's source and has not that version yet. One left behind would be removed,
# and without mariadb-backup a node cannot rejoin. The provider has a source of its own, and stays.
apt_wanted() {
  if [ -n "$subject" ]; then echo "$subject=$full" && return; fi
  series=$(echo "${full#*:}" | cut -d. -f1,2)
  {
    dpkg-query -Wf '${source:Package} ${binary:Package} ${Version} ${db:Status-Status}\n' |
      awk -v full="$full" '$1 ~ /^mariadb(-[0-9.]+|-enterprise)?$/ && $4 != "config-files" && $4 != "not-installed" &&
        ($3 != full || $4 != "installed") { print $2 }'
    noted
  } | while read -r name; do
    # Up to 10.6 the series is a part of some names, as in mariadb-server-10.6.
    plain=${name%-[0-9]*.[0-9]*}
    for successor in "$name" "$plain-$series" "$plain"; do
      if apt_offers "$successor"; then echo "$successor=$full" && break; fi
    done
  done | sort -u
}

# Configuration files that the site has edited stay as they are.
apt_get() {
  # shellcheck disable=SC2086
  apt-get -q -y --no-install-recommends --allow-downgrades --allow-change-held-packages -o Dpkg::Use-Pty=0 \
    -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold "$@" install $wanted
}

apt_simulate() {
  to_its_end apt_get -s || fail "apt cannot install $full"
  removed=$(apt_get -s | awk '$1 == "Remv" && $2 !~ /^mariadb-.*-[0-9]+\.[0-9]+$/ { printf " %s", $2 }')
  [ -z "$removed" ] || fail "apt cannot install $full without removing$removed"
}

# NAME=VERSION of what an installation would unpack.
apt_unpacks() { apt_get -s | sed -n 's/^Inst \([^ ]*\) [^(]*(\([^ ]*\) .*/\1=\2/p'; }

apt_prepare() {
  apt-get -qq update || echo 'Not all package lists could be fetched.' >&2
  to_its_end apt-get -qq check || fail 'The package manager is locked, or has broken packages'
  full=$(full_version "$1")
  wanted=$(apt_wanted)
  apt_simulate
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
  (full_version "$1") > /dev/null 2>&1 || apt-get -qq update || true
  full=$(full_version "$1")
  held=$(apt-mark showhold)
  trap apt_put_back EXIT
  if [ -e $policy ] && ! grep -qs galera-schema $policy; then mv $policy $policy.of-the-site; fi
  printf '#!/bin/sh\n# Written by galera-schema for one installation.\nexit 101\n' > $policy
  chmod 755 $policy
  # A power cut may have ended an earlier attempt.
  to_its_end dpkg --force-confdef --force-confold --configure -a || true
  wanted=$(apt_wanted)
  apt_simulate
  to_its_end apt_get -o DPkg::Lock::Timeout=600
}

# The files of the packages that an installation would replace or remove.
apt_outgoing() {
  apt_get -s | awk '$1 == "Remv" || $1 == "Inst" && $3 ~ /^\[/ { print $2 }' | xargs -r dpkg -L
}

apt_files() {
  rm -f ./*.deb
  apt-get -qq -o APT::Sandbox::User=root download "$1" && dpkg-deb --fsys-tarfile ./*.deb | tar t
}

# What the host had before an installation of RPMs. It stays until that has ended, since the server's package may be missing meanwhile.
before=$notes/before-install

rpm_server() { cat $before/server 2> /dev/null || rpm -qf --qf '%{NAME}\n' "$(command -v mariadbd)"; }

rpm_installed() {
  if cat $before/packages 2> /dev/null; then return; fi
  source=$(rpm -q --qf '%{VERSION}' "$(rpm_server)")
  rpm -qa --qf '%{NAME} %{VERSION}\n' | awk -v now="$source" 'tolower($1) ~ /^mariadb/ && $2 == now { print $1 }'
}

dnf_offered() { dnf -q repoquery --qf '%{name} %{version}-%{release}\n' '[Mm]aria[Dd][Bb]*' | awk -v full="$full" '$2 == full { print $1 }'; }
zypper_offered() { zypper -n -q search -s mariadb | tr -d ' ' | awk -F'|' -v full="$full" '$3 == "package" && $4 == full { print $2 }'; }

# A package that is no longer built, such as MariaDB-compat, stays.
rpm_wanted() {
  if [ -n "$subject" ]; then echo "$subject$joiner$full" && return; fi
  { rpm_installed; noted; } | sort -u | grep -xF "$("${manager}_offered")" | sed "s/\$/$joiner$full/"
}

dnf_files() { dnf -q repoquery --list "$1"; }
zypper_files() {
  rm -rf download
  zypper -n -q --pkg-cache-dir "$PWD/download" download "$1" > /dev/null && find download -name '*.rpm' -exec rpm -qlp --nosignature {} +
}

dnf_do() {
  # shellcheck disable=SC2046
  to_its_end dnf -y "$@" install $(rpm_wanted)
}

zypper_do() {
  # shellcheck disable=SC2046
  to_its_end zypper -n install --oldpackage --no-force-resolution -l "$@" $(rpm_wanted)
}

# Neither removes a package without being told to. The test transaction of rpm also checks the room on the disk.
dnf_prepare() { full=$(full_version "$1") && dnf_do --setopt=tsflags=test --setopt=keepcache=1 --setopt=exit_on_lock=1; }
dnf_install() { rpm_install "$1"; }
zypper_prepare() { full=$(full_version "$1") && zypper_do --dry-run && zypper_do --download-only; }
zypper_install() { rpm_install "$1"; }
none_prepare() { none_versions; }

# Each puts what an installation would unpack into the folder `download`.
dnf_download() { dnf_do --downloadonly "--downloaddir=$PWD/download"; }
zypper_download() { rpm_wanted | xargs zypper -n -q --pkg-cache-dir "$PWD/download" download; }

dnf_vendor() { dnf -q repoquery --qf '%{name}=%{vendor}\n' "MariaDB-server-$full" | sed -n 's/^MariaDB-server=//p' | head -n 1; }
zypper_vendor() (
  make_scratch
  zypper -n -q --pkg-cache-dir "$scratch" download "MariaDB-server=$full" > /dev/null
  find "$scratch" -name 'MariaDB-server-*.rpm' -exec rpm -qp --nosignature --qf '%{VENDOR}\n' {} + | head -n 1
)

# A script in MariaDB's server package refuses to replace one of another series or vendor. No test transaction meets that script.
needs_removal() {
  old=$(rpm -q --qf '%{VERSION}' MariaDB-server) || return 1
  [ "$(echo "$old" | cut -d. -f1,2)" = "$(echo "$full" | cut -d. -f1,2)" ] || return 0
  vendor=$("${manager}_vendor")
  [ -n "$vendor" ] && [ "$vendor" != "$(rpm -q --qf '%{VENDOR}' MariaDB-server)" ]
}

unit_setting() { if systemctl is-enabled mariadb > /dev/null 2>&1; then echo enable; else echo disable; fi; }

rpm_remember() {
  mkdir -p $before.new
  rpm_server > $before.new/server
  rpm_installed > $before.new/packages
  unit_setting > $before.new/unit
  data=$(my_print_defaults --mysqld | sed -n 's/^--datadir=//p' | tail -n 1)
  stat -Lc '%u:%g %n' "${data:-/var/lib/mysql}" > $before.new/owner || true
  xargs rpm -qc < $before.new/packages | while read -r file; do if [ -f "$file" ]; then sha256sum "$file"; fi; done > $before.new/files
  sync $before.new/*
  mv $before.new $before
}

# rpm renames an edited option file when its package goes. The node would then start without Galera, or with another data folder.
rpm_put_files_back() {
  while read -r sum file; do
    if [ -f "$file.rpmsave" ] && [ "$(sha256sum < "$file.rpmsave")" = "$sum  -" ]; then mv "$file.rpmsave" "$file"; fi
  done < $before/files
}

# Where this drop-in is missing, MariaDB's package enables and starts the server before its configuration is checked.
migrated=/etc/systemd/system/mariadb.service.d/migrated-from-my.cnf-settings.conf
rpm_put_back() {
  rpm_put_files_back
  # After a removal, the package runs its script for a first installation. That gives the data folder to mysql:mysql.
  if [ -s $before/owner ] && read -r owner data < $before/owner && [ "$(stat -Lc %u:%g "$data")" != "$owner" ]; then
    chown -R "$owner" "$data/"
  fi
  if grep -qs galera-schema $migrated; then rm $migrated; fi
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
}

rpm_install() {
  full=$(full_version "$1")
  if [ -n "$subject" ]; then "${manager}_do"; return; fi
  [ -d $before ] || rpm_remember
  trap rpm_put_back EXIT
  mkdir -p "${migrated%/*}"
  [ -e $migrated ] || echo '# Written by galera-schema for one installation.' > $migrated
  if needs_removal; then
    # The old server stays unless the new one is at hand. The scripts of the removal would only stop and disable the unit.
    "${manager}_prepare" "$1"
    to_its_end rpm -e --nodeps --noscripts MariaDB-server
  fi
  rpm_put_files_back
  "${manager}_do"
  trap - EXIT
  rpm_put_back
  # A first installation gives the unit the distribution's preset.
  [ "$(unit_setting)" = "$(cat $before/unit)" ] || systemctl "$(cat $before/unit)" mariadb
  rm -r $before
}

# The package with the provider's library. In openSUSE that is not galera-4, which holds garbd.
provider_package() {
  if [ $manager = apt ]; then
    dpkg-query -Wf '${Package} ${db:Status-Status}\n' |
      awk '$1 ~ /^galera(-enterprise)?(-4)?$/ && $2 != "config-files" && $2 != "not-installed" { print $1; found = 1 } END { exit !found }'
  else
    rpm -qa --qf '[%{=NAME} %{FILENAMES}\n]' '*galera*' |
      awk '$2 ~ /\/libgalera[a-z_]*smm\.so$/ && !found { print $1; found = 1 } END { exit !found }'
  fi
}

# A plan changes nothing, so apt fetches into a copy of its lists. Its status is 0 even if a source does not answer.
apt_refresh() {
  make_scratch
  cp -a /var/lib/apt/lists "$scratch"
  { cat "${APT_CONFIG:-/dev/null}"; echo "Dir::State::Lists \"$scratch/lists\"; Dir::Cache \"$scratch\";"; } > "$scratch/apt.conf"
  export APT_CONFIG="$scratch/apt.conf"
  said=$(timeout 90 apt-get -qq update 2>&1) && ! echo "$said" | grep -qE '^W: (Failed|Some index)'
}
dnf_refresh() { timeout 90 dnf -q --refresh '--setopt=*.skip_if_unavailable=0' makecache; }
zypper_refresh() { timeout 90 zypper -n -q refresh; }
none_refresh() { :; }

versions() {
  if [ "${1-}" = fresh ]; then "${manager}_refresh" >&2 || echo lists=old; fi
  "${manager}_versions"
  if [ $manager = apt ]; then echo keeps=yes; fi
  if subject=$(provider_package); then "${manager}_versions" | sed 's/^\([0-9]*:\)\{0,1\}/provider=/'; fi
}

# An archive may drop a release at any time. So the installed packages of version $1 are kept, as an archive on the host.
keep() {
  [ $manager = apt ] || exit 3
  packages=$(dpkg-query -Wf '${source:Package} ${binary:Package} ${Version} ${db:Status-Status}\n' | awk -v only="$subject" '
    $4 == "installed" && (only ? $2 == only : $1 ~ /^mariadb(-[0-9.]+|-enterprise)?$/) { print $2 "=" $3 }' | grep "[=:]$1[-+.]") || return 0
  folder=$notes/kept/${subject:-server}
  if [ "$(cat "$folder/list" 2> /dev/null)" = "$packages" ]; then return; fi
  make_scratch
  cd "$scratch"
  echo "$packages" | tee list | xargs apt-get -qq -o APT::Sandbox::User=root download
  for deb in *.deb; do
    name=$(echo "$deb" | tr % _)
    [ "$name" = "$deb" ] || mv "$deb" "$name"
    dpkg-deb -f "$name"
    printf 'Filename: ./%s\nSize: %s\nSHA256: %s\n\n' "$name" "$(stat -c %s "$name")" "$(sha256sum < "$name" | cut -d' ' -f1)"
  done > Packages
  mkdir -p $notes/kept
  rm -rf "$folder"
  mv "$scratch" "$folder"
}

# Makes the kept packages a source for this script alone.
use_kept() {
  [ -d $notes/kept ] || return 0
  sources=$(mktemp -p $notes)
  {
    cat /etc/apt/sources.list 2> /dev/null || true
    for folder in "$notes"/kept/*; do if [ -e "$folder/Packages" ]; then printf '\ndeb [trusted=yes] copy:%s ./\n' "$folder"; fi; done
  } > "$sources"
  mv "$sources" $notes/sources.list
  export APT_CONFIG=$notes/apt.conf
  [ -s $APT_CONFIG ] || echo "Dir::Etc::SourceList \"$notes/sources.list\";" > $APT_CONFIG
}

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

# Of lines NAME=VALUE, the names of the options that Galera needs and that end up set.
galera_options() {
  tr 'A-Z-' 'a-z_' | awk -F= '
    { sub(/^(__)?(loose_)?(enable_)?/, ""); is_off = sub(/^(skip|disable)_/, "") }
    $1 ~ /^wsrep_(on|provider|cluster_address)$/ { set[$1] = !is_off && (NF == 1 || $2 !~ /^(off|0|false|none|\(no.*)?$/) }
    END { for (name in set) if (set[name]) print name }'
}

galera_options_of() { "$@" --user=mysql --datadir="$scratch/data" --help --verbose 2> /dev/null | sed -n '/^wsrep/s/  */=/p' | galera_options; }

# Another series reads other groups of the option files.
read_options_as_new() {
  read_options_beside "$@"
  galera_options_of "$@" > found
  lost=$(galera_options_of mariadbd | grep -vxFf found | xargs)
  [ -z "$lost" ] || fail "The new server would start without Galera: it does not find $lost. Move that to the group [galera]"
}

# require_galera NAMES [WORD...]: the option files must set these. The words are the variables and arguments that chose the files.
require_galera() {
  required=$1
  shift
  for word; do
    shift
    case $word in
      --defaults-*) set -- "$@" "$word" ;;
      HOME=* | MYSQL_HOME=* | MARIADB_HOME=* | MYSQL_GROUP_SUFFIX=* | MARIADB_GROUP_SUFFIX=*) export "${word?}" ;;
    esac
  done
  has my_print_defaults || fail 'my_print_defaults is not in the PATH, so the option files cannot be read'
  found=$(my_print_defaults "$@" --mysqld | galera_options)
  for name in $required; do
    echo "$found" | grep -qxF "$name" || fail "The option files do not set $name, so the server would start without Galera"
  done
}

# A unit may name other option files, or switch Galera on by an argument.
require_galera_in_unit() {
  unit=$(systemctl show -p ExecStart -p Environment -p EnvironmentFiles mariadb 2> /dev/null || true)
  unit="$unit $(echo "$unit" | sed -n 's/^EnvironmentFiles=\([^ ]*\).*/\1/p' | xargs -r cat 2> /dev/null || true)"
  echo "$unit" | grep -qE -- '--defaults-|wsrep.on|_HOME=|_GROUP_SUFFIX=' || require_galera wsrep_on
}

# Programs are run from it, which hardened hosts forbid in /var/tmp.
make_scratch() {
  if findmnt -no OPTIONS -T /var/tmp | grep -qw noexec; then place=/var/lib; else place=/var/tmp; fi
  scratch=$(mktemp -d -p $place)
  trap 'rm -rf "$scratch"' EXIT
  chmod 755 "$scratch"
}

# Of a list of files, the names of the commands and the libraries.
names() { sed -n 's|.*/s\{0,1\}bin/\([^/ ][^/ ]*\)$|\1|p; s|.*/\([^/ ]*\.so\)$|\1|p' | sort -u; }

# The commands, and the needed libraries, that no chosen package would bring back.
missing() { sort -u outgoing | grep -vxFf incoming | awk 'NR == FNR { needed[$1]; next } !/\.so$/ || $1 in needed' needed -; }

# Chooses the other packages of this version that hold something missing, as mariadb-client-compat holds `mysqldump`.
choose_missing() {
  for name in $("${manager}_offered" | sort -u | grep -viE -- '-(test|dbg|debug|dev)'); do
    case $name in *-plugin-* | *-engine | *-provider-*) wants='\.so$' ;; *) wants=. ;; esac
    if ! missing | grep -q "$wants" || echo "$wanted" | grep -qxF "$name$joiner$full"; then continue; fi
    "${manager}_files" "$name$joiner$full" | names > files
    if missing | grep -qxFf files; then note "$name" && echo "added=$name" && cat files >> incoming; fi
  done
}

# Proves what the host will hold after the installation: the server, each file that is named after the version, and today's commands.
# Status 4 means that only commands would be lost.
prove() {
  version=$1 full=$(full_version "$1")
  shift
  [ -n "${scratch-}" ] || make_scratch
  cd "$scratch"
  printf '%s\n' mariadbd "$@" > needed
  if [ $manager = apt ]; then
    wanted=$(apt_wanted)
    apt_simulate > /dev/null
    packages=$(apt_unpacks)
    apt_outgoing > files
    apt_get -s | awk '$1 == "Inst" && $2 ~ /^mariadb-/ && $3 !~ /^\[/ { print $2 }' | while read -r name; do
      if echo "$wanted" | grep -qxF "$name=$full"; then note "$name"; fi
    done
  else
    # The node serves, so somebody has finished an interrupted installation by hand.
    [ "$action" = foresee ] || rm -rf $before
    wanted=$(rpm_wanted) packages=$wanted
    rpm_installed | xargs rpm -ql > files
  fi
  names < files > outgoing
  # Up to 10.6 the compression libraries are a part of the server.
  grep '^provider_' needed | while read -r name; do
    find /usr/lib*/mysql/plugin /usr/lib*/mariadb/plugin -name "$name" 2> /dev/null | grep -q . || echo "$name"
  done >> outgoing
  : > files
  for package in $packages; do "${manager}_files" "$package" >> files || fail "The files of $package cannot be listed"; done
  names < files > incoming
  numbers=$(three_numbers "$full")
  grep -qx mariadbd incoming || mariadbd --no-defaults --version | grep -qF " $numbers-" || fail "No package that would be installed holds a server $numbers"
  choose_missing > chosen
  if [ -s chosen ] && [ "$action" = prove ]; then "${manager}_prepare" "$version" > /dev/null; fi
  cat chosen
  if lacks=$(missing | grep -xFf needed); then fail "No package of $numbers holds $(echo "$lacks" | xargs), which the node needs"; fi
  [ -z "$(missing)" ] || { echo "No package of $numbers holds these commands: $(missing | xargs)" >&2; exit 4; }
}

# The same proof for a plan, which leaves nothing on the host.
foresee() {
  "${manager}_refresh" >&2 || true
  prove "$1" > /dev/null
}

# Has the new server read the configuration, from packages that are only unpacked.
try_new() {
  plugins=$2 full=$(full_version "$1")
  make_scratch
  cd "$scratch"
  if [ $manager = apt ]; then apt_try_new; else rpm_try_new; fi
}

rpm_try_new() {
  "${manager}_download" > /dev/null || exit 3
  find download -name '*.rpm' | while read -r file; do rpm2archive - < "$file" | tar xz || exit; done || exit 3
  server=$(find . -type f -path './usr/*' -name mariadbd -perm -100 | head -n 1)
  set -- env "LD_LIBRARY_PATH=$scratch/usr/lib64" "$server"
  "$@" --no-defaults --version > /dev/null 2>&1 || exit 3
  mkdir plugin
  for folder in usr/lib*/mysql/plugin usr/lib*/mariadb/plugin /usr/lib*/mysql/plugin /usr/lib*/mariadb/plugin; do
    cp -rn "$folder/." plugin 2> /dev/null || true
  done
  read_options_as_new "$@" --basedir="$scratch/usr" --plugin-dir="$scratch/plugin"
}

apt_try_new() {
  wanted=$(apt_wanted)
  apt_unpacks | xargs -r apt-get -qq -o APT::Sandbox::User=root download
  for deb in *.deb; do if [ -e "$deb" ]; then dpkg -x "$deb" . && rm "$deb"; fi; done
  [ -e usr/sbin/mariadbd ] || { read_options_beside mariadbd; return; }
  cp -rn /usr/lib/mysql/plugin/. usr/lib/mysql/plugin/ || true
  libraries=$(printf '%s:' "$scratch"/usr/lib/*-linux-gnu* "$scratch"/lib/*-linux-gnu*)
  # Another C library needs its own loader.
  loader=$(find . -type f -name 'ld-linux*.so*' | head -n 1)
  read_options_as_new env LD_LIBRARY_PATH="${libraries%:}" ${loader:+"$loader"} usr/sbin/mariadbd --basedir="$scratch/usr" \
    --plugin-dir="$scratch/usr/lib/mysql/plugin"
}

try_installed() {
  mariadbd --no-defaults --version | grep -qF " $1-" || fail "The installed server is not $1, so a restart would be an upgrade"
  plugins=$2
  make_scratch
  read_options_beside mariadbd
}

provider_options() { my_print_defaults --mysqld | sed -nE 's/^--(loose[-_])?wsrep[-_]provider[-_]options=//p' | tail -n 1 | tr -d ' "'; }

service_do() { if [ -d /run/systemd/system ]; then systemctl "$1" mariadb; else service mariadb "$1"; fi; }

refuse_to_bootstrap() {
  if my_print_defaults --mysqld | grep -E '^--(loose.)?wsrep.cluster.address=' | tail -n 1 | grep -qE '=gcomm:// *(\?|$)'; then
    fail 'With wsrep_cluster_address = gcomm:// the node would found a cluster of its own. List the other nodes there'
  fi
}

with_join_options() { echo "MYSQLD_OPTS=--wsrep-provider-options=$(provider_options | sed 's/;*$/;/; s/^;//')$1"; }

# An enabled unit starts with its host. These files give that one start its options, and the unit removes them.
boot_options=$notes/next-start
boot_drop_in=/etc/systemd/system/mariadb.service.d/00-galera-schema.conf
before_reboot() {
  if [ -z "$1" ] || ! systemctl -q is-enabled mariadb 2> /dev/null; then return; fi
  if systemctl show -p Environment mariadb | grep -qs MYSQLD_OPTS - /etc/default/mariadb /etc/default/mysql /etc/sysconfig/mysql; then return; fi
  mkdir -p $notes "${boot_drop_in%/*}"
  with_join_options "$1" > $boot_options
  remove="-+/bin/rm -f $boot_options $boot_drop_in"
  printf '[Service]\nEnvironmentFile=-%s\nExecStartPost=%s\nExecStopPost=%s\n' $boot_options "$remove" "$remove" > $boot_drop_in
}

# What `start` would refuse, found while the node still serves. A `configure` command may yet change the option files.
try_start() {
  has my_print_defaults || fail 'my_print_defaults is not in the PATH of root. Link it into /usr/local/bin, or give a start command in [upgrade]'
  [ -d /run/systemd/system ] || has service || fail 'The host has neither systemd nor the command service'
  [ "$1" = configured-later ] || { refuse_to_bootstrap; require_galera_in_unit; }
}

# The options are for this start only.
start() {
  refuse_to_bootstrap
  require_galera_in_unit
  if [ -n "$1" ] && [ -d /run/systemd/system ] && ! systemctl show-environment | grep '^MYSQLD_OPTS=' | grep -qvF "$1"; then
    trap 'systemctl unset-environment MYSQLD_OPTS' EXIT
    systemctl set-environment "$(with_join_options "$1")"
  fi
  service_do start
  rm -f $boot_options $boot_drop_in
  if systemctl show -p DropInPaths mariadb 2> /dev/null | grep -qF $boot_drop_in; then systemctl daemon-reload; fi
}

upgrade_tables() {
  # Debian's unit has begun the same in the background.
  while grep -qsxE 'mariadb-upgrade|mysql_upgrade' /proc/[0-9]*/comm; do sleep 1; done
  mariadb-upgrade --skip-write-binlog
}

if [ "$1" = provider ]; then
  subject=$(provider_package) || fail 'No package of Galera is installed'
  shift
fi
action=$1
shift
case $action in versions | prepare | prove | try_new | install) use_kept ;; esac
case $action in
  versions) versions "$@" ;;
  keep) keep "$@" ;;
  prepare) "${manager}_prepare" "$@" ;;
  prove) prove "$@" ;;
  foresee) foresee "$@" ;;
  try_login) has mariadb-upgrade || fail 'mariadb-upgrade is not installed. RHEL has it in mariadb-server-utils'; mariadb -e 'DO 0' ;;
  try_start) try_start "$@" ;;
  try_new) try_new "$@" ;;
  try_installed) try_installed "$@" ;;
  stop) one_at_a_time; service_do stop 9>&- ;;
  install) one_at_a_time; "${manager}_install" "$@"; [ -n "$subject" ] || rm -f $notes/packages-* ;;
  check_config) read_options mariadbd; refuse_to_bootstrap; [ "${1-}" = own-start ] || require_galera_in_unit ;;
  require_galera) require_galera "$@" ;;
  before_reboot) before_reboot "$@" ;;
  reboot) one_at_a_time; if [ -d /run/systemd/system ]; then systemctl reboot; else reboot; fi ;;
  start) start "$@" ;;
  upgrade_tables) upgrade_tables ;;
  log) if [ -n "$1" ]; then tail -c 2000000 -- "$1"; else journalctl -u mariadb --no-pager -o cat -n 5000; fi ;;
esac
