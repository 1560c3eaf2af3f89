package testcluster

import (
	"flag"
	"os"
	"runtime/debug"
	"slices"
	"testing"
)

// TestMain runs more tests at once than there are CPUs, because they mostly wait for elections and timeouts. The flag
// -parallel overrides that. Tests that measure the heap of the process don't call t.Parallel.
func TestMain(m *testing.M) {
	parallel := "12"
	if info, ok := debug.ReadBuildInfo(); ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		parallel = "3" // the detector needs several times as much CPU and memory
	}
	if err := flag.Set("test.parallel", parallel); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}
