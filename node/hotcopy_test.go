package node

import (
	"net/http"
	"os"
	"path/filepath"
	"testing"
)

func TestRecoverCopyWhoseLogIsOlderThanItsData(t *testing.T) {
	t.Parallel()
	cfg := aloneConfig(t)
	freeAddrs(&cfg)
	log, older := filepath.Join(cfg.DataDir, raftName), filepath.Join(t.TempDir(), raftName)
	n := openAlone(t, cfg)
	request(t, n, http.MethodPut, "old")
	stopNode(t, n)
	failOn(t, os.CopyFS(older, os.DirFS(log)))
	n = openAlone(t, cfg)
	request(t, n, http.MethodPut, "new")
	lost := n.state.ClusterID()
	stopNode(t, n)
	failOn(t, os.RemoveAll(log))
	failOn(t, os.Rename(older, log))

	failOn(t, Recover(t.Context(), cfg.DataDir, nil))
	n = openAlone(t, cfg)
	defer stopNode(t, n)
	if got := request(t, n, http.MethodGet, ""); got != "200 new" || n.fsm.Info().ClusterID == lost {
		t.Errorf("%s in cluster %s; the lost one is %s", got, n.fsm.Info().ClusterID, lost)
	}
}
