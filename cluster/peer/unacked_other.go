//go:build !linux

package peer

import "net"

// limitUnacked does nothing. Only Linux has the option.
func limitUnacked(net.Conn) {}
