package settsource

import (
	"context"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	standbyPath = "/v1/standby"
	// reachTimeout bounds the first contact with a member.
	reachTimeout = 2 * time.Second
)

// read gets a response in JSON.
func (l *link) read(ctx context.Context, path string, form any) error {
	r := request{method: http.MethodGet, path: path, query: url.Values{}, patience: l.silence, pause: l.silence}
	res, err := l.send(ctx, r)
	if err != nil {
		return err
	}
	defer res.Close()
	return res.broken(res.decode(form))
}

// Look implements role.Source. The error page of a proxy does not count.
func (s *Source) Look(ctx context.Context) role.Sight {
	var st wire.Standby
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{ConnectDone: func(_, _ string, err error) {
		connected.CompareAndSwap(false, err == nil)
	}}
	if s.link.read(httptrace.WithClientTrace(ctx, trace), standbyPath, &st) == nil {
		return role.Sight{Alive: true, ID: s.link.clusterID(), Phase: st.Phase, Partner: st.SourceID, Revision: st.Revision}
	}
	if heard := s.link.heard.Load(); heard != nil {
		return *heard
	}
	return role.Sight{Hangs: connected.Load() && s.link.timedOut.Load()}
}

// Members implements role.Source.
func (s *Source) Members(ctx context.Context, known []string) ([]string, error) {
	listed, err := s.link.members(ctx)
	if err != nil {
		return nil, err
	}
	found := wait.Each(listed, func(_ int, m kv.Member) string {
		endpoint := certs.AddressLike(s.link.endpoints, m.HTTPAddr)
		isNew := endpoint != "" && !slices.Contains(s.link.endpoints, endpoint)
		if slices.Contains(known, endpoint) || isNew && s.link.reaches(ctx, endpoint, m) {
			return endpoint
		}
		return ""
	})
	return slices.DeleteFunc(found, func(e string) bool { return e == "" }), nil
}

func (l *link) members(ctx context.Context) ([]kv.Member, error) {
	var cluster wire.Cluster
	if err := l.read(ctx, "/v1/cluster", &cluster); err != nil {
		return nil, err
	}
	// This read fails at a node that is cut off, whose list may be old.
	return cluster.Members, l.read(ctx, standbyPath, &wire.Standby{})
}

// reaches reports whether m runs at the endpoint. At this site its address may lead to another program, so the first
// request has no token. A member whose certificate only lacks that address counts: it gets no request, but it blocks a
// forced switch.
func (l *link) reaches(ctx context.Context, endpoint string, m kv.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	src := l.given
	src.Endpoints = []string{endpoint}
	one, err := newLink(src, l.clusterID())
	if err != nil {
		return false
	}
	defer one.transport.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodHead, one.endpoints[0]+"/livez", nil)
	if err != nil {
		return false
	}
	res, err := one.transport.RoundTrip(req)
	if err != nil {
		return certs.OnlyMisnamed(err, one.transport.TLSClientConfig)
	}
	defer res.Body.Close()
	name := res.Header.Get("Sett-Node")
	return name != "" && name == m.ID && one.read(ctx, standbyPath, &wire.Standby{}) == nil
}
