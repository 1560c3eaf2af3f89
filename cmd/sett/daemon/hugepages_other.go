//go:build !linux

package daemon

func adviseHugePages(int64) {}
