package etcdflags

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv/input"
)

const (
	// defaultToken is etcd's default of --initial-cluster-token.
	defaultToken = "etcd-cluster"
	// strictInterval is how long a quorum must have been connected for --strict-reconfig-check, as in etcd.
	strictInterval = 5 * time.Second
)

// Membership is the part of a Plan about members that no setting holds.
type Membership struct {
	// Listed has the members of --initial-cluster, unless the node only joins.
	Listed []roster.ListedMember
	// SteadyFor is 0 with --strict-reconfig-check=false.
	SteadyFor time.Duration
	// ForceNew is --force-new-cluster.
	ForceNew bool
}

// members sets how the node finds or forms its cluster. A node that has one already ignores bootstrap-expect.
func (p *Plan) members(v values, name string) error {
	const flag = "initial-cluster"
	listed, join := p.initialCluster(v[flag], name)
	p.set("join", flag, strings.Join(join, ","))
	p.ClusterToken = cmp.Or(v["initial-cluster-token"], defaultToken)
	p.Membership.ForceNew = v["force-new-cluster"] == "true"
	if v["strict-reconfig-check"] != "false" {
		p.Membership.SteadyFor = strictInterval
	}
	switch state := v["initial-cluster-state"]; {
	case state == "existing":
		p.ClusterToken = v["initial-cluster-token"]
		p.set("bootstrap-expect", "initial-cluster-state", "0")
	case state != "" && state != "new":
		return fmt.Errorf("bad value %q for --initial-cluster-state: want new or existing", state)
	case len(listed) > 0:
		p.Membership.Listed = listed
		p.set("bootstrap-expect", flag, strconv.Itoa(len(listed)))
	default:
		p.Defaults["bootstrap-expect"] = "1"
	}
	return nil
}

// initialCluster parses --initial-cluster. join has the peer addresses of the members other than name.
func (p *Plan) initialCluster(value, name string) (listed []roster.ListedMember, join []string) {
	const flag = "initial-cluster"
	index := func(name string) int {
		return slices.IndexFunc(listed, func(m roster.ListedMember) bool { return m.Name == name })
	}
	for _, item := range input.List(value) {
		member, text, _ := strings.Cut(item, "=")
		list, err := parseURLs(flag, dialable(text))
		if err != nil {
			p.Stale = append(p.Stale, fmt.Errorf("bad value %q in --%s: want NAME=URL, such as one=http://10.0.0.1:2380",
				network.WithoutLogin(item), flag))
			continue
		}
		if onlyTLS := !slices.ContainsFunc(list, isPlain); onlyTLS != (p.PeerTLS != nil) && !p.mixedPeers {
			p.Stale = append(p.Stale, fmt.Errorf("%s in --%s and --listen-peer-urls must both be http or both be https", item, flag))
		}
		if index(member) < 0 {
			listed = append(listed, roster.ListedMember{Name: member})
		}
		m, url := &listed[index(member)], strings.TrimSuffix(dialable(strings.TrimSpace(text)), "/")
		if !slices.Contains(m.PeerURLs, url) {
			m.PeerURLs = append(m.PeerURLs, url)
		}
		for _, s := range list {
			if member != name {
				join = append(join, s.Addr)
			}
		}
	}
	if len(listed) > 0 && index(name) < 0 {
		p.Stale = append(p.Stale, fmt.Errorf("--%s has no member %q: add it, or correct --name", flag, name))
	}
	return listed, join
}
