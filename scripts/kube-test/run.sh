#!/usr/bin/env bash
# `make kube-test`: the release's files under real systemd, containerd, kubelet and kubeadm. It needs root on Debian
# for amd64, cgroup v1, and 10 GB of memory. The first run compiles Kubernetes, which takes some 20 minutes of CPU.
#
# Each argument is a test, which gets three new hosts: Move or New. It may select steps as `go test -run` does.
# KEEP=1 leaves the hosts running, and the next such run goes on with them and with their release:
#
#   make kube-test KEEP=1 KUBE_TEST=New/init
#   make kube-test KEEP=1 KUBE_TEST=New/chart/refusals
#   WORK=/var/tmp/sett-kube-test CLUSTER=New bash scripts/kube-test/host.sh run 1 kubectl get pods -A
#   make kube-test KUBE_TEST=clean       # only removes the hosts
#
# KUBE_TEST_DIR keeps Debian and the compiled programs between runs, and the hosts' logs after a failure.
set -euo pipefail
cd "$(dirname "$0")"
fail() { echo "kube-test: $*" >&2; exit 2; }

[ $# -gt 0 ] || set -- Move New
declare -A tests pids
[ "$*" = clean ] || for test; do
  [[ $test =~ ^(Move|New)(/|$) ]] || fail "there is no test $test; use Move or New"
  [ -z "${tests[${test%%/*}]:-}" ] || fail "${test%%/*} is named twice"
  tests[${test%%/*}]=$test
done
[ "$(id -u) $(uname -m)" = "0 x86_64" ] || fail "it needs root on amd64"
[ -d /sys/fs/cgroup/cpuset ] || fail "it needs cgroup v1; boot with systemd.unified_cgroup_hierarchy=0"

WORK=$(realpath -m "${KUBE_TEST_DIR:-/var/tmp/sett-kube-test}")
VERSION=v$(<../../cmd/sett/VERSION) # the chart's default tag
KUBE_VERSION=$(go -C kube list -m -f '{{.Version}}' k8s.io/kubernetes)
export WORK VERSION KUBE_VERSION CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath -buildvcs=false"
mkdir -p "$WORK"
[ -O "$WORK" ] || fail "$WORK belongs to another user"
exec 9>"$WORK/lock"
flock --nonblock 9 || fail "another run uses $WORK"

# hosts CLUSTER COMMAND
hosts() { for n in 1 2 3; do CLUSTER=$1 bash host.sh "$2" "$n" 9>&-; done; }
clean() {
  jobs -pr | xargs -r kill
  [ -n "${KEEP:-}" ] || for cluster in Move New; do hosts $cluster remove; done
}
clean
[ "$*" != clean ] || exit 0
trap clean EXIT

if compgen -G "$WORK/hosts/*" >/dev/null; then
  echo "going on with the release of the hosts in $WORK/hosts"
else
  bash prepare.sh
fi
go test -tags kube -c -o "$WORK/kube.test" .

# The tests mostly wait, so they run side by side.
for cluster in "${!tests[@]}"; do
  hosts "$cluster" up
  CLUSTER=$cluster nsenter --net="/run/netns/sett-$cluster" "$WORK/kube.test" -test.run "^Test${tests[$cluster]}" \
    -test.v -test.parallel 3 > >(sed -u "s/^/$cluster: /") &
  pids[$cluster]=$!
done
status=0
for cluster in "${!tests[@]}"; do
  wait "${pids[$cluster]}" || { status=1; hosts "$cluster" logs; }
done
echo "kube-test: exit status $status after $((SECONDS / 60)) min $((SECONDS % 60)) s"
exit $status
