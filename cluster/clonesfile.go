package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/settkv/sett/internal/base/files"
)

// clonesFile keeps over a restart what a node knows of its clones. Most nodes have no such file. It is no part of
// cluster.json, which older versions must be able to read.
const clonesFile = "clones.json"

// storedClones is the content of clonesFile.
type storedClones struct {
	// The rest holds only for this server of this cluster.
	Cluster string `json:"cluster"`
	Server  string `json:"server"`
	// Listed has the address of the other process for each witness that keeps this one out, by server id.
	Listed map[string]string `json:"listed,omitempty"`
	Former []formerPlace     `json:"former_places,omitempty"`
}

func (c *Cluster) clonesPath() string { return filepath.Join(c.state.dir, clonesFile) }

// readClones reads clonesFile. A node must not start beside an unreadable one, which may have kept it out.
func (c *Cluster) readClones() (s storedClones, err error) {
	c.clones.stored, err = os.ReadFile(c.clonesPath())
	if err == nil {
		err = json.Unmarshal(c.clones.stored, &s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return s, fmt.Errorf("read %s: %w; delete that file if no copy of this data directory has run elsewhere, "+
			"or start with an empty directory", c.clonesPath(), err)
	}
	return s, nil
}

// loadClones continues with the knowledge of the last process.
func (c *Cluster) loadClones(s storedClones) {
	k := &c.clones
	if s.Cluster != c.ClusterID() || s.Server != c.cfg.ServerID {
		return
	}
	k.former = append(k.former, s.Former...)
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, d := range k.doubts {
		if addr := s.Listed[id]; addr != "" {
			k.doubts[id] = doubt{witness: d.witness, addr: addr, proven: true}
			k.out, k.used = true, true
		}
	}
	if k.out {
		c.yieldLocked(nil)
	}
}

// storeClones updates clonesFile. After an error, the next call tries again.
func (c *Cluster) storeClones() {
	k := &c.clones
	content, err := c.encodeClones()
	switch {
	case err != nil:
	case bytes.Equal(content, k.stored):
		return
	case content == nil:
		err = os.Remove(c.clonesPath())
	default:
		err = files.Replace(c.clonesPath(), content)
	}
	if err == nil || errors.Is(err, fs.ErrNotExist) {
		k.stored = content
	} else if c.warn.Allow(clonesFile) {
		c.log.Warn("could not store what this node knows of its clones", "file", clonesFile, "error", err)
	}
}

// encodeClones returns the content of clonesFile, or nil if there is nothing to keep.
func (c *Cluster) encodeClones() ([]byte, error) {
	k := &c.clones
	s := storedClones{Cluster: c.ClusterID(), Server: c.cfg.ServerID, Listed: map[string]string{}}
	s.Former = c.watched(k.former)
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, d := range k.doubts {
		if d.proven && k.used {
			s.Listed[id] = d.addr
		}
	}
	if len(s.Listed) == 0 && len(s.Former) == 0 {
		return nil, nil
	}
	return json.Marshal(s)
}
