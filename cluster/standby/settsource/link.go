package settsource

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const (
	// silence is how long a node may send nothing. It is above the time between two journals.
	silence = 5 * time.Second
	// maxFormBytes bounds a response in JSON.
	maxFormBytes = 64 << 10
	loginPath    = "/v1/auth/login"
)

var errSilent = errors.New("the node is silent")

// link sends requests to the nodes of one cluster.
type link struct {
	given     kv.StandbySource
	endpoints []string
	standby   string // the value of role.StandbyHeader
	user      wire.Login
	token     atomic.Pointer[string] // the given one, or that of the user's last login
	// transport speaks HTTP/1, so that a comparison delays no journal, and a canceled request ends its connection.
	transport *http.Transport
	silence   time.Duration
	cluster   atomic.Pointer[string] // nil until it is known
	current   atomic.Int64           // the endpoint that is tried first
	certified atomic.Bool            // a node has asked for the certificate
	timedOut  atomic.Bool            // a request has timed out, and not behind HTTP_PROXY, which hides a dead host
	// heard describes the last node that has sent an error, or has failed a handshake.
	heard atomic.Pointer[role.Sight]
}

func newLink(src kv.StandbySource, clusterID string) (*link, error) {
	switch {
	case len(src.Endpoints) == 0:
		return nil, errors.New("no endpoint is given")
	case src.User != "" && src.Token != "":
		return nil, errors.New("give either a token or a user")
	}
	l := &link{given: src, user: wire.Login{Name: src.User, Password: src.Password}, silence: silence}
	l.token.Store(new(input.Secret(src.Token)))
	if clusterID != "" {
		l.cluster.Store(&clusterID)
	}
	caller := network.Caller{TLS: src.CA != "" || src.Cert != "", Login: src.Token != "" || src.User != ""}
	for i, text := range src.Endpoints {
		urls, err := caller.URLs([]string{text})
		if err != nil || urls[0].User != nil || strings.ContainsAny(text, "?#") {
			return nil, fmt.Errorf("endpoint %d is no URL such as https://10.0.0.1:8080", i+1) // it may have a password
		}
		l.endpoints = append(l.endpoints, urls[0].String())
	}
	secure, err := certs.SourceConfig(src, &l.certified)
	l.transport = &http.Transport{
		Proxy: http.ProxyFromEnvironment, TLSClientConfig: secure, TLSHandshakeTimeout: silence,
		Protocols: new(http.Protocols), DisableCompression: true, MaxIdleConnsPerHost: 8, IdleConnTimeout: time.Minute,
	}
	l.transport.Protocols.SetHTTP1(true)
	return l, err
}

// request is idempotent.
type request struct {
	method, path string
	query        url.Values
	body         []byte
	superseded   bool // for role.SupersededHeader
	// patience bounds the wait for the response, and pause each wait for a part of its body.
	patience, pause time.Duration
}

// within returns r for one of n attempts, which share the time of ctx. Otherwise one silent node would make a live
// source look lost.
func (r request) within(ctx context.Context, n int64) request {
	if deadline, ok := ctx.Deadline(); ok {
		r.patience = min(r.patience, time.Until(deadline)/time.Duration(n))
	}
	// A node without a leader has the time to say so.
	r.query.Set("timeout", max(r.patience*3/5, time.Millisecond).Truncate(time.Millisecond).String())
	return r
}

// send tries each endpoint once, and returns the first successful response. The caller must close it.
func (l *link) send(ctx context.Context, r request) (*response, error) {
	var gap, worst *kv.Error
	var causes []string
	n, first := int64(len(l.endpoints)), l.current.Load()
	for i := range n {
		at := (first + i) % n
		res, e, final := l.tryWithLogin(ctx, at, r.within(ctx, n-i))
		switch {
		case e == nil:
			l.current.Store(at)
			return res, nil
		case final:
			return nil, e
		case e.Code == kv.CodeCompacted: // another node may hold the history
			gap = e
		}
		if worst == nil || worst.Code == kv.CodeNotReady || e.Code == kv.CodeUnauthenticated {
			worst = e
		}
		causes = append(causes, e.Msg)
		l.avoid(ctx, at)
		if ctx.Err() != nil {
			gap = nil
			break
		}
	}
	if gap != nil {
		return nil, fmt.Errorf("%w: %w", role.ErrGap, gap)
	}
	return nil, &kv.Error{Code: worst.Code, Msg: strings.Join(causes, "; "), Err: ctx.Err()}
}

// avoid makes the next request begin after an endpoint that has failed, unless the caller has canceled ctx.
func (l *link) avoid(ctx context.Context, at int64) {
	if !errors.Is(ctx.Err(), context.Canceled) {
		l.current.CompareAndSwap(at, (at+1)%int64(len(l.endpoints)))
		l.transport.CloseIdleConnections() // behind a load balancer, only a new connection reaches another node
	}
}

// tryWithLogin is like try. If the user has no valid login, it logs in and tries again.
func (l *link) tryWithLogin(ctx context.Context, at int64, r request) (*response, *kv.Error, bool) {
	res, e, final := l.try(ctx, at, r)
	if e == nil || e.Code != kv.CodeUnauthenticated || l.user.Name == "" {
		return res, e, final
	}
	login := request{method: http.MethodPost, path: loginPath, patience: r.patience, pause: r.pause}
	login.body, _ = wire.Marshal(l.user) // the node rejects an empty body
	res, e, final = l.try(ctx, at, login)
	if e != nil {
		return nil, e, final
	}
	defer res.Close()
	var granted wire.LoginToken
	if res.decode(&granted) == nil {
		l.token.Store(&granted.Token)
	}
	return l.try(ctx, at, r)
}

// try sends r to one endpoint. final reports whether all nodes would respond with the error.
func (l *link) try(ctx context.Context, at int64, r request) (_ *response, e *kv.Error, final bool) {
	life, cancel := context.WithCancelCause(ctx)
	res := &response{endpoint: l.endpoints[at], body: http.NoBody, cancel: cancel, pause: r.pause}
	res.avoid = func() { l.avoid(ctx, at) }
	res.timer = time.AfterFunc(r.patience, func() { cancel(errSilent) })
	defer func() {
		res.timer.Stop()
		if e != nil {
			res.Close()
			e = &kv.Error{Code: e.Code, Msg: res.endpoint + ": " + e.Msg, RestoredAt: e.RestoredAt}
		}
	}()
	target := res.endpoint + r.path + "?" + r.query.Encode()
	req, err := http.NewRequestWithContext(life, r.method, target, bytes.NewReader(r.body))
	if err != nil {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "%v", err), true
	}
	req.Header.Set(role.LevelHeader, strconv.Itoa(feature.Highest))
	if l.standby != "" {
		req.Header.Set(role.StandbyHeader, l.standby)
		req.Header.Set(role.SourceHeader, l.clusterID())
	}
	if r.superseded {
		req.Header.Set(role.SupersededHeader, "true")
	}
	if r.body != nil {
		req.Header.Set("Content-Type", "application/json")
		req.Header["Idempotency-Key"] = nil // it is not sent, and lets the transport replace a stale connection
	}
	if token := *l.token.Load(); token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	a, err := l.transport.RoundTrip(req) //nolint:bodyclose // response.Close closes it
	if err != nil {
		// In TLS 1.3, the rejection of a certificate can arrive as a broken connection.
		if certs.Rejected(err) || l.certified.Load() && life.Err() == nil {
			l.heard.Store(&role.Sight{Alive: true, Rejects: true})
		}
		via := network.Via(req)
		if via == "" && life.Err() != nil {
			l.timedOut.Store(true)
		}
		return nil, kv.Errorf(kv.CodeNotReady, "no response%s: %v", via, cmp.Or(context.Cause(life), err)), false
	}
	res.body = a.Body
	res.phase = kv.StandbyPhase(a.Header.Get("Sett-Standby"))
	if r.path != loginPath || a.StatusCode != http.StatusOK { // a login does not name its cluster
		e, final = l.judge(a, res)
	}
	return res, e, final
}

// judge returns the error of a response, unless it is a success of the right cluster.
func (l *link) judge(a *http.Response, body *response) (e *kv.Error, final bool) {
	id := a.Header.Get("Sett-Cluster")
	ok := id != "" && a.StatusCode == http.StatusOK
	if ok {
		l.cluster.CompareAndSwap(nil, &id)
	}
	var p wire.Problem
	switch want := l.clusterID(); {
	case id != "" && want != "" && id != want:
		return kv.Errorf(kv.CodeConflict, "this is another cluster, %.64s and not %s", id, want), false
	case ok:
		return nil, false
	case body.decode(&p) != nil || p.Code == "":
		return kv.Errorf(kv.CodeNotReady, "the response %.64q is not from Sett's HTTP API", a.Status), false
	}
	l.heard.Store(&role.Sight{
		Alive: true, Rejects: a.StatusCode < http.StatusInternalServerError,
		Phase: kv.StandbyPhase(a.Header.Get("Sett-Standby")), Failing: id,
	})
	switch p.Code {
	case kv.CodeNotFound:
		return kv.Errorf(kv.CodeConflict, "this node serves no standby: upgrade all nodes of its cluster, to feature "+
			"level 4, or check the path of the endpoint"), false
	case kv.CodeUnauthenticated:
		return kv.Errorf(p.Code, "a standby needs a valid token or user of this cluster, with the permission auth"), false
	}
	return p.Err(), p.Code == kv.CodeConflict || p.Code == kv.CodeForbidden || p.Code == kv.CodeInvalidArgument
}

// clusterID returns "" before the first response, unless the id was given.
func (l *link) clusterID() string { return *cmp.Or(l.cluster.Load(), new("")) }

// response is a body whose Read fails if the node stays silent. The time between two calls does not count.
type response struct {
	endpoint string
	phase    kv.StandbyPhase
	body     io.ReadCloser
	cancel   context.CancelCauseFunc
	avoid    func()
	timer    *time.Timer
	pause    time.Duration
}

func (r *response) Read(p []byte) (int, error) {
	r.timer.Reset(r.pause)
	defer r.timer.Stop()
	return r.body.Read(p)
}

func (r *response) decode(form any) error {
	text, err := io.ReadAll(io.LimitReader(r, maxFormBytes))
	return cmp.Or(err, wire.Unmarshal(text, form))
}

// broken returns the error for a body that can't be read, or nil if err is nil. The next request goes elsewhere.
func (r *response) broken(err error) error {
	if err == nil {
		return nil
	}
	r.avoid()
	return kv.Errorf(kv.CodeNotReady, "%s: the response is incomplete or corrupt: %v", r.endpoint, err)
}

func (r *response) Close() {
	r.cancel(nil)
	_ = r.body.Close() // nothing was written
}
