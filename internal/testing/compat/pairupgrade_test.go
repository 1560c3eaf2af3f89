package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/base/feature"
)

func TestPairUpgradesOneSiteAtATime(t *testing.T) {
	needCompat(t)
	for _, r := range releases {
		if r.level < feature.Standby {
			continue
		}
		for first, name := range []string{"source", "standby"} {
			t.Run(r.name+" "+name+" first", func(t *testing.T) { upgradePair(t, r, first) })
		}
	}
}

// upgradePair switches there and back after the upgrade of each site.
func upgradePair(t *testing.T, from release, first int) {
	old, this := pathOf(t, from.binary), pathOf(t, thisVersion.binary)
	east, m := startSingle(t, old)
	east.mustPost(m, "/v1/leases", `{"id":"7","ttl":"1h"}`)
	west, _ := east.startStandby(old, m.URL)
	sites := []*cluster{east, west}
	for round := range sites {
		c := sites[(first+round)%2]
		c.stop(c.Nodes...)
		c.start(this, c.Nodes, "--bootstrap-expect", "1")
		c.awaitLevel(c.Nodes[0], feature.Highest)
		for i, source := range sites {
			standby, key := sites[1-i], fmt.Sprint("k", round, i)
			source.sett("put", "q/_jobs/a", key) // an old standby or client rejects a backup with a put version
			source.sett("put", key, "v")
			_, err := output(command(old, "backup", filepath.Join(t.TempDir(), "b"), "--endpoints", source.Nodes[0].URL))
			must(t, err)
			standby.awaitKey(key)
			standby.sett("standby", "switch", "--yes")
			standby.mustPost(standby.Nodes[0], "/v1/leases/7/renew", "")
		}
	}
}
