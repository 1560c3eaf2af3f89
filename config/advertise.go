package config

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"os"
	"strings"
)

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// IsLoopback reports whether only this machine can reach an address. The port is optional.
func IsLoopback(addr string) bool {
	host := (&url.URL{Host: addr}).Hostname()
	ip, err := netip.ParseAddr(host)
	return strings.EqualFold(host, "localhost") || err == nil && ip.Unmap().IsLoopback()
}

// KeepID replaces the default id, the host name, by the id that is stored in the data directory, because a container gets
// a new host name whenever it is created. KeepID does nothing if a source sets the id, or if stored is empty.
func (l *Loaded) KeepID(stored string) {
	if stored != "" && l.Config.IDIsDefault {
		l.Config.ID, l.sources["id"] = stored, "default, stored in data-dir"
	}
}

// derive sets the defaults that depend on the machine: the node's name and its advertised
// addresses. interfaces returns the machine's own addresses.
func (l *Loaded) derive(interfaces func() ([]netip.Addr, error)) error {
	c := &l.Config
	if c.ID == "" {
		id, err := os.Hostname()
		if err == nil {
			_, err = name.parse(id)
		}
		if err != nil {
			return fmt.Errorf("the host name cannot be this node's id (%w): set --id", err)
		}
		c.ID, l.sources["id"] = id, "default, the host name"
	}
	for _, a := range []struct {
		bind      string
		advertise *string
		name      string
	}{
		{c.HTTPAddr, &c.HTTPAdvertise, "http"},
		{c.RaftAddr, &c.RaftAdvertise, "raft"},
		{c.GossipAddr, &c.GossipAdvertise, "gossip"},
		{c.EtcdAddr, &c.EtcdAdvertise, "etcd"},
	} {
		if *a.advertise != "" || a.bind == "" {
			continue
		}
		host, port, err := net.SplitHostPort(a.bind)
		if err != nil {
			return err
		}
		from := "default, from " + a.name + "-addr"
		if isWildcard(host) {
			if host, err = reachableHost(interfaces); err != nil {
				return fmt.Errorf("%s-addr is a wildcard and this machine's address is not known (%w): set --%s-advertise", a.name, err, a.name)
			}
			from += ", a wildcard"
		}
		*a.advertise = net.JoinHostPort(host, port)
		l.sources[a.name+"-advertise"] = from
	}
	return nil
}

// reachableHost returns the machine's first address that is neither loopback nor link-local.
// It prefers IPv4. If there is none, it returns the host name.
func reachableHost(interfaces func() ([]netip.Addr, error)) (string, error) {
	addrs, err := interfaces()
	if err != nil {
		return "", err
	}
	for _, want4 := range []bool{true, false} {
		for _, a := range addrs {
			if !a.IsLoopback() && !a.IsLinkLocalUnicast() && a.Is4() == want4 {
				return a.String(), nil
			}
		}
	}
	host, err := os.Hostname()
	if err == nil && host == "" {
		err = errors.New("no host name")
	}
	return host, err
}

// machineAddrs returns the machine's addresses. It converts IPv4-mapped IPv6 addresses to IPv4.
func machineAddrs() ([]netip.Addr, error) {
	list, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	var addrs []netip.Addr
	for _, a := range list {
		if n, ok := a.(*net.IPNet); ok {
			if ip, ok := netip.AddrFromSlice(n.IP); ok {
				addrs = append(addrs, ip.Unmap())
			}
		}
	}
	return addrs, nil
}
