// Package long separates the long tests from the quick ones. `go test ./...` runs the quick ones. `make test-long`
// sets TEST_LONG=1 and runs all tests at their full size. (A node would reject a variable that begins with SETT_.)
package long

import (
	"cmp"
	"errors"
	"flag"
	"hash/fnv"
	"os"
	"runtime/debug"
	"slices"
	"strconv"
	"testing"
)

// Enabled reports whether the long tests run.
func Enabled() bool { return os.Getenv("TEST_LONG") == "1" }

// Test skips t unless the long tests run.
func Test(t testing.TB) {
	t.Helper()
	if !Enabled() {
		t.Skip("a long test; `make test-long` runs it")
	}
}

// Size returns full if the long tests run, and quick otherwise.
func Size[T any](quick, full T) T {
	if Enabled() {
		return full
	}
	return quick
}

// NoRace skips t under the race detector, unless the long tests run. Call it in a test that makes one call at a time,
// and that a limit of the product makes big. The detector would multiply its cost, and smaller tests run the same code
// under it.
func NoRace(t testing.TB) {
	t.Helper()
	if raceDetector() && !Enabled() {
		t.Skip("too big for the race detector; `make test` runs it")
	}
}

func raceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// Parallel sets the default of -parallel to n. Call it in TestMain of a package whose tests mostly wait, so that more of
// them run at once than there are CPUs. Under the race detector, which needs several times the CPU, it sets at most 4.
func Parallel(n int) {
	if raceDetector() {
		n = min(n, 4)
	}
	if err := flag.Set("test.parallel", strconv.Itoa(n)); err != nil {
		panic(err)
	}
}

// Need ends the test unless err is nil. It skips the test if err matches one of lacking, the errors which mean that this machine
// lacks what the test needs. Any other error fails the test, so that a broken set-up is not mistaken for a small machine.
func Need(t testing.TB, what string, err error, lacking ...error) {
	t.Helper()
	if slices.ContainsFunc(lacking, func(target error) bool { return errors.Is(err, target) }) {
		t.Skipf("SKIPPED: the test needs %s: %v", what, err)
	} else if err != nil {
		t.Fatalf("set up %s: %v", what, err)
	}
}

// Seed returns the seed of a random test, which the test must print. It depends only on the name of the test and on the
// variable TEST_SEED, whose default is 1. `make seeds` tries other values.
func Seed(t testing.TB) uint64 { return SeedOf(t.Name()) }

// SeedOf returns the seed of a named generator that several tests share.
func SeedOf(name string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(cmp.Or(os.Getenv("TEST_SEED"), "1") + " " + name))
	return h.Sum64()
}
