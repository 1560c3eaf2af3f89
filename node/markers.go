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

// marker returns the text of a marker file, and whether the file exists.
func (f *dataDir) marker(name string) (text string, found bool, err error) {
	b, err := os.ReadFile(f.path(name))
	if errors.Is(err, os.ErrNotExist) {
		return "", false, nil
	}
	if err != nil {
		return "", false, fmt.Errorf("read the marker %s: %w", name, err)
	}
	return strings.TrimSpace(string(b)), true, nil
}

// removeMarker removes a marker file durably, if it exists.
func (f *dataDir) removeMarker(name string) error {
	if err := os.Remove(f.path(name)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the marker %s: %w", name, err)
	}
	return files.Sync(f.root)
}

// recordedCorruption returns the corruption that an earlier run recorded and that no start has verified yet. It returns nil if there
// is none.
func (f *dataDir) recordedCorruption() error {
	text, found, err := f.marker(verifyName)
	if !found {
		return err
	}
	return kv.Errorf(kv.CodeCorruption, "the last run found corruption: %s", text)
}

// diverged returns an error if an earlier run has found that this node's data differs from that of the other nodes. Reading
// the disk again can't fix that.
func (f *dataDir) diverged() error {
	text, found, err := f.marker(divergedName)
	if !found {
		return err
	}
	return lost("%s (to keep the data nevertheless, delete the file %s)", text, f.path(divergedName))
}

// running is the content of the marker file that exists while a node runs.
type running struct {
	BootID string `json:"boot_id"`
}

// lastRun reports whether the last run ended without removing its marker, and whether the machine has restarted since
// then.
func (f *dataDir) lastRun() (crashed, machineCrashed bool, err error) {
	old, found, err := f.marker(runningName)
	if !found {
		return false, false, err
	}
	var r running
	if json.Unmarshal([]byte(old), &r) != nil {
		r.BootID = "" // an unreadable marker counts as one of another boot
	}
	return true, r.BootID != bootID(), nil
}

func (f *dataDir) markRunning() error {
	b, _ := json.Marshal(running{BootID: bootID()}) // it has only plain fields
	if err := files.Replace(f.path(runningName), b); err != nil {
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

func (f *dataDir) unmarkRunning() error { return f.removeMarker(runningName) }

// lostWritesName is the file in the data directory that says why the node must not rejoin its cluster with this data.
const lostWritesName = "LOST-WRITES"

// keepLostWrites records that this node has acknowledged writes that its cluster lacks, and returns cause with the remedy.
// The record keeps the node from starting. Otherwise it would serve its data again until a leader reaches it, and after a
// power cut it might no longer know that its entries were committed.
func (n *Node) keepLostWrites(cause error) error {
	n.logErr("record that the cluster has lost writes", files.Replace(n.dir.path(lostWritesName), []byte(cause.Error()+"\n")))
	return n.dir.adviseExport(cause)
}

// checkLostWrites returns an error if an earlier run has called keepLostWrites.
func (f *dataDir) checkLostWrites() error {
	text, found, err := f.marker(lostWritesName)
	if !found {
		return err
	}
	return f.adviseExport(recordedLossError(text))
}

// recordedLossError is the error that keepLostWrites has recorded.
type recordedLossError string

func (e recordedLossError) Error() string { return string(e) }
func (recordedLossError) Unwrap() error   { return kv.ErrLostWrites }

// releaseLostWrites lets the node start again. It must no longer belong to the cluster that has lost the writes.
func (f *dataDir) releaseLostWrites() error {
	return f.removeMarker(lostWritesName)
}

func (f *dataDir) adviseExport(cause error) error {
	return fmt.Errorf("%w. This node has kept them. To export them, run `sett node recover --data-dir %s --yes`, start the node with "+
		"an http-addr and an etcd-addr that no client uses, and run `sett export` there. To rejoin the cluster, move the data directory away",
		cause, shellWord(f.root))
}
