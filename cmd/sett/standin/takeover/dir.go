package takeover

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/snapshot/restore/etcd"
)

// verdict says which data in a directory is current.
type verdict int

const (
	keepSett    verdict = iota // etcd's files, if there are any, have no write that Sett lacks
	takeEtcd                   // Sett's data, if there is any, belongs to the takeover of these files
	replaceSett                // etcd's files are newer than Sett's data
	conflict                   // each may have writes that the other lacks
)

// judge reads etcd's files, and compares them with the directory's record.
func (t *Takeover) judge(ctx context.Context) (verdict, error) {
	d := t.dir
	logs, err := walFiles(d.LogDir())
	if err != nil {
		return 0, fmt.Errorf("read etcd's log: %w", err)
	}
	t.database, err = os.Stat(databaseIn(t.cfg.Dir))
	if errors.Is(err, os.ErrPermission) {
		return 0, err
	}
	switch {
	case err != nil:
		return keepSett, t.checkWithoutDatabase(logs, err)
	case len(logs) == 0:
		return keepSett, t.checkWithoutLog(ctx)
	}
	if err := t.read(ctx, logs); err != nil {
		return 0, t.unusable(err)
	}
	v := t.compare()
	switch {
	case v == conflict:
		return v, errors.Join(d.Block(), t.errConflict())
	case v == keepSett && d.HandedBack():
		t.cfg.Logger.Warn("etcd has had no leader here since sett handback, so Sett goes on with its own data")
	case v == keepSett && t.restored && d.Rewritten(): // times are no proof, so the operator decides
		return conflict, errors.Join(d.Block(), fmt.Errorf("the snapshot from which %s began seems to be restored "+
			"again. To go back to it, delete %s there. To go on with Sett's newer data, %s",
			t.cfg.Dir, datadir.RecordName, datadir.KeepSett))
	case v == keepSett && t.restored:
		t.cfg.Logger.Warn("member/ has the snapshot from which this member began, so Sett goes on with its own data; " +
			"to go back to that snapshot, stop all members, and restore it once more")
	}
	return v, nil
}

// compare returns the verdict on files of etcd that were read. It changes nothing.
func (t *Takeover) compare() verdict {
	d := t.dir
	same := d.Files == t.files && !d.Fenced
	switch {
	case same && d.Done: // Sett 0.1.0 leaves the files in place
		return keepSett
	case same && !t.cfg.Alone, !HasCluster(t.cfg.Dir):
		return takeEtcd
	case t.mayTakeBack():
		return keepSett
	case t.restored, d.Pending(), d.HandedBack():
		return replaceSett
	}
	return conflict
}

func (t *Takeover) errConflict() error {
	return fmt.Errorf("etcd has run in %s after Sett, so each may have writes that the other lacks. %s",
		t.cfg.Dir, datadir.ChooseData)
}

// mayTakeBack reports whether the files are those of sett handback, and no leader of etcd can rely on them. A vote
// counts too: the log of its winner would outrank all later writes of Sett.
func (t *Takeover) mayTakeBack() bool {
	return t.dir.HandedBack() && t.data.Cluster == t.dir.Successor && t.data.LastTerm < datadir.FirstTerm && !t.voted
}

// checkWithoutDatabase returns an error if the member needs etcd's database, which is missing.
func (t *Takeover) checkWithoutDatabase(logs []string, missing error) error {
	switch d := t.dir; {
	case d.HandedBack():
		return datadir.ErrGone
	case len(logs) > 0 && !d.Done && !d.Fenced && (d.Pending() || !HasCluster(t.cfg.Dir)):
		return t.unusable(missing)
	case d.Pending():
		return fmt.Errorf("etcd's files have left %s before Sett had taken their data over: "+
			"replace member/ by etcd's, or empty the directory", t.cfg.Dir)
	}
	return t.dir.CheckRestore()
}

// checkWithoutLog returns an error unless the database is the one that Sett 0.1.0 has taken over.
func (t *Takeover) checkWithoutLog(ctx context.Context) error {
	if d := t.dir; d.Done && !d.Fenced {
		db, err := etcd.Describe(ctx, databaseIn(t.cfg.Dir))
		if err == nil && db.ConsistentIndex == d.Files.Applied && uint64(db.Revision) == d.Files.Revision {
			return nil
		}
	}
	return fmt.Errorf("etcd's data can't be used: %s has no log: give etcd's --wal-dir, "+
		"or make a data directory with etcdutl snapshot restore and the same --wal-dir", t.dir.LogDir())
}

// unusable adds the remedy to an error in etcd's files.
func (t *Takeover) unusable(err error) error {
	switch {
	case errors.Is(err, etcd.ErrInUse):
		return fmt.Errorf("etcd still runs in %s: stop it with SIGTERM", t.cfg.Dir)
	case t.dir.Done && !t.dir.HandedBack():
		return fmt.Errorf("etcd's data can't be used: %w. To go on with Sett's data, %s", err, datadir.KeepSett)
	}
	return fmt.Errorf("etcd's data can't be used: %w. If a majority of the members has its data, move etcd's files "+
		"away here, and start this one with --initial-cluster-state=existing; %s", err, cluster.IfMajorityIsLost)
}
