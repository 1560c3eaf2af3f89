package node

import (
	"net/http"
	"strings"
	"testing"
)

func TestClusterWithAWriteIsNotGivenUp(t *testing.T) {
	t.Parallel()
	for name, asksFirst := range map[string]bool{"earlier write": false, "write in flight": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := aloneConfig(t)
			cfg.HTTPAddr, cfg.RaftAddr, cfg.GossipAddr = "127.0.0.1:0", "127.0.0.1:0", "127.0.0.1:0"
			cfg.HTTPAdvertise, cfg.RaftAdvertise, cfg.GossipAdvertise = cfg.HTTPAddr, "", ""
			n := openAlone(t, cfg)
			if asksFirst {
				request(t, n, http.MethodGet, "") // waits for the formation
				n.askForRestart("earlier")
			}
			if got := request(t, n, http.MethodPut, "v"); !strings.HasPrefix(got, "20") {
				t.Error(got)
			}
			n.askForRestart("earlier")
			if asked := n.rejoin.Load() != nil; asked != asksFirst {
				t.Errorf("asked for a restart: %v", asked)
			}
			if err := n.Shutdown(t.Context()); err != nil || !HasCluster(cfg.DataDir) {
				t.Errorf("the node has its cluster: %v, %v", HasCluster(cfg.DataDir), err)
			}
		})
	}
}
