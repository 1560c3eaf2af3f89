package main

import (
	"os"
	"syscall"
)

// `make soak` adds this file to cmd/sett through overlay.json. No other build has it.
//
// It lets the soak test shift the wall clock of the whole process, libraries included. The file SOAK_CLOCK_FILE holds
// the shift in seconds, as an int64, and may change at any time. The monotonic clock stays right.
//
// Linux has no namespace for the wall clock, and a change of package time would compile every package again. So this
// wraps the function through which Go's runtime reads the clocks.

var (
	// shiftSeconds points into the mapped file.
	shiftSeconds *byte
	// kernelClock is the address of the kernel's clock_gettime.
	kernelClock uintptr
)

// wrapClock makes the runtime call shiftedClock instead of kernelClock.
func wrapClock()

func init() {
	path := os.Getenv("SOAK_CLOCK_FILE")
	if path == "" {
		return
	}
	file, err := os.Open(path)
	if err != nil {
		panic(err)
	}
	defer file.Close()
	mapped, err := syscall.Mmap(int(file.Fd()), 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic(err)
	}
	shiftSeconds = &mapped[0]
	wrapClock()
}
