//go:build !linux

package faulttest

func (c *cluster) cutOff(*node) (back func()) {
	c.t.Helper()
	c.t.Skip("SKIPPED: cutting off a node needs Linux")
	return nil
}
