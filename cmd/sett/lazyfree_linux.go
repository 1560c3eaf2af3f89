//go:build !go1.27

package main

import _ "unsafe" // for go:linkname

// godebugDefault is the runtime's default of GODEBUG. With madvdontneed=0, freed memory stays mapped until the kernel needs
// it, which saves page faults for Badger's big buffers. A //go:debug line doesn't accept this setting, and `go install`
// passes no linker flags. Newer toolchains set the variable themselves; for them, the Makefile has a flag.
//
//go:linkname godebugDefault runtime.godebugDefault
var godebugDefault = "madvdontneed=0"
