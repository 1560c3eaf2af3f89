#!/usr/bin/env bash
# `make kube-test`: the release's files under real systemd, containerd, kubelet and kubeadm. It needs root on Debian
# for amd64, cgroup v1, and 8 GB of memory. The first run compiles Kubernetes, which takes some 20 minutes of CPU.
#
# Each argument is a test, which gets three new hosts: Move or New. It may select steps as `go test -run` does.
# KEEP=1 leaves the hosts running, and the next run goes on with them and with their release:
#
#   make kube-test KEEP=1 KUBE_TEST=New/init
#   make kube-test KEEP=1 KUBE_TEST=New/chart/refusals
#   WORK=/var/tmp/sett-kube-test CLUSTER=New bash scripts/kube-test/host.sh run 1 kubectl get pods -A
#   make kube-test KUBE_TEST=New/none       # only removes the hosts
#
# KUBE_TEST_DIR keeps Debian and the compiled programs between runs, and the hosts' logs after a failure.
set -euo pipefail
cd "$(dirname "$0")"
fail() { echo "kube-test: $*" >&2; exit 2; }

[ $# -gt 0 ] || set -- Move New
for test; do [[ $test =~ ^(Move|New)(/|$) ]] || fail "there is no test $test; use Move or New"; done
[ "$(id -u) $(uname -m)" = "0 x86_64" ] || fail "it needs root on amd64"
[ -d /sys/fs/cgroup/cpuset ] || fail "it needs cgroup v1; boot with systemd.unified_cgroup_hierarchy=0"

WORK=$(realpath -m "${KUBE_TEST_DIR:-/var/tmp/sett-kube-test}")
VERSION=v$(<../../cmd/sett/VERSION) # the chart's default tag
KUBE_VERSION=$(go -C kube list -m -f '{{.Version}}' k8s.io/kubernetes)
export WORK VERSION KUBE_VERSION CLUSTER CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath -buildvcs=false"
mkdir -p "$WORK"
[ -O "$WORK" ] || fail "$WORK belongs to another user"
exec 9>"$WORK/lock"
flock --nonblock 9 || fail "another run uses $WORK"

hosts() { for n in 1 2 3; do bash host.sh "$1" "$n" 9>&-; done; }
remove_hosts() { [ -n "${KEEP:-}" ] || hosts remove; }

if compgen -G "$WORK/hosts/*" >/dev/null; then
  echo "going on with the release of the hosts in $WORK/hosts"
else
  bash prepare.sh
fi
go test -tags kube -c -o "$WORK/kube.test" .

trap remove_hosts EXIT
status=0
for test; do
  CLUSTER=${test%%/*}
  hosts up
  if ! nsenter --net="/run/netns/sett-$CLUSTER" "$WORK/kube.test" -test.run "^Test$test" -test.v -test.parallel 3; then
    status=1
    hosts logs
  fi
  remove_hosts
done
echo "kube-test: exit status $status after $((SECONDS / 60)) min $((SECONDS % 60)) s"
exit $status
