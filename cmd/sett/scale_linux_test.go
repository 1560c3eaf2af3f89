package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

// The nodes share their ports, as pods do. Only Linux has the loopback addresses for that.
func TestScaleRemovesMembersAndAddsThemAgain(t *testing.T) {
	long.Test(t)
	t.Parallel()
	network, hosts := fmt.Sprintf("127.%d.%d.", 1+rand.N(254), rand.N(256)), map[string]string{}
	var endpoint string
	for i := 2; i >= 0; i-- {
		id, ip := fmt.Sprint("s-", i), fmt.Sprint(network, i+1)
		hosts[id+".test"] = ip
		_, endpoint = serveNode(t, t.TempDir(), "--id", id, "--bootstrap-expect", "3", "--raft-addr", ip+":17000", "--gossip-addr", ip+":17946", "--join", network+"1:17946")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	up := scalerAt(t, endpoint, 3, hosts)
	up.RaftPort = 17000
	scaleUp := func(want int) {
		t.Helper()
		if _, err := up.Up(ctx); err != nil {
			t.Fatal(err)
		}
		for {
			c, err := up.Client.Cluster(ctx)
			if err != nil {
				t.Fatalf("waiting for %d members: %v", want, err)
			}
			if len(c.Members) == want {
				return
			}
		}
	}
	scaleUp(3)
	env := []string{"SETT_ENDPOINTS=" + endpoint, "SETT_TIMEOUT=1m"}
	mustRun(t, "", env, "transfer-leader s-2")
	for range 2 {
		if r := runNoted(t, "", env, "scale", "down", "s", "1"); r.code != exitDone {
			t.Fatalf("%+v", r)
		}
	}
	scaleUp(1) // a run that has seen the members does not undo their removal
	up = scalerAt(t, endpoint, 3, hosts)
	up.RaftPort = 17000
	scaleUp(3)
}
