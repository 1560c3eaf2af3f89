package certs

import (
	"crypto/x509"
	"net"
	"slices"
	"strings"
)

// Hosts returns the hosts for a new certificate: the named ones, and loopback. Without named ones it takes those of
// old, which the new certificate replaces. If old is nil too, it takes those of this machine.
func Hosts(named []string, old *x509.Certificate) (hosts []string) {
	loopback := []string{"localhost", "127.0.0.1", "::1"}
	all := slices.Concat(named, loopback)
	if len(named) == 0 && old != nil {
		all = slices.Concat(HostsOf(old), loopback)
	} else if len(named) == 0 {
		all = append(all, MachineHosts()...)
	}
	for _, host := range all {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// SameHost reports whether a and b are spellings of one name or address.
func SameHost(a, b string) bool {
	ip := net.ParseIP(a)
	return strings.EqualFold(a, b) || ip != nil && ip.Equal(net.ParseIP(b))
}

// HostsOf returns the names and addresses for which c is valid. c may be nil.
func HostsOf(c *x509.Certificate) []string {
	if c == nil {
		return nil
	}
	hosts := slices.Clone(c.DNSNames)
	for _, ip := range c.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}
