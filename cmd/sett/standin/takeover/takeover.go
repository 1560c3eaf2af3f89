package takeover

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// Config describes a member of etcd by its flags.
type Config struct {
	Name, Dir string
	// WALDir is the directory of etcd's log, or "" for the default.
	WALDir string
	// KeyFile has the keys of Sett's data, and SecurePeers says that peers use TLS. Open records both for the way back.
	KeyFile     string
	SecurePeers bool
	// Alone drops the other members, as --force-new-cluster does.
	Alone bool
	// Joins is set if the flags form no cluster. As in etcd, the member is then a new one if member/ was deleted.
	Joins  bool
	Logger *slog.Logger
}

// Takeover is one member's part in continuing a cluster of etcd.
type Takeover struct {
	// Members lists the members in etcd's database. Self is the one that wrote the files.
	Members []roster.ListedMember
	Self    roster.ListedMember

	state etcd.State // etcd's data at the end of its log

	cfg      Config
	data     cluster.EtcdData
	dir      *datadir.Dir
	files    datadir.Fingerprint
	database os.FileInfo // etcd's, when Open read it
	stored   position    // the last entry in that database
	fenced   atomic.Bool
	voted    bool                   // in etcd, for another member
	restored bool                   // etcdutl wrote the files, and etcd has not run on them
	detail   atomic.Pointer[string] // why clients wait
}

// Open reads etcd's files in a data directory. If there are none, or if the node's data has replaced them, it fences
// the directory and returns nil. Otherwise etcd can start there until Run has brought its data into the cluster.
func Open(ctx context.Context, cfg Config) (*Takeover, error) {
	if err := moveIn(cfg.Dir); err != nil {
		return nil, err
	}
	t := &Takeover{cfg: cfg}
	v, err := t.settle(ctx)
	if err == nil && v == replaceSett {
		err = t.startAnew()
	}
	if err != nil || t.dir.Done {
		return nil, err
	}
	t.say("the cluster is taking over the data of etcd")
	return t, nil
}

// startAnew carries out the verdict replaceSett.
func (t *Takeover) startAnew() error {
	t.cfg.Logger.Warn("starting anew from etcd's files; Sett's own data moves into a directory lost-TIME",
		"data_dir", datadir.Data(t.cfg.Dir))
	if err := node.SetAside(datadir.Data(t.cfg.Dir), t.cfg.Name); err != nil { // it takes the lock itself
		return err
	}
	lock, err := node.Lock(datadir.Data(t.cfg.Dir))
	if err != nil {
		return err
	}
	defer lock.Close()
	return t.dir.Expect(t.files)
}

// settle judges the directory under the node's lock, and carries out any verdict but replaceSett.
func (t *Takeover) settle(ctx context.Context) (verdict, error) {
	lock, err := node.Lock(datadir.Data(t.cfg.Dir))
	if err != nil {
		return 0, err
	}
	defer lock.Close()
	d, err := datadir.Open(t.cfg.Dir)
	if err == nil && d.Interrupted() {
		if d.MayShareLogDir() {
			d.SetLogDir(t.cfg.WALDir)
		}
		err = d.Fence()
	}
	if err != nil {
		return 0, err
	}
	t.dir = d
	misplaced := d.CheckHandedLog(t.cfg.WALDir)
	d.Flags = datadir.Flags{KeyFile: d.Portable(t.cfg.KeyFile), SecurePeers: t.cfg.SecurePeers}
	d.SetLogDir(t.cfg.WALDir)
	v, err := t.judge(ctx)
	switch {
	case err != nil && misplaced != nil:
		return v, fmt.Errorf("%w. With the present flags, %w", misplaced, err)
	case err != nil || v == replaceSett:
		return v, err
	case v == takeEtcd:
		return v, d.Expect(t.files)
	case d.Report != nil && !t.cfg.Alone: // the member still waits for the fences of the others
		t.data, t.restored = d.Report.Data, d.Report.Restored
		t.Members, t.Self = d.Report.Members, d.Report.Self
		t.files = d.Files
		t.fenced.Store(true)
	default:
		d.New = (d.New || !d.Claimed() || t.cfg.Joins && d.LostMember()) && !HasCluster(t.cfg.Dir)
		d.Done, d.Report = true, nil
	}
	if d.New { // before the first file of the fence
		if err := d.Save(); err != nil {
			return v, err
		}
	}
	_ = os.MkdirAll(d.LogDir(), 0o700) // only sett handback needs it, and says so if it is missing
	return v, d.Fence()
}

// moveIn puts the node's files of the data directory dir into member/.
func moveIn(dir string) error {
	lock, err := node.Lock(datadir.Data(dir))
	if err != nil {
		return err
	}
	defer lock.Close()
	return datadir.MoveIn(dir)
}

// HasCluster reports whether the node of the data directory dir belongs to a cluster.
func HasCluster(dir string) bool { return node.HasCluster(datadir.Data(dir)) }

// HasFiles reports whether the data directory dir has a database of etcd.
func HasFiles(dir string) bool {
	_, err := os.Stat(databaseIn(dir))
	return err == nil
}

func databaseIn(dir string) string { return datadir.Database(dir) }

// tempDir is in the data directory, because a container may have no other place to write.
func (t *Takeover) tempDir() string { return filepath.Join(t.cfg.Dir, "etcd-index") }

// Options returns the option for the node on which Run is called.
func (t *Takeover) Options() *node.Takeover {
	o := &node.Takeover{Data: t.data, Detail: func() string { return *t.detail.Load() }, Fenced: t.fenced.Load}
	if t.restored {
		o.Snapshot = t.files.Revision
	}
	return o
}

func (t *Takeover) say(detail string) { t.detail.Store(&detail) }
