#!/usr/bin/env bash
# Runs every seeded test with many seeds, to find faults that the default seed misses, and tests that fail by chance.
#
#   scripts/seeds.sh [PACKAGE…]    all packages, or those named like ./fsm
#
#   SEEDS       the number of seeds (100). A slow test, which always takes more than a second, gets a tenth of them.
#   TEST_SEED   the first seed (1)
#   TEST_LONG   1 adds the long tests
#   SEEDS_DIR   keeps the test binaries, and a list of the passed tests. The next run with it continues there.
#
# Exit 0: no run failed.
set -uo pipefail
cd "$(dirname "$0")/.." || exit

seeds=${SEEDS:-100}
first=${TEST_SEED:-1}
for number in "$seeds" "$first"; do
  [[ $number =~ ^[1-9][0-9]*$ ]] || { echo "SEEDS and TEST_SEED must be positive numbers, not $number" >&2; exit 2; }
done
unset RAPID_SEED
export RAPID_NOFAILFILE=true # rapid would replay the file with every later seed

if [ -n "${SEEDS_DIR:-}" ]; then
  work=$(mkdir -p "$SEEDS_DIR" && cd "$SEEDS_DIR" && pwd) || exit
else
  work=$(mktemp -d) || exit
  trap 'rm -rf "$work"' EXIT
fi

sources='long[.]Seed|property[.]Check'

# seeded PACKAGE: prints the tests that call a source of seeds, directly or through functions of the test files.
seeded() {
  awk -v names="$sources" '
    /^func / { name = $0; sub(/^func (\([^)]*\) )?/, "", name); sub(/[[(].*/, "", name) }
    { body[name] = body[name] " " $0 }
    END {
      do {
        more = 0
        for (name in body) {
          if (name == "" || name in found || body[name] !~ "[^A-Za-z0-9_](" names ")[(]") continue
          found[name] = more = 1
          if (name ~ /^Test/) print name
          else names = names "|" name
        }
      } while (more)
    }' "$1"/*_test.go | sort
}

# try BINARY PACKAGE TEST: runs the test with each seed, and prints its failures and a verdict.
try() {
  local runs=0 failures=0 quick='' seed seconds TIMEFORMAT=%0R
  while [ $runs -lt "$seeds" ] && { [ -n "$quick" ] || [ $((10 * runs)) -lt "$seeds" ]; }; do
    seed=$((first + runs))
    runs=$((runs + 1))
    if ! seconds=$(cd "$2" && { time TEST_SEED=$seed "$1" -test.v -test.timeout 20m -test.run "^$3\$" \
      >"$work/output" 2>&1; } 2>&1); then
      failures=$((failures + 1))
      echo "--- FAIL: TEST_SEED=$seed go test -run '^$3\$' $2"
      grep -avE '^ *(=== |--- PASS)' "$work/output" | tail -n 30 | sed 's/^/    /'
    elif ! grep -aq "^--- PASS: $3 " "$work/output"; then
      echo "skipped $2 $3"
      return 0
    fi
    [ "$seconds" != 0 ] || quick=1
  done
  [ $failures -eq 0 ] || { echo "FAILED $2 $3 with $failures of $runs seeds"; return 1; }
  echo "ok $2 $3 with $runs seeds" | tee -a "$work/passed"
}

packages=${*:-$(git grep -lE --untracked "$sources" -- '*_test.go' | sed 's,/[^/]*$,,; s,^,./,' | sort -u)}
status=0
for package in $packages; do
  binary=$work/${package//[.\/]/_}.test
  [ -x "$binary" ] || go test -c -vet=off -ldflags '-s -w' -o "$binary" "$package" || exit
  for name in $(seeded "$package"); do
    grep -qsF "ok $package $name " "$work/passed" || try "$binary" "$package" "$name" || status=1
  done
done
exit $status
