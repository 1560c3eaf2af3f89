#!/usr/bin/env bash
# The tests of deploy/helm/sett; docs/run/kubernetes.md says what they cover. Arguments go to `go test`, such as -run TestLint.
#
# Needs go, Docker, root and bin/sett. It compiles helm and kube-apiserver, which takes some 20 minutes of CPU the first
# time. HELM and KUBE_APISERVER name programs to use instead.
set -euo pipefail
cd "$(dirname "$0")/.."
export CGO_ENABLED=0 GOFLAGS="${GOFLAGS:-} -trimpath"

work=$(mktemp -d)
export CHART_IMAGE=sett-chart-test:$$ CONFORMANCE_SERVER=$work/etcd
trap 'docker image rm "$CHART_IMAGE" >/dev/null 2>&1; rm -rf "$work"' EXIT

cp bin/sett "$work/sett"
ln -s sett "$CONFORMANCE_SERVER"
docker build --quiet --target prebuilt --tag "$CHART_IMAGE" . >/dev/null
[ -n "${HELM:-}" ] || go -C scripts/tools/helm build -ldflags "-s -w" -o "$work/helm" helm.sh/helm/v4/cmd/helm
# Helm checks the version that the API server reports, and only the linker sets that.
version=k8s.io/component-base/version.gitVersion=$(go -C scripts/conformance list -m -f '{{.Version}}' k8s.io/kubernetes)
[ -n "${KUBE_APISERVER:-}" ] || go -C scripts/conformance build -ldflags "-s -w -X $version" -o "$work/kube-apiserver" k8s.io/kubernetes/cmd/kube-apiserver
export HELM=${HELM:-$work/helm} KUBE_APISERVER=${KUBE_APISERVER:-$work/kube-apiserver}

go -C scripts/conformance test -tags chart -vet=off -ldflags "-s -w" -count=1 -parallel 2 -timeout 40m ./chart "$@"
