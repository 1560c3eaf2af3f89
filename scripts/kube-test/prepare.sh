#!/usr/bin/env bash
# Writes the files that all test hosts share: their system to $WORK/debian, and programs and images to $WORK/bin.
set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
root=${WORK:?}/debian bin=$WORK/bin scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
packages=systemd,systemd-sysv,dbus,containerd,runc,containernetworking-plugins,iproute2,iptables,procps,curl,jq,openssl
packages+=,busybox-static

# cached PATH KEY COMMAND… makes PATH with the command, unless PATH was made for the same key.
cached() {
  [ ! -e "$1" ] || [ "$(cat "$1.key" 2>/dev/null)" != "$2" ] || return 0
  echo "making $1"
  rm -rf --one-file-system "$1" "$1.key"
  "${@:3}"
  echo "$2" >"$1.key"
}

# image NAME CONFIG packs $scratch.
image() { go run ./scripts/image -root "$scratch" -name "$1" -config /dev/stdin <<<"$2" >"$bin/$1.oci.tar"; }

if ! hash debootstrap eatmydata ip pgrep 2>/dev/null; then
  apt-get update -qq
  DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends debootstrap eatmydata iproute2 procps
fi
mkdir -p "$bin"
cached "$root" "$packages" eatmydata debootstrap --variant=minbase --include="$packages" bookworm "$root"
cached "$bin/kube" "$(cat scripts/kube-test/kube/* | sha256sum)" bash scripts/kube-test/kube/build.sh "$bin/kube"
make -s release TRIAL=1 TARGETS=linux/amd64 VERSION="$VERSION" DIST="$bin"
go -C scripts/conformance build -ldflags "-s -w" -o "$bin/etcd" go.etcd.io/etcd/server/v3
go -C scripts/conformance build -ldflags "-s -w" -o "$bin/etcdctl" go.etcd.io/etcd/etcdctl/v3

# The chart's tests upgrade from the last release.
rm -rf "$bin/last"
bash scripts/last-release.sh "$bin/last"
go run ./scripts/image -root "$bin/last/bin" -config "$bin/last/scripts/image/sett.json" -name sett \
  -version "v$(<"$bin/last/cmd/sett/VERSION")" >"$bin/last.oci.tar"

# Kubernetes' programs are links into /opt/bin, which their pods mount.
install -D "$root/bin/busybox" "$scratch/bin/busybox"
for program in sh sleep httpd; do ln -s busybox "$scratch/bin/$program"; done
for program in kube-{apiserver,controller-manager,scheduler}; do ln -s /opt/bin/kube "$scratch/bin/$program"; done
# As the image "pause", it sleeps, or exits if kubeadm's health check gives it -v.
image tools '{"Env": ["PATH=/bin"], "Entrypoint": ["sh", "-c", "[ $# = 1 ] || exec sleep inf", "pause"]}'
cp "$bin"/etcd{,ctl} "$scratch/bin"
image etcd '{"Env": ["PATH=/bin"]}'

rm -f "$root"/var/cache/apt/archives/*.deb "$root/etc/apt/sources.list"
: >"$root/etc/machine-id"
echo 'nameserver 10.77.0.1' >"$root/etc/resolv.conf"
# These units would touch the shared kernel, or the network.
for unit in systemd-{sysctl,binfmt,modules-load,random-seed,pstore,remount-fs,firstboot}.service getty.target \
  systemd-journald-audit.socket proc-sys-fs-binfmt_misc.{auto,}mount sys-kernel-{debug,tracing,config}.mount \
  {sys-fs-fuse-connections,dev-hugepages}.mount {apt-daily,apt-daily-upgrade,fstrim,e2scrub_all}.timer \
  e2scrub_reap.service containerd.service; do
  ln -sf /dev/null "$root/etc/systemd/system/$unit"
done
printf '[Journal]\nReadKMsg=no\nAudit=\n' >"$root/etc/systemd/journald.conf"
