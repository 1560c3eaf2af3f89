package httpapi

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/gorilla/mux"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	routeKey      = "key"
	routeKeyQuery = "key_query"
	routeRange    = "range"
)

// handler serves one method of one route. It returns nil if it has sent a response. Otherwise the error that it returns is
// sent as a problem.
type handler func(ctx context.Context, x *exchange) error

// endpoint is a handler and the query parameters that it accepts.
type endpoint struct {
	handle handler
	params []string
	// leader is set if the leader executes the request. Such a request can be redirected before its body is read.
	leader bool
	// waits is set if the parameter timeout bounds a wait in a queue, and not the request's operations.
	waits bool
	// follows is set if the response reports changes for as long as its client wants.
	follows bool
}

// route is a resource: its path in mux's syntax, and its methods. A route with GET also supports HEAD.
type route struct {
	name, path string
	prefix     bool // the route includes all paths below path
	// These become the fields of gate.Operation with the same names.
	open, probe, reserved, audited bool
	permission                     kv.Permission
	methods                        map[string]endpoint
	allowed                        map[string][]string // the sorted query parameters of each method; set by listParams
}

// routeTable returns all routes of the API.
func (s *Server) routeTable() []route {
	read := readParams()
	key := func(extra ...string) map[string]endpoint {
		with := func(p ...string) []string { return append(p, extra...) }
		return map[string]endpoint{
			http.MethodGet:    {handle: s.getKey, params: with(append(readParams(), "raw")...)},
			http.MethodPut:    {handle: s.putKey, params: with("ttl", "lease", "previous"), leader: true},
			http.MethodPost:   {handle: s.postKey, params: with("op", "by", "min", "max", "ttl", "previous"), leader: true},
			http.MethodDelete: {handle: s.deleteKey, params: with("previous"), leader: true},
		}
	}
	many := key("key")
	for method, e := range map[string]endpoint{
		http.MethodGet: {handle: s.getRange, params: rangeParams(append(read,
			"limit", "after", "reverse", "keys_only", "count_only", "delimiter")...)},
		http.MethodPost:   {handle: s.postBulk, leader: true},
		http.MethodDelete: {handle: s.deleteRange, params: rangeParams("all", "atomic"), leader: true},
	} {
		many[method] = s.byKey(many[method], e)
	}
	only := func(method string, h handler, params ...string) map[string]endpoint {
		return map[string]endpoint{method: {handle: h, params: params}}
	}
	onLeader := func(method string, h handler, params ...string) map[string]endpoint {
		return map[string]endpoint{method: {handle: h, params: params, leader: true}}
	}
	follow := func(h handler, params ...string) map[string]endpoint {
		return map[string]endpoint{http.MethodGet: {handle: h, params: params, follows: true}}
	}
	const member = memberPrefix + "{id:[^/]+}"
	const lease, election = leasePrefix + "{id:[^/]+}", electionPrefix + "{name:.+}"
	release := endpoint{handle: s.release, params: []string{"lease", "fence"}, leader: true}
	table := []route{
		{name: routeKey, path: keyPrefix, prefix: true, methods: key()},
		{name: routeKeyQuery, path: "/v1/kv", methods: many},
		{name: "txn", path: "/v1/txn", methods: only(http.MethodPost, s.postTxn, read...)},
		{name: "watch", path: "/v1/watch", methods: follow(s.getWatch,
			rangeParams("key", "from", "since", "previous", "attributed", "initial")...)},
		{name: "history", path: "/v1/history", methods: only(http.MethodGet, s.getHistory, append(readParams(), "key", "limit", "after")...)},
		{name: "revision", path: "/v1/revision", methods: only(http.MethodGet, s.getRevision, "at", "consistency", "max_staleness", "min_revision")},
		{name: "changes", path: "/v1/changes", methods: only(http.MethodGet, s.getChanges, selectionParams("kind", "limit", "key_limit")...)},
		{name: "undo", path: "/v1/undo", methods: map[string]endpoint{
			http.MethodGet:  {handle: s.serveUndo, params: selectionParams("overwrite", "partial", "strict")},
			http.MethodPost: {handle: s.serveUndo, params: selectionParams("overwrite", "partial", "strict"), leader: true},
		}},
		{name: "leases", path: "/v1/leases", methods: map[string]endpoint{
			http.MethodGet: {handle: s.getLeases, params: []string{"limit", "after"}}, http.MethodPost: {handle: s.postLease, leader: true},
		}},
		{name: "lease", path: lease, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getLease, params: []string{"keys"}}, http.MethodDelete: {handle: s.deleteLease, leader: true},
		}},
		{name: "lease_renew", path: lease + "/renew", methods: onLeader(http.MethodPost, s.renewLease)},
		{name: "locks", path: "/v1/locks", methods: only(http.MethodGet, s.getLocks, "limit", "after")},
		{name: "lock", path: lockPrefix + "{name:.+}", methods: map[string]endpoint{
			http.MethodGet: {handle: s.getLock}, http.MethodDelete: release,
			http.MethodPost: {handle: s.acquire, params: []string{"lease", "limit"}, leader: true, waits: true},
		}},
		{name: "election_resign", path: election + resignSuffix, methods: map[string]endpoint{http.MethodPost: release}},
		{name: "election_observe", path: election + observeSuffix, methods: follow(s.observe)},
		{name: "election", path: election, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getLeader}, http.MethodDelete: release,
			http.MethodPost: {handle: s.acquire, params: []string{"lease"}, leader: true, waits: true},
			http.MethodPut:  {handle: s.proclaim, params: []string{"lease", "fence"}, leader: true},
		}},
		queueRoute("add", s.addJob, "delay", "ttl"),
		queueRoute("take", s.takeJob, "ttl", "lease", "attempts", "worker"),
		queueRoute("finish", s.finishJob, "id", "fence"),
		queueRoute("release", s.releaseJob, "id", "fence", "delay", "dead", "reason"),
		queueRoute("extend", s.extendJob, "id", "fence", "ttl"),
		queueRoute("retry", s.retryJob, "id", "all"),
		{name: "queues", path: "/v1/queues", methods: only(http.MethodGet, s.listQueues, "prefix", "after", "limit")},
		{name: "queue", path: queuePath, methods: only(http.MethodGet, s.getQueue, "limit")},
		{name: "compact", path: "/v1/compact", methods: onLeader(http.MethodPost, s.postCompact)},
		{name: "pins", path: "/v1/pins", methods: map[string]endpoint{
			http.MethodGet:  {handle: s.getPins, params: []string{"consistency", "max_staleness", "min_revision"}},
			http.MethodPost: {handle: s.postPin, leader: true},
		}},
		{name: "pin", path: pinPrefix + "{id:[^/]+}", methods: onLeader(http.MethodDelete, s.deletePin)},
		{name: "usage", path: "/v1/usage", methods: only(http.MethodGet, s.getUsage, "prefix", "depth", "limit", "after", "consistency", "max_staleness", "min_revision")},
		{name: "top", path: "/v1/top", methods: only(http.MethodGet, s.getTop, "by", "depth", "limit")},
		{name: "quotas", path: "/v1/quotas", methods: map[string]endpoint{
			http.MethodGet: {handle: s.getQuotas, params: []string{"prefix"}},
			http.MethodPut: {handle: s.putQuota, leader: true},
		}},
		{name: "cluster", path: "/v1/cluster", reserved: true, methods: only(http.MethodGet, s.getCluster, "health")},
		{name: "init", path: "/v1/cluster/init", methods: only(http.MethodPost, s.postInit, "nodes")},
		{name: "members", path: "/v1/cluster/members", reserved: true, methods: onLeader(http.MethodPost, s.postMember)},
		{name: "member", path: member, reserved: true, methods: onLeader(http.MethodDelete, s.deleteMember, "force")},
		{name: "member_promote", path: member + "/promote", reserved: true, methods: onLeader(http.MethodPost, s.promoteMember)},
		{name: "member_demote", path: member + "/demote", reserved: true, methods: onLeader(http.MethodPost, s.demoteMember, "force")},
		{name: "transfer", path: "/v1/cluster/transfer", reserved: true, methods: onLeader(http.MethodPost, s.postTransfer)},
		{name: "settings", path: "/v1/cluster/settings", reserved: true, methods: onLeader(http.MethodPut, s.putSettings)},
		{name: "standby", path: "/v1/standby", reserved: true, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getStandby}, http.MethodPut: {handle: s.putStandby, leader: true},
		}},
		{name: "switch", path: "/v1/standby/switch", reserved: true, methods: onLeader(http.MethodPost, s.postSwitch)},
		{name: "policies", path: "/v1/auth/policies", audited: true, methods: only(http.MethodGet, s.getPolicies)},
		{name: "policy", path: policyPrefix + "{name:[^/]+}", audited: true, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getPolicy}, http.MethodPut: {handle: s.putPolicy, leader: true}, http.MethodDelete: {handle: s.deletePolicy, leader: true},
		}},
		{name: "tokens", path: "/v1/auth/tokens", audited: true, methods: only(http.MethodGet, s.getTokens)},
		{name: "token", path: tokenPrefix + "{name:[^/]+}", audited: true, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getToken}, http.MethodPut: {handle: s.putToken, leader: true}, http.MethodDelete: {handle: s.deleteToken, leader: true},
		}},
		{name: "auth_state", path: "/v1/auth/state", audited: true, methods: only(http.MethodGet, s.getAccessState)},
		{name: "login", path: "/v1/auth/login", open: true, methods: only(http.MethodPost, s.postLogin)},
		{name: "whoami", path: "/v1/auth/whoami", methods: only(http.MethodGet, s.getWhoami)},
		{name: "auth_enable", path: "/v1/auth/enable", audited: true, methods: onLeader(http.MethodPost, s.postEnable)},
		{name: "status", path: "/v1/status", reserved: true, methods: only(http.MethodGet, s.getStatus)},
		{name: "restores", path: "/v1/cluster/restores", reserved: true, methods: map[string]endpoint{
			http.MethodGet: {handle: s.getRestores}, http.MethodPut: {handle: s.putRestores, leader: true},
		}},
		{name: "backup", path: "/v1/backup", methods: onLeader(http.MethodPost, s.postBackup)},
		{
			name: "etcd_snapshot", path: "/v1/snapshot/etcd", audited: true,
			methods: only(http.MethodGet, s.getEtcdSnapshot, "consistency"),
		},
		{name: "snapshot", path: "/v1/snapshot", audited: true, methods: map[string]endpoint{
			http.MethodGet:  {handle: s.getSnapshot, params: append(read, "since", "replaced", "format")},
			http.MethodPost: {handle: s.postSnapshot},
			http.MethodPut:  {handle: s.putBackup, leader: true, params: []string{"keep_revisions", "access_bytes"}},
		}},
		{name: "source_data", path: role.DataPath, methods: follow(s.getSourceData, "part", "revision", "known")},
		{name: "source_fence", path: role.FencePath, reserved: true, methods: only(http.MethodPost, s.postSourceFence)},
		{name: "livez", path: "/livez", probe: true, methods: only(http.MethodGet, s.getProbe, "verbose")},
		{name: "readyz", path: "/readyz", probe: true,
			methods: only(http.MethodGet, s.getProbe, "verbose", "writable", "active", "quorum")},
		{name: "healthz", path: "/healthz", probe: true, methods: only(http.MethodGet, s.getProbe, "verbose")},
		{name: "openapi", path: "/openapi.yaml", open: true, methods: only(http.MethodGet, s.getOpenAPI)},
		{name: "badger_stats", path: "/badger/stats", permission: kv.PermissionDebug, reserved: true, methods: only(http.MethodGet, s.getStorageStats)},
		{name: "metrics", path: "/metrics", permission: kv.PermissionDebug, reserved: true, methods: only(http.MethodGet, s.metricsHandler(), "name[]")},
	}
	calls := newCallRoutes(route{name: routeKey, path: keyPrefix, methods: key()},
		route{name: routeKeyQuery, path: rangePath, methods: key("key")}, table)
	batch := route{name: "batch", path: wire.BatchPath, methods: only(http.MethodPost, s.postBatch(calls))}
	return slices.Insert(table, 3, batch) // mux tries the routes in order, and this one is used often
}

// routes returns the handler of all routes. mux matches the path as it was sent (UseEncodedPath) and neither cleans nor
// redirects it (SkipClean), because a//b and a/../b are keys. serveRoute checks the method, because mux's 405 has
// no Allow header.
func (s *Server) routes() http.Handler {
	r := mux.NewRouter().SkipClean(true).UseEncodedPath()
	for _, rt := range s.routeTable() {
		if get, ok := rt.methods[http.MethodGet]; ok {
			rt.methods[http.MethodHead] = get
		}
		h := s.serveRoute(rt)
		if rt.prefix {
			r.PathPrefix(rt.path).Handler(h)
		} else {
			r.Path(rt.path).Handler(h)
		}
	}
	if s.cfg.Console {
		s.routeConsole(r)
	}
	r.NotFoundHandler = s.serveRoute(route{name: gate.NoRoute, reserved: true})
	return r
}

// commonParams returns the query parameters that every request under /v1 accepts. numbered has no effect. Clients
// of 0.3.0 send it with a numbered idempotency key.
func commonParams() []string { return []string{"timeout", "timing", "redirect", "numbered"} }

// serveRoute returns the handler of one route.
func (s *Server) serveRoute(rt route) http.Handler {
	rt.listParams()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.serve(w, r, &rt) })
}

// listParams sets rt.allowed.
func (rt *route) listParams() {
	rt.allowed = map[string][]string{}
	for method, e := range rt.methods {
		rt.allowed[method] = slices.Sorted(slices.Values(e.params))
		if strings.HasPrefix(rt.path, "/v1/") {
			rt.allowed[method] = e.withCommonParams()
		}
	}
}

// withCommonParams returns all parameters of an endpoint under /v1, sorted.
func (e endpoint) withCommonParams() []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(e.params, commonParams()))))
}

// run performs the steps that all routes share, the cheapest checks first, and then calls the handler.
func (x *exchange) run(rt *route) (err error) {
	e, ok := rt.methods[x.r.Method]
	p, badParams := x.parseQuery(e) // first, because the timeout bounds the wait for a slot too
	x.session, err = x.call.Admit()
	if x.call.Authenticated() {
		x.http2.Authenticate()
	}
	switch {
	case err != nil:
		return err
	case x.isPreflight():
		gate.AddPreflightHeaders(x.Header())
		return x.writeDone(nil)
	case !rt.open && !rt.probe:
		x.admitted = true
		x.http2.Admit()
	}
	if len(rt.methods) == 0 {
		return errNoRoute()
	}
	if !ok {
		allow := strings.Join(slices.Sorted(maps.Keys(rt.methods)), ", ")
		x.Header().Set("Allow", allow)
		return kv.Errorf(kv.CodeMethodNotAllowed, "this resource takes %s", allow)
	}
	if x.call.Write {
		if err := x.s.site.CheckOrigin(x.r); err != nil {
			return err
		}
		if err := x.parseOnce(); err != nil {
			return err
		}
	}
	x.params = p
	if err := cmp.Or(badParams, x.rejectUnusedConditions()); err != nil {
		return err
	}
	ctx := wait.WithDeadline(x.r.Context(), x.call.Start.Add(x.call.Timeout))
	x.ctx = ctx
	x.call.Hold.Within(ctx)
	if e.leader || p.get("consistency") == kv.Leader.String() {
		if redirected, err := x.redirect(ctx); redirected || err != nil {
			return err
		}
	}
	if !x.call.Write || x.r.Method == http.MethodDelete {
		if err := x.noBody(); err != nil {
			return err
		}
	}
	if rev, _ := p.revision("min_revision", ""); rev != 0 && rev > x.s.gate.Store().Revision() { // the handler checks it
		if err := x.session.ExpectRevision(); err != nil {
			return err
		}
	}
	if e.waits || e.follows { // otherwise such requests could keep out the one that they wait for
		defer x.http2.Park()()
	}
	if x.follows = e.follows; x.follows {
		defer func() {
			x.follows = false
			x.extendWrite() // for the end of the response
		}()
	}
	return e.handle(ctx, x)
}

// parseQuery returns the parameters of a request for e, and sets the call's timeout.
func (x *exchange) parseQuery(e endpoint) (params, error) {
	p, err := parseParams(x.paramMemory[:], x.r.URL.RawQuery, x.allowed)
	if err := cmp.Or(err, p.checkFlags()); err != nil {
		return nil, err
	}
	if e.waits {
		return p, nil
	}
	timeout, err := p.duration("timeout", minTimeout, MaxTimeout, 0)
	x.call.Timeout = cmp.Or(timeout, x.call.Timeout)
	return p, err
}

// metricsHandler serves the registry.
func (s *Server) metricsHandler() handler {
	h := promhttp.HandlerFor(s.cfg.Metrics, promhttp.HandlerOpts{
		Registry: s.cfg.Metrics, EnableOpenMetrics: true, MaxRequestsInFlight: 8,
	})
	return func(_ context.Context, x *exchange) error {
		h.ServeHTTP(x, x.r)
		return nil
	}
}

// isPreflight reports whether the request is a trusted origin's preflight, without a body. Like a probe it is never rejected
// for load, because the page would see a forbidden origin instead of a failure that it can retry.
func (x *exchange) isPreflight() bool { return x.s.site.IsPreflight(x.r) && !x.body.unread() }
