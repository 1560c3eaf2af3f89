package procs

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
)

// Build compiles sett to path, with more flags of `go build`. The working directory must be in Sett's module.
func Build(ctx context.Context, path string, flags ...string) error {
	args := slices.Concat([]string{"build", "-ldflags=-w", "-o", path}, flags)
	_, err := Run(ctx, "go", append(args, "github.com/settkv/sett/cmd/sett")...)
	return err
}

// Node is a node of Sett on loopback. The caller may change its fields before each start.
type Node struct {
	*Process // the latest run; nil before the first start

	ID  string
	Dir string // the data directory
	Log string // the file with the output of all runs
	URL string // of the HTTP API
	// The node's reserved addresses. It listens on EtcdAddr only if Flags say so.
	HTTPAddr, RaftAddr, GossipAddr, EtcdAddr string

	Bin    string
	Flags  []string // of `sett serve`, besides those for the fields above
	Env    []string // the whole environment
	GID    int      // a firewall knows the node's packets by this group id; it needs root, and 0 means none
	Cgroup Cgroup   // in which the node begins; empty for none
}

// NewNode reserves the addresses of a node whose data directory and log are in dir. Call Release after its last run.
func NewNode(bin, id, dir string) (*Node, error) {
	addrs, err := FreeAddrs(4)
	if err != nil {
		return nil, err
	}
	return &Node{
		ID: id, Dir: filepath.Join(dir, id), Log: filepath.Join(dir, id+".log"), URL: "http://" + addrs[0],
		HTTPAddr: addrs[0], RaftAddr: addrs[1], GossipAddr: addrs[2], EtcdAddr: addrs[3],
		Bin: bin, Env: environment(),
	}, nil
}

// Release is ReleaseAddrs for the node's addresses.
func (n *Node) Release() { ReleaseAddrs(n.HTTPAddr, n.RaftAddr, n.GossipAddr, n.EtcdAddr) }

// AddFlags appends to Flags.
func (n *Node) AddFlags(flags ...string) { n.Flags = append(n.Flags, flags...) }

// UseTLS makes the node serve clients with the certificate that `sett cert` has written to dir.
func (n *Node) UseTLS(dir string) {
	n.URL = "https://" + n.HTTPAddr
	n.AddFlags("--tls-cert", filepath.Join(dir, "server.pem"), "--tls-key", filepath.Join(dir, "server-key.pem"))
}

// Args returns the arguments of the node's program, and then more.
func (n *Node) Args(more ...string) []string {
	return slices.Concat([]string{
		"serve", "--id", n.ID, "--data-dir", n.Dir, "--log-format", "text",
		"--http-addr", n.HTTPAddr, "--raft-addr", n.RaftAddr, "--gossip-addr", n.GossipAddr,
	}, n.Flags, more)
}

// Start starts the node, with more flags for this run only. It does not wait until the node is ready.
func (n *Node) Start(flags ...string) error { return n.StartWithArgs(n.Args(flags...)) }

// StartWithArgs is Start for a program that has other arguments than sett, such as etcd.
func (n *Node) StartWithArgs(args []string) error {
	cmd := Command(n.Bin, args...)
	if n.Cgroup != "" {
		// A node reads its memory limit at its start, so a shell enters the cgroup and then becomes the node.
		const enter = `echo $$ >"$0/cgroup.procs" && exec "$@"`
		cmd = Command("sh", append([]string{"-c", enter, string(n.Cgroup), n.Bin}, args...)...)
	}
	cmd.Env = n.Env
	setGID(cmd, n.GID)
	p, err := Start(cmd, n.Log)
	if err == nil {
		n.Process = p
	}
	return err
}

// Join returns the value of --join that names the nodes.
func Join(nodes []*Node) string {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.GossipAddr)
	}
	return strings.Join(addrs, ",")
}

// URLs returns the URL of each node.
func URLs(nodes []*Node) (urls []string) {
	for _, n := range nodes {
		urls = append(urls, n.URL)
	}
	return urls
}
