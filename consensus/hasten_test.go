package consensus

import (
	"testing"
	"time"
)

func TestHastenStartsAnElectionAndRestoresTheTimeouts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T) {
		// No election begins by itself.
		tc := newCluster(t, 3, func(_ string, cfg *Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = time.Hour, time.Hour })
		c := tc.nodes[0].c
		usual := c.raft.ReloadableConfig()
		done := make(chan struct{})
		go func() {
			defer close(done)
			c.Hasten()
		}()
		tc.until("a leader is known", func() bool { return c.Leader() != "" })
		<-done
		if now := c.raft.ReloadableConfig(); now != usual {
			t.Errorf("the configuration is %+v, want %+v", now, usual)
		}
	})
}
