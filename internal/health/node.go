package health

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

const (
	// tokenNotice is how long before and after its end a token is named.
	tokenNotice = 7 * 24 * time.Hour
	// namedTokens bounds the names in one message.
	namedTokens = 5
	// PeerPort is the Port.Setting of the port for other nodes.
	PeerPort = "raft-addr"
)

// Port is an address on which a node listens.
type Port struct {
	Setting, Addr string
	TLS           bool
	// Verifies is set if the other side must show a certificate.
	Verifies bool
}

// Volumes has the facts about the file systems of a node's data.
type Volumes struct {
	// Unsafe says where the data is and what can happen to it there. It is empty if nothing is wrong.
	Unsafe string
	// HoldBackups is set if the backup target is on one of them.
	HoldBackups bool
}

// Node has the facts that a node knows without asking another one.
type Node struct {
	ID    string
	Now   time.Time
	Ports []Port
	// Secrets is the number of cluster secrets that the node accepts.
	Secrets int
	// Tokens has the tokens that end, the earliest first.
	Tokens []kv.Token
	TLS    TLS
	// Servers is the Raft configuration. It is empty until the node is a member.
	Servers   []roster.Server
	Discovery kv.Discovery
	// Backups is set if the cluster or the node has a backup target.
	Backups  bool
	DiskFull bool
	// AtQuota is set while the node rejects puts because of etcd's --quota-backend-bytes.
	AtQuota bool
	Volumes Volumes
	// LeftBehind is set if the node takes no writes, because another member was recovered as a new cluster.
	LeftBehind bool
}

// OfNode returns the findings about a node, and those about its cluster that it knows by itself.
func OfNode(n Node) []kv.Finding {
	list := slices.Concat(n.exposure(), n.certificate(), n.authorities(), n.tokens(), n.volumes())
	if n.DiskFull {
		list = append(list, fullDisk.Of(n.ID))
	} else if n.AtQuota {
		list = append(list, atQuota.Of(n.ID))
	}
	if n.Secrets > 1 {
		list = append(list, manySecrets.Of(n.ID, strconv.Itoa(n.Secrets)))
	}
	if n.LeftBehind {
		list = append(list, leftBehind.Of(n.ID))
	}
	if len(n.Servers) == 0 {
		return list
	}
	if !n.Backups {
		list = append(list, noBackups.Of(""))
	}
	return slices.Concat(list, n.formation(), n.otherClusters(), n.voters())
}

func (n Node) volumes() (list []kv.Finding) {
	if why := n.Volumes.Unsafe; why != "" {
		list = append(list, unsafeDisk.Of(n.ID, why))
	}
	if n.Volumes.HoldBackups {
		list = append(list, targetOnDisk.Of(n.ID))
	}
	return list
}

// exposure checks the ports that other machines can reach.
func (n Node) exposure() (list []kv.Finding) {
	check := func(r Row, exposed func(Port) bool) {
		var addrs []string
		for _, p := range n.Ports {
			if p.Addr != "" && !network.IsLoopback(p.Addr) && exposed(p) {
				addrs = append(addrs, p.Addr)
			}
		}
		if addrs != nil {
			list = append(list, r.Of(n.ID, strings.Join(addrs, " and ")))
		}
	}
	check(plainText, func(p Port) bool { return p.Setting != PeerPort && !p.TLS })
	check(anyNode, func(p Port) bool { return p.Setting == PeerPort && !p.Verifies })
	return list
}

func (n Node) tokens() []kv.Finding {
	var names []string
	more := 0
	for _, t := range n.Tokens {
		switch {
		case t.ExpiresAt.Sub(n.Now).Abs() > tokenNotice:
		case len(names) < namedTokens:
			names = append(names, fmt.Sprintf("the token %q %s", t.Name, n.ends(t.ExpiresAt)))
		default:
			more++
		}
	}
	if names == nil {
		return nil
	}
	if more > 0 {
		names = append(names, fmt.Sprintf("and sett token list has %d more", more))
	}
	return []kv.Finding{tokensEnd.Of("", strings.Join(names, ", "))}
}

func (n Node) ends(at time.Time) string {
	if n.Now.After(at) {
		return "expired at " + timestamp(at)
	}
	return "expires at " + timestamp(at)
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// formation checks what a member would do with an empty data directory.
func (n Node) formation() []kv.Finding {
	switch d := n.Discovery; {
	case d.BootstrapExpect == 0:
		return nil
	case d.BootstrapExpect == 1 && !d.HasJoin && len(n.Servers) > 1:
		return []kv.Finding{formsSecond.Of(n.ID)}
	}
	return []kv.Finding{formsCluster.Of(n.ID)}
}

// otherClusters checks that the nodes of join are one cluster. A cluster that is complete without them more likely
// has an outdated list.
func (n Node) otherClusters() []kv.Finding {
	addrs := n.Discovery.OtherClusters
	if len(addrs) == 0 {
		return nil
	}
	if len(n.Servers) < 3 {
		return []kv.Finding{joinsRival.Of(n.ID, strings.Join(addrs, " and "))}
	}
	return []kv.Finding{joinsForeign.Of(n.ID, strings.Join(addrs, " and "))}
}

// voters checks that the quorum outlasts the loss of one machine.
func (n Node) voters() []kv.Finding {
	voters, fullest := 0, ""
	atHost := map[string]int{}
	for _, s := range n.Servers {
		if !s.Voter {
			continue
		}
		host, _, _ := net.SplitHostPort(s.Addr) // Raft's addresses have a port
		voters++
		atHost[host]++
		if atHost[host] > atHost[fullest] {
			fullest = host
		}
	}
	switch {
	case voters < 3:
		return []kv.Finding{fewVoters.Of("")}
	case voters-atHost[fullest] <= voters/2:
		return []kv.Finding{sharedHost.Of("", strconv.Itoa(atHost[fullest]), strconv.Itoa(voters), fullest)}
	}
	return nil
}
