package faulttest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
)

// buildOfLevel builds a sett that supports feature levels up to level. In this build, pins need level 2.
func buildOfLevel(t *testing.T, level int) string {
	t.Helper()
	dir, copies := t.TempDir(), map[string]string{}
	for _, change := range []struct{ file, from, to string }{
		{"fsm/cluster.go", "const Level = command.MaxLevel\n", fmt.Sprintf("const Level = %d\n", level)},
		{"internal/state/command/command.go", `Name: "pin", level: 1,`, `Name: "pin", level: 2,`},
	} {
		source, err := filepath.Abs("../../../" + change.file)
		must(t, err)
		text, err := os.ReadFile(source)
		must(t, err)
		if strings.Count(string(text), change.from) != 1 {
			t.Fatalf("%s does not hold %q once", source, change.from)
		}
		copies[source] = filepath.Join(dir, filepath.Base(change.file))
		must(t, os.WriteFile(copies[source], []byte(strings.Replace(string(text), change.from, change.to, 1)), 0o600))
	}
	overlay, bin := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sett")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": copies})
	must(t, err)
	must(t, os.WriteFile(overlay, replace, 0o600))
	must(t, build(bin, "-overlay", overlay, "-ldflags", fmt.Sprintf("-X main.version=v%d", level)))
	return bin
}

// pin requests a pin with this timeout.
func pin(ctx context.Context, url, timeout string) (blackbox.Response, error) {
	url += "/v1/pins?timeout=" + timeout
	return blackbox.Send(ctx, http.MethodPost, url, `{"revision":1,"ttl":"1m"}`, "Content-Type", "application/json")
}

// The nodes are replaced one by one by a version with a higher feature level. Its new command must be rejected until the
// last node was replaced. An old version that starts afterwards must not change its data.
func TestFaultRollingUpgrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	before, after := buildOfLevel(t, 1), buildOfLevel(t, 2)
	c := newClusterOf(t, before)
	c.needTokens()
	ledger, stop := c.load(blackbox.Load{Prefix: "upgrade", Rate: 50})

	rejected := func(by *node, timeout, because string, retries int) {
		t.Helper()
		a, err := pin(c.within(10*time.Second), by.URL, timeout)
		// The timeout can end while a follower asks the leader again. The follower then does not know the outcome.
		for ; a.Status == http.StatusGatewayTimeout && retries > 0; retries-- {
			a, err = pin(c.within(10*time.Second), by.URL, timeout)
		}
		c.must(err)
		for _, part := range []string{`"code":"not-ready"`, `"outcome":"not-applied"`, because} {
			if a.Status != http.StatusServiceUnavailable || !a.Has(part) {
				t.Errorf("a pin got the response %v, want 503 with %s", a, part)
			}
		}
	}
	for i, n := range c.Nodes {
		rejected(c.leader(), "500ms", c.Nodes[len(c.Nodes)-1].ID+" runs v1", 0)
		n.Stop()
		// This takes longer than the interval at which the leader checks the versions.
		rejected(c.Nodes[(i+1)%len(c.Nodes)], "3s", n.ID+" does not respond", 3)
		n.Bin = after
		c.must(n.Start())
		c.awaitReady(60 * time.Second)
		c.goesOn(ledger, 20)
	}
	c.await(20*time.Second, "a pin to be taken", func(ctx context.Context) error {
		a, err := pin(ctx, c.Nodes[0].URL, "1s")
		if err == nil && !a.OK() {
			err = errors.New(a.String())
		}
		return err
	})
	info, err := blackbox.Fetch(c.within(10*time.Second), http.MethodGet, c.Nodes[1].URL+"/v1/cluster")
	c.must(err)
	if !strings.Contains(string(info), `"feature_level":2`) {
		t.Errorf("the cluster is not at feature level 2: %s", info)
	}

	n := c.Nodes[0]
	n.Stop()
	files := check.Files(t, n.Dir)
	n.Bin = before
	c.must(n.Start())
	select {
	case <-n.Gone():
	case <-time.After(30 * time.Second):
		t.Fatal("a node with the old version runs on data of a newer feature level")
	}
	if exit, ok := errors.AsType[*exec.ExitError](n.Wait()); !ok || exit.ExitCode() != 1 {
		t.Errorf("the old node ended with %v, want exit code 1", n.Wait())
	}
	const sentence = "sett: the cluster is at feature level 2 and this version of sett knows levels up to 1; "
	if said := n.Tail(1); !strings.HasPrefix(said, sentence) {
		t.Errorf("the old node said %q, want %q", said, sentence)
	}
	if now := check.Files(t, n.Dir); !maps.Equal(files, now) {
		t.Errorf("the old node changed its data directory from\n%v to\n%v", files, now)
	}
	n.Bin = after
	c.must(n.Start())
	c.awaitReady(60 * time.Second)
	c.goesOn(ledger, 20)
	stop()
	c.judge(ledger)
}
