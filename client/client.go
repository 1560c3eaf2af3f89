package client

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/base/numbered"
	"github.com/settkv/sett/kv"
)

// DefaultEndpoint is the endpoint of a local node with default settings.
const DefaultEndpoint = "http://127.0.0.1:8080"

// DefaultTimeout is the timeout of a call whose context has no deadline.
const DefaultTimeout = 10 * time.Second

// Config configures a Client. The zero value connects to a node on this machine.
type Config struct {
	// Endpoints are URLs of nodes, such as http://10.0.0.1:8080. A URL without a scheme means
	// http. Default: DefaultEndpoint.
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
	// User and Password are those of a user of etcd's API. Without a Token, the Client logs in with them before its
	// first request, and again when the login has expired.
	User, Password string
	// TLS has the authorities that the Client trusts, and its certificate if the nodes want one. Nil means those of the
	// system, and no certificate. It has no effect if HTTPClient is set.
	TLS *tls.Config
	// HTTP2 makes the Client use HTTP/2 only, with prior knowledge where there is no TLS. Many
	// calls then share one connection to each node. It has no effect if HTTPClient is set.
	HTTP2 bool
	// DisableBatching makes each call a request of its own. Otherwise concurrent calls for single keys and jobs
	// share requests, unless the Transport of HTTPClient is not an *http.Transport.
	DisableBatching bool
	// SingleBucket makes the Client ignore the names of buckets and filters: all names of Bucket
	// mean one bucket, and all names of Filter mean one filter.
	SingleBucket bool
	// OnStandbyChange may be nil. It is called before a change of tokens, policies, pins or the history goes to a
	// standby, while the endpoints in silent do not respond. One of them may lead to the site that takes writes. If
	// the function returns false, the call ends with kv.ErrStandby instead.
	OnStandbyChange func(silent []string) bool
}

// Client sends requests to one cluster. It is safe for concurrent use.
type Client struct {
	endpoints []*url.URL
	timeout   time.Duration
	http      *http.Client
	own       bool
	token     string
	login     *login   // nil without a user
	batcher   *batcher // nil if the client does not batch
	// numbering is true if the last response to a write has shown that the cluster accepts the keys of counter.
	numbering atomic.Bool
	counter   numbered.Counter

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
	sites sites
	// moved has an entry for each endpoint.
	moved []movedCheck
	// onStandbyChange is that of the Config.
	onStandbyChange func(silent []string) bool
	// siteSearch is closed when the running search for the writer ends. It is nil without one.
	siteSearch chan struct{}
	// leader is the id of the leader that the last response named.
	leader string
	// searched is the time at which findLeader last asked the endpoints.
	searched time.Time
}

// New returns a Client. It opens no connection.
func New(cfg Config) (*Client, error) {
	if len(cfg.Endpoints) == 0 {
		cfg.Endpoints = []string{DefaultEndpoint}
	}
	if cfg.Timeout <= 0 {
		cfg.Timeout = DefaultTimeout
	}
	c := &Client{timeout: cfg.Timeout, token: input.Secret(cfg.Token), http: cfg.HTTPClient, singleBucket: cfg.SingleBucket, nodes: make([]string, len(cfg.Endpoints)), failed: make([]time.Time, len(cfg.Endpoints))}
	c.onStandbyChange = cfg.OnStandbyChange
	c.moved = make([]movedCheck, len(cfg.Endpoints))
	c.sites.clusters = make([]string, len(cfg.Endpoints))
	for _, text := range cfg.Endpoints {
		u, err := parseEndpoint(text)
		if err != nil {
			return nil, fmt.Errorf("endpoint %q: %w", text, err)
		}
		c.endpoints = append(c.endpoints, u)
	}
	if cfg.User != "" && c.token == "" {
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

// Endpoints returns the endpoints as complete URLs.
func (c *Client) Endpoints() []string {
	list := make([]string, len(c.endpoints))
	for i, u := range c.endpoints {
		list[i] = u.String()
	}
	return list
}

func parseEndpoint(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "http://" + text
	}
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.RawQuery != "" || u.Fragment != "" {
		return nil, errors.New("want a URL such as http://10.0.0.1:8080")
	}
	u.Path, u.RawPath = strings.TrimSuffix(u.Path, "/"), ""
	return u, nil
}

// sidelined is how long order puts an endpoint last after a failure.
const sidelined = 5 * time.Second

func (c *Client) sidelinedLocked(i int) bool {
	return !c.failed[i].IsZero() && time.Since(c.failed[i]) <= sidelined
}

// order returns the indices of the endpoints in the order to try them. A request for the
// leader goes to the leader if its endpoint is known, else to the endpoint that responded to the
// last such request. Reads go to each endpoint in turn. Endpoints of a standby come later, and those that failed
// recently last.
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
	c.sortEndpointsLocked(list)
	return list
}

// sortEndpoints applies the preferences of order to the rest of a round, after the client has learned of other sites.
func (c *Client) sortEndpoints(list []int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sortEndpointsLocked(list)
}

func (c *Client) sortEndpointsLocked(list []int) {
	rank := func(i int) int {
		switch {
		case c.sidelinedLocked(i):
			return 2
		case !c.prefersLocked(i):
			return 1
		}
		return 0
	}
	slices.SortStableFunc(list, func(i, j int) int { return rank(i) - rank(j) })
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
