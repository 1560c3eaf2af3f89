//go:build !linux

package badgerkit

import "os"

func adviseRandom(*os.File)                 {}
func adviseWillNeed(*os.File, int64, int64) {}
func adviseDontNeed(*os.File)               {}
