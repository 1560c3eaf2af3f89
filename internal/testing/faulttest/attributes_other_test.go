//go:build !linux

package faulttest

import "syscall"

// attributes sets nothing here. Only Linux can kill a process when its parent ends.
func attributes(int) *syscall.SysProcAttr { return nil }

func (c *cluster) cutOff(*node) (back func()) {
	c.t.Helper()
	c.t.Skip("SKIPPED: cutting off a node needs Linux")
	return nil
}
