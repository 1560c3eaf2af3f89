package testcluster

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/wire"
)

// correctClock sets the wall clock to d from the real time, and waits for the correction. It needs no token.
func (n timed) correctClock(d time.Duration) {
	n.t.Helper()
	n.SetClock(d)
	n.cluster.until(time.Minute, "the correction", func() bool {
		now, ok := n.Running().FSM().TimeOfDay()
		return ok && (time.Until(now)-d).Abs() < time.Minute
	})
}

func TestNewestFullBackupIsChosenAfterTheClockWasSetBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := StartWith(t, 1, seedOf(t), func(n *Node) {
		FastElections(n)
		n.SetClock(2 * time.Hour)
		n.backUpTo(dir, "")
		n.cfg.BackupChangesInterval = 0 // journals would make up for a wrong choice
	})
	n := timed{c.Nodes[0], t}
	c.awaitBackup(n.Node, "")
	older := n.awaitSaved(time.Time{}, 1).Plan.Full.Name()
	n.correctClock(0)
	rev := n.write("k").Revision
	var saved kv.SavedBackup
	response := c.must(n.Node, Request{Method: http.MethodPost, Path: "/v1/backup"})
	must(t, wire.Unmarshal(response.Body, &saved))
	if saved.Revision != rev || saved.File >= older {
		t.Fatalf("saved %+v, want revision %d with a name before %s", saved, rev, older)
	}
	chain, err := source.FindMoment(t.Context(), dir, source.Moment{}, nil)
	must(t, err)
	if chain.Plan.End.Revision != rev {
		t.Errorf("a restore takes %s, want %s", chain.Plan.Full.Name(), saved.File)
	}
	if got := c.status(n.Node).Backup; got.RestorableRevision != rev {
		t.Errorf("the status is %+v, want revision %d", got, rev)
	}
}

func TestTokenExpiresByTheCorrectedClock(t *testing.T) {
	t.Parallel()
	n := startTimed(t, 2*time.Hour)
	c := n.cluster
	n.correctClock(0)
	c.administer("POST", "enable", fmt.Sprintf(`{"sha256":%q}`, hashOf("admin")))
	c.administer("PUT", "policies/all", `{"prefixes":[{"all":true,"rights":["read","write","watch"]}],"cluster":[]}`)
	create := func(token string, d time.Duration) {
		end := time.Now().Add(d).UTC().Format(time.RFC3339)
		body := fmt.Sprintf(`{"policy":"all","sha256":%q,"expires_at":%q}`, hashOf(token), end)
		c.administer("PUT", "tokens/"+token, body)
	}
	use := func(token, method string, status int) {
		t.Helper()
		c.must(n.Node, Request{Method: method, Path: "/v1/kv/" + token, Header: as(token)}, status)
	}
	create("short", time.Hour)  // over by the cluster clock, which stays ahead
	create("long", 3*time.Hour) // never over by it
	n.restart()
	use("short", http.MethodPut, http.StatusCreated)
	use("short", http.MethodGet, http.StatusOK)
	use("long", http.MethodPut, http.StatusCreated)

	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	session, err := n.Running().Replica().Session(ctx, "long")
	must(t, err)
	watch, err := session.Watch(ctx, kv.Watch{Range: kv.PrefixRange("idle/")})
	must(t, err)
	defer watch.Close()
	n.SetClock(4 * time.Hour)
	for err == nil {
		_, err = watch.Next(ctx)
	}
	if kv.AsError(err).Code != kv.CodeUnauthenticated || ctx.Err() != nil {
		t.Errorf("an idle watch has outlasted its token: %v", err)
	}
	use("long", http.MethodPut, http.StatusUnauthorized)
	use("long", http.MethodGet, http.StatusUnauthorized)
}
