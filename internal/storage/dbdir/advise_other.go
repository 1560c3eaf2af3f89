//go:build !linux

package dbdir

import "os"

// AdviseRandom does nothing on this system.
func AdviseRandom(*os.File) {}

// AdviseWillNeed does nothing on this system.
func AdviseWillNeed(*os.File, int64, int64) {}

// AdviseDontNeed does nothing on this system.
func AdviseDontNeed(*os.File) {}
