package testcluster

import (
	"os"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/internal/testing/nocloud"
)

// The tests mostly wait for elections and timeouts. Those that measure the heap of the process don't call t.Parallel.
func TestMain(m *testing.M) {
	nocloud.Isolate()
	long.Parallel(12)
	os.Exit(m.Run())
}
