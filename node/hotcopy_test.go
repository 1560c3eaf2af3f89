package node

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
)

func TestRecoverCopyWhoseLogIsOlderThanItsData(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	log, older := filepath.Join(cfg.DataDir, raftName), filepath.Join(t.TempDir(), raftName)
	n := openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "old")
	stopNode(t, n)
	failOn(t, os.CopyFS(older, os.DirFS(log)))
	n = openAlone(t, cfg)
	sendRequest(t, n, http.MethodPut, "new")
	lost := n.state.ClusterID()
	stopNode(t, n)
	failOn(t, os.RemoveAll(log))
	failOn(t, os.Rename(older, log))

	failOn(t, (Recovery{Dir: cfg.DataDir}).Run(t.Context()))
	n = openAlone(t, cfg)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 new" || n.fsm.Info().ClusterID == lost {
		t.Errorf("%s in cluster %s; the lost one is %s", got, n.fsm.Info().ClusterID, lost)
	}
}

// copyInTwoSteps copies the directory of a running node. It takes the part early when k is "old", and the rest after
// k has become "new" and meanwhile has returned.
func copyInTwoSteps(t *testing.T, early string, meanwhile func(*Node)) config.Config {
	t.Helper()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	cfg.TrailingLogs = 1
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	sendRequest(t, n, http.MethodPut, "first")
	_, err := n.consensus.Snapshot(t.Context())
	failOn(t, err)
	sendRequest(t, n, http.MethodPut, "old")
	part := filepath.Join(t.TempDir(), early)
	failOn(t, crash.Copy(n.dir.path(early), part))
	sendRequest(t, n, http.MethodPut, "new")
	meanwhile(n)
	cfg.DataDir = filepath.Join(t.TempDir(), "copy")
	failOn(t, crash.Copy(n.dir.root, cfg.DataDir))
	failOn(t, os.RemoveAll(filepath.Join(cfg.DataDir, early)))
	failOn(t, os.Rename(part, filepath.Join(cfg.DataDir, early)))
	return cfg
}

func TestLogThatLacksAppliedEntriesNeedsARecovery(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cfg := copyInTwoSteps(t, raftName, func(n *Node) {
		for range 5 { // more entries than a recovery appends
			sendRequest(t, n, http.MethodPut, "new")
		}
	})
	if err := Inspect(io.Discard, cfg.DataDir, Inspection{}); !errors.Is(err, errLost) {
		t.Errorf("inspect: %v", err)
	}
	check := func() error {
		n, err := openSurvivor(t.Context(), cfg.DataDir, nil)
		if err != nil {
			return err
		}
		return n.closeSurvivor()
	}
	if err := check(); !errors.Is(err, errLost) {
		t.Errorf("the check of a start: %v", err)
	}
	var warnings []string
	r := Recovery{Dir: cfg.DataDir, Warn: func(message string) { warnings = append(warnings, message) }}
	for range 2 { // the second recovery loses nothing
		failOn(t, errors.Join(r.Preview(), r.Run(t.Context()), check()))
		if len(warnings) != 2 || warnings[0] != warnings[1] || !strings.Contains(warnings[0], "gives up") {
			t.Errorf("the preview and the recovery have warned: %q", warnings)
		}
	}
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 old" {
		t.Error(got)
	}
}

func TestRecoverRefusesACopyThatLacksEarlierWrites(t *testing.T) {
	long.Test(t)
	t.Parallel()
	cfg := copyInTwoSteps(t, stateName, func(n *Node) {
		_, err := n.consensus.Snapshot(t.Context())
		failOn(t, err)
	})
	err := (Recovery{Dir: cfg.DataDir}).Run(t.Context())
	if !strings.Contains(fmt.Sprint(err), "add --replace-log") {
		t.Fatalf("the recovery: %v", err)
	}
	failOn(t, Recovery{Dir: cfg.DataDir, ReplaceLog: true}.Run(t.Context()))
	n := openAlone(t, cfg)
	defer stopNode(t, n)
	if got := sendRequest(t, n, http.MethodGet, ""); got != "200 first" {
		t.Error(got)
	}
}
