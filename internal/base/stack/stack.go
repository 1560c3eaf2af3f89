// Package stack saves short-lived goroutines the cost of growing their stacks step by step.
package stack

// frameBytes makes the stack 16 KiB, which is enough for a write from a front end down to consensus.
const frameBytes = 12 << 10

// Grow enlarges the stack of a goroutine that has just begun. The runtime doubles a full stack and adjusts every frame on
// it, which is cheap only while there are few.
func Grow() { reserve(false) }

// reserve has a big frame, and doesn't spend the time to clear it unless use is set.
//
//go:noinline
func reserve(use bool) {
	if use {
		var frame [frameBytes]byte
		keep(&frame)
	}
}

//go:noinline
func keep(*[frameBytes]byte) {}
