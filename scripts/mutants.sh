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
#   scripts/mutants.sh --lately      the same for the six hours before the last commit, and an eighth of the others
#
# Exit 0: all were caught. 1: one was missed or is in error.
#
# To see what else a mutant breaks, run `git apply` with its patch, then any test, and then `git apply -R`.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

# share: prints an eighth of the patches, and the next eighth after each commit. They are sorted by the package of their
# test, because each package costs a build.
share() {
  local all size
  mapfile -t all < <(grep '^Test: ' scripts/mutants/*.patch | LC_ALL=C sort -t : -k 3 | cut -d : -f 1)
  size=$(((${#all[@]} + 7) / 8))
  printf '%s\n' "${all[@]:$(git rev-list --count HEAD) % 8 * size:size}"
}

since='' in_turn=''
if [ "${1:-}" = --lately ]; then
  # A patch that is not tried must still apply.
  for patch in scripts/mutants/*.patch; do
    git apply --check "$patch" || { echo "mutants: $patch does not apply" >&2; exit 1; }
  done
  in_turn=$(share)
  before=$(git rev-list -1 --before="@$(($(git log -1 --format=%ct) - 6 * 3600))" HEAD)
  set -- ${before:+--since "$before"} # a clone without that history tries all
fi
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
  [ -z "$since" ] || { grep -qxF -e "$(files "$1")" <<<"$changed"$'\n'"$in_turn"; return; }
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
