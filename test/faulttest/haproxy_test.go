package faulttest

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestHAProxyOfTheManual(t *testing.T) {
	long.Test(t)
	t.Parallel()
	bin, site := program(t, "haproxy", "/usr/sbin/haproxy"), manualBlocks(t, "haproxy")[0]
	c := newPlainCluster(t)
	addr, file := procs.Addrs(t, 1)[0], filepath.Join(t.TempDir(), "haproxy.cfg")
	site = "global\n  maxconn 100\n" + withAddresses(t, site, []string{":8000", addr}, c.URLs())
	must(t, os.WriteFile(file, []byte(site), 0o600))
	procs.Spawn(t, procs.Command(bin, "-db", "-f", file))
	must(t, blackbox.AwaitReady(c.within(time.Minute), "http://"+addr))
	checkDisconnectPasses(t, "http://"+addr, c)
}

// checkDisconnectPasses ends a worker that waits behind a proxy. The next job must go to a live worker.
func checkDisconnectPasses(t *testing.T, proxy string, c *cluster) {
	awaitWaiting := func(want float64) {
		t.Helper()
		must(t, blackbox.Await(c.within(time.Minute), "waiting requests", func(ctx context.Context) error {
			sum := 0.0
			for _, node := range c.URLs() {
				n, _, err := blackbox.Metric(ctx, node, "sett_http_watches")
				if err != nil {
					return err
				}
				sum += n
			}
			if sum != want {
				return fmt.Errorf("the nodes have %v, want %v", sum, want)
			}
			return nil
		}))
	}
	awaitWaiting(0)
	queue := proxy + "/v1/queues/mail"
	var worker sync.WaitGroup
	defer worker.Wait()
	ctx, end := context.WithCancel(t.Context())
	defer end()
	worker.Go(func() { _, _ = blackbox.Send(ctx, http.MethodPost, queue+"/take?timeout=never", "") })
	awaitWaiting(1)
	end()
	awaitWaiting(0)
	_, err := blackbox.Call(t.Context(), http.MethodPost, queue+"/add?timeout=50s", "job", "Idempotency-Key", "job")
	must(t, err)
	job, err := blackbox.Call(t.Context(), http.MethodPost, queue+"/take?timeout=50s", "")
	if err != nil || !strings.Contains(string(job), `"attempt":1,`) {
		t.Errorf("the live worker got %s: %v", job, err)
	}
}
