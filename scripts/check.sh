#!/usr/bin/env bash
# The steps of `make check` that depend on the change: scripts/check.sh BASE.
#
# It lints and tests the packages that the difference from the commit BASE can reach. Changed packages run under the
# race detector. If nothing differs, or BASE is empty, all packages count as changed.
set -euo pipefail
cd "$(dirname "$0")/.."

base=${1:-}
files=
if [ -n "$base" ]; then
  files=$(git -c core.quotePath=false diff --name-only --no-renames "$base" -- && git ls-files -o --exclude-standard)
fi
if [ -z "$files" ]; then
  echo "no change to select by, so all packages are checked; BASE=HEAD~1 selects by the last commit"
  files=go.mod
fi
selection=$(bash scripts/reach.sh <<<"$files")
changed=$(sed -n 's/^changed //p' <<<"$selection" | xargs)
# make race leaves out faulttest.
plain=$(awk '$1 == "reached" || /\/faulttest$/ { print $2 }' <<<"$selection" | xargs)
linted=$(cut -d ' ' -f 2 <<<"$selection" | xargs)

if grep -qE '^(go\.mod$|\.golangci\.yml$|scripts/(tools|conformance|badger)/)' <<<"$files"; then
  make lint
elif [ -n "$linted" ]; then
  make lint-packages PACKAGES="$linted"
fi
[ -z "$linted" ] || xargs -t "${GO:-go}" vet <<<"$linted"
[ -z "$changed" ] || make race PACKAGES="$changed"
# Go's cache of results doesn't know the sources of a program that a test builds.
[ -z "$plain" ] || xargs -t "${GO:-go}" test -vet=off -count=1 <<<"$plain"
bash scripts/mutants.sh --since "${base:-HEAD}"
