#!/usr/bin/env bash
# Installs HEAD as users do, with `go install …@version`, outside the checkout, and runs a put and a get with that binary.
# The module comes from a local git URL, and its libraries from Go's module cache.
set -euo pipefail
unset "${!SETT_@}" # the caller's settings may name a real cluster or bucket
export AWS_EC2_METADATA_DISABLED=true
cd "$(dirname "$0")/.."

module=$(go list -m) version=v0.0.1
work=$(mktemp -d)
pid=
trap '[ -z "$pid" ] || { kill "$pid"; wait "$pid" || true; }; rm -rf "$work"' EXIT

go mod download
git clone --quiet --bare --no-tags . "$work/sett.git"
git -C "$work/sett.git" tag "$version" "$(git rev-parse HEAD)"
git config --file "$work/gitconfig" "url.file://$work/sett.git.insteadOf" "https://$module"
cache=$(go env GOMODCACHE)

cd "$work"
GIT_CONFIG_GLOBAL=$work/gitconfig GIT_ALLOW_PROTOCOL=file GOPRIVATE=$module GONOPROXY=$module GOPROXY=file://$cache/cache/download GOSUMDB=off \
  GOMODCACHE=$work/modules GOFLAGS="-modcacherw -trimpath" GOBIN=$work CGO_ENABLED=0 go install "$module/cmd/sett@$version" 2> >(grep -v '^go: downloading' >&2)

./sett version | tee version
grep -q "^sett $version " version || { echo "sett version does not name $version" >&2; exit 1; }

./sett serve --id n1 --http-addr 127.0.0.1:0 --raft-addr 127.0.0.1:0 --gossip-addr 127.0.0.1:0 --log-format text 2>log &
pid=$!
for _ in $(seq 300); do
  addr=$(sed -n 's/.*msg="node started".* http=\([^ ]*\).*/\1/p' log)
  [ -z "$addr" ] || break
  sleep 0.1
done
[ -n "$addr" ] || { cat log >&2; exit 1; }
./sett init "$addr" --no-context
export SETT_ENDPOINTS=http://$addr
./sett put greeting hello
[ "$(./sett get greeting)" = hello ] || { echo "sett get did not return the value" >&2; exit 1; }
echo "the installed binary works"
