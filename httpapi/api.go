package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/internal/front/listener"
)

// Limits bound the requests and bytes a second, and the open watches and connections, of each token and each address.
type Limits gate.Limits

// Config configures a Server. ID, Store, and Login or Gate are required; every other field has a default.
type Config struct {
	// ID is this node's id.
	ID    string
	Store Store
	// Login returns the session of the bearer of a token, which may be empty.
	Login func(ctx context.Context, token string) (Session, error)
	// Gate, if not nil, is the gate that the node's front ends share; Drain drains it. Otherwise New makes one from Login, Limits, TrustedProxies,
	// Audit, HashAuditKeys, MaxInflightBytes, Budget, MaxConns, MaxWatches and SlowRequest, which have no other use.
	Gate *gate.Gate
	// Metrics is served at /metrics. New registers this package's metrics with it. Nil means a new registry.
	Metrics *prometheus.Registry
	// Logger may be nil, which discards all messages.
	Logger *slog.Logger
	// Version is sent in the Server header ("sett/VERSION"). If it is empty, there is no such header.
	Version string

	// TLS, if not nil, is used for all connections.
	TLS    *tls.Config
	Limits Limits
	// TrustedProxies are the networks whose X-Forwarded-For and Forwarded headers name the client, for limits and logs.
	TrustedProxies []netip.Prefix
	// AllowedHosts are the names for which the server serves requests. None means all names.
	AllowedHosts []string
	// CORSOrigins are the origins, such as https://app.example, whose pages may use the API from a browser.
	CORSOrigins []string
	// Console makes the server serve the web console at /console/, and lead browsers there from /.
	Console bool
	// Audit, if not nil, gets a record of each write, each rejection and each change of the cluster.
	Audit *slog.Logger
	// HashAuditKeys makes the records of Audit have the SHA-256 of keys, prefixes and cursors instead of themselves.
	HashAuditKeys bool
	// MaxInflightBytes bounds the bytes of the bodies and proposals in flight. Requests beyond it get 429.
	// Default 64 MiB.
	MaxInflightBytes int64
	// Budget admits the memory of requests and responses. Nil means a new one for MaxInflightBytes.
	Budget *budget.Budget
	// MaxConns bounds the open client connections. Connections beyond it get 429 and are closed. Default 16384.
	MaxConns int
	// MaxWatches bounds the open watches. Watches beyond it get 429. Default 16384.
	MaxWatches int
	// WatchProgress is the interval at which a watch reports its progress. Default 5 s.
	WatchProgress time.Duration
	// HeaderTimeout is how long a client may take to send its headers. Default 5 s.
	HeaderTimeout time.Duration
	// SlowRequest is the time after which a request is logged as slow; 0 means never.
	SlowRequest time.Duration
	// ProgressTimeout is the time that a client has to send, or to receive, each ProgressBytes of a body. Default 10 s.
	// It doesn't apply to the events of a watch. Over HTTP/2 it is multiplied by the number of open streams.
	// It applies to a bulk load and a restore only while other requests wait for memory or a slot.
	ProgressTimeout time.Duration
}

// Constants of the HTTP API.
const (
	// ProgressBytes per Config.ProgressTimeout is the lowest rate at which a client may send or receive a body.
	ProgressBytes = gate.PieceBytes
	// MaxAdminBodyBytes bounds the JSON body of cluster operations.
	MaxAdminBodyBytes = 64 << 10
	// MaxTimeout bounds the timeout parameter.
	MaxTimeout = 10 * time.Minute
	minTimeout = time.Millisecond
	// idleTimeout is how long a connection may be idle.
	idleTimeout = 2 * time.Minute
)

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Metrics = cmp.Or(c.Metrics, prometheus.NewRegistry())
	if c.Gate == nil {
		c.Gate = gate.New(c.gateConfig())
	}
	c.WatchProgress = cmp.Or(c.WatchProgress, 5*time.Second)
	c.HeaderTimeout = cmp.Or(c.HeaderTimeout, listener.DefaultHeaderTimeout)
	c.ProgressTimeout = cmp.Or(c.ProgressTimeout, listener.DefaultProgressTimeout)
	return c
}

// gateConfig returns the configuration of the gate for a server that was given none.
func (c Config) gateConfig() gate.Config {
	return gate.Config{
		Store: completeStore(c.Store),
		Login: func(ctx context.Context, token string) (backend.Session, error) {
			s, err := c.Login(ctx, token)
			if err != nil {
				return nil, err
			}
			return completeSession(s), nil
		},
		Limits: gate.Limits(c.Limits), TrustedProxies: c.TrustedProxies,
		MaxInflightBytes: c.MaxInflightBytes, Budget: c.Budget, MaxWatches: c.MaxWatches,
		Audit: c.Audit, HashAuditKeys: c.HashAuditKeys, Logger: c.Logger, SlowRequest: c.SlowRequest,
		Conns: listener.Config{MaxConns: c.MaxConns, HeaderTimeout: c.HeaderTimeout, ProgressTimeout: c.ProgressTimeout},
	}
}
