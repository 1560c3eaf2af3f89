package testcluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func publicKeyFile(t *testing.T, key string) string {
	path := filepath.Join(t.TempDir(), "public.key")
	must(t, os.WriteFile(path, []byte(key), 0o600))
	return path
}

const (
	firstKey  = "age1snhsfh7ynp8gjl53v8rcp2jpcs42wxlqk402tvdc7wqkvfu0a5wqz5uhma"
	secondKey = "age1tc92fgjzptgyguvn24sgf5wn4ea90jnlgdsr7rjjrad9uflfwvjqgd46wt"
)

func (n *Node) backUpTo(target, keyFile string) {
	n.cfg.BackupTarget, n.cfg.BackupKeyFile = target, keyFile
	n.cfg.BackupInterval, n.cfg.BackupChangesInterval = 365*24*time.Hour, 250*time.Millisecond
}

// awaitBackup waits until n calls its newest revision restorable, and has a warning with that text, or none.
func (c *Cluster) awaitBackup(n *Node, warning string) {
	c.t.Helper()
	c.Await(time.Minute, "the state of the backups", func() error {
		s := c.status(n)
		b := s.Backup
		warned := strings.Contains(b.Warning, warning) && (warning == "") == (b.Warning == "")
		if !warned || b.Scheduled && b.RestorableRevision != s.Revision {
			return fmt.Errorf("%s is at revision %d with %+v, want the warning %q", n.ID, s.Revision, b, warning)
		}
		return nil
	})
}

func (c *Cluster) giveLeadTo(n *Node) {
	c.t.Helper()
	r := Request{Method: http.MethodPost, Path: "/v1/cluster/transfer", Body: fmt.Sprintf(`{"to":%q}`, n.ID)}
	c.Await(time.Minute, "the transfer", func() error { return c.attempt(n, r) })
}

func countFiles(t *testing.T, dir, pattern string) int {
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	must(t, err)
	return len(names)
}

func TestOneNodeCannotWeakenTheBackups(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	settings := [][2]string{{dir, publicKeyFile(t, firstKey)}, {dir, ""}, {}}
	c := StartWith(t, 3, seedOf(t), func(n *Node) {
		n.backUpTo(settings[0][0], settings[0][1])
		settings = settings[1:]
	})
	keyless, targetless := c.Nodes[1], c.Nodes[2]
	c.giveLeadTo(keyless)
	put(t, c, keyless, "password", "hunter2")
	c.awaitBackup(keyless, "backup-key-file")
	now := Request{Method: http.MethodPost, Path: "/v1/backup"}
	var saved kv.SavedBackup
	must(t, json.Unmarshal(c.must(targetless, now).Body, &saved))
	plain := countFiles(t, dir, "*.backup") + countFiles(t, dir, "changes/*/*/*.backup")
	if plain > 0 || countFiles(t, dir, saved.File) != 1 || saved.Revision != 2 {
		t.Fatalf("%d plain files after %+v", plain, saved)
	}
	c.awaitBackup(c.Nodes[0], "")
	c.giveLeadTo(targetless)
	c.awaitBackup(targetless, "nothing is saved while it leads")
	c.must(keyless, now, http.StatusConflict)
}

func TestAllNodesChangeTheBackupSettings(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	c := StartWith(t, 1, seedOf(t), func(n *Node) { n.backUpTo(dir, publicKeyFile(t, firstKey)) })
	n := c.Nodes[0]
	c.awaitBackup(n, "")
	for _, step := range []struct {
		target, keyFile, warning string
		encrypted, plain         int
	}{
		{dir, publicKeyFile(t, "# the same\n"+firstKey), "", 1, 0},
		{dir, publicKeyFile(t, secondKey), "", 2, 0},
		{dir, "", "not encrypted since", 2, 1},
		{"", "", "backups ended", 2, 1},
	} {
		must(t, n.Stop())
		n.backUpTo(step.target, step.keyFile)
		must(t, n.Start())
		c.AwaitReady(time.Minute)
		put(t, c, n, "k", "v")
		c.awaitBackup(n, step.warning)
		c.until(time.Minute, fmt.Sprintf("the full backups of %+v", step), func() bool {
			return countFiles(t, dir, "*.age") == step.encrypted && countFiles(t, dir, "*.backup") == step.plain
		})
		c.awaitBackup(n, step.warning)
	}
}

func TestUnsharedTargetIsReported(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := StartWith(t, 3, seedOf(t), func(n *Node) { n.backUpTo(t.TempDir(), "") })
	c.giveLeadTo(c.Nodes[0])
	c.awaitBackup(c.Nodes[1], "not shared")
	c.giveLeadTo(c.Nodes[1])
	c.awaitBackup(c.Nodes[1], "not shared")
}

func TestFullBackupsAloneAreChecked(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := StartWith(t, 1, seedOf(t), func(n *Node) {
		n.backUpTo(dir, "")
		n.cfg.BackupChangesInterval = 0
	})
	n := c.Nodes[0]
	c.awaitBackup(n, "")
	put(t, c, n, "k", "v")
	c.must(n, Request{Method: http.MethodPost, Path: "/v1/backup"})
	if b := c.status(n).Backup; b.RestorableRevision != 2 || countFiles(t, dir, "*") != 2 {
		t.Errorf("%+v, with %d files", b, countFiles(t, dir, "*"))
	}
}

// Otherwise the last journal would be a part of each new chain, even after a change of the keys.
func TestFullBackupOfAnIdleClusterIsLaterThanItsJournals(t *testing.T) {
	t.Parallel()
	n := startTimed(t, 0)
	state := n.Running().FSM()
	var last time.Time // no journal is later
	n.cluster.until(time.Minute, "an idle cluster", func() bool {
		record, _ := state.BackupRecord()
		last = state.Info().Clock
		now, _ := state.ClusterTime()
		return record.Checked.Revision != 0 && now.After(last)
	})
	n.cluster.must(n.Node, Request{Method: http.MethodPost, Path: "/v1/backup"})
	if got := n.awaitSaved(time.Time{}, 1).Plan.End.Time; !got.After(last) {
		t.Errorf("the new chain begins at %v, and the old one may reach %v", got, last)
	}
}
