package peer

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/network"
)

// spelling replaces the spellings of the loopback address by one.
var spelling = strings.NewReplacer("localhost:", "127.0.0.1:", "0.0.0.0:", "127.0.0.1:", "[::]:", "127.0.0.1:")

// AddrOf returns the HOST:PORT of a peer URL. It returns an address unchanged.
func AddrOf(url string) string { return url[strings.LastIndexByte(url, '/')+1:] }

// SameAddr reports whether two addresses are known, and equal except for their spelling.
func SameAddr(a, b string) bool {
	return a != "" && strings.EqualFold(spelling.Replace(a), spelling.Replace(b))
}

// LeadsTo reports whether one of the peer URLs has the address addr.
func LeadsTo(urls []string, addr string) bool {
	return slices.ContainsFunc(urls, func(url string) bool { return SameAddr(AddrOf(url), addr) })
}

// IsLocal reports whether an advertised address leads each caller to its own machine, as a wildcard does too.
func IsLocal(addr string) bool { return network.IsLoopback(spelling.Replace(addr)) }
