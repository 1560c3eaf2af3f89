package etcdapi_test

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/settkv/sett/httpapi/etcdapi"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// switchedStore is a node whose readiness and membership the test sets.
type switchedStore struct {
	etcdapi.Store
	ready, removed atomic.Bool
	checked        chan struct{} // gets an element for each check of readiness, if the test waits for one
}

func (s *switchedStore) Ready() []kv.Check {
	select {
	case s.checked <- struct{}{}:
	default:
	}
	return []kv.Check{{Name: "caught-up", OK: s.ready.Load() && !s.removed.Load()}}
}

func (s *switchedStore) Absent() error {
	if s.removed.Load() {
		return kv.ErrNotReady
	}
	return nil
}

// serveSwitched serves etcd's API for a store that is not ready yet. secure may be nil.
func serveSwitched(t *testing.T, secure *tls.Config, tune ...func(*gate.Gate)) (store *switchedStore, addr string) {
	t.Helper()
	r := startNode(t).Replica()
	store = &switchedStore{Store: r, checked: make(chan struct{})}
	log := slog.New(slog.DiscardHandler)
	s := etcdapi.New(etcdapi.Config{
		Store: store, Gate: gate.New(gate.Config{Store: store, Login: r.Session, Logger: log}),
		TLS: secure, Metrics: prometheus.NewRegistry(), Logger: log,
	})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range tune {
		f(s.Gate())
	}
	var wg sync.WaitGroup
	wg.Go(func() {
		if err := s.Serve(l); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(func() { s.Shutdown(t.Context()); wg.Wait() })
	return store, l.Addr().String()
}

func TestOnlyANodeThatCanServeHasGRPCConnections(t *testing.T) {
	long.Test(t)
	t.Parallel()
	ca, roots := certify(t, "authority", nil), x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	for scheme, c := range map[string]struct {
		server *tls.Config
		client credentials.TransportCredentials
	}{
		"http":  {nil, insecure.NewCredentials()},
		"https": {&tls.Config{Certificates: []tls.Certificate{*certify(t, "server", ca)}}, credentials.NewClientTLSFromCert(roots, "")},
	} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			ctx := withinAMinute(t)
			store, addr := serveSwitched(t, c.server)
			conn, err := grpc.NewClient(addr, grpc.WithTransportCredentials(c.client))
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
			probes := web{t, &http.Client{Transport: transport}, scheme + "://" + addr}

			for _, phase := range []string{"starts", "was removed"} {
				conn.Connect()
				probes.want("GET /health", "", http.StatusServiceUnavailable, "caught-up")
				for range 10 {
					select {
					case <-store.checked:
					case <-ctx.Done():
						t.Fatalf("a node that %s does not check its readiness", phase)
					}
				}
				if conn.GetState() == connectivity.Ready {
					t.Fatalf("a node that %s has completed a handshake", phase)
				}
				store.ready.Store(true)
				store.removed.Store(false)
				for state := conn.GetState(); state != connectivity.Ready; state = conn.GetState() {
					if conn.Connect(); !conn.WaitForStateChange(ctx, state) {
						t.Fatal("a ready node completes no handshake")
					}
				}
				store.removed.Store(true)
				if !conn.WaitForStateChange(ctx, connectivity.Ready) {
					t.Fatal("a removed node keeps its connection")
				}
			}
		})
	}
}
