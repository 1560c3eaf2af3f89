package peer

import (
	"bytes"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/test/faultnet"
)

func secret(b byte) []byte { return slices.Repeat([]byte{b}, MinSecretBytes) }

// Nodes reach each other if each accepts the secret that the other one shows. Everybody else is refused, and both logs
// say why.
func TestTrust(t *testing.T) {
	old, newer, foreign := secret(1), secret(2), secret(3)
	for _, tt := range []struct {
		name         string
		dialer, ours [][]byte
		logged       string // by the acceptor; "" if the connection succeeds
	}{
		{"the same secret", [][]byte{old}, [][]byte{old}, ""},
		{"one node knows the next secret", [][]byte{old, newer}, [][]byte{old}, ""},
		{"one node shows the next secret", [][]byte{newer, old}, [][]byte{old, newer}, ""},
		{"one node has dropped the old secret", [][]byte{newer}, [][]byte{newer, old}, ""},
		{"another secret", [][]byte{foreign}, [][]byte{old}, "another cluster-secret"},
		{"no secret", nil, [][]byte{old}, "does not encrypt; give it this cluster's cluster-secret"},
		{"a secret here only", [][]byte{old}, nil, "this one has no cluster-secret"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			nw := faultnet.New(1)
			a, b := newPort(t, nw, "a", "A", tt.dialer...), newPort(t, nw, "b", "A", tt.ours...)
			accepted := acceptAll(b.Streams(Raft))
			c, err := a.Streams(Raft).Dial(t.Context(), at("b"))
			if tt.logged != "" {
				if err == nil {
					t.Fatal("the connection was accepted")
				}
				for deadline := time.Now().Add(patience); b.log.String() == "" && time.Now().Before(deadline); {
					runtime.Gosched()
				}
				if !strings.Contains(b.log.String(), tt.logged) || strings.Count(b.log.String(), "\n") != 1 {
					t.Errorf("%v\nthe log is %s, want %q", err, b.log, tt.logged)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := c.Write([]byte("x")); err != nil {
				t.Fatal(err)
			}
			got := make([]byte, 1)
			if _, err := io.ReadFull(next(t, accepted), got); err != nil || got[0] != 'x' {
				t.Fatalf("%q, %v", got, err)
			}
		})
	}
}

// The bytes on the network show a marker only without a secret.
func TestTrafficIsEncrypted(t *testing.T) {
	marker := []byte("a value of a client")
	for _, secrets := range [][][]byte{nil, {secret(1)}} {
		nw := faultnet.New(1)
		var mu sync.Mutex
		var seen []byte
		nw.Tamper("a", "b", func(b []byte) {
			mu.Lock()
			defer mu.Unlock()
			seen = append(seen, b...)
		})
		a, b := newPort(t, nw, "a", "A", secrets...), newPort(t, nw, "b", "A", secrets...)
		accepted := acceptAll(b.Streams(Requests))
		c, err := a.Streams(Requests).Dial(t.Context(), at("b"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.Write(marker); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(next(t, accepted), make([]byte, len(marker))); err != nil {
			t.Fatal(err)
		}
		mu.Lock()
		if bytes.Contains(seen, marker) != (secrets == nil) {
			t.Errorf("with %d secrets, the marker is visible: %v", len(secrets), secrets != nil)
		}
		mu.Unlock()
	}
}

func TestShortSecretsAreRefused(t *testing.T) {
	if _, err := Trust([][]byte{secret(1)[1:]}); err == nil {
		t.Error("Trust accepted a short secret")
	}
	if _, err := GossipKeys([][]byte{secret(1)[1:]}); err == nil {
		t.Error("GossipKeys accepted a short secret")
	}
	keys, err := GossipKeys([][]byte{secret(1), secret(2)})
	if err != nil || len(keys) != 2 || bytes.Equal(keys[0], keys[1]) || bytes.Equal(keys[0], secret(1)) {
		t.Errorf("%x, %v", keys, err)
	}
}
