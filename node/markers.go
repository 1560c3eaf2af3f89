package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/google/uuid"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv"
)

// recordedCorruption returns the corruption that an earlier run recorded and that no start has verified yet. It returns nil if there
// is none.
func (f *dataDir) recordedCorruption() error {
	found, err := os.ReadFile(f.path(verifyName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the corruption marker: %w", err)
	}
	return kv.Errorf(kv.CodeCorruption, "the last run found corruption: %s", strings.TrimSpace(string(found)))
}

// diverged returns an error if an earlier run has found that this node's data differs from that of the other nodes. Reading
// the disk again can't fix that.
func (f *dataDir) diverged() error {
	found, err := os.ReadFile(f.path(divergedName))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read the divergence marker: %w", err)
	}
	return lost("%s (to keep the data nevertheless, delete the file %s)", strings.TrimSpace(string(found)), f.path(divergedName))
}

// running is the content of the marker file that exists while a node runs.
type running struct {
	BootID string `json:"boot_id"`
}

// lastRun reports whether the last run ended without removing its marker, and whether the machine has restarted since
// then.
func (f *dataDir) lastRun() (crashed, machineCrashed bool, err error) {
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

func (f *dataDir) markRunning() error {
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

func (f *dataDir) unmarkRunning() error {
	if err := os.Remove(f.path(runningName)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove running marker: %w", err)
	}
	return files.Sync(f.root)
}
