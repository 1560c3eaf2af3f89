#!/usr/bin/env bash
# Breaks one safety rule at a time and checks that a test fails.
#
# Each scripts/mutants/NAME.patch breaks one safety rule and begins with two lines:
#
#   Rule: the rule, in one sentence
#   Test: ./package regexp
#
# The mutant is caught if the test fails on the patched code and passes without the patch. A
# patch that does not apply, a build error, a missing test, a crash before the test's result
# or a test that fails anyway is an error of the mutant. This script selects the patches,
# and scripts/mutate tries them. MUTANT_LIMIT bounds each run of a test (4m).
#
#   scripts/mutants.sh               all of them
#   scripts/mutants.sh latch split   those whose name contains one of these words
#   scripts/mutants.sh --since REV   those whose patch, patched file or test file differs from commit REV
#
# Exit 0: all were caught. 1: one was missed or is in error.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

since=
if [ "${1:-}" = --since ]; then
  since=${2:?--since needs a commit}
  shift 2
  changed=$(git diff --name-only "$since" -- && git ls-files --others --exclude-standard) || exit
fi

# files PATCH: prints the patch, the files that it changes, and the files of its tests.
files() {
  local pkg regexp
  read -r pkg regexp < <(sed -n 's/^Test: //p' "$1")
  echo "$1"
  sed -n 's,^+++ [a-z]/,,p' "$1"
  grep -lsE "^func (${regexp//\$/[(]})" "${pkg#./}"/*_test.go
}

# wanted PATCH WORD…
wanted() {
  [ -z "$since" ] || { grep -qxF -e "$(files "$1")" <<<"$changed"; return; }
  local name word
  name=$(basename "$1" .patch)
  shift
  for word in "${@:-}"; do [[ $name == *"$word"* ]] && return 0; done
  return 1
}

patches=()
for patch in scripts/mutants/*.patch; do
  ! wanted "$patch" "$@" || patches+=("$patch")
done
[ ${#patches[@]} -eq 0 ] || exec go run ./scripts/mutate "${patches[@]}"
[ -n "$since" ] || { echo "no mutant matches: $*" >&2; exit 1; }
echo "mutants: none has changed since $since"
