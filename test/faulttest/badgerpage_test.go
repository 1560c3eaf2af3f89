package faulttest

import (
	"testing"

	"github.com/settkv/sett/test/long"
)

// TestBadgerPage runs the commands of docs/use/badger.md. Those with Badger's own program run in scripts/badger.
func TestBadgerPage(t *testing.T) {
	long.Test(t)
	t.Parallel()
	checkPage(t, "use/badger.md", 15, func() []string { return newClusterOf(t, mustBinary(t)).URLs() })
}
