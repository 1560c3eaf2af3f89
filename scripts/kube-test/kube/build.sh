#!/usr/bin/env bash
# build.sh FILE compiles the binary. Without optimization, that takes half the time.
set -euo pipefail
cd "$(dirname "$0")"

# kubeadm and helm check the version, and only the linker sets it.
version=$(go list -m -f '{{.Version}}' k8s.io/kubernetes)
IFS=. read -r _ minor _ <<<"$version"
link="-s -w"
for package in k8s.io/component-base/version k8s.io/client-go/pkg/version; do
  link+=" -X $package.gitVersion=$version -X $package.gitMajor=1 -X $package.gitMinor=$minor"
done
quick=()
for prefix in k8s.io helm.sh sigs.k8s.io/kustomize oras.land github.com/google/{cel-go,cadvisor} \
  github.com/{antlr4-go,tetratelabs,ProtonMail,cloudflare,containerd,coredns,quic-go,miekg}; do
  quick+=("-gcflags=$prefix/...=-N -l -dwarf=false")
done
CGO_ENABLED=0 GOGC=800 go build -trimpath -buildvcs=false "${quick[@]}" -ldflags "$link" -o "$1" .
