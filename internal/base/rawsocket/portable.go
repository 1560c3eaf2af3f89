//go:build !linux || race

package rawsocket

import "net"

// Wrap returns c. The race detector needs the ordinary calls too: they tell it that a read follows its write.
func Wrap(c net.Conn) net.Conn { return c }
