// Package long separates the long tests from the quick ones. `go test ./...` runs the quick ones. `make test-long`
// sets TEST_LONG=1 and runs all tests at their full size. (A node would reject a variable that begins with SETT_.)
package long

import (
	"os"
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
