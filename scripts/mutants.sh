#!/usr/bin/env bash
# Breaks one safety rule at a time and checks that a test fails.
#
# Each scripts/mutants/NAME.patch breaks one safety rule and begins with two lines:
#
#   Rule: the rule, in one sentence
#   Test: ./package regexp
#
# The mutant is caught if the test runs on the patched code and fails. A patch that does
# not apply, a build error, a missing test or a crash before the test's result is an error
# of the mutant. The patches are applied to copies, so the working tree stays unchanged.
#
#   scripts/mutants.sh             all of them
#   scripts/mutants.sh latch split those whose name contains one of these words
#
# Exit 0: all were caught. 1: one was missed or is in error.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

export TEST_LONG=1 # some of the tests are long ones
limit=${MUTANT_LIMIT:-240s}

work=$(mktemp -d) || exit
trap 'rm -rf "$work"' EXIT

wanted() {
  [ ${#filters[@]} -eq 0 ] && return 0
  local f
  for f in "${filters[@]}"; do [[ $1 == *"$f"* ]] && return 0; done
  return 1
}

# overlay PATCH DIR: patches copies of the files in DIR, and writes DIR.json, which makes
# go build with them.
overlay() {
  local patch=$PWD/$1 dir=$2 file sep=
  mkdir "$dir"
  printf '{"Replace": {' >"$dir.json"
  while read -r file; do
    mkdir -p "$dir/$(dirname "$file")"
    [ ! -e "$file" ] || cp "$file" "$dir/$file" # else the patch creates it
    printf '%s"%s": "%s"' "$sep" "$file" "$dir/$file" >>"$dir.json"
    sep=', '
  done < <(sed -n 's,^+++ [a-z]/,,p' "$patch")
  printf '}}\n' >>"$dir.json"
  # Within a repository, git apply would skip files outside the current directory silently.
  (cd "$dir" && GIT_DIR=$work/none git apply --whitespace=nowarn "$patch")
}

# try NAME PACKAGE REGEXP: sets verdict (caught, MISSED, ERROR) and detail.
try() {
  local name=$1 pkg=$2 regexp=$3 bin=$work/$1.test log=$work/$1.log rc
  verdict=ERROR
  [ -n "$regexp" ] || { detail="the patch has no line 'Test: ./package regexp'"; return; }
  [ -d "$pkg" ] || { detail="there is no package $pkg"; return; }
  overlay "scripts/mutants/$name.patch" "$work/$name" >"$log" 2>&1 || { detail="the patch does not apply"; return; }
  go test -c -vet=off -ldflags '-s -w' -overlay "$work/$name.json" -o "$bin" "$pkg" >"$log" 2>&1 || { detail="does not build"; return; }
  [ -x "$bin" ] || { detail="$pkg has no tests"; return; }
  (cd "$pkg" && "$bin" -test.list "$regexp") | grep -q '^Test' || { detail="no test matches $regexp"; return; }

  (cd "$pkg" && timeout --kill-after=10s "$limit" "$bin" -test.run "$regexp" -test.count=1) >"$log" 2>&1
  rc=$?
  if [ $rc -eq 0 ]; then
    verdict=MISSED detail="$regexp passes without the rule"
  elif grep -aq '^ *--- FAIL: ' "$log"; then
    verdict=caught detail=$(grep -a -m 1 -o '^ *--- FAIL: [^ ]*' "$log" | sed 's/^ *--- FAIL: //')
  else
    detail="exit $rc without a failed test: $(tail -n 1 "$log")"
  fi
}

filters=("$@")
failed=0 caught=0 ran=0
printf '%-32s %-12s %-8s %6s  %s\n' MUTANT PACKAGE VERDICT TIME DETAIL
for patch in scripts/mutants/*.patch; do
  name=$(basename "$patch" .patch)
  wanted "$name" || continue
  start=$SECONDS
  read -r pkg regexp < <(sed -n 's/^Test: //p' "$patch")
  try "$name" "$pkg" "$regexp"
  printf '%-32s %-12s %-8s %5ss  %s\n' "$name" "$pkg" "$verdict" "$((SECONDS - start))" "$detail"
  ran=$((ran + 1))
  if [ "$verdict" = caught ]; then
    caught=$((caught + 1))
  else
    failed=$((failed + 1))
    [ -f "$work/$name.log" ] && tail -n 15 "$work/$name.log" | sed 's/^/    /'
  fi
  rm -f "$work/$name.test"
done

if [ $ran -eq 0 ]; then echo "no mutant matches: $*" >&2; exit 1; fi
echo "mutants: $ran tried, $caught caught, $failed missed or in error"
[ $failed -eq 0 ]
