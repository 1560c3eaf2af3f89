package peer

import "net"

// Dialer returns the id of the server that has opened c. It returns "" unless c is a result of Streams.Accept.
func Dialer(c net.Conn) string {
	if c, ok := c.(*conn); ok {
		return c.from
	}
	return ""
}
