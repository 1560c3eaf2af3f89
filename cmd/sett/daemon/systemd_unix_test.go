//go:build unix

package daemon

import (
	"context"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// listenAsSystemd returns the path of a notify socket, and a function that checks its next message.
func listenAsSystemd(t *testing.T) (socket string, expect func(string)) {
	t.Helper()
	dir, err := os.MkdirTemp("", "") // the path of a socket must be short
	must(t, err)
	t.Cleanup(func() { must(t, os.RemoveAll(dir)) })
	c, err := net.ListenPacket("unixgram", filepath.Join(dir, "s"))
	must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c.LocalAddr().String(), func(want string) {
		t.Helper()
		must(t, c.SetDeadline(time.Now().Add(time.Minute)))
		got := make([]byte, 4096)
		if n, _, err := c.ReadFrom(got); string(got[:n]) != want {
			t.Fatalf("systemd got %q, %v; want %q", got[:n], err, want)
		}
	}
}

func TestWhenSystemdLearnsThatANodeHasStarted(t *testing.T) {
	t.Parallel()
	var (
		noLeader = kv.Check{Name: "leader", Detail: "no leader"}
		behind   = kv.Check{Name: "caught-up", Detail: "behind"}
		full     = kv.Check{Name: "disk", OK: true, Detail: "full\nREADY=0", Finding: "disk-full"}
	)
	type step struct {
		failed []kv.Check
		want   string
	}
	for name, c := range map[string]struct {
		patience time.Duration
		steps    []step
	}{
		"after an election and the catch-up": {time.Hour, []step{
			{[]kv.Check{noLeader, behind}, "STATUS=not ready: no leader"}, {[]kv.Check{behind}, "STATUS=not ready: behind"}, {nil, "READY=1\nSTATUS=ready"},
		}},
		"not while it catches up": {0, []step{{[]kv.Check{behind}, "STATUS=not ready: behind"}}},
		"not before its vote":     {0, []step{{[]kv.Check{{Name: "vote", Detail: "waits"}}, "STATUS=not ready: waits"}}},
		"without a quorum":        {0, []step{{[]kv.Check{noLeader, behind}, "READY=1\nSTATUS=not ready: no leader"}, {nil, "STATUS=ready"}}},
		"with a full disk":        {time.Hour, []step{{[]kv.Check{full}, "READY=1\nSTATUS=ready, but full; READY=0"}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			socket, expect := listenAsSystemd(t)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			defer wg.Wait()
			defer cancel()
			rest := c.steps
			checks := func() []kv.Check {
				failed := rest[0].failed
				if rest = rest[1:]; len(rest) == 0 {
					cancel()
				}
				return failed
			}
			wg.Go(func() { systemd{socket, slog.New(slog.DiscardHandler)}.follow(ctx, checks, c.patience) })
			for _, s := range c.steps {
				expect(s.want)
			}
			expect("STOPPING=1\nSTATUS=stopping")
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
