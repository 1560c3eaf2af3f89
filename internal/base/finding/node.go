package finding

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/signpost"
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
	// NeedsToken is set if the node serves no client without a token.
	NeedsToken bool
	// Secrets is the number of cluster secrets that the node accepts.
	Secrets int
	// Tokens has the tokens that end, the earliest first.
	Tokens []kv.Token
	TLS    TLS
	// Servers is the Raft configuration. It is empty until the node is a member.
	Servers   []kv.Server
	Discovery kv.Discovery
	// Backups is set if the cluster or the node has a backup target.
	Backups  bool
	DiskFull bool
	// AtQuota is set while the node rejects puts because of etcd's --quota-backend-bytes.
	AtQuota bool
	Volumes Volumes
	// Clone is the Raft address of another process that runs as the same server. CloneServes is set if both have a leader.
	Clone       string
	CloneServes bool
	// CloneMayHaveWrites is set unless that process is a fresh copy.
	CloneMayHaveWrites bool
	// LeftBehind is set if the node takes no writes, because another member was recovered as a new cluster.
	LeftBehind bool
}

// OfNode returns the findings about a node, and those about its cluster that it knows by itself.
func OfNode(n Node) []kv.Finding {
	list := slices.Concat(n.exposure(), n.certificate(), n.authorities(), n.tokens(), n.volumes())
	if n.DiskFull {
		list = append(list, FullDisk(n.ID))
	} else if n.AtQuota {
		list = append(list, New(DiskFull, n.ID, n.ID+" rejects puts of etcd's API, because the data has reached "+
			"--quota-backend-bytes", "compact the history, delete keys, or raise the quota"))
	}
	if n.Secrets > 1 {
		list = append(list, New(SeveralSecrets, n.ID,
			fmt.Sprintf("%s accepts %d cluster secrets, and each gives all rights", n.ID, n.Secrets),
			"finish the change of the secret: restart the node with only the new one"))
	}
	if n.LeftBehind {
		list = append(list, New(Split, n.ID, n.ID+" has the data of a cluster that sett node recover has replaced",
			"sett health at that node names the steps"))
	}
	if len(n.Servers) == 0 {
		return list
	}
	if !n.Backups {
		list = append(list, New(NoBackup, "", "the cluster has no scheduled backups",
			"set backup-target on all nodes, to a place outside their machines"))
	}
	return slices.Concat(list, n.formation(), n.otherClusters(), n.clone(), n.voters())
}

// FullDisk returns the finding of a node that is short of space.
func FullDisk(id string) kv.Finding {
	return New(DiskFull, id, id+" has a nearly full disk, so writes fail unless a majority of the voters has space",
		"grow the volume, free space on it or delete keys; don't delete files in the data directory")
}

func (n Node) volumes() (list []kv.Finding) {
	if why := n.Volumes.Unsafe; why != "" {
		list = append(list, New(UnsafeDisk, n.ID, n.ID+" has its data "+why,
			"use a volume on a disk, with the default mount options"))
	}
	if n.Volumes.HoldBackups {
		list = append(list, New(BackupOnDisk, n.ID,
			n.ID+"'s backup-target is on the disk of its data, so both can be lost together",
			"use a bucket or a network directory, and check that it is mounted"))
	}
	return list
}

// exposure checks the ports that other machines can reach.
func (n Node) exposure() (list []kv.Finding) {
	check := func(code kv.FindingCode, format, remedy string, exposed func(Port) bool) {
		var addrs []string
		for _, p := range n.Ports {
			if p.Addr != "" && !signpost.IsLoopback(p.Addr) && exposed(p) {
				addrs = append(addrs, p.Addr)
			}
		}
		if addrs != nil {
			list = append(list, New(code, n.ID, fmt.Sprintf(format, n.ID, strings.Join(addrs, " and ")), remedy))
		}
	}
	check(Open, "%s asks for no token on %s, so everybody who reaches it can read and change all data",
		"give the clients tokens, and run sett auth enable; see docs/run/security.md",
		func(p Port) bool { return p.Setting != PeerPort && !p.Verifies && !n.NeedsToken })
	check(NoTLS, "%s serves clients in plain text on %s",
		"set secure, for which clients need tokens, or tls-cert and tls-key; see docs/run/security.md",
		func(p Port) bool { return p.Setting != PeerPort && !p.TLS })
	check(NoSecret, "%s accepts any node on %s, so everybody who reaches it can read and change all data",
		"set cluster-secret-file on all nodes", func(p Port) bool { return p.Setting == PeerPort && !p.Verifies })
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
	return []kv.Finding{New(TokenEnds, "", strings.Join(names, ", "),
		"run sett token rotate NAME --ttl DURATION, or revoke a token that is no longer needed")}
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
	const inStandIn = " (in the place of etcd: --initial-cluster-state=existing)"
	switch d := n.Discovery; {
	case d.BootstrapExpect == 0:
		return nil
	case d.BootstrapExpect == 1 && !d.HasJoin && len(n.Servers) > 1:
		return []kv.Finding{New(SplitsCluster, n.ID,
			n.ID+" would form a second, empty cluster beside this one if it lost its data",
			"set join, and remove bootstrap-expect"+inStandIn)}
	}
	return []kv.Finding{New(FormsCluster, n.ID, n.ID+" would form a new, empty cluster if the nodes lost their data",
		"remove bootstrap-expect"+inStandIn)}
}

// otherClusters checks that the nodes of join are one cluster. A cluster that is complete without them more likely
// has an outdated list.
func (n Node) otherClusters() []kv.Finding {
	addrs := n.Discovery.OtherClusters
	if len(addrs) == 0 {
		return nil
	}
	code := OtherCluster
	if len(n.Servers) < 3 {
		code = Split
	}
	return []kv.Finding{New(code, n.ID,
		"the join of "+n.ID+" leads to another cluster, with other data, at "+strings.Join(addrs, " and "),
		"to make one cluster, stop the nodes of all but one, move their data directories away, and start them without "+
			"bootstrap-expect; otherwise correct join")}
}

// clone reports a copy of a data directory that runs beside its original.
func (n Node) clone() []kv.Finding {
	switch {
	case n.Clone == "":
		return nil
	case n.CloneServes:
		return []kv.Finding{New(Split, n.ID,
			"a copy of "+n.ID+" runs at "+n.Clone+" in a second cluster with the same id, and both clusters take writes",
			"stop all nodes of one cluster, and keep their data directories if they have writes that you need")}
	case n.CloneMayHaveWrites:
		return []kv.Finding{New(Split, n.ID,
			"another process runs as "+n.ID+" at "+n.Clone+", and may have taken writes that this one lacks",
			"stop the one that clients should not use, and keep its data directory; "+
				"sett node recover makes its keys readable")}
	}
	return []kv.Finding{New(Cloned, n.ID,
		"another process runs as "+n.ID+" at "+n.Clone+", and one has a copy of the other's data directory",
		"stop the one that is not ready, and keep its data directory if it has taken writes")}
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
		return []kv.Finding{New(FewVoters, "", "the cluster has fewer than three voters, so it stops if one fails",
			"add nodes until there are three or five voters")}
	case voters-atHost[fullest] <= voters/2:
		return []kv.Finding{New(SharedHost, "",
			fmt.Sprintf("%d of %d voters run on %s, so the cluster stops with that host", atHost[fullest], voters, fullest),
			"run each voter on a machine of its own")}
	}
	return nil
}
