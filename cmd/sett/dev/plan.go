package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/gofrs/flock"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

// MaxNodes is the largest number of nodes of sett dev.
const MaxNodes = 9

// clusterPlan lists the nodes of a cluster of sett dev. It is stored in the data directory, so that the
// next start uses the same nodes.
type clusterPlan struct {
	Format int    `json:"format"`
	Nodes  []node `json:"nodes"`
	// reserved keeps every other sett dev off the chosen ports, until it is closed.
	reserved sockets
}

const (
	planName   = "dev.json"
	planFormat = 1
	// lockName is the first file in the directory. sett dev holds its lock while the cluster runs.
	lockName = "dev.lock"
)

// node is one node. Its addresses are host:port on loopback.
type node struct {
	ID     string `json:"id"`
	HTTP   string `json:"http"`
	Raft   string `json:"raft"`
	Gossip string `json:"gossip"`
	etcd   string // "" if the port is in use
}

func (n node) url() string { return "http://" + n.HTTP }

// lockDir locks a directory, so that only one sett dev uses it at a time. It returns an error
// if the directory holds other files.
func lockDir(dir string) (*flock.Flock, error) {
	entries, err := files.ReadDir(dir)
	if err != nil {
		return nil, fmt.Errorf("read the data directory: %w", err)
	}
	ours := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == lockName || e.Name() == planName })
	if len(entries) > 0 && !ours {
		return nil, kv.NotApplied(kv.CodeInvalidArgument, "%s is not empty and holds no cluster of sett dev: name an empty directory, or one that does not exist", dir)
	}
	lock := flock.New(filepath.Join(dir, lockName), flock.SetPermissions(0o600))
	switch ok, err := lock.TryLock(); {
	case err != nil:
		return nil, fmt.Errorf("lock the data directory: %w", err)
	case !ok:
		return nil, fmt.Errorf("another sett dev runs in %s: stop it, or choose another --data-dir", dir)
	}
	return lock, nil
}

// makePlan returns the plan for a start in dir. It reads the stored plan, or makes a new one if
// there is none, and replaces ports that are not free. The caller closes plan.reserved, also after an error.
func makePlan(dir string, o Options) (clusterPlan, error) {
	file := filepath.Join(dir, planName)
	plan, err := readPlan(file)
	if err != nil {
		return plan, err
	}
	if len(plan.Nodes) == 0 {
		for i := range o.Nodes {
			plan.Nodes = append(plan.Nodes, node{ID: "node" + strconv.Itoa(i+1)})
		}
	} else if o.NodesGiven && len(plan.Nodes) != o.Nodes {
		return plan, kv.NotApplied(kv.CodeInvalidArgument, "%s holds a cluster of %s: leave --nodes out, "+
			"or choose another --data-dir", dir, cli.Counted(len(plan.Nodes), "node"))
	}
	held := portSet{reserved: &plan.reserved}
	defer held.open.close()
	for i := range plan.Nodes {
		n := &plan.Nodes[i]
		if o.HTTPBase == 0 {
			if n.HTTP, err = held.takeOrFree("", false); err != nil {
				return plan, err
			}
			continue
		}
		port := o.HTTPBase + i
		if n.HTTP, err = held.take(loopback(port), false); err != nil {
			return plan, fmt.Errorf("port %d is needed for the HTTP API of %s and is in use: choose other ports with --http-base", port, n.ID)
		}
	}
	for i := range plan.Nodes {
		n := &plan.Nodes[i]
		// A node runs without etcd's API if it gets no port.
		if o.EtcdBase == 0 {
			n.etcd, _ = held.takeOrFree("", false)
		} else {
			n.etcd, _ = held.take(loopback(o.EtcdBase+i), false)
		}
		if n.Raft, err = held.takeOrFree(n.Raft, false); err != nil {
			return plan, err
		}
		if n.Gossip, err = held.takeOrFree(n.Gossip, true); err != nil {
			return plan, err
		}
	}
	return plan, writePlan(file, plan)
}

func readPlan(file string) (clusterPlan, error) {
	plan := clusterPlan{Format: planFormat}
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return plan, nil
	}
	if err != nil {
		return plan, fmt.Errorf("read the plan of the cluster: %w", err)
	}
	if err := json.Unmarshal(data, &plan); err != nil || plan.Format != planFormat || len(plan.Nodes) == 0 {
		return plan, fmt.Errorf("%s is not a plan of this version of sett dev: choose another --data-dir", file)
	}
	return plan, nil
}

func writePlan(file string, plan clusterPlan) error {
	data, err := json.MarshalIndent(plan, "", "  ")
	if err != nil {
		return err
	}
	if err := files.Replace(file, append(data, '\n')); err != nil {
		return fmt.Errorf("write the plan of the cluster: %w", err)
	}
	return nil
}
