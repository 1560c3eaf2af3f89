package procs

import (
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
)

// FreeAddrs chooses among portCount ports from firstPort on. These are below the range for outgoing connections, so that a
// port is still free when its node restarts, and above the ports that sett dev chooses.
const (
	firstPort = 24000
	portCount = 4000
)

// reservations holds the socket of each reserved port.
var reservations sync.Map

// reserve reserves port p. It returns false if any process has reserved p already. A reservation is a UDP socket on the port
// p+portCount.
func reserve(p int) bool {
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: p + portCount})
	if err != nil {
		return false
	}
	reservations.Store(p, socket)
	return true
}

// FreeAddrs returns n addresses on loopback whose ports are free for TCP and UDP. No other call returns them, in any
// process, until ReleaseAddrs is called or this process ends.
func FreeAddrs(n int) (addrs []string, err error) {
	for range 2000 {
		p := firstPort + rand.IntN(portCount)
		if !reserve(p) || !portFree(p) {
			continue
		}
		if addrs = append(addrs, addrOf(p)); len(addrs) == n {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("found %d free ports of %d", len(addrs), n)
}

// ReleaseAddrs lets FreeAddrs return addresses again. Call it when no node listens on them or knows them any more.
func ReleaseAddrs(addrs ...string) {
	for _, addr := range addrs {
		socket, _ := reservations.LoadAndDelete(Port(addr))
		if socket, ok := socket.(*net.UDPConn); ok {
			_ = socket.Close() // nothing was written to it
		}
	}
}

// Port returns the port of an address of FreeAddrs.
func Port(addr string) int { return int(netip.MustParseAddrPort(addr).Port()) }

func addrOf(port int) string { return fmt.Sprint("127.0.0.1:", port) }

// portFree reports whether a port on loopback is free for TCP and UDP.
func portFree(p int) bool {
	addr := addrOf(p)
	t, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	_ = t.Close() // only the success of Listen matters
	u, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	_ = u.Close() // as above
	return true
}
