package certs

import (
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/network"
)

const maxNameBytes = 253

var dnsName = regexp.MustCompile(`^(\*\.)?[\w-]{1,63}(\.[\w-]{1,63})*$`)

// CanName reports whether a certificate can have host, which is a name or an IP address.
func CanName(host string) bool { return len(canonical([]string{host})) == 1 }

// canonical returns hosts sorted, each once and in one spelling. It leaves out those that a certificate can't have,
// because clients reject a whole certificate for one malformed name.
func canonical(hosts []string) (names []string) {
	for _, host := range hosts {
		host = strings.TrimSuffix(host, ".")
		ip, err := netip.ParseAddr(host)
		switch {
		case err == nil && !ip.IsUnspecified():
			names = append(names, ip.Unmap().WithZone("").String())
		case err != nil && len(host) <= maxNameBytes && dnsName.MatchString(host):
			names = append(names, strings.ToLower(host))
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// MachineHosts returns the machine's name and addresses, as far as the system tells them. It leaves out link-local
// addresses, because each container of the machine adds one.
func MachineHosts() []string {
	name, _ := os.Hostname()
	short, _, _ := strings.Cut(name, ".")
	hosts := []string{name, short}
	addrs, _ := network.MachineAddrs()
	for _, ip := range addrs {
		if !ip.IsLinkLocalUnicast() {
			hosts = append(hosts, ip.String())
		}
	}
	return canonical(hosts)
}
