package client

import (
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// DefaultEndpoint is the endpoint of a local node with default settings.
const DefaultEndpoint = "http://127.0.0.1:8080"

// DefaultTimeout is the timeout of a call whose context has no deadline.
const DefaultTimeout = 10 * time.Second

// Config configures a Client. The zero value connects to a node on this machine.
type Config struct {
	// Endpoints are URLs of nodes, such as http://10.0.0.1:8080. One without a scheme means https if TLS is set, or
	// if a token or a password would go to another address than loopback. Otherwise it means http. Without a port
	// either, it means 8080. Default: the address of DefaultEndpoint.
	Endpoints []string
	// Timeout is the timeout of a call, including retries, if its context has no deadline.
	// Default: DefaultTimeout.
	Timeout time.Duration
	// HTTPClient sends the requests. Its Timeout should be zero. By default the Client makes its
	// own, and Close closes its idle connections. The Client follows no redirect that changes the
	// method or the query. An HTTPClient that retries writes must report each attempt through
	// net/http/httptrace, as http.Transport does.
	HTTPClient *http.Client
	// Token is sent with every request, if it is not empty. Blanks and line ends around it are ignored.
	Token string
	// User and Password are those of a user of etcd's API. The Client logs in with them before its first request,
	// and again when the login has expired. They can't be combined with Token.
	User, Password string
	// TLS has the authorities that the Client trusts, and its certificate if the nodes want one. Nil means those of the
	// system, and no certificate. It can't be combined with HTTPClient.
	TLS *tls.Config
	// HTTP2 makes the Client use HTTP/2 only, with prior knowledge where there is no TLS. Many
	// calls then share one connection to each node. It can't be combined with HTTPClient.
	HTTP2 bool
	// DisableBatching makes each call a request of its own. Otherwise concurrent calls for single keys and jobs
	// share requests, unless the Transport of HTTPClient is not an *http.Transport.
	DisableBatching bool
	// SingleBucket makes the Client ignore the names of buckets and filters: all names of Bucket
	// mean one bucket, and all names of Filter mean one filter.
	SingleBucket bool
}

// Client sends requests to one cluster. It is safe for concurrent use.
type Client struct {
	// endpoints show no password. basicAuth has the user and the password of each, or nil.
	endpoints []*url.URL
	basicAuth []*url.Userinfo
	timeout   time.Duration
	http      *http.Client
	own       bool
	token     string
	login     *login   // nil without a user
	batcher   *batcher // nil if the client does not batch
	// numbering is true once a node has accepted the token for a write. Until then, writes have ordinary keys.
	numbering atomic.Bool
	counter   request.KeyCounter

	singleBucket bool

	mu sync.Mutex
	// phase is that of the last response.
	phase kv.StandbyPhase
	// good is the index of the endpoint that responded to the last request for the leader.
	good int
	// turn is the index of the endpoint for the next read.
	turn int
	// failed has the time of each endpoint's last failure, or zero once it has responded again.
	failed []time.Time
	// nodes has the id of the node at each endpoint, or "" if unknown.
	nodes []string
	// leader is the id of the leader that the last response named.
	leader string
	// searched is the time at which findLeader last asked the endpoints.
	searched time.Time
}

// New returns a Client. It opens no connection.
func New(cfg Config) (*Client, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	if len(cfg.Endpoints) == 0 {
		cfg.Endpoints = []string{strings.TrimPrefix(DefaultEndpoint, "http://")}
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = DefaultTimeout
	}
	c := &Client{timeout: cfg.Timeout, token: input.Secret(cfg.Token), http: cfg.HTTPClient, singleBucket: cfg.SingleBucket, nodes: make([]string, len(cfg.Endpoints)), failed: make([]time.Time, len(cfg.Endpoints))}
	urls, err := network.Caller{TLS: cfg.TLS != nil, Login: c.token != "" || cfg.User != ""}.URLs(cfg.Endpoints)
	if err != nil {
		return nil, err
	}
	for _, u := range urls {
		c.endpoints, c.basicAuth = append(c.endpoints, u), append(c.basicAuth, u.User)
		if _, hasPassword := u.User.Password(); hasPassword {
			u.User = url.UserPassword(u.User.Username(), "xxxxx")
		}
	}
	if cfg.User != "" {
		c.login = &login{user: cfg.User, password: cfg.Password}
	}
	c.batcher = newBatcher(&cfg)
	if c.http != nil {
		c.http = withSafeRedirects(c.http)
	} else {
		c.own = true
		c.http = &http.Client{
			Transport:     newTransport(cfg.HTTP2, cfg.TLS),
			CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		}
	}
	return c, nil
}

// check returns an error if a Client would ignore a field.
func (cfg *Config) check() error {
	switch {
	case cfg.HTTPClient != nil && (cfg.TLS != nil || cfg.HTTP2):
		return errors.New("the Config has HTTPClient, which would ignore TLS and HTTP2; set them in its Transport")
	case cfg.User != "" && input.Secret(cfg.Token) != "":
		return errors.New("the Config has both Token and User; give one")
	case cfg.User == "" && cfg.Password != "":
		return errors.New("the Config has a Password, but no User")
	}
	return nil
}

// deadConnection is how long a connection may take for a TLS handshake, a write or a ping of HTTP/2. Those go on after their
// call has ended, and all later calls would share a dead connection of HTTP/2.
const deadConnection = 30 * time.Second

func newTransport(http2 bool, secure *tls.Config) *http.Transport {
	t := &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		MaxIdleConnsPerHost: 64,
		IdleConnTimeout:     90 * time.Second,
		// If a node rejects a bulk load before it reads the body, the load can go to another node.
		ExpectContinueTimeout: time.Second,
		// The nodes don't compress values, and a proxy that does could change the ETag.
		DisableCompression: true,
		ForceAttemptHTTP2:  true,
		TLSClientConfig:    secure.Clone(),

		TLSHandshakeTimeout: deadConnection,
		HTTP2:               &http.HTTP2Config{SendPingTimeout: deadConnection, PingTimeout: deadConnection, WriteByteTimeout: deadConnection},
	}
	if http2 {
		t.Protocols = new(http.Protocols)
		t.Protocols.SetHTTP2(true)
		t.Protocols.SetUnencryptedHTTP2(true)
	}
	return t
}

// Close closes the idle connections of the Client's own HTTP client. It does not interrupt
// calls in flight.
func (c *Client) Close() {
	if c.own {
		c.http.CloseIdleConnections()
	}
}

// Endpoints returns the endpoints as complete URLs. A password is replaced by xxxxx.
func (c *Client) Endpoints() []string {
	list := make([]string, len(c.endpoints))
	for i, u := range c.endpoints {
		list[i] = u.String()
	}
	return list
}

// sidelined is how long order puts an endpoint last after a failure.
const sidelined = 5 * time.Second

func (c *Client) sidelinedLocked(i int) bool {
	return !c.failed[i].IsZero() && time.Since(c.failed[i]) <= sidelined
}

// order returns the indices of the endpoints in the order to try them. A request for the
// leader goes to the leader if its endpoint is known, else to the endpoint that responded to the
// last such request. Reads go to each endpoint in turn. Endpoints that failed recently come last.
func (c *Client) order(forLeader bool) []int {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := c.good
	if i := c.batcher.gathering(); !forLeader && i >= 0 {
		first = i // a batch of reads takes one turn
	} else if !forLeader {
		first = c.turn
		c.turn = (c.turn + 1) % len(c.endpoints)
	} else if i := slices.Index(c.nodes, c.leader); c.leader != "" && i >= 0 {
		first = i
	}
	list := make([]int, len(c.endpoints))
	for n := range list {
		list[n] = (first + n) % len(list)
	}
	rank := func(i int) int {
		if c.sidelinedLocked(i) {
			return 1
		}
		return 0
	}
	slices.SortStableFunc(list, func(i, j int) int { return rank(i) - rank(j) })
	return list
}

// learn records that endpoint i responded, and the node and the leader that a names.
func (c *Client) learn(i int, a *response, forLeader bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[i] = time.Time{}
	c.phase = a.phase()
	if forLeader {
		c.good = i
	}
	if id := a.get(headerNode); id != "" {
		c.nodes[i] = id
	}
	if id := a.get("Sett-Leader"); id != "" {
		c.leader = id
	}
}

// forget records a failure of endpoint i, so that the next call starts at another one.
func (c *Client) forget(i int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failed[i] = time.Now()
	if c.good == i {
		c.good = (i + 1) % len(c.endpoints)
	}
	if c.leader != "" && c.leader == c.nodes[i] {
		c.leader = ""
	}
}
