package node

import (
	"flag"
	"os"
	"testing"
)

func TestMain(m *testing.M) {
	// The tests mostly wait for elections and disks, so more of them than CPUs can run at once. -parallel overrides this.
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
