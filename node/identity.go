package node

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/gofrs/flock"
	"github.com/google/uuid"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

// The files in a data folder that this package owns. cluster owns cluster.json, raftstore owns raft/, and snapshot owns
// state/.
const (
	lockName     = "LOCK"
	identityName = "node.json"
	runningName  = "RUNNING"
	verifyName   = "VERIFY"   // the damage because of which the next start must verify all data; see Node.verify
	divergedName = "DIVERGED" // why the data differs from that of the other nodes, so that the next start must give it up
	oldName      = "node.json.old"
	raftName     = "raft"
	stateName    = "state"
	clusterName  = "cluster.json"
	lostPrefix   = "lost-"

	identityVersion = 1
	// identityRemedy must not advise to start without the data if this may be the cluster's only node.
	identityRemedy = "restore the file from a copy; or, if a quorum of other voters is healthy, move the data folder away and start again, the node then comes back as a new server"
)

// identity is the identity of a node. ServerID names its server in the Raft configuration. It is created with the data
// folder.
//
// Invariant (one identity, one log): a ServerID is never used again after the folder's log was lost.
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
	// Checksum is the CRC-32C of the JSON with this field set to 0.
	Checksum uint32 `json:"checksum"`
}

func (id identity) sum() (uint32, error) {
	id.Checksum = 0
	b, err := json.Marshal(id)
	return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)), err
}

// folder is a locked data folder.
type folder struct {
	dir  string
	lock *flock.Flock
	// storeLock locks badger.path. It is nil without that setting.
	storeLock *flock.Flock
}

// openFolder locks the data folder, and creates it if it doesn't exist. It rejects a folder with other files that is not
// a data folder, and never changes such files.
func openFolder(dir string) (*folder, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("create data folder: %w; choose another data-dir or fix its permissions", err)
	}
	if err := checkForeign(dir); err != nil {
		return nil, err
	}
	l := flock.New(filepath.Join(dir, lockName))
	ok, err := l.TryLock()
	if err != nil {
		return nil, fmt.Errorf("lock data folder: %w; choose another data-dir or fix its permissions", err)
	}
	if !ok {
		return nil, fmt.Errorf("data folder %s is in use by another process: stop that one, or give this node its own data-dir", dir)
	}
	return &folder{dir: dir, lock: l}, nil
}

func checkForeign(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, identityName)); err == nil {
		return nil
	}
	if _, err := os.Stat(filepath.Join(dir, seedName)); err == nil {
		return fmt.Errorf("a restore into data folder %s was interrupted: empty the folder and run sett node restore again", dir)
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read data folder: %w", err)
	}
	foreign := ""
	for _, e := range entries {
		switch n := e.Name(); {
		// An empty ext4 volume holds "lost+found"
		case n == lockName, n == identityName+files.TempSuffix, n == "lost+found", strings.HasPrefix(n, lostPrefix):
		case n == raftName, n == stateName:
			return fmt.Errorf("folder %s holds %q but no %s: if it is a Sett data folder, %s; else choose an empty folder as data-dir", dir, n, identityName, identityRemedy)
		default:
			foreign = n
		}
	}
	if foreign != "" {
		return fmt.Errorf("folder %s holds %q but no %s, so it is not a Sett data folder: choose an empty folder as data-dir", dir, foreign, identityName)
	}
	return nil
}

func (f *folder) path(name ...string) string {
	return filepath.Join(append([]string{f.dir}, name...)...)
}

func (f *folder) close() error {
	var err error
	if f.storeLock != nil {
		err = f.storeLock.Close()
	}
	return errors.Join(err, f.lock.Close())
}

// identify reads the identity, or creates one for a new folder. It replaces an identity without any data: either the
// identity was never used, or the server has lost its log and its votes, on which the other servers still rely.
func (f *folder) identify(name string) (identity, error) {
	id, err := f.readIdentity()
	switch {
	case errors.Is(err, os.ErrNotExist):
		return f.writeIdentity(newIdentity(name, ""))
	case err != nil:
		return identity{}, err
	case id.ID != name:
		return identity{}, fmt.Errorf("data folder %s belongs to node %q, not %q: start it with id %q, or choose another data-dir", f.dir, id.ID, name, id.ID)
	case id.Reseeding:
		return f.putAside(id)
	}
	for _, n := range []string{raftName, stateName, clusterName} {
		if _, err := os.Lstat(f.path(n)); !errors.Is(err, os.ErrNotExist) {
			return id, nil
		}
	}
	return f.writeIdentity(newIdentity(name, id.Rejoin))
}

// readIdentity reads node.json. A corrupt file is a kv corruption error, and a file of a newer version matches
// kv.ErrUnknownVersion.
func (f *folder) readIdentity() (id identity, err error) {
	path := f.path(identityName)
	b, err := os.ReadFile(path)
	if err != nil {
		return identity{}, fmt.Errorf("read identity: %w", err)
	}
	corrupt := func(why string) (identity, error) {
		return identity{}, kv.Errorf(kv.CodeCorruption, "%s is damaged: %s", path, why)
	}
	if err := json.NewDecoder(bytes.NewReader(b)).Decode(&id); err != nil {
		return corrupt(err.Error())
	}
	// The checksum covers the version. If it fits the known version, another number in the file is corrupt.
	version := id.Version
	id.Version = identityVersion
	sum, err := id.sum()
	switch matches := err == nil && sum == id.Checksum; {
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

func (f *folder) writeIdentity(id identity) (identity, error) {
	var err error
	if id.Checksum, err = id.sum(); err != nil {
		return identity{}, fmt.Errorf("write identity: %w", err)
	}
	b, err := json.MarshalIndent(id, "", "  ")
	if err != nil {
		return identity{}, fmt.Errorf("write identity: %w", err)
	}
	if err := files.Replace(f.path(identityName), append(b, '\n')); err != nil {
		return identity{}, fmt.Errorf("write identity: %w", err)
	}
	return id, nil
}

// reseed gives the node a new identity that can only rejoin the same cluster, and moves all data of the lost identity
// aside. It writes the new identity first: after a crash in between, the old identity must not start with an empty log,
// because it would vote without knowing its earlier votes.
func (f *folder) reseed(name, clusterID string) (identity, error) {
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
	return f.putAside(id)
}

func (f *folder) putAside(id identity) (identity, error) {
	aside := f.path(lostPrefix + time.Now().UTC().Format("20060102T150405.000Z"))
	if err := os.Mkdir(aside, 0o700); err != nil {
		return identity{}, fmt.Errorf("move lost data aside: %w", err)
	}
	for _, n := range []string{raftName, stateName, clusterName, divergedName, oldName} {
		if err := moveTo(aside, f.path(n)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return identity{}, fmt.Errorf("move lost data aside: %w", err)
		}
	}
	if err := files.Sync(f.dir); err != nil {
		return identity{}, fmt.Errorf("move lost data aside: %w", err)
	}
	id.Reseeding = false
	return f.writeIdentity(id)
}

// moveTo moves a file or folder into the folder aside. A mount point or a link to a folder stays. Its content is moved into
// a new folder on the same volume, with the name of aside.
func moveTo(aside, path string) error {
	if !isLinkedFolder(path) {
		if err := os.Rename(path, filepath.Join(aside, filepath.Base(path))); !errors.Is(err, syscall.EBUSY) {
			return err
		}
	}
	names, err := storeEntries(path)
	if err != nil {
		return err
	}
	within := filepath.Join(path, filepath.Base(aside))
	if err := os.Mkdir(within, 0o700); err != nil {
		return err
	}
	for _, name := range names {
		if err := os.Rename(filepath.Join(path, name), filepath.Join(within, name)); err != nil {
			return err
		}
	}
	return files.Sync(path)
}

// metDamage returns the damage that an earlier run recorded and that no start has verified yet. It returns nil if there
// is none.
func (f *folder) metDamage() error {
	found, err := os.ReadFile(f.path(verifyName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the record of damage: %w", err)
	}
	return kv.Errorf(kv.CodeCorruption, "the last run met damage: %s", strings.TrimSpace(string(found)))
}

// diverged returns an error if an earlier run has found that this node's data differs from that of the other nodes. Reading
// the disk again can't clear that up.
func (f *folder) diverged() error {
	found, err := os.ReadFile(f.path(divergedName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the record of a difference: %w", err)
	}
	return lost("%s (to keep the data nevertheless, delete the file %s)", strings.TrimSpace(string(found)), f.path(divergedName))
}

// running is the content of the marker file that exists while a node runs.
type running struct {
	BootID string `json:"boot_id"`
}

// lastRun reports whether the last run ended without removing its marker, and whether the machine has restarted since
// then.
func (f *folder) lastRun() (crashed, machineCrashed bool, err error) {
	old, err := os.ReadFile(f.path(runningName))
	if errors.Is(err, os.ErrNotExist) {
		return false, false, nil
	}
	if err != nil {
		return false, false, fmt.Errorf("read running marker: %w", err)
	}
	var r running
	if json.Unmarshal(old, &r) != nil {
		r.BootID = "" // an unreadable marker counts as one of another boot
	}
	return true, r.BootID != bootID(), nil
}

// markRunning writes the marker.
func (f *folder) markRunning() error {
	b, err := json.Marshal(running{BootID: bootID()})
	if err == nil {
		err = files.Replace(f.path(runningName), b)
	}
	if err != nil {
		return fmt.Errorf("write running marker: %w", err)
	}
	return nil
}

// bootID identifies the current boot of the machine. Without a boot id, every crash counts as a crash of the machine,
// which is the safe assumption.
func bootID() string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return uuid.NewString()
	}
	return strings.TrimSpace(string(boot))
}

func (f *folder) unmarkRunning() error {
	if err := os.Remove(f.path(runningName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove running marker: %w", err)
	}
	return files.Sync(f.dir)
}
