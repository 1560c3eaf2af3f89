package certs

import (
	"crypto/x509"
	"net"
	"os"
	"slices"
	"strings"
	"unicode"
)

// Hosts returns the hosts for a new certificate: the named ones, and loopback. Without named ones it takes those of
// old, which the new certificate replaces. If old is nil too, it takes those of this machine.
func Hosts(named []string, old *x509.Certificate) (hosts []string) {
	loopback := []string{"localhost", "127.0.0.1", "::1"}
	all := slices.Concat(named, loopback)
	if len(named) == 0 && old != nil {
		all = slices.Concat(HostsOf(old), loopback)
	} else if len(named) == 0 {
		all = append(all, machineHosts()...)
	}
	for _, host := range all {
		if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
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

// machineHosts returns the name and the addresses of this machine, as far as they are known and fit a certificate.
func machineHosts() (hosts []string) {
	name, _ := os.Hostname()
	if name != "" && !strings.ContainsFunc(name, func(r rune) bool { return r > unicode.MaxASCII }) {
		hosts = append(hosts, name)
	}
	addresses, _ := net.InterfaceAddrs()
	for _, address := range addresses {
		if n, ok := address.(*net.IPNet); ok && n.IP.IsGlobalUnicast() {
			hosts = append(hosts, n.IP.String())
		}
	}
	return hosts
}
