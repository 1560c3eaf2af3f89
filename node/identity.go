package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"time"

	"github.com/google/uuid"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

const identityVersion = 1

// identity is the identity of a node. ServerID names its server in the Raft configuration. It is created with the data
// directory.
//
// Invariant (one identity, one log): a ServerID is never used again after the directory's log was lost.
type identity struct {
	Version  int       `json:"version"`
	ServerID string    `json:"server_id"`
	ID       string    `json:"id"`
	Created  time.Time `json:"created"`
	// Rejoin is the id of the cluster that this server must join as a new one, because the data of the server before it
	// was lost. It never forms another cluster.
	Rejoin string `json:"rejoin,omitempty"`
	// Reseeding is set while the data of the lost identity is being moved aside. That data must not be used under this
	// identity.
	Reseeding bool `json:"reseeding,omitempty"`
	// Deleting goes with Reseeding if the data is being deleted instead. The checksum leaves it out, so that version
	// 0.2.0 accepts the file, and moves the rest of the data aside.
	Deleting bool `json:"deleting,omitempty"`
	// Checksum is the CRC-32C of the JSON with this field set to 0.
	Checksum uint32 `json:"checksum"`
}

func (id identity) sum() uint32 {
	id.Checksum, id.Deleting = 0, false
	b, _ := json.Marshal(id) // it has only plain fields
	return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli))
}

// identify reads the identity, or creates one for a new directory. It replaces an identity without any data: either the
// identity was never used, or the server has lost its log and its votes, on which the other servers still rely.
func (f *dataDir) identify(name string) (identity, error) {
	id, err := f.readIdentity()
	switch {
	case errors.Is(err, os.ErrNotExist):
		return f.writeIdentity(newIdentity(name, ""))
	case err != nil:
		return identity{}, err
	case id.ID != name:
		return identity{}, fmt.Errorf("data directory %s belongs to node %q, not %q: start it with id %q, or choose another data-dir", f.root, id.ID, name, id.ID)
	case id.Reseeding && id.Deleting:
		return f.deleteStores(id)
	case id.Reseeding:
		return f.moveAside(id)
	case f.has(raftName) || f.has(stateName) || f.has(clusterName):
		return id, nil
	}
	return f.writeIdentity(newIdentity(name, id.Rejoin))
}

// StoredID returns the id of the node whose data directory is dir. It returns "" if dir is new or its identity can't be read;
// Open reports the cause.
func StoredID(dir string) string {
	id, _ := (&dataDir{root: dir}).readIdentity()
	return id.ID
}

// HasCluster reports whether the data directory dir belongs to a cluster. It also returns true if the file that tells can't be
// read; Open reports the cause.
func HasCluster(dir string) bool {
	state, err := cluster.OpenState(dir)
	return err != nil || state.ClusterID() != ""
}

// keepStoredAddr makes the node advertise its address in the Raft configuration, if Options.KeepsAddr asks for that.
func (n *Node) keepStoredAddr(cc *cluster.Config) {
	for _, s := range n.consensus.Configuration() {
		if s.ID == cc.ServerID && n.keepsAddr(s.Addr) {
			n.log.Warn("this member keeps the peer address of its data; to move it, change both the listening and the advertised address",
				"addr", s.Addr, "ignored", cc.RaftAddr)
			n.raftAddr, cc.RaftAddr, cc.GossipAdvertise = s.Addr, s.Addr, s.Addr
		}
	}
}

// keepsAddr reports whether the node advertises its address in the Raft configuration instead of raft-advertise.
func (n *Node) keepsAddr(stored string) bool {
	keeps := n.opts.KeepsAddr
	return keeps != nil && stored != n.cfg.RaftAdvertise && n.clusterConfig().GossipOnPort && keeps(stored)
}

// readIdentity reads node.json. A corrupt file is a kv corruption error, and a file of a newer version matches
// kv.ErrUnknownVersion.
func (f *dataDir) readIdentity() (id identity, err error) {
	path := f.path(identityName)
	b, err := os.ReadFile(path)
	if err != nil {
		return identity{}, fmt.Errorf("read identity: %w", err)
	}
	corrupt := func(why string) (identity, error) {
		return identity{}, kv.Errorf(kv.CodeCorruption, "%s is corrupt: %s", path, why)
	}
	if err := json.NewDecoder(bytes.NewReader(b)).Decode(&id); err != nil {
		return corrupt(err.Error())
	}
	// The checksum covers the version. If it matches when computed with the known version, but the file has another
	// version number, that number is corrupt.
	version := id.Version
	id.Version = identityVersion
	switch matches := id.sum() == id.Checksum; {
	case matches && version == identityVersion:
		return id, nil
	case !matches && version > identityVersion:
		return identity{}, fmt.Errorf("%s has format version %d: %w", path, version, kv.ErrUnknownVersion)
	}
	return corrupt("its checksum does not match")
}

func newIdentity(name, rejoin string) identity {
	return identity{Version: identityVersion, ServerID: uuid.NewString(), ID: name, Created: time.Now().UTC().Truncate(time.Second), Rejoin: rejoin}
}

func (f *dataDir) writeIdentity(id identity) (identity, error) {
	id.Checksum = id.sum()
	b, _ := json.MarshalIndent(id, "", "  ") // it has only plain fields
	if err := files.Replace(f.path(identityName), append(b, '\n')); err != nil {
		return identity{}, fmt.Errorf("write identity: %w", err)
	}
	return id, nil
}

// reseed gives the node a new identity that can only rejoin the same cluster, and moves all data of the lost identity
// aside. It writes the new identity first: after a crash in between, the old identity must not start with an empty log,
// because it would vote without knowing its earlier votes. Data in memory is deleted instead.
func (f *dataDir) reseed(name, clusterID string) (identity, error) {
	if err := f.freeMemory(); err != nil {
		return identity{}, err
	}
	// The old identity is kept with the old data, so that both can be restored.
	if b, err := os.ReadFile(f.path(identityName)); err == nil {
		if err := files.Replace(f.path(oldName), b); err != nil {
			return identity{}, fmt.Errorf("move lost data aside: %w", err)
		}
	}
	id := newIdentity(name, clusterID)
	id.Reseeding = true
	id, err := f.writeIdentity(id)
	if err != nil {
		return identity{}, err
	}
	return f.moveAside(id)
}

func (f *dataDir) moveAside(id identity) (identity, error) {
	aside := f.path(lostPrefix + time.Now().UTC().Format("20060102T150405.000Z"))
	if err := os.Mkdir(aside, 0o700); err != nil {
		return identity{}, fmt.Errorf("move lost data aside: %w", err)
	}
	for _, n := range []string{raftName, stateName, clusterName, homeName, divergedName, oldName} {
		if err := moveTo(aside, f.path(n)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return identity{}, fmt.Errorf("move lost data aside: %w", err)
		}
	}
	if err := files.Sync(f.root); err != nil {
		return identity{}, fmt.Errorf("move lost data aside: %w", err)
	}
	id.Reseeding = false
	return f.writeIdentity(id)
}

// Restart returns a channel that is closed if the leader's snapshot fits the disk only in place of the node's outdated
// data, or if the machine has changed its address. The caller should then call Shutdown and Open, and the node rejoins
// its cluster.
func (n *Node) Restart() <-chan struct{} { return n.restart }

func (n *Node) requestRestart() {
	if n.restarting.CompareAndSwap(false, true) {
		close(n.restart)
	}
}

// Removed reports whether the node was removed from its cluster.
func (n *Node) Removed() bool { return n.cluster.Removed() }
