#!/usr/bin/env bash
# The steps of `make check` that depend on the change: scripts/check.sh BASE.
#
# It lints and tests the packages that the difference from the commit BASE can reach. That is all of them if go.mod
# differs, if nothing differs, or if BASE is empty. Only packages with a changed file run under the race detector.
# MODULES lists other modules, which are linted if they have a changed file.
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
# The tests of the manual check the links in every kind of file.
reached=$({ bash scripts/reach.sh <<<"$files" | cut -d ' ' -f 2 && echo ./test/manual; } | sort -u)
# make race leaves out faulttest, and the tests of examples are not built with the detector.
changed=$(sed -E '/^go\.(mod|sum)$/d' <<<"$files" | bash scripts/reach.sh |
  awk '$1 == "changed" && !/\/(faulttest|examples)$/ { print $2 }' | sort)
plain=$(comm -23 <(echo "$reached") <(echo "$changed"))

# The linter includes go vet.
if grep -qE '^(\.golangci\.yml|scripts/tools/go\.mod)$' <<<"$files"; then
  make lint
else
  make lint-packages PACKAGES="$(xargs <<<"$reached")"
  for module in ${MODULES:-}; do
    if grep -q "^$module/" <<<"$files"; then make lint-modules MODULES="$module"; fi
  done
fi
[ -z "$changed" ] || make race PACKAGES="$(xargs <<<"$changed")"
# Go's cache of results doesn't know the sources of a program that a test builds.
[ -z "$plain" ] || xargs -t "${GO:-go}" test -vet=off -count=1 <<<"$plain"
bash scripts/mutants.sh --since "${base:-HEAD}"
