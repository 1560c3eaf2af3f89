package node

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/testfsm"
)

// The schedule of backups opens before the replica, and may ask at once.
func TestNodeWithoutAReplicaIsNotOnDuty(t *testing.T) {
	t.Parallel()
	store := backupStore{n: &Node{fsm: testfsm.New(t).FSM}}
	if store.OnDuty(t.Context(), 1) {
		t.Error("the node is on duty")
	}
}

func TestBackupTargetInTheDataDirectoryIsAFinding(t *testing.T) {
	t.Parallel()
	for _, inside := range []bool{true, false} {
		cfg := aloneConfig(t)
		freeAddrs(&cfg)
		cfg.BackupTarget = t.TempDir()
		if inside {
			link := filepath.Join(t.TempDir(), "link")
			if err := errors.Join(os.MkdirAll(cfg.DataDir, 0o700), os.Symlink(cfg.DataDir, link)); err != nil {
				t.Fatal(err)
			}
			cfg.DataDir, cfg.BackupTarget = link, filepath.Join(link, "backups")
		}
		n := openAlone(t, cfg)
		list := n.findings()
		stopNode(t, n)
		warns := func(f kv.Finding) bool { return strings.Contains(f.Message, "lies in its data directory") }
		if slices.ContainsFunc(list, warns) != inside {
			t.Errorf("the target %s has the findings %v", cfg.BackupTarget, list)
		}
	}
}
