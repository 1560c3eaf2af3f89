//go:build !go1.27

package main

import (
	"bytes"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestMemoryIsFreedLazilyWithoutLinkerFlags(t *testing.T) {
	runtime.KeepAlive(bytes.Repeat([]byte{1}, 16<<20))
	debug.FreeOSMemory()
	usage, err := os.ReadFile("/proc/self/smaps_rollup")
	long.Need(t, "the kernel's summary of memory", err, os.ErrNotExist)
	if !regexp.MustCompile(`LazyFree: +[1-9]`).Match(usage) {
		t.Errorf("no memory was freed lazily:\n%s", usage)
	}
}
