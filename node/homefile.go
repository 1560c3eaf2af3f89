package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/internal/files"
)

const (
	// homeName has a storedHome. It is no part of cluster.json, which 0.3.0 must be able to read.
	homeName = "home.json"
	// With these files, 0.3.0 has kept out a node that ran beside another process of its server.
	clonesName   = "clones.json"
	copyOfPrefix = "copy-of-"

	// moveWithin is how long ConfirmMove holds. If it held for ever, a copy of a later backup could use it.
	moveWithin = 24 * time.Hour
)

// storedHome is the content of homeName.
type storedHome struct {
	Server string `json:"server_id"`
	home
	// Copy is set once the original has responded. The copy must not take its place when that is down.
	Copy bool `json:"copy,omitempty"`
	// Moved is the time of ConfirmMove, until the next start.
	Moved time.Time `json:"moved,omitzero"`
}

// readHome returns the home of a server. Its Addr is "" if the directory has none, or a corrupt one.
func (f *dataDir) readHome(serverID string) (storedHome, error) {
	text, _, err := f.marker(homeName)
	var s storedHome
	if json.Unmarshal([]byte(text), &s) != nil || s.Server != serverID {
		s = storedHome{Server: serverID}
	}
	return s, err
}

// wasKeptOut reports whether 0.3.0 has found that another process may have writes that this server lacks.
func (f *dataDir) wasKeptOut(serverID, clusterID string) bool {
	var clones struct {
		Cluster, Server string
		Listed          map[string]string
	}
	text, found, err := f.marker(clonesName)
	if err != nil || found && json.Unmarshal([]byte(text), &clones) != nil {
		return true
	}
	listed := clones.Cluster == clusterID && clones.Server == serverID && len(clones.Listed) > 0
	return listed || f.has(copyOfPrefix+clusterID)
}

// settleAt stores the home of a server that is about to start Raft, and ends all doubt about it.
func (f *dataDir) settleAt(s storedHome, clusterID string) error {
	for _, name := range []string{clonesName, copyOfPrefix + clusterID} {
		if !f.has(name) {
			continue
		}
		if err := f.removeMarker(name); err != nil {
			return err
		}
	}
	return f.storeHome(s)
}

func (f *dataDir) storeHome(s storedHome) error {
	content, _ := json.Marshal(s) // it has only plain fields
	if old, err := os.ReadFile(f.path(homeName)); err == nil && bytes.Equal(old, content) {
		return nil
	}
	if err := files.Replace(f.path(homeName), content); err != nil {
		return fmt.Errorf("store the home of the data directory: %w", err)
	}
	return nil
}

// ConfirmMove lets the node of the data directory dir keep its server id and its data at the place of its next start,
// if that comes within a day. A node that is waiting away from its home starts at once. No other copy of the directory
// may ever run again.
func ConfirmMove(dir string) error {
	f := &dataDir{root: dir} // without the lock, which a waiting node holds
	id, err := f.readIdentity()
	if err != nil {
		return fmt.Errorf("%w; check that %s is the data directory of a node", err, dir)
	}
	s, err := f.readHome(id.ServerID)
	if err != nil {
		return err
	}
	s.Moved = time.Now().UTC()
	content, _ := json.Marshal(s) // it has only plain fields
	// The file is written in place, so that it keeps its owner if root runs this. A torn file confirms nothing.
	err = os.WriteFile(f.path(homeName), content, 0o644) //nolint:gosec // the node's user must be able to read a new one
	return errors.Join(err, files.Sync(f.path(homeName)), files.Sync(dir))
}
