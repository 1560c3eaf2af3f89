package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/feature"
)

func TestPairUpgradesOneSiteAtATime(t *testing.T) {
	needCompat(t)
	for first, name := range []string{"source", "standby"} {
		t.Run(name+" first", func(t *testing.T) {
			t.Parallel()
			upgradePair(t, first)
		})
	}
}

// upgradePair switches there and back after the upgrade of each site.
func upgradePair(t *testing.T, first int) {
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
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
			source.sett("put", "q/_jobs/a", key) // the job gets a put version
			source.wantActive(true)
			standby.wantActive(false)
			source.sett("put", key, "v")
			_, err := output(command(old, "backup", filepath.Join(t.TempDir(), "b"), "--endpoints", source.Nodes[0].URL))
			must(t, err)
			standby.awaitKey(key)
			standby.sett("standby", "switch", "--yes")
			standby.mustPost(standby.Nodes[0], "/v1/leases/7/renew", "")
		}
	}
}

func TestSourceWithTwoStandbysUpgrades(t *testing.T) {
	needCompat(t)
	old, this := pathOf(t, lastRelease.binary), pathOf(t, thisVersion.binary)
	east, m := startSingle(t, old)
	west, _ := east.startStandby(old, m.URL)
	north, _ := east.startStandby(old, m.URL)
	for i, c := range []*cluster{west, east, north} {
		c.stop(c.Nodes...)
		c.start(this, c.Nodes, "--bootstrap-expect", "1")
		key := fmt.Sprint("k", i)
		east.sett("put", key, "v")
		west.awaitKey(key)
		north.awaitKey(key)
	}
	_, err := output(command(this, "standby", "follow", "--replace", "--from", m.URL, "--endpoints", west.Nodes[0].URL))
	must(t, err)
	north.awaitText("/v1/standby", "has another standby")
	_, err = output(west.command("standby", "switch", "--yes"))
	must(t, err)
}
