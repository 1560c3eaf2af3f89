package long

import (
	"errors"
	"slices"
	"testing"
)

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
