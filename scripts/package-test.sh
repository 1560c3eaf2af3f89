#!/usr/bin/env bash
# Builds the release for linux/amd64, and takes its packages through installation, upgrade and removal. That happens in an
# overlay of this machine's root, in private namespaces, so the machine does not change. It needs root on Debian or Ubuntu, and
# exits with 77 if it lacks a tool or a namespace. With TEST_LONG=1 it also checks that a second build gives the same bytes.
set -euo pipefail
unset "${!SETT_@}" # the caller's settings may name a real cluster or bucket
export AWS_EC2_METADATA_DISABLED=true LC_ALL=C.UTF-8
old=v1.2.3 new=v1.2.3-4-gabc1234-dirty

fail() { echo "FAILED: $*" >&2; exit 1; }
# is WHAT GOT WANT
is() { [ "$2" = "$3" ] || fail "$1: got '$2', want '$3'"; }
# has WHAT TEXT PART
has() { [[ $2 == *"$3"* ]] || fail "$1 lacks '$3': $2"; }

versions_sort_as_their_commits() {
  local name version before=
  for name in 1234567 abc1234-dirty dev 'release/x y' v1.2.3-dev.9.gf12 v1.2.3-dev.10.g012 v1.2.3-dev.10.g012-dirty v1.2.3-rc.1 v1.2.3-rc.1-2-gabc v1.2.3 v1.2.3-dirty $new v1.2.3-10-g0123 v1.2.4+meta 1.10; do
    version=$(bash scripts/package-version.sh "$name")
    [[ $version =~ ^[0-9][A-Za-z0-9.+~]*$ ]] || fail "$name gives the invalid version $version"
    if [ -n "$before" ]; then
      dpkg --compare-versions "$before" lt "$version" || fail "dpkg does not sort $before before $version"
      [[ $before == 0.0.0~[0-9]* ]] || is "rpm's order of $before and $version" "$(rpm --eval "%{lua:print(rpm.vercmp('$before', '$version'))}")" -1
    fi
    before=$version
  done
}

# releases VERSION… prints the address of a module proxy that knows these versions of Go.
releases() {
  local proxy dir version name module=golang.org/toolchain
  proxy=$(mktemp -d -p "$work")
  dir=$proxy/$module/@v
  mkdir -p "$dir"
  for version; do
    name=v0.0.1-go$version.linux-amd64
    echo "$name" >>"$dir/list"
    echo "{\"Version\": \"$name\"}" >"$dir/$name.info"
  done
  echo "file://$proxy"
}

only_the_newest_go_builds_a_release() {
  local version minor out
  version=$(go env GOVERSION | grep -oE '1\.[0-9]+\.[0-9]+') && IFS=. read -r _ minor _ <<<"$version"
  # refused PROXY CAUSE
  refused() {
    ! out=$(GOPROXY=$1 make -s release TARGETS=linux/amd64 IMAGES= DIST="$work/refused" 2>&1) || fail "built: $2"
    has "the refusal" "$out" "$2"
  }
  GOPROXY=$(releases "$version" "1.$((minor + 1)).0") bash scripts/newest-go.sh || fail "the newest patch is refused"
  refused "$(releases "$version" "1.$minor.99")" "lacks the fixes of Go 1.$minor.99"
  refused "$(releases "$version" "1.$((minor + 2)).0")" "gets no security fixes"
  refused off "is unknown"
  ! out=$(TAG=$old VERSION=$old DIST=$work/old bash scripts/publish.sh 2>&1) || fail "a trial was published"
  has "the refusal to publish" "$out" "has a trial"
}

# last_release packs the binary, the unit and the configuration of the last release as a .deb.
last_release() {
  bash scripts/last-release.sh "$work/last"
  dpkg-deb --raw-extract "$work/old/sett-$old-linux-amd64.deb" "$work/last/deb"
  cp "$work/last/bin/sett" "$work/last/deb/usr/bin"
  cp "$work/last/deploy/package/sett.service" "$work/last/deb$unit"
  cp "$work/last/deploy/package/sett.yml" "$work/last/deb$config"
  dpkg-deb -Znone --build "$work/last/deb" "$work/last.deb" >/dev/null
}

build() {
  release() { make -s release TRIAL=1 TARGETS=linux/amd64 IMAGES= VERSION="$1" DIST="$work/$2" >/dev/null; }
  release $old old
  release $new new
  if [ -n "${TEST_LONG:-}" ]; then
    (umask 077 && TZ=Asia/Tokyo release $new again)
    diff "$work/new/SHA256SUMS" "$work/again/SHA256SUMS" || fail "the release is not reproducible"
  fi
  last_release
  (cd "$work/new" && sha256sum --quiet --check SHA256SUMS)
  tar -xzOf "$work/new/sett-$new-linux-amd64.tar.gz" "sett-$new-linux-amd64/sett" | cmp - "$work/new/sett-linux-amd64"
}

# enter runs this script again in a copy of the root. There, /run/release holds the releases.
enter() {
  local layers=$work/layers root=$work/layers/root device
  mkdir "$layers"
  mount -t tmpfs none "$layers"
  mkdir "$layers/"{upper,work,root}
  mount -t overlay none -o "lowerdir=/,upperdir=$layers/upper,workdir=$layers/work" "$root" || exit 77
  mount -t tmpfs none "$root/run" # hides this machine's systemd
  mount -t tmpfs none "$root/dev"
  for device in null zero urandom; do touch "$root/dev/$device" && mount --bind "/dev/$device" "$root/dev/$device"; done
  ln -s /proc/self/fd "$root/dev/fd"
  mount -t proc none "$root/proc"
  mkdir "$root/run/release"
  mount --bind "$work" "$root/run/release"
  cp "$0" "$work/test.sh"
  ip link set lo up
  exec env -i PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$root" bash /run/release/test.sh inside
}

unit=/usr/lib/systemd/system/sett.service config=/etc/sett/sett.yml enabled=/etc/systemd/system/multi-user.target.wants/sett.service
setting() { sed -n "s/^$1=//p" $unit; }
# await LINE reads the node's messages to systemd up to that line.
await() {
  local line
  while read -r -t 120 -u "$messages" line; do [ "$line" != "$1" ] || return 0; done
  cat /run/log >&2
  fail "systemd did not get $1"
}

listen_as_systemd() {
  exec {messages}< <(perl -MIO::Socket::UNIX -e '
    $| = 1; umask 0;
    $s = IO::Socket::UNIX->new(Type => SOCK_DGRAM, Local => "/run/notify") or die $!;
    print "listening\n";
    print "$m\n" while defined $s->recv($m, 4096)')
  await listening
}

# as_unit SETTING becomes the command of that setting, with the unit's user, directory and environment.
as_unit() {
  cd "$(setting WorkingDirectory)"
  umask "$(setting UMask)"
  # shellcheck disable=SC2046 # the unit's words are meant to be split
  eval exec env -i $(setting Environment) NOTIFY_SOCKET=/run/notify "MAINPID=${node:-}" \
    setpriv --reuid "$(setting User)" --regid "$(setting Group)" --init-groups --no-new-privs --bounding-set -all "$(setting "$1" | sed 's/\$\$/$/g')"
}

# start [COMMAND…] starts the node, and runs the command before it expects the node to be ready.
start() {
  as_unit ExecStart 2>>/run/log &
  node=$!
  await READY=1
  "$@"
  sett health --timeout 1m >/dev/null
}

form() {
  has "the health of a node without data" "$(sett health 2>&1 || true)" "sett init"
  sett init --no-context >/dev/null
}

stop() {
  kill "$node"
  await STOPPING=1
  wait "$node" || fail "the node exited with $?: $(cat /run/log)"
}

nothing_runs() {
  [ ! -L $enabled ] || fail "$1 enabled the unit"
  is "listening sockets after $1" "$(ss -Hltun)" ""
  is "modes after $1" "$(stat -c '%a %U:%G' $config /var/lib/sett | xargs)" "640 root:sett 700 sett:sett"
}

data() { find /var/lib/sett /etc/sett/secret -type f -exec sha256sum {} + | sort; }

manual_and_unit() {
  local page
  is "systemd-analyze verify" "$(systemd-analyze verify $unit 2>&1 | grep -i sett)" ""
  systemd-analyze verify $unit
  systemd-analyze security --offline=true --threshold=20 $unit | tail -n 1
  is "the unit's type" "$(setting Type)" notify
  # Images tell dpkg to leave man pages out, so these come from the package.
  dpkg-deb -x "new/sett-$new-linux-amd64.deb" /run/files
  for page in sett sett-serve sett-snapshot-save; do
    has "man $page" "$(man -M /run/files/usr/share/man $page)" "--help"
  done
  is "warnings about the man pages" "$(zcat /run/files/usr/share/man/man1/*.gz | groff -man -Tutf8 -ww -z 2>&1)" ""
  bash -c 'source /usr/share/bash-completion/completions/sett && complete -p sett' >/dev/null
  sed -E 's/^#([a-z])/\1/' $config >/run/three.yml
  has "the example with all its lines" "$(sett serve --config /run/three.yml --print-config)" 0.0.0.0:8080
}

# restore_as_root follows the manual, but first forgets the chown. The node must then print a command that fixes it.
restore_as_root() {
  local refusal
  rm -r /var/lib/sett
  sett node restore --data-dir /var/lib/sett /run/backup >/dev/null 2>&1
  chown sett /var/lib/sett
  refusal=$(as_unit ExecStart 2>&1) && fail "the node opened files of root"
  has "the error for files of root" "$refusal" "sudo chown -R"
  eval "${refusal##*sudo }"
}

# life_cycle KIND takes a package through its life. It calls KIND_install, KIND_upgrade and KIND_remove.
life_cycle() {
  local before
  "$1_install" "old/sett-$old-linux-amd64.$1"
  nothing_runs "the installation of the .$1"
  has "sett version" "$(sett version)" "sett $old "
  has "the licences" "$(cat /usr/share/*/sett/sett.licenses.txt)" "https://github.com/hashicorp/raft"
  systemctl --quiet enable sett
  sett secret new --file /etc/sett/secret
  chown sett /etc/sett/secret
  printf 'cluster-secret-file: /etc/sett/secret\n' >>$config
  start form
  is "the node's user" "$(stat -c %U "/proc/$node")" sett
  sett put --timeout 1m greeting "hello $1" >/dev/null
  (as_unit ExecReload)
  is "the value" "$(sett get --timeout 1m greeting)" "hello $1"

  "$1_upgrade" "new/sett-$new-linux-amd64.$1"
  has "sett version" "$(sett version)" "sett $new "
  is "the configuration after the upgrade" "$(tail -n 1 $config)" "cluster-secret-file: /etc/sett/secret"
  [ -L $enabled ] || fail "the upgrade disabled the unit"
  stop
  start
  is "the value after the upgrade" "$(sett get --timeout 1m greeting)" "hello $1"
  rm -f /run/backup
  sett backup --timeout 1m /run/backup >/dev/null 2>&1
  stop

  restore_as_root
  start
  is "the value after the restore" "$(sett get --timeout 1m greeting)" "hello $1"
  stop

  before=$(data)
  "$1_remove"
  [[ ! -e /usr/bin/sett && ! -e $unit && ! -L $enabled && ! -e $config ]] || fail "the removal of the .$1 left the program, the unit or the configuration"
  is "the data after the removal" "$(data)" "$before"
  is "the owner of the data" "$(stat -c %U /var/lib/sett)" sett
  echo "the .$1 works"
}

# from_last_release upgrades a node that has formed its cluster by itself. Afterwards it forms none without its data.
from_last_release() {
  dpkg --no-triggers --install last.deb >/dev/null
  chgrp sett $config # the repacking has lost the group
  start
  sett put --timeout 1m greeting old >/dev/null
  deb_upgrade "new/sett-$new-linux-amd64.deb"
  stop
  start
  is "the value of the last release" "$(sett get --timeout 1m greeting)" old
  stop
  rm -r /var/lib/sett/*
  start form
  stop
  echo "the last release upgrades"
}

deb_install() {
  dpkg --no-triggers --install "$1" >/dev/null
  systemctl --quiet preset sett
  manual_and_unit
}
deb_upgrade() { dpkg --no-triggers --refuse-downgrade --install "$1" >/dev/null; }
deb_remove() {
  dpkg --no-triggers --remove sett >/dev/null
  [ -e $config ] || fail "the removal deleted the configuration"
  dpkg --no-triggers --purge sett >/dev/null 2>&1
}

# Debian's rpm knows no installed packages, so it can't resolve dependencies. --force-debian turns its warning off.
rpm() { command rpm --dbpath /run/rpm "$@"; }
rpm_install() {
  is "the .rpm's configuration files" "$(rpm -qp --qf '[%{FILEFLAGS:fflags} %{FILENAMES}\n]' "$1" | grep '^c')" "cn $config"
  is "the .rpm's directories" "$(rpm -qplv "$1" | awk '/^d/ { print $NF }' | xargs)" "/etc/sett /usr/share/licenses/sett"
  has "the .rpm" "$(rpm -qpl "$1")" /usr/share/man/man1/sett-put.1.gz
  rpm --force-debian --nodeps --install "$1"
  rpm --nodeps --verify sett
}
rpm_upgrade() { rpm --force-debian --nodeps --upgrade "$1"; }
rpm_remove() { rpm --force-debian --erase sett 2>/dev/null; }

forget_sett() {
  dpkg --no-triggers --purge sett >/dev/null 2>&1
  rm -rf /etc/sett /var/lib/sett $enabled
  if getent passwd sett >/dev/null; then userdel sett; fi
}

case ${1:-} in
enter) enter ;;
inside)
  [ "$$" = 1 ] && [ "$0" = /run/release/test.sh ] || fail "run this script without arguments"
  cd /run/release
  listen_as_systemd
  for kind in deb rpm; do
    forget_sett
    life_cycle $kind
  done
  forget_sett
  from_last_release
  ;;
*)
  cd "$(dirname "$0")/.."
  for tool in dpkg rpm systemd-analyze man groff perl ip ss setpriv unshare; do
    type -P $tool >/dev/null || { echo "this test needs $tool" >&2; exit 77; }
  done
  private=(unshare --mount --net --pid --ipc --uts --fork --kill-child)
  [ "$(uname -m)" = x86_64 ] && "${private[@]}" true || { echo "this test needs root on amd64, to make namespaces" >&2; exit 77; }
  work=$(mktemp -d)
  trap 'rm -rf "$work"' EXIT
  versions_sort_as_their_commits
  build
  only_the_newest_go_builds_a_release
  work=$work "${private[@]}" bash scripts/package-test.sh enter
  ;;
esac
