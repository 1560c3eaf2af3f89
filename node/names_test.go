package node

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestNodeAwaitsItsName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		n := &Node{log: slog.New(slog.NewTextHandler(&log, nil))}
		published := time.Now().Add(3 * time.Second)
		w := address{"raft-addr", "n1.test:7000"}
		try := func(context.Context, string) error {
			if time.Now().Before(published) {
				return errors.New("no such host")
			}
			return nil
		}
		if err := n.awaitName(t.Context(), w, try); err != nil || time.Now().Before(published) {
			t.Errorf("the wait ended %v before the name was there: %v", time.Until(published), err)
		}
		if got := log.String(); strings.Count(got, "waiting for the name in raft-addr") != 1 || !strings.Contains(got, "n1.test") {
			t.Errorf("logged:\n%s", got)
		}

		published = time.Now().Add(time.Hour)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Second, cancel)
		if err := n.awaitName(ctx, w, try); !errors.Is(err, context.Canceled) {
			t.Errorf("a cancelled wait: %v", err)
		}
		w.addr = "10.0.0.1:7000"
		if err := n.awaitName(ctx, w, try); err != nil {
			t.Errorf("an IP address was awaited: %v", err)
		}
	})
}
