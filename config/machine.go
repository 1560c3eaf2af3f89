package config

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

func isWildcard(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.IsUnspecified()
}

// IsLoopback reports whether only this machine can reach an address. The port is optional.
func IsLoopback(addr string) bool {
	return network.IsLoopback(addr)
}

// KeepID replaces the default id, the host name, by the id that is stored in the data directory, because a container gets
// a new host name whenever it is created. KeepID does nothing if a source sets the id, or if stored is empty.
func (l *Loaded) KeepID(stored string) {
	if stored != "" && l.Config.IDIsDefault {
		l.Config.ID, l.sources["id"] = stored, "default, stored in data-dir"
	}
}

// derivedAddr is an advertised address, with the address to listen on from which it was derived.
type derivedAddr struct{ bind, advertise string }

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
	ownHost := sync.OnceValues(func() (string, error) { return reachableHost(interfaces, c.Join) })
	names := [...]string{"http", "raft", "gossip", "etcd"}
	for i, bind := range [...]string{c.HTTPAddr, c.RaftAddr, c.GossipAddr, c.EtcdAddr} {
		name, advertise := names[i], c.advertised()[i]
		if old := c.derived[i]; *advertise == old.advertise && bind != old.bind {
			*advertise = ""
		}
		if *advertise != "" || bind == "" {
			continue
		}
		host, port, err := net.SplitHostPort(bind)
		if err != nil {
			return l.conflict(name+"-addr", "must be host:port: %v", err)
		}
		from := "default, from " + name + "-addr"
		if isWildcard(host) {
			host, err = ownHost()
			if err != nil {
				return fmt.Errorf("%s-addr is a wildcard and this machine's address is not known (%w): "+
					"set --%s-advertise", name, err, name)
			}
			from += ", a wildcard"
		}
		*advertise = net.JoinHostPort(host, port)
		c.derived[i] = derivedAddr{bind: bind, advertise: *advertise}
		l.sources[name+"-advertise"] = from
	}
	return nil
}

// usable returns those of a machine's addresses that are neither loopback nor link-local, with IPv4 first.
func usable(addrs []netip.Addr) []netip.Addr {
	own := slices.DeleteFunc(addrs, func(a netip.Addr) bool { return a.IsLoopback() || a.IsLinkLocalUnicast() })
	slices.SortStableFunc(own, func(a, b netip.Addr) int { return a.BitLen() - b.BitLen() })
	return own
}

// reachableHost returns a usable address of the machine, if possible one that leads to join, or else the host name.
// A node confirms it with ChooseHost.
func reachableHost(interfaces func() ([]netip.Addr, error), join []string) (string, error) {
	addrs, err := interfaces()
	if err != nil {
		return "", err
	}
	own := usable(addrs)
	if len(own) == 1 {
		return own[0].String(), nil
	}
	if len(own) > 1 {
		ctx, cancel := context.WithTimeout(context.Background(), resolveJoinWithin)
		defer cancel()
		targets, _ := resolveJoin(ctx, join)
		return cmp.Or(towards(own, targets, routeSource), own[0]).String(), nil
	}
	return os.Hostname()
}

const (
	// By default badger.block_cache_size is this share of the node's memory, up to ampleBlockCacheBytes.
	blockCacheShare, ampleBlockCacheBytes = 64, 256 << 20
	// ampleBlockBytes bounds the part of that default that blocks take. The kernel caches their files too.
	// Blocks may take all of a size that is set.
	ampleBlockBytes = 128 << 20
	// connectionBytes is the node's memory for each connection of the default of max-connections. An idle connection takes
	// at least 20 KiB, which the listener counts. So the default rejects no connection that would fit.
	connectionBytes = 15 << 10
	// revisionKeyBytes is the node's memory for each key of max-revision-keys. A transaction may hold a tenth of
	// them in memory, each with about 2 KiB if it has a long name and a value in its record.
	revisionKeyBytes = 512
)

// FitMemory sizes the defaults that depend on the node's memory. It keeps a value that a source sets.
func (l *Loaded) FitMemory(nodeBytes int64) {
	c := &l.Config
	keys := min(nodeBytes/revisionKeyBytes/kv.MaxRevisionKeysFloor*kv.MaxRevisionKeysFloor, kv.MaxRevisionKeysBound)
	fit(l, "max-inflight-bytes", &c.MaxInflightBytes, budget.SharesOf(nodeBytes).Inflight)
	fit(l, "max-revision-keys", &c.MaxRevisionKeys, max(c.MaxRevisionKeys, uint64(keys)))
	if cache := min(nodeBytes/blockCacheShare, ampleBlockCacheBytes) &^ (1<<20 - 1); cache > 16<<20 { // 0 means that much
		fit(l, "badger.block_cache_size", &c.Badger.BlockCacheBytes, cache)
		if cache > ampleBlockBytes && l.sources["badger.block_cache_size"] == memorySource {
			c.Badger.MaxBlockBytes = ampleBlockBytes
		}
	}
	fit(l, "max-connections", &c.MaxConnections, int(min(max(1, nodeBytes/connectionBytes), math.MaxInt32)))
}

// fit gives a setting the value fitting, unless a source sets it.
func fit[T comparable](l *Loaded, name string, value *T, fitting T) {
	if l.sources[name] == defaultSource && fitting != *value {
		*value, l.sources[name] = fitting, memorySource
	}
}

// FitOpenFiles lowers the default of max-connections to the connections that the limit on open files allows.
func (l *Loaded) FitOpenFiles(conns int) {
	const name = "max-connections"
	isDefault := slices.Contains([]string{defaultSource, memorySource, filesSource}, l.sources[name])
	if isDefault && conns < l.Config.MaxConnections {
		l.Config.MaxConnections, l.sources[name] = conns, filesSource
	}
}
