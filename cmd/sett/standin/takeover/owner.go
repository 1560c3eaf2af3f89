package takeover

import (
	"fmt"
	"math"

	"github.com/settkv/sett/cmd/sett/standin/datadir"
)

// checkOwner returns an error if Sett's files in the member's directory rule a move out. etcd may be running.
func checkOwner(cfg Config) error {
	d, err := datadir.Open(cfg.Dir)
	if err != nil {
		return err
	}
	d.SetLogDir(cfg.WALDir)
	moved := fmt.Errorf("this member has moved already: Sett owns %s", cfg.Dir)
	switch {
	case d.HandedBack() && !d.HasDatabase():
		return datadir.ErrGone
	case d.Interrupted(), d.Claimed() && !d.HasDatabase():
		return moved
	case !d.HasDatabase() || !d.HasLog() || !HasCluster(cfg.Dir):
		return nil
	}
	logs, err := walFiles(d.LogDir())
	if err != nil {
		return err
	}
	_, w, err := readRaft(cfg.Dir, logs, math.MaxInt64)
	if err != nil {
		return err
	}
	t := &Takeover{cfg: cfg, dir: d, files: d.Files, restored: w.restored()}
	t.files.Checksum = w.checksum // the database may be locked, and each run of etcd changes the log
	v := t.compare()
	if v == conflict {
		return t.errConflict()
	}
	if v == keepSett && !d.HandedBack() {
		return moved
	}
	return nil
}
