package bench

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// API names the client that sends the requests.
type API string

// The APIs. With HTTP, BareHTTP and Etcd each client has one connection, and the clients take the endpoints in turn.
const (
	// HTTP is HTTP/1.1 through the Transport of net/http.
	HTTP API = "http"
	// BareHTTP is HTTP/1.1 without a Transport and its goroutines. It leaves more CPU to nodes on the same machine.
	BareHTTP API = "http-bare"
	// Go is one client.Client for all clients. It shares connections and batches calls.
	Go API = "go"
	// Etcd is one of etcd's Go clients for each client.
	Etcd API = "etcd"
	// SharedEtcd is one of etcd's Go clients for all clients, with one connection to each endpoint.
	SharedEtcd API = "etcd-shared"
	// EtcdGateway is like HTTP for etcd's REST gateway. Only Run supports it, so ParseAPI rejects it.
	EtcdGateway API = "etcd-gateway"
)

// ParseAPI returns the API with that name.
func ParseAPI(text string) (API, error) {
	api := API(input.Word(text))
	if !slices.Contains([]API{HTTP, BareHTTP, Go, Etcd, SharedEtcd}, api) {
		return "", errors.New("want http, http-bare, go, etcd or etcd-shared")
	}
	return api, nil
}

// IsEtcd reports whether a speaks etcd's protocol.
func (a API) IsEtcd() bool { return a == Etcd || a == SharedEtcd }

// Target is a cluster and the way to reach it.
type Target struct {
	API API
	// Endpoints are URLs with the scheme http or https. There must be at least one.
	Endpoints []string
	// Token is sent with each request. With User it is the password of a login to etcd instead.
	Token, User string
	TLS         *tls.Config
	// Timeout limits each request. Default: client.DefaultTimeout.
	Timeout time.Duration
}

func (t Target) timeout() time.Duration { return cmp.Or(t.Timeout, client.DefaultTimeout) }

// conn sends the requests of a measurement.
type conn interface {
	put(ctx context.Context, key string, value []byte) error
	// get returns an error that matches kv.ErrNotFound if the key is absent.
	get(ctx context.Context, key string, level kv.Consistency) error
	close()
}

func (t Target) openConn() (conn, error) {
	if t.API == HTTP || t.API == BareHTTP {
		return newHTTP(t, "/v1/kv/"), nil
	}
	if t.API == EtcdGateway {
		return gatewayConn{newHTTP(t, "/v3/kv/")}, nil
	}
	return t.openStore()
}

// connect returns the conns of l's clients: one for each, or one for all. Each has made a linearizable read. So setting up
// connections is not measured, and the stale reads of a node see the keys of Fill.
func (t Target) connect(ctx context.Context, l Load) ([]conn, error) {
	shared := t.API == Go || t.API == SharedEtcd
	conns, reads := make([]conn, l.Clients), 1
	if shared {
		conns, reads = conns[:1], 2*len(t.Endpoints) // these clients ask the endpoints in turn
	}
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(setupClients)
	for i := range conns {
		g.Go(func() error {
			if err := ctx.Err(); err != nil {
				return err
			}
			t := t
			if !shared {
				t.Endpoints = t.Endpoints[i%len(t.Endpoints):][:1]
			}
			c, err := t.openConn()
			if err == nil {
				conns[i] = c
			}
			dog := watchdog{timeout: t.timeout()}
			for n := 0; n < reads && err == nil; n++ {
				if err = dog.do(func(ctx context.Context) error { return c.get(ctx, l.Key(0), kv.Linearizable) }); errors.Is(err, kv.ErrNotFound) {
					err = nil
				}
			}
			if err != nil {
				return fmt.Errorf("connect to %s: %w", strings.Join(t.Endpoints, ","), err)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		closeAll(conns)
		return nil, err
	}
	return conns, nil
}

func closeAll(conns []conn) {
	for _, c := range conns {
		if c != nil {
			c.close()
		}
	}
}

func absent(key string) error {
	return &kv.Error{Code: kv.CodeNotFound, Msg: fmt.Sprintf("the key %q is absent", key)}
}

// watchdog limits the time of one request after another. It reuses a context without a deadline: gRPC would send a deadline
// to the server, which would cost etcd work that an HTTP server does not have.
//
// Nothing else cancels a request. An abandoned put could be applied after Clean, and leave its key behind.
type watchdog struct {
	timeout time.Duration
	ctx     context.Context // nil before the first request and after a timeout
	timer   *time.Timer
}

func (w *watchdog) do(request func(context.Context) error) error {
	if w.ctx == nil {
		ctx, cancel := context.WithCancel(context.Background())
		w.ctx, w.timer = ctx, time.AfterFunc(w.timeout, cancel)
	} else {
		w.timer.Reset(w.timeout)
	}
	err := request(w.ctx)
	if !w.timer.Stop() {
		w.ctx = nil
		if err != nil {
			return &kv.Error{Code: kv.CodeTimeout, Msg: fmt.Sprintf("no response within %v", w.timeout), Err: err}
		}
	}
	return err
}
