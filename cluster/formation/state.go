package formation

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/bits"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// The file format of cluster.json.
const (
	stateFile     = "cluster.json"
	stateMagic    = "sett-cluster"
	stateVersion  = 1
	maxStateBytes = 1 << 20
)

// MaxFounders bounds a first configuration.
const MaxFounders = 64

// Founder is a member of a first configuration.
type Founder struct {
	ID       string `json:"id"` // server id
	Name     string `json:"name"`
	RaftAddr string `json:"raft_addr"`
	HTTPAddr string `json:"http_addr"`
}

// Promise binds a node to one first configuration. A node that holds a promise joins no other.
type Promise struct {
	Proposer  string    `json:"proposer"` // server id, one of Founders
	ClusterID string    `json:"cluster_id"`
	Founders  []Founder `json:"founders"`
}

func (p *Promise) proposer() Founder { return FindFounder(p.Founders, p.Proposer) }

// FindFounder returns the founder with a server id. If there is none, only ID is set in the result.
func FindFounder(founders []Founder, id string) Founder {
	f, _ := roster.Find(founders, func(f Founder) bool { return f.ID == id })
	f.ID = id
	return f
}

// durable is the content of cluster.json. A published value is immutable; update replaces it.
type durable struct {
	// ClusterID is set once, by formation or adoption. Only ReplaceClusterID changes it.
	ClusterID string `json:"cluster_id,omitempty"`
	// Founders is the first configuration, if this node took part in forming it.
	Founders []Founder `json:"founders,omitempty"`
	// Started says that there is an entry or a snapshot of Raft on this disk, so that its loss is noticed.
	Started bool `json:"started,omitempty"`
	// Seeds are gossip addresses learned at adoption.
	Seeds []string `json:"seeds,omitempty"`
	// Promise is the promise that this node holds. It is nil after the proposal was decided or aborted.
	Promise *Promise `json:"promise,omitempty"`
	Removed bool     `json:"removed,omitempty"`
	// FeatureLevel is the highest feature level that the data on this disk may have.
	FeatureLevel uint64 `json:"feature_level,omitempty"`
	// Restored is set from an offline restore until the node may serve; see restored.go. Only 0.3.0 reads Lone.
	Restored bool `json:"restored,omitempty"`
	Lone     bool `json:"lone,omitempty"`
}

// founders returns the first configuration, also while it is only promised.
func (d *durable) founders() []Founder {
	if d.Promise != nil {
		return d.Promise.Founders
	}
	return d.Founders
}

// State is the file cluster.json with a copy in memory. Reads never wait for the disk.
type State struct {
	dir string

	mu  sync.Mutex // serializes writers
	cur atomic.Pointer[durable]
}

// OpenState reads cluster.json in the data directory dir. If there is no such file, the state is
// empty. A corrupt file is a kv corruption error.
func OpenState(dir string) (*State, error) {
	s := &State{dir: dir}
	d := &durable{}
	raw, err := os.ReadFile(filepath.Join(dir, stateFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", stateFile, err)
	default:
		if d, err = decodeState(raw); errors.Is(err, kv.ErrUnknownVersion) {
			return nil, fmt.Errorf("read %s: %w", stateFile, err)
		} else if err != nil {
			return nil, &kv.Error{Code: kv.CodeCorruption, Msg: stateFile + " is corrupt", Err: err}
		}
	}
	s.cur.Store(d)
	return s, nil
}

// StateOf returns the state of a member of a cluster, without a file. It must not be changed.
func StateOf(clusterID string) *State {
	s := &State{}
	s.cur.Store(&durable{ClusterID: clusterID})
	return s
}

// Dir returns the data directory.
func (s *State) Dir() string { return s.dir }

// Founders returns the first configuration, also while it is only promised. It is empty on a node that has joined.
func (s *State) Founders() []Founder { return s.load().founders() }

// ClusterID returns the cluster's id, or "" before formation or adoption.
func (s *State) ClusterID() string { return s.load().ClusterID }

// Removed reports whether this node was removed from its cluster.
func (s *State) Removed() bool { return s.load().Removed }

// SetRemoved stores whether this node was removed, and reports whether that is a change.
func (s *State) SetRemoved(removed bool) (changed bool, err error) {
	err = s.update(func(d *durable) { changed, d.Removed = d.Removed != removed, removed })
	return changed, err
}

// Started says whether there was an entry or a snapshot of Raft in this data directory.
func (s *State) Started() bool { return s.load().Started }

// Named reports whether the file names a cluster, or one that this node has promised to form. Every node with Raft state has
// such a name, unless the file was lost.
func (s *State) Named() bool { return s.load().ClusterID != "" || s.load().Promise != nil }

// Seeds returns the gossip addresses that this node received when it was adopted.
func (s *State) Seeds() []string { return slices.Clone(s.load().Seeds) }

// SetSeeds replaces those addresses.
func (s *State) SetSeeds(addrs []string) error {
	return s.update(func(d *durable) { d.Seeds = addrs[:min(len(addrs), gossip.MaxSeeds)] })
}

// FeatureLevel returns the highest feature level that the data on this disk may have.
func (s *State) FeatureLevel() uint64 { return s.load().FeatureLevel }

// RaiseFeatureLevel records durably that data of a feature level may be written from here on.
func (s *State) RaiseFeatureLevel(level uint64) error {
	return s.update(func(d *durable) { d.FeatureLevel = max(d.FeatureLevel, level) })
}

// SetClusterID gives a cluster to a data directory that has none.
func (s *State) SetClusterID(id string) error {
	if own := s.ClusterID(); differ(own, id) {
		return kv.Errorf(kv.CodeConflict, "the data directory belongs to cluster %s", own)
	}
	return s.update(func(d *durable) { d.ClusterID, d.Promise = id, nil })
}

// ReplaceClusterID gives a node whose cluster has lost its quorum for good the id of a new cluster. Founders and
// seeds belong to the old cluster and are forgotten. The snapshot's label has the old id until the next Raft snapshot,
// so a node that loses cluster.json before then goes by the old id.
func (s *State) ReplaceClusterID(clusterID string) error {
	return s.update(func(d *durable) {
		*d = durable{ClusterID: clusterID, Started: d.Started, FeatureLevel: d.FeatureLevel}
	})
}

func (s *State) load() *durable { return s.cur.Load() }

// update runs fn on a copy, writes the copy to stable storage and then publishes it. If the write fails, the state
// stays unchanged. Unchanged content is not written. The copy is shallow: fn may replace the slices and the promise,
// but must not change their content.
func (s *State) update(fn func(d *durable)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := new(*s.load())
	fn(next)
	if reflect.DeepEqual(next, s.load()) {
		return nil
	}
	if err := files.Replace(filepath.Join(s.dir, stateFile), encodeState(next)); err != nil {
		return fmt.Errorf("write %s: %w", stateFile, err)
	}
	s.cur.Store(next)
	return nil
}

// stateEnvelope keeps the exact bytes of the body, because the checksum covers them.
type stateEnvelope struct {
	Magic   string          `json:"magic"`
	Version int             `json:"version"`
	SHA256  string          `json:"sha256"`
	Body    json.RawMessage `json:"body"`
}

func encodeState(d *durable) []byte {
	body, _ := json.Marshal(d) // neither call can fail, because both types have only plain fields
	sum := sha256.Sum256(body)
	e := stateEnvelope{Magic: stateMagic, Version: stateVersion, SHA256: hex.EncodeToString(sum[:]), Body: body}
	out, _ := json.Marshal(e)
	return append(out, '\n')
}

func decodeState(raw []byte) (*durable, error) {
	if len(raw) > maxStateBytes {
		return nil, fmt.Errorf("%d bytes is too long", len(raw))
	}
	var e stateEnvelope
	if err := kv.UnmarshalStrict(raw, &e); err != nil {
		return nil, err
	}
	if e.Magic != stateMagic {
		return nil, fmt.Errorf("not a %s file", stateMagic)
	}
	sum := sha256.Sum256(e.Body)
	if e.SHA256 != hex.EncodeToString(sum[:]) {
		return nil, errors.New("the checksum does not match")
	}
	// The checksum does not cover the version. A version that differs from stateVersion in one bit is therefore treated
	// as corruption, and no format may use such a number.
	if bits.OnesCount(uint(e.Version^stateVersion)) == 1 {
		return nil, fmt.Errorf("a bit of the format version is flipped: it is %d", e.Version)
	}
	if e.Version > stateVersion {
		return nil, fmt.Errorf("format version %d: %w", e.Version, kv.ErrUnknownVersion)
	}
	if e.Version < stateVersion {
		return nil, fmt.Errorf("there never was a format version %d", e.Version)
	}
	d := &durable{}
	if err := kv.UnmarshalStrict(e.Body, d); err != nil {
		return nil, err
	}
	if d.ClusterID != "" && d.Promise != nil {
		return nil, errors.New("both a cluster and a promise")
	}
	if p := d.Promise; p != nil && (p.ClusterID == "" || p.Proposer == "" || len(p.Founders) == 0) {
		return nil, errors.New("an incomplete promise")
	}
	return d, nil
}

// Describe returns the state as lines for people.
func (s *State) Describe() string {
	d := s.load()
	text := "cluster: " + cmp.Or(d.ClusterID, "none")
	if d.FeatureLevel != 0 {
		text += fmt.Sprintf(", feature level up to %d", d.FeatureLevel)
	}
	if !d.Started {
		text += "; this node has no data of it yet"
	}
	if d.Removed {
		text += "; this node was removed from it"
	}
	if p := d.Promise; p != nil {
		text += fmt.Sprintf("\npromised: to form cluster %s, which %s proposes", p.ClusterID, p.proposer().Name)
	}
	for _, f := range d.founders() {
		text += fmt.Sprintf("\nfounder: %s, server %s, raft %s, http %s", f.Name, f.ID, f.RaftAddr, f.HTTPAddr)
	}
	if len(d.Seeds) > 0 {
		text += "\ngossip seeds: " + strings.Join(d.Seeds, ", ")
	}
	return text
}
