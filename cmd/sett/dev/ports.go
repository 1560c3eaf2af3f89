package dev

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"strconv"
)

// Free ports are chosen below the ephemeral range. The kernel could give an ephemeral port to another socket before the
// node listens on it. So could another sett dev: therefore a chosen port is even, and a UDP socket on the next one
// reserves it.
const (
	firstPort = 10000
	portCount = 14000
)

func loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }

type sockets []io.Closer

func (s *sockets) close() {
	for _, c := range *s {
		_ = c.Close() // nothing was written to it
	}
}

// portSet keeps the ports of a plan open until the plan is complete, so that no port is used twice.
type portSet struct {
	open     sockets
	reserved *sockets
}

// take listens on addr and returns it.
func (p *portSet) take(addr string, withUDP bool) (string, error) {
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return "", err
	}
	p.open = append(p.open, l)
	if withUDP {
		c, err := net.ListenPacket("udp", l.Addr().String())
		if err != nil {
			return "", err
		}
		p.open = append(p.open, c)
	}
	return l.Addr().String(), nil
}

// takeOrFree takes addr if it is free, and any free port otherwise. Nodes may change their ports,
// because they find each other by gossip.
func (p *portSet) takeOrFree(addr string, withUDP bool) (got string, err error) {
	if addr != "" {
		if got, err = p.take(addr, withUDP); err == nil {
			return got, nil
		}
	}
	for range 20 {
		if got, err = p.takeEven(firstPort+2*rand.IntN(portCount/2), withUDP); err == nil {
			return got, nil
		}
	}
	return "", fmt.Errorf("find a free port: %w", err)
}

func (p *portSet) takeEven(port int, withUDP bool) (string, error) {
	c, err := net.ListenPacket("udp", loopback(port+1))
	if err != nil {
		return "", err
	}
	*p.reserved = append(*p.reserved, c)
	return p.take(loopback(port), withUDP)
}
