package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// Session executes the operations of one caller, and refuses what the caller may not do. Every node offers all of it. All
// methods are safe for concurrent use and return when their context ends. Each error is a *kv.Error, whose outcome says
// whether a write was applied. The *kv.Work is never nil.
//
// The contexts of Scan, Backup, Watch and Txn carry the response's part of the memory budget, which admits their values.
type Session interface {
	// Get reads one key. It returns the revision at which the answer is valid, also together with kv.ErrNotFound. It calls
	// admit before it reads the value, and returns its error.
	Get(ctx context.Context, key string, o kv.ReadOptions, admit kv.Admit, w *kv.Work) (kv.Item, kv.Revision, error)
	// Scan reads a range at one revision. The caller must close the scanner. ctx bounds only the start.
	Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Work) (kv.Scanner, error)
	// Backup reads a backup of the data from this node. The caller must close it. ctx bounds only the start.
	Backup(ctx context.Context, q kv.BackupQuery, w *kv.Work) (kv.Backup, error)
	// Restore replaces all data by the content of b, which it reads to its end. If it fails, the old data stays.
	Restore(ctx context.Context, b kv.BackupFiles, w *kv.Work) (kv.Restored, error)
	// View evaluates t, which must be read-only, at one revision. The result names that revision. It calls admit before it
	// reads each item, and returns its error.
	View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit kv.Admit, w *kv.Work) (kv.TxnResult, error)
	// Watch follows changes. The caller must close the watcher. ctx bounds only the start.
	Watch(ctx context.Context, w kv.Watch) (kv.Watcher, error)
	// Txn executes t. If it fails and the result's Revision is not zero, the transaction was decided at that revision.
	Txn(ctx context.Context, t kv.Txn, w *kv.Work) (kv.TxnResult, error)

	// Compact removes the history below rev that no pin holds.
	Compact(ctx context.Context, rev kv.Revision, w *kv.Work) (kv.Compaction, error)
	// Pin holds the history from rev on for ttl, and Unpin ends a pin. replayed reports whether the answer, which may be
	// an error, is that of an earlier request with the same idempotency key.
	Pin(ctx context.Context, rev kv.Revision, ttl time.Duration, once kv.Once, w *kv.Work) (p kv.Pin, replayed bool, err error)
	Unpin(ctx context.Context, id string, once kv.Once, w *kv.Work) (replayed bool, err error)
	// Pins returns the pins in the order of their creation. It ignores o.Revision.
	Pins(ctx context.Context, o kv.ReadOptions, w *kv.Work) ([]kv.Pin, error)
	// SetSettings changes some cluster settings and returns all settings in force.
	SetSettings(ctx context.Context, c kv.SettingsChange, w *kv.Work) (kv.ClusterSettings, error)
	// Usage returns what the directories of q hold, and the name with which the list goes on, or "" at its end.
	Usage(ctx context.Context, q kv.UsageQuery, w *kv.Work) (list []kv.Usage, next string, rev kv.Revision, err error)
	Quotas(ctx context.Context, w *kv.Work) ([]kv.DirectoryQuota, error)
	SetQuota(ctx context.Context, q kv.DirectoryQuota, w *kv.Work) error
	// Access returns all policies and tokens, and ChangeAccess changes them.
	Access(ctx context.Context, w *kv.Work) ([]kv.Policy, []kv.Token, error)
	ChangeAccess(ctx context.Context, c kv.AccessChange, once kv.Once, w *kv.Work) (replayed bool, err error)

	// Changes of the membership succeed if there is nothing left to do. AddMember then returns false for added.
	AddMember(ctx context.Context, spec kv.MemberSpec, w *kv.Work) (m kv.Member, added bool, err error)
	// RemoveMember and Demote fail if they would leave fewer live voters than a quorum, unless force is set.
	RemoveMember(ctx context.Context, id string, force bool, w *kv.Work) error
	Promote(ctx context.Context, id string, w *kv.Work) (kv.Member, error)
	Demote(ctx context.Context, id string, force bool, w *kv.Work) (kv.Member, error)
	// Transfer hands leadership to the member with the id to, or to any member if to is empty. It returns the new
	// leader's id once that member leads.
	Transfer(ctx context.Context, to string, w *kv.Work) (leader string, err error)

	// Snapshot makes this node take a Raft snapshot and returns the log index that the snapshot covers.
	Snapshot(ctx context.Context) (index uint64, err error)
	// May returns an error if the caller lacks a right on the cluster.
	May(ctx context.Context, right kv.Right) error
	// Err returns an error if the caller's token has ended since the login. It never waits.
	Err() error
	// Caller returns the name of the caller's token, or "" while requests need none.
	Caller() string
}

// Store describes the cluster and this node.
type Store interface {
	Cluster(ctx context.Context) kv.ClusterInfo
	// Leader returns the leader that this node knows. AwaitLeader waits until it knows a leader with an HTTP address.
	Leader() (l kv.LeaderInfo, ok bool)
	AwaitLeader(ctx context.Context) (kv.LeaderInfo, error)
	Status() kv.Status
	// StorageStats describes this node's databases. It reads their folders, but no data.
	StorageStats() kv.StorageStats
	// Live returns the reason why the process should be restarted, or nil if it is healthy.
	Live() error
	// Ready returns the readiness checks in the order in which they are shown. The node is ready if all are OK.
	Ready() []kv.Check
	// Absent returns the reason why this node serves only the probes, or nil if it is part of its cluster.
	Absent() error
	// Revision returns the newest revision that this node has applied, and Settings the cluster settings in force.
	Revision() kv.Revision
	Settings() kv.ClusterSettings
	// Now returns the cluster's time. After a start it may have to wait for a leader.
	Now(ctx context.Context) (time.Time, error)
}

// Config configures a Server. ID, Store and Login are required; every other field has a default.
type Config struct {
	// ID is this node's id.
	ID    string
	Store Store
	// Login returns the session of the bearer of a token, which may be empty.
	Login func(ctx context.Context, token string) (Session, error)
	// Metrics is served at /metrics. New registers this package's metrics with it. Nil means a new registry.
	Metrics *prometheus.Registry
	// Logger may be nil, which discards all messages.
	Logger *slog.Logger
	// Version is sent in the Server header ("sett/VERSION"). If it is empty, there is no such header.
	Version string

	// TLS, if not nil, is used for all connections.
	TLS    *tls.Config
	Limits Limits
	// AllowedHosts are the names for which the server answers requests. None means all names.
	AllowedHosts []string
	// CORSOrigins are the origins, such as https://app.example, whose pages may use the API from a browser.
	CORSOrigins []string
	// Audit, if not nil, gets a record of each write, each refusal and each change of the cluster.
	Audit *slog.Logger
	// HashAuditKeys makes the records of Audit have the SHA-256 of keys, prefixes and cursors instead of themselves.
	HashAuditKeys bool
	// MaxInflightBytes bounds the bytes of the bodies and proposals in flight. Requests beyond it are answered with 429.
	// Default 64 MiB.
	MaxInflightBytes int64
	// Budget admits the memory of requests and responses. Nil means a new one for MaxInflightBytes.
	Budget *budget.Budget
	// MaxConns bounds the open client connections. Connections beyond it are answered with 429 and closed. Default 16384.
	MaxConns int
	// MaxWatches bounds the open watches. Watches beyond it are answered with 429. Default 16384.
	MaxWatches int
	// WatchProgress is the interval at which a watch reports its progress. Default 5 s.
	WatchProgress time.Duration
	// HeaderTimeout is how long a client may take to send its headers. Default 5 s.
	HeaderTimeout time.Duration
	// SlowRequest is the time after which a request is logged as slow; 0 means never.
	SlowRequest time.Duration
	// ProgressTimeout is the time that a client has to send, or to receive, each ProgressBytes of a body. Default 10 s.
	ProgressTimeout time.Duration
}

// Constants of the HTTP API.
const (
	// ProgressBytes per Config.ProgressTimeout is the lowest rate at which a client may send or receive a body.
	ProgressBytes = 32 << 10
	// MaxAdminBodyBytes bounds the JSON body of cluster operations.
	MaxAdminBodyBytes = 64 << 10
	// MaxTimeout bounds the timeout parameter.
	MaxTimeout = 10 * time.Minute
	minTimeout = time.Millisecond
	// defaultTimeout bounds a request that has no timeout parameter.
	defaultTimeout = 10 * time.Second
	// idleTimeout is how long a connection may be idle.
	idleTimeout = 2 * time.Minute
)

func (c Config) withDefaults() Config {
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Metrics = cmp.Or(c.Metrics, prometheus.NewRegistry())
	c.MaxInflightBytes = cmp.Or(c.MaxInflightBytes, 64<<20)
	if c.Budget == nil {
		c.Budget = budget.New(c.MaxInflightBytes)
	}
	c.MaxConns = cmp.Or(c.MaxConns, 16384)
	c.MaxWatches = cmp.Or(c.MaxWatches, 16384)
	c.WatchProgress = cmp.Or(c.WatchProgress, 5*time.Second)
	c.HeaderTimeout = cmp.Or(c.HeaderTimeout, 5*time.Second)
	c.ProgressTimeout = cmp.Or(c.ProgressTimeout, 10*time.Second)
	return c
}
