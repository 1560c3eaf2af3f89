package faulttest

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
)

// buildOfLevel builds a sett that supports feature levels up to level. In this build, pins need level 2.
func buildOfLevel(t *testing.T, level int) string {
	t.Helper()
	must := (&cluster{t: t}).must
	dir, copies := t.TempDir(), map[string]string{}
	for _, change := range []struct{ file, from, to string }{
		{"fsm/cluster.go", "const Level = command.MaxLevel\n", fmt.Sprintf("const Level = %d\n", level)},
		{"internal/state/command/command.go", `Name: "pin", level: 1,`, `Name: "pin", level: 2,`},
	} {
		source, err := filepath.Abs("../../../" + change.file)
		must(err)
		text, err := os.ReadFile(source)
		must(err)
		if strings.Count(string(text), change.from) != 1 {
			t.Fatalf("%s does not hold %q once", source, change.from)
		}
		copies[source] = filepath.Join(dir, filepath.Base(change.file))
		must(os.WriteFile(copies[source], []byte(strings.Replace(string(text), change.from, change.to, 1)), 0o600))
	}
	overlay, bin := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sett")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": copies})
	must(err)
	must(os.WriteFile(overlay, replace, 0o600))
	if err := build(bin, "-overlay", overlay, "-ldflags", fmt.Sprintf("-X main.version=v%d", level)); err != nil {
		t.Fatal(err)
	}
	return bin
}

// pin requests a pin with this timeout and returns the status and the body of the response.
func pin(ctx context.Context, url, timeout string) (int, string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/pins?timeout="+timeout, strings.NewReader(`{"revision":1,"ttl":"1m"}`))
	if err != nil {
		return 0, "", err
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := blackbox.Do(req)
	if err != nil {
		return 0, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return resp.StatusCode, string(body), err
}

// content returns a hash of each file below dir, and the modification times of files and directories.
func content(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := e.Info()
		if err != nil {
			return err
		}
		files[path] = info.ModTime().String()
		if e.IsDir() {
			return nil
		}
		b, err := os.ReadFile(path)
		files[path] += fmt.Sprintf(" %d bytes, %x", len(b), sha256.Sum256(b))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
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
		status, body, err := pin(c.within(10*time.Second), by.url, timeout)
		// The timeout can end while a follower asks the leader again. The follower then does not know the outcome.
		for ; status == http.StatusGatewayTimeout && retries > 0; retries-- {
			status, body, err = pin(c.within(10*time.Second), by.url, timeout)
		}
		c.must(err)
		for _, part := range []string{`"code":"not-ready"`, `"outcome":"not-applied"`, because} {
			if status != http.StatusServiceUnavailable || !strings.Contains(body, part) {
				t.Errorf("a pin got the response %d %s, want 503 with %s", status, body, part)
			}
		}
	}
	for i, n := range c.nodes {
		rejected(c.leader(), "500ms", c.nodes[len(c.nodes)-1].id+" runs v1", 0)
		n.stop()
		// This takes longer than the interval at which the leader checks the versions.
		rejected(c.nodes[(i+1)%len(c.nodes)], "3s", n.id+" does not respond", 3)
		n.bin = after
		n.start(t)
		c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
		c.goesOn(ledger, 20)
	}
	c.must(blackbox.Await(c.within(20*time.Second), "a pin to be taken", func(ctx context.Context) error {
		status, body, err := pin(ctx, c.nodes[0].url, "1s")
		if err == nil && status/100 != 2 {
			err = fmt.Errorf("%d %s", status, body)
		}
		return err
	}))
	info, err := blackbox.Fetch(c.within(10*time.Second), http.MethodGet, c.urls[1]+"/v1/cluster")
	c.must(err)
	if !strings.Contains(string(info), `"feature_level":2`) {
		t.Errorf("the cluster is not at feature level 2: %s", info)
	}

	n := c.nodes[0]
	n.stop()
	files := content(t, n.dir)
	n.bin = before
	n.start(t)
	select {
	case <-n.gone:
	case <-time.After(30 * time.Second):
		t.Fatal("a node with the old version runs on data of a newer feature level")
	}
	if code := n.cmd.ProcessState.ExitCode(); code != 1 {
		t.Errorf("the old node ended with exit code %d, want 1", code)
	}
	const sentence = "sett: the cluster is at feature level 2 and this version of sett knows levels up to 1; "
	if said := n.tail(1); !strings.HasPrefix(said, sentence) {
		t.Errorf("the old node said %q, want %q", said, sentence)
	}
	if now := content(t, n.dir); !maps.Equal(files, now) {
		t.Errorf("the old node changed its data directory from\n%v to\n%v", files, now)
	}
	n.bin = after
	n.start(t)
	c.must(blackbox.AwaitReady(c.within(60*time.Second), c.urls...))
	c.goesOn(ledger, 20)
	stop()
	c.judge(ledger)
}
