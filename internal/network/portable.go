//go:build !linux || race

package network

import "net"

// RawSocket returns c. The race detector needs the ordinary calls too: they tell it that a read follows its write.
func RawSocket(c net.Conn) net.Conn { return c }
