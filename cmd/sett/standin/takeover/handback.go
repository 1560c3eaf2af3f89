package takeover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"syscall"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// Handback names a member's files.
type Handback struct {
	Dir string
	// WALDir and KeyFile, if not empty, replace the paths that the stand-in has recorded.
	WALDir, KeyFile string
	// Force accepts that the data loses its encryption, and that tokens stop working.
	Force bool
}

// HandbackResult describes a directory on which etcd can start.
type HandbackResult struct {
	// Summary says what was done, in a sentence.
	Summary string
	// Notes say what differs under etcd, in a sentence each.
	Notes []string
}

// HandBack gives a data directory to etcd. It can be repeated, also after a crash and after etcd has run.
func HandBack(ctx context.Context, cfg Handback) (HandbackResult, error) {
	if _, err := os.ReadDir(cfg.Dir); err != nil {
		return HandbackResult{}, err
	}
	if _, err := open(cfg.Dir); err != nil { // before the lock creates a file in a wrong directory
		return HandbackResult{}, err
	}
	lock, err := node.Lock(datadir.Data(cfg.Dir))
	if err != nil {
		return HandbackResult{}, fmt.Errorf("the member must be stopped: %w", err)
	}
	defer lock.Close()
	d, err := open(cfg.Dir)
	if err != nil {
		return HandbackResult{}, err
	}
	res, err := prepare(ctx, d, cfg)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, kv.ErrDiskFull) {
		return res, fmt.Errorf("%w; Sett's data is unchanged: free space, and run this command again", err)
	} else if err != nil {
		return res, err
	}
	return res, errors.Join(d.MoveOut(), d.Unblock())
}

// open fails unless the stand-in or etcd has used dir.
func open(dir string) (*datadir.Dir, error) {
	d, err := datadir.Open(dir)
	switch {
	case err != nil || d.Fenced || d.Pending():
		return d, err
	case node.HasCluster(datadir.Data(dir)) && d.Blocked() && d.HasDatabase(): // the stand-in has refused to start
		return nil, errBoth(dir)
	case node.HasCluster(datadir.Data(dir)):
		return nil, fmt.Errorf("%s has no record of etcd's flags: start the member once with sett etcd of this version, "+
			"stop it, and run this command again", dir)
	case !d.HasDatabase():
		return nil, fmt.Errorf("%s has no data of Sett or etcd: give the member's --data-dir", dir)
	}
	return d, nil
}

func errBoth(dir string) error {
	return fmt.Errorf("%s has Sett's data and other files of etcd. %s", dir, datadir.ChooseData)
}

// chooseLogDir sets the log's directory to walDir, if that is given. It first completes an interrupted change.
func chooseLogDir(d *datadir.Dir, walDir string) error {
	if d.Fenced && d.MayShareLogDir() {
		if walDir == "" {
			return fmt.Errorf("the member ran in %s, so this directory may be a copy, and the log's directory %s that "+
				"of the original: give --wal-dir, for a copy an empty directory", d.Home, d.LogDir())
		}
		d.SetLogDir(walDir)
	}
	if d.Interrupted() {
		if err := d.Fence(); err != nil {
			return err
		}
	}
	if walDir == "" {
		return nil
	}
	err := d.CheckHandedLog(walDir)
	d.SetLogDir(walDir)
	return err
}

// prepare makes sure that etcd's files are in place and current.
func prepare(ctx context.Context, d *datadir.Dir, cfg Handback) (res HandbackResult, err error) {
	if err := chooseLogDir(d, cfg.WALDir); err != nil {
		return res, err
	}
	switch {
	case !d.Fenced && d.HasDatabase():
		res.Summary = "Sett has not taken over etcd's files, and they are unchanged"
		res.Notes = []string{"if Sett has served on other members, these files can't join them: " + addAgain}
		return res, nil
	case d.HandedBack() && d.HasDatabase() && !d.HasLog():
		return res, fmt.Errorf("the directory was handed back, but %s has no log: put etcd's log there, or give the "+
			"--wal-dir that has it", d.LogDir())
	case d.HandedBack() && d.HasDatabase():
		return HandbackResult{Summary: "The directory was handed back already, with the log in " + d.LogDir()}, nil
	case d.HandedBack():
		return res, datadir.ErrGone
	case d.HasDatabase():
		return res, errBoth(cfg.Dir)
	case !d.Fenced || !node.HasCluster(datadir.Data(cfg.Dir)):
		return res, errNoMember
	case d.Report != nil && len(d.Report.Members) > 1: // the members without a fence may be a quorum of the old etcd
		return res, errors.New("the move to Sett is incomplete: run Sett on a majority of the members until this one " +
			"serves, and then hand each back. If a majority runs etcd again, " + addAgain)
	}
	if _, err := os.ReadDir(d.LogDir()); err != nil && d.WALDir != "" {
		return res, fmt.Errorf("etcd's log needs its directory: %w; mount or create it, or give --wal-dir", err)
	}
	keys, err := config.ReadKeyFile(cmp.Or(cfg.KeyFile, d.Path(d.KeyFile)))
	if err != nil {
		return res, fmt.Errorf("%w; if the file has moved, give --encryption-key-file", err)
	}
	if err := d.CheckRestore(); err != nil {
		return res, err
	}
	if err := d.Fence(); err != nil { // a file of the fence may have been deleted
		return res, err
	}
	err = d.WithScratch(func(scratch string) error {
		r, err := node.OpenReplay(ctx, datadir.Data(cfg.Dir), scratch, keys)
		if err != nil {
			return err
		}
		defer r.Close()
		res, err = convert(ctx, d, r, scratch, func() error {
			if a := r.FSM().Access(); !cfg.Force {
				return checkProtection(len(keys) > 0, a.Enabled(), a.Tokens())
			}
			return nil
		})
		return err
	})
	return res, err
}

// convert writes etcd's files from the whole log of r, unless check rejects the data that the log leads to.
func convert(ctx context.Context, d *datadir.Dir, r *node.Replay, scratch string, check func() error) (HandbackResult, error) {
	end, err := replay(ctx, r)
	if err != nil {
		return HandbackResult{}, fmt.Errorf("apply the Raft log: %w", err)
	}
	info := r.FSM().Info()
	if info.ClusterID == "" {
		return HandbackResult{}, errNoMember
	}
	if phase := r.FSM().StandbyPhase(); phase != kv.StandbyNone {
		return HandbackResult{}, fmt.Errorf("this cluster is a standby or a fenced source (phase %s), and its etcd would take "+
			"writes beside the other cluster; Sett's data is unchanged: start it again, and make it the writer first "+
			"(see sett standby status)", phase)
	}
	if err := check(); err != nil {
		return HandbackResult{}, err
	}
	servers, err := r.Servers()
	if err != nil {
		return HandbackResult{}, err
	}
	m, notes, err := memberView{
		clusterID: info.ClusterID, self: r.ServerID(), servers: servers, records: r.FSM().Records(),
		securePeers: d.SecurePeers,
	}.member()
	if err != nil {
		return HandbackResult{}, err
	}
	if err := end.place(m); err != nil {
		return HandbackResult{}, err
	}
	disk := etcdfile.Disk{Dir: scratch, Available: func() int64 { return math.MaxInt64 }} // no node needs a reserve
	b, err := etcdfile.NewBuilder(kv.BackupHeader{Revision: info.Revision}, info.Clock, disk)
	if err != nil {
		return HandbackResult{}, err
	}
	defer b.Close()
	b.For(m)
	db, err := fill(ctx, b, r.FSM())
	if err != nil {
		return HandbackResult{}, err
	}
	summary := fmt.Sprintf("Handed back %d keys at revision %d, as member %x of cluster %x, with the log in %s",
		info.Keys, info.Revision, m.ID, m.Cluster, d.LogDir())
	return HandbackResult{Summary: summary, Notes: append(notes, db.Notes...)}, d.HandBack(m, db.WriteDatabase)
}
