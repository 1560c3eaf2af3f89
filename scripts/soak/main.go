//go:build linux

// Command soak runs real sett processes under random faults and checks Sett's promises; see package test/soak.
package main

import (
	"os"

	"github.com/settkv/sett/test/soak"
)

func main() { os.Exit(soak.Main(os.Args)) }
