package main

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

func TestLeadershipLeavesAPreferredLeaderOnlyByForce(t *testing.T) {
	t.Parallel()
	o := newOperator(t, "")
	o.await("settings set preferred-leaders n1", "preferred-leaders +n1")
	o.run("transfer-leader", exitOther, "would return to n1")
	o.run("transfer-leader n2", exitOther, "--force")
	o.run("transfer-leader n2 --force", exitNotFound, "n2")
	o.run("transfer-leader n1", exitDone, "n1 leads")
}

func TestAWatchFailsIfASignalSkipsItsCommand(t *testing.T) {
	t.Parallel()
	a, events := &app{out: io.Discard, err: io.Discard}, []*kv.Event{{Type: kv.EventPut, Revision: 7}}
	must(t, a.execAll(t.Context(), "exit 0", events))
	signaled, cancel := context.WithCancel(t.Context())
	cancel()
	for want, err := range map[string]error{
		"short; continue with --from 7": a.execAll(signaled, "exit 0", events),
		"short; start again":            a.execInitial(signaled, "exit 0", kv.WatchBatch{Events: events}),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestInitNamesTheNextStepAtAClosedNode(t *testing.T) {
	t.Parallel()
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		w.Header().Set("Content-Type", "application/json")
		if r.URL.Path != "/readyz" {
			io.WriteString(w, `{"settings":{"history_retention":"1h"}}`)
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusServiceUnavailable)
		io.WriteString(w, `{"code":"not-ready","reason":"access","detail":"access: enable tokens"}`)
	}))
	defer node.Close()
	workstation{t, t.TempDir()}.want(exitDone, "check access: enable tokens", "init --timeout 20s "+node.URL)
}
