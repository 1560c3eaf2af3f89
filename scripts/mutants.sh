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
# or a test that fails anyway is an error of the mutant. The patches are applied to copies,
# so the working tree stays unchanged.
#
#   scripts/mutants.sh               all of them
#   scripts/mutants.sh latch split   those whose name contains one of these words
#   scripts/mutants.sh --since REV   those whose patch, patched file or test file differs from commit REV
#
# Exit 0: all were caught. 1: one was missed or is in error.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

export TEST_LONG=1 # some of the tests are long ones
limit=${MUTANT_LIMIT:-240s}

work=$(mktemp -d) || exit
trap 'rm -rf "$work"' EXIT

# changed NAME PACKAGE REGEXP: reports whether a file of the mutant differs from the commit $since.
changed() {
  local patch=scripts/mutants/$1.patch
  { echo "$patch"; sed -n 's,^+++ [a-z]/,,p' "$patch"; grep -lsE "^func ($3)" "${2#./}"/*_test.go; } >"$work/files"
  grep -qxFf "$work/changed" "$work/files"
}

wanted() {
  [ -z "$since" ] || { changed "$@"; return; }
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

# build BINARY PACKAGE [FLAG…]
build() { go test -c -vet=off -ldflags '-s -w' -o "$1" "${@:3}" "$2"; }

# run BINARY PACKAGE REGEXP
run() { (cd "$2" && timeout --kill-after=10s "$limit" "$1" -test.run "$3" -test.count=1); }

# passes PACKAGE REGEXP: runs the test without a patch, unless it has passed for another mutant.
declare -A passed
passes() {
  local bin=$work/plain${1//[.\/]/_}.test
  [ -n "${passed[$1 $2]:-}" ] && return 0
  { [ -x "$bin" ] || build "$bin" "$1"; } && run "$bin" "$1" "$2" && passed[$1 $2]=1
}

# try NAME PACKAGE REGEXP: sets verdict (caught, MISSED, ERROR) and detail.
try() {
  local name=$1 pkg=$2 regexp=$3 bin=$work/$1.test log=$work/$1.log rc
  verdict=ERROR
  [ -n "$regexp" ] || { detail="the patch has no line 'Test: ./package regexp'"; return; }
  [ -d "$pkg" ] || { detail="there is no package $pkg"; return; }
  overlay "scripts/mutants/$name.patch" "$work/$name" >"$log" 2>&1 || { detail="the patch does not apply"; return; }
  build "$bin" "$pkg" -overlay "$work/$name.json" >"$log" 2>&1 || { detail="does not build"; return; }
  [ -x "$bin" ] || { detail="$pkg has no tests"; return; }
  (cd "$pkg" && "$bin" -test.list "$regexp") | grep -q '^Test' || { detail="no test matches $regexp"; return; }
  passes "$pkg" "$regexp" >"$log" 2>&1 || { detail="$regexp fails without the patch too"; return; }

  run "$bin" "$pkg" "$regexp" >"$log" 2>&1
  rc=$?
  if [ $rc -eq 0 ]; then
    verdict=MISSED detail="$regexp passes without the rule"
  elif grep -aq '^ *--- FAIL: ' "$log"; then
    verdict=caught detail=$(grep -a -m 1 -o '^ *--- FAIL: [^ ]*' "$log" | sed 's/^ *--- FAIL: //')
  else
    detail="exit $rc without a failed test: $(tail -n 1 "$log")"
  fi
}

since=
if [ "${1:-}" = --since ]; then
  since=${2:?--since needs a commit}
  shift 2
  { git diff --name-only "$since" -- && git ls-files --others --exclude-standard; } >"$work/changed" || exit
fi
filters=("$@")
failed=0 caught=0 ran=0
printf '%-32s %-12s %-8s %6s  %s\n' MUTANT PACKAGE VERDICT TIME DETAIL
for patch in scripts/mutants/*.patch; do
  name=$(basename "$patch" .patch)
  read -r pkg regexp < <(sed -n 's/^Test: //p' "$patch")
  wanted "$name" "$pkg" "$regexp" || continue
  start=$SECONDS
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

if [ $ran -eq 0 ] && [ -z "$since" ]; then echo "no mutant matches: $*" >&2; exit 1; fi
echo "mutants: $ran tried, $caught caught, $failed missed or in error"
[ $failed -eq 0 ]
