//go:build !fuzz

package httpapi_test

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pb33f/libopenapi"
	validator "github.com/pb33f/libopenapi-validator"
	"github.com/pb33f/libopenapi-validator/errors"
	"github.com/pb33f/libopenapi-validator/schema_validation"
	"github.com/pb33f/libopenapi/datamodel/high/base"
	v3 "github.com/pb33f/libopenapi/datamodel/high/v3"

	"github.com/settkv/sett/httpapi"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// description is openapi.yaml, with a record of the parts that the tests have seen.
type description struct {
	requests []step // see theRequests
	check    validator.Validator
	schemas  map[string]*base.Schema
	ops      map[string]*v3.Operation // "GET /v1/kv"
	paths    map[string]*regexp.Regexp
	seen     map[string]bool     // "GET /v1/kv 200"
	query    map[string][]string // the query parameters of an operation, sorted
	once     map[string]bool     // the operations that take an Idempotency-Key
	// fillsDefaults makes each request have all parameters with a default, as some tools send them.
	fillsDefaults bool
}

func readDescription(t *testing.T) *description {
	t.Helper()
	doc, err := libopenapi.NewDocument(sharedFixture(t).do(t, "GET", "/openapi.yaml", "").Body.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	v, errs := validator.NewValidator(doc)
	if len(errs) > 0 {
		t.Fatal(errs)
	}
	if ok, errs := v.ValidateDocument(); !ok {
		t.Fatal(reasons(errs))
	}
	model, err := doc.BuildV3Model()
	if err != nil {
		t.Fatal(err)
	}
	d := &description{check: v, schemas: map[string]*base.Schema{}, ops: map[string]*v3.Operation{}, paths: map[string]*regexp.Regexp{}, seen: map[string]bool{}, query: map[string][]string{}, once: map[string]bool{}}
	for name, s := range model.Model.Components.Schemas.FromOldest() {
		d.schemas[name] = s.Schema()
	}
	for path, item := range model.Model.Paths.PathItems.FromOldest() {
		d.paths[path] = regexp.MustCompile("^" + regexp.MustCompile(`\\\{[a-z]+\\\}`).ReplaceAllString(regexp.QuoteMeta(path), "[^/]+") + "$")
		for method, op := range item.GetOperations().FromOldest() {
			name := strings.ToUpper(method) + " " + path
			d.ops[name] = op
			for _, p := range slices.Concat(item.Parameters, op.Parameters) {
				if p.In == "query" {
					d.query[name] = append(d.query[name], p.Name)
				}
				if p.Name == "Idempotency-Key" {
					d.once[name] = true
				}
			}
			slices.Sort(d.query[name])
		}
	}
	return d
}

func reasons(errs []*errors.ValidationError) string {
	var b strings.Builder
	for _, e := range errs {
		fmt.Fprintf(&b, "%s: %s\n", e.Message, e.Reason)
		for _, s := range e.SchemaValidationErrors {
			fmt.Fprintf(&b, "   %s: %s\n", s.FieldPath, s.Reason)
		}
	}
	return b.String()
}

// see sends a request and compares the exchange with the description. It sends a GET of a key or a range a second time as
// HEAD.
func (d *description) see(t *testing.T, f *fixture, s step) {
	t.Helper()
	d.see1(t, f, s)
	if head, ok := strings.CutPrefix(s.req, "GET /v1/kv"); ok {
		s.req = "HEAD /v1/kv" + head
		d.see1(t, f, s)
	}
}

func (d *description) see1(t *testing.T, f *fixture, s step) {
	t.Helper()
	method, target, _ := strings.Cut(f.store.withPin(s.req), " ")
	request := func() *http.Request {
		var body io.Reader
		if s.body != "" {
			body = strings.NewReader(s.body)
		}
		r := httptest.NewRequest(method, target, body)
		addHeaders(t, r, s.headers)
		if d.fillsDefaults && s.status < 400 {
			d.fillDefaults(r)
		}
		if slots := f.srv.Requests(); slots.Used() >= slots.Capacity() { // it would wait for a slot
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			return r.WithContext(ctx)
		}
		return r
	}
	w := httptest.NewRecorder()
	f.srv.Handler().ServeHTTP(w, request())
	if w.Code != s.status {
		t.Errorf("%s: status %d, want %d; body %.300s", s.req, w.Code, s.status, w.Body)
		return
	}
	path := d.pathOf(request())
	op := d.ops[method+" "+path]
	if op == nil {
		t.Errorf("%s: %s %s is not described", s.req, method, path)
		return
	}
	d.seen[method+" "+path+" "+strconv.Itoa(w.Code)] = true
	if op.Responses.Codes.GetOrZero(strconv.Itoa(w.Code)) == nil {
		t.Errorf("%s: status %d is not described; body %.300s", s.req, w.Code, w.Body)
		return
	}
	kind, _, _ := strings.Cut(w.Header().Get("Content-Type"), ";")
	for _, part := range parts(kind, w.Body.String()) {
		resp := w.Result()
		resp.Body = io.NopCloser(strings.NewReader(part))
		if part == "" && (kind == "" || method == http.MethodHead) {
			continue // a HEAD has no body to check
		}
		if ok, errs := d.check.ValidateHttpResponse(request(), resp); !ok {
			t.Errorf("%s: the response %d %s is not as described: %s\n%.300s", s.req, w.Code, kind, reasons(errs), part)
		}
	}
	if kind == eventStream {
		for line := range strings.SplitSeq(w.Body.String(), "\n") {
			if data, ok := strings.CutPrefix(line, "data: "); ok {
				d.line(t, s.req, map[bool]string{false: "WatchLine", true: "ElectionLine"}[strings.Contains(path, "/observe")], data)
			}
		}
	}
	if w.Code < 400 {
		for _, part := range parts(request().Header.Get("Content-Type"), s.body) {
			r := request()
			r.Body = io.NopCloser(strings.NewReader(part))
			if ok, errs := d.check.ValidateHttpRequest(r); !ok {
				t.Errorf("%s: the request is not as described: %s\n%.300s", s.req, reasons(errs), part)
			}
		}
	}
}

// pathOf returns the described path of r, or "".
func (d *description) pathOf(r *http.Request) string {
	for p, re := range d.paths {
		if re.MatchString(r.URL.EscapedPath()) {
			return p
		}
	}
	return ""
}

func (d *description) fillDefaults(r *http.Request) {
	query, op := r.URL.Query(), d.ops[r.Method+" "+d.pathOf(r)]
	if op == nil { // the caller reports it
		return
	}
	for _, p := range op.Parameters {
		if value := p.Schema.Schema().Default; p.In == "query" && value != nil && !query.Has(p.Name) {
			query.Set(p.Name, value.Value)
		}
	}
	r.URL.RawQuery = query.Encode()
}

// parts returns the documents in a body: its lines for ndjson, otherwise the whole body.
func parts(kind, body string) []string {
	if kind != ndjson {
		return []string{body}
	}
	return slices.DeleteFunc(strings.Split(body, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
}

// line compares a line with a schema.
func (d *description) line(t *testing.T, req, schema, line string) {
	t.Helper()
	if ok, errs := schema_validation.NewSchemaValidator().ValidateSchemaString(d.schemas[schema], line); !ok {
		t.Errorf("%s: the line is not a valid %s: %s\n%s", req, schema, reasons(errs), line)
	}
}

// TestOpenAPI compares openapi.yaml with the handlers in both directions: every response is described, and every described
// response occurs.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	d := readDescription(t)
	d.requests = theRequests(backupFile(t))

	// Exactly the existing routes are described.
	routes := map[string]bool{}
	for op, takes := range sharedFixture(t).srv.Parameters() {
		if routes[op] = true; d.ops[op] == nil {
			t.Errorf("%s is not described", op)
		}
		if got := d.once[op]; got != (!strings.HasPrefix(op, "GET ") && op != "PUT /v1/snapshot" && op != "POST /v1/batch") {
			t.Errorf("%s: an Idempotency-Key is described: %v", op, got)
		}
		if got := d.query[op]; !slices.Equal(got, takes) {
			t.Errorf("%s takes %v, and %v are described", op, takes, got)
		}
	}
	for name := range d.ops {
		if method, path, _ := strings.Cut(name, " "); !routes[name] && (method != "HEAD" || !routes["GET "+path]) {
			t.Errorf("%s is described, but there is no such route", name)
		}
	}

	d.seeSuccess(t)
	queues := withLeases(t)
	for _, s := range queueSteps() {
		d.see(t, queues, s)
	}
	d.seeMalformed(t)
	d.seeBadRequests(t)
	d.seeFailures(t)
	d.seeBatches(t)
	d.seeLogins(t)

	for _, name := range slices.Sorted(maps.Keys(d.ops)) {
		for status := range d.ops[name].Responses.Codes.KeysFromOldest() {
			if !d.seen[name+" "+status] {
				t.Errorf("%s: status %s is described and was not seen", name, status)
			}
		}
	}
}

func TestDescribedDefaultsMayBeSent(t *testing.T) {
	t.Parallel()
	d := readDescription(t)
	d.requests, d.fillsDefaults = theRequests(backupFile(t)), true
	d.seeSuccess(t)
	queues := withLeases(t)
	for _, s := range queueSteps() {
		d.see(t, queues, s)
	}
}

// Generators make an integer without a format 32 bits wide, and offer a token only for a security scheme.
func TestDescriptionFitsGenerators(t *testing.T) {
	t.Parallel()
	doc, err := libopenapi.NewDocument(sharedFixture(t).do(t, "GET", "/openapi.yaml", "").Body.Bytes())
	check.Must(t, err)
	model, err := doc.BuildV3Model()
	check.Must(t, err)
	api := model.Model
	name := api.Security[0].Requirements.First().Key()
	if s := api.Components.SecuritySchemes.GetOrZero(name); s == nil || s.Type != "http" || s.Scheme != "bearer" {
		t.Errorf("the scheme %s is %+v", name, s)
	}
	integers := 0
	for _, ref := range model.Index.GetAllSchemas() {
		var s struct {
			Type    any // a name, or several
			Format  string
			Maximum *int64
		}
		check.Must(t, ref.Node.Decode(&s))
		if !strings.Contains(fmt.Sprint(s.Type), "integer") {
			continue
		}
		integers++
		if s.Format != "int64" && (s.Maximum == nil || *s.Maximum > math.MaxInt32) {
			t.Errorf("line %d: the integer needs the format int64, or a maximum", ref.Node.Line)
		}
	}
	if integers < 150 {
		t.Errorf("only %d integers were checked", integers)
	}
}

// seeSuccess makes every operation succeed, in each of its forms.
func (d *description) seeSuccess(t *testing.T) {
	f := newFixture(t, func(c *Config) { c.WatchProgress = time.Millisecond })
	nd := []string{loadType}
	steps := []step{
		{req: "POST /v1/txn", status: 200, headers: []string{"Content-Type: application/json", "Idempotency-Key: t"}, body: `{"if":[{"key":"none","exists":false},{"key":"none","mod_revision":{"eq":0}},{"key_base64":"/w==","version":{"lt":9}}],
			"then":[{"put":{"key":"t/a","value":"1","ttl":"30s","content_type":"text/plain"}},{"put":{"key_base64":"/w==","value_base64":"AP8="}},{"append":{"key":"t/l","value":"x"}},{"incr":{"key":"t/a","by":-2}},{"touch":{"key":"t/l","ttl":60}},
			{"get":{"key":"t/a"}},{"get":{"key":"none"}},{"range":{"prefix":"t/","limit":1,"keys_only":true}},{"range":{"start":"t","end":"u","reverse":true}},{"delete":{"key":"t/l"}},{"delete":{"prefix":"zzz"}}]}`},
		{req: "POST /v1/txn", status: 200, headers: []string{"Content-Type: application/json"}, body: `{"if":[{"key":"t/a","value":{"eq":"no"}},{"key":"t/a","value_base64":{"eq":"AP8="}}],"then":[],"else":[{"get":{"key_base64":"/w=="}}]}`},
		{req: "POST /v1/txn?consistency=stale&max_staleness=5s&min_revision=1&revision=2", status: 200, headers: []string{"Content-Type: application/json", "Idempotency-Key: t"}, body: `{"then":[{"get":{"key":"t/a"}},{"range":{"prefix":"t/"}}]}`},
		{req: "GET /v1/kv?prefix=t/&timeout=5s&timing=1", status: 200},
		{req: "GET /v1/kv?delimiter=/&limit=1&reverse=1&consistency=stale&max_staleness=5s&min_revision=1", status: 200},
		{req: "GET /v1/kv?start=a&end=z&count_only=1&keys_only=1&revision=2", status: 200},
		{req: "GET /v1/kv", headers: []string{"Accept: application/x-ndjson"}, status: 200},
		{req: "GET /v1/kv?delimiter=/&keys_only=1", headers: []string{"Accept: application/x-ndjson"}, status: 200},
		{req: "HEAD /v1/kv?prefix=t/", status: 200},
		{req: "HEAD /v1/kv?key=none", status: 404},
		{req: "POST /v1/kv", headers: nd, status: 200, body: `{"begin":true,"by":"a test"}` + "\n" + `{"key":"b","value":"x","ttl":3600,"content_type":"a/b"}` + "\n" + `{"key_base64":"/w==","value_base64":"AP8=","create_revision":2,"mod_revision":3,"version":3,"expires_at":"2031-01-02T03:04:05Z"}` + "\n" + `{"delete":"b"}` + "\n" + `{"delete_base64":"/w=="}` + "\n" + `{"end":true,"count":4,"revision":8}`},
		{req: "DELETE /v1/kv?prefix=t/", status: 200}, {req: "DELETE /v1/kv?all=true&atomic=0", headers: []string{"Idempotency-Key: d"}, status: 200},
		{req: "GET /v1/watch?prefix=b&from=3&previous=1", status: 200}, {req: "GET /v1/watch?key=b&from=2", headers: []string{"Accept: text/event-stream", "Last-Event-ID: 2"}, status: 200},
		{req: "GET /v1/revision?at=now", status: 200}, {req: "GET /v1/kv?at=1h", status: 200}, {req: "GET /v1/watch?since=1h&attributed=1", status: 200},
		{req: "GET /v1/changes?since=1h&kind=create,delete&limit=2&key_limit=5", status: 200}, {req: "GET /v1/changes?prefix=t/&prefix=b&match=*", status: 200},
		{req: "GET /v1/undo?from=4&overwrite=1", status: 200}, {req: "POST /v1/undo?revision=4&prefix=t/", status: 200},
		{req: "GET /v1/undo?from=2&prefix=none", status: 404}, {req: "POST /v1/undo?from=2&prefix=none", status: 404},
		{req: "PUT /v1/kv/b", body: "later", status: 201},
		{req: "GET /v1/undo?from=2&to=4&strict=1", status: 412}, {req: "POST /v1/undo?from=2&to=4", status: 412},
		{req: "DELETE /v1/auth/tokens/none", status: 404}, {req: "DELETE /v1/auth/policies/none", status: 404},
		{req: "PUT /v1/quotas", headers: []string{"Content-Type: application/json"}, body: `{"prefix":"none/"}`, status: 404},
		{req: "GET /v1/history?key=b", status: 200}, {req: "GET /v1/history?key=%ff&limit=1&consistency=stale", status: 200}, {req: "GET /v1/auth/whoami", status: 200},
		{req: "POST /v1/pins", headers: []string{"Content-Type: application/json"}, body: `{"revision":3,"ttl":"1h"}`, status: 200},
		{req: "POST /v1/compact", headers: []string{"Content-Type: application/json"}, body: `{"revision":4}`, status: 200},
		{req: "GET /v1/pins?consistency=stale&max_staleness=5s&min_revision=1", status: 200}, {req: "DELETE /v1/pins/{pin}", status: 204}, {req: "GET /v1/pins", status: 200},
		{req: "GET /v1/cluster", status: 200}, {req: "GET /v1/status", status: 200}, {req: "POST /v1/snapshot", status: 200},
		{req: "GET /v1/snapshot?since=3&revision=4&consistency=stale", status: 200}, {req: "GET /v1/snapshot/etcd", status: 200},
		{req: "GET /v1/snapshot?format=badger", status: 200}, {req: "GET /v1/snapshot?format=sett", status: 200},
		{req: "POST /v1/cluster/init?nodes=3", status: 200},
		{req: "POST /v1/backup", status: 200},
		{req: "GET /v1/cluster/restores", status: 200},
		{req: "PUT /v1/cluster/restores", headers: []string{orderType}, status: 200,
			body: `{"version":1,"rolling":{"done":["a"],"left":[{"id":"b"}]}}`},
		{req: "GET /v1/standby/source/data?part=setup&known=7", status: 200},
		{req: "POST /v1/standby/source/fence", body: anOrder, headers: []string{orderType}, status: 200},
		{req: "GET /v1/standby", status: 200}, {req: "GET /readyz?writable=1&quorum=1", status: 200},
		{req: "PUT /v1/standby", headers: []string{"Content-Type: application/json"}, body: aSource, status: 200},
		{req: "POST /v1/standby/switch", headers: []string{"Content-Type: application/json"}, body: aStep, status: 200},
		{req: "POST /v1/cluster/members", headers: []string{"Content-Type: application/json"}, body: `{"id":"n4","raft_addr":"h:1","http_addr":"h:2","voter":false}`, status: 201},
		{req: "POST /v1/cluster/members", headers: []string{"Content-Type: application/json"}, body: `{"id":"n4","raft_addr":"h:1","http_addr":"h:2"}`, status: 200},
		{req: "POST /v1/cluster/members", headers: []string{"Content-Type: application/json", "Idempotency-Key: m"}, body: `{"id":"n4","raft_addr":"h:1","http_addr":"h:2"}`, status: 200},
		{req: "POST /v1/cluster/members/n4/promote", status: 200}, {req: "POST /v1/cluster/members/n4/demote?force=1", status: 200}, {req: "DELETE /v1/cluster/members/n4?force=0", status: 204},
		{req: "POST /v1/cluster/transfer", headers: []string{"Content-Type: application/json"}, body: `{"to":"n2"}`, status: 200},
		{req: "PUT /v1/cluster/settings", headers: []string{"Content-Type: application/json"}, body: `{"history_retention":"2h","max_key_bytes":128}`, status: 200},
		{req: "PUT /v1/auth/policies/p", headers: []string{"Content-Type: application/json"}, body: `{"prefixes":[{"prefix":"a/","rights":["read"]},{"prefix_base64":"/w==","rights":[]}],"cluster":["debug"]}`, status: 204},
		{req: "PUT /v1/auth/tokens/t", headers: []string{"Content-Type: application/json"}, body: `{"expires_at":"2031-01-02T03:04:05Z","policy":"p",` + aHash, status: 204},
		{req: "PUT /v1/quotas", headers: []string{"Content-Type: application/json"}, body: `{"prefix":"a/","keys":5}`, status: 204}, {req: "PUT /v1/quotas", headers: []string{"Content-Type: application/json"}, body: `{"prefix_base64":"/y8=","bytes":5}`, status: 204},
		{req: "GET /v1/top?by=bytes&depth=3&limit=5", status: 200}, {req: "GET /v1/top?by=size", status: 400},
		{
			req: "PUT /v1/quotas", body: `{"prefix":"a/","keys":6}`, status: 412,
			headers: []string{"Content-Type: application/json", "If-None-Match: *"},
		},
		{
			req: "PUT /v1/auth/policies/p", body: `{}`, status: 412,
			headers: []string{"Content-Type: application/json", `If-Match: "1"`},
		},
		{req: "DELETE /v1/auth/policies/p", headers: []string{`If-Match: "1"`}, status: 412},
		{req: "GET /v1/quotas?prefix=a/", status: 200},
		{req: "GET /v1/quotas?prefix=a/", headers: []string{"If-None-Match: *"}, status: 304},
		{req: "GET /v1/quotas?prefix=a/", headers: []string{`If-Match: "1"`}, status: 412},
		{req: "GET /v1/auth/policies/p", headers: []string{"If-None-Match: *"}, status: 304},
		{req: "GET /v1/auth/policies/p", headers: []string{`If-Match: "1"`}, status: 412},
		{req: "GET /v1/quotas", status: 200}, {req: "GET /v1/usage", status: 200}, {req: "GET /v1/usage?prefix=a/&depth=2&limit=5&after=YS9iLw&consistency=stale&max_staleness=5s&min_revision=1", status: 200},
		{req: "GET /v1/auth/policies", status: 200}, {req: "GET /v1/auth/tokens", status: 200}, {req: "GET /v1/auth/state", status: 200}, {req: "GET /v1/auth/policies/p", status: 200}, {req: "GET /v1/auth/tokens/t", status: 200},
		{req: "GET /v1/auth/policies/none", status: 404}, {req: "GET /v1/auth/tokens/none", status: 404}, {req: "DELETE /v1/auth/tokens/t", status: 204}, {req: "DELETE /v1/auth/policies/p", status: 204},
		{req: "GET /livez?verbose=1", status: 200}, {req: "GET /readyz", status: 200}, {req: "GET /healthz?verbose", status: 200},
		{req: "GET /badger/stats", status: 200}, {req: "GET /metrics", status: 200}, {req: "GET /openapi.yaml", status: 200},
	}
	for i, at := range []string{"/v1/kv/k%d?", "/v1/kv?key=k%d&"} {
		at = fmt.Sprintf(at, i)
		rev := 0 // a revision that If-Match of the delete below does not name
		steps = append(steps, []step{
			{req: "PUT " + at + "ttl=30s", headers: []string{"Content-Type: text/plain", "If-None-Match: *", "Idempotency-Key: p" + strconv.Itoa(i)}, body: "value", status: 201},
			{req: "PUT " + at, headers: []string{"Content-Type: text/plain", "If-Match: *"}, body: "value", status: 204},
			{req: "PUT " + at + "previous=1", headers: []string{"Content-Type: text/plain"}, body: "\xffvalue", status: 200},
			{req: "GET " + at, status: 200}, {req: "GET " + at, headers: []string{"Accept: application/json"}, status: 200}, {req: "GET " + at, headers: []string{"Range: bytes=1-2"}, status: 206},
			{req: "GET " + at, headers: []string{"If-None-Match: *"}, status: 304}, {req: "HEAD " + at, status: 200}, {req: "GET " + at, headers: []string{"Range: bytes=99-"}, status: 416},
			{req: "POST " + at + "op=touch&ttl=60", status: 200}, {req: "POST " + at + "op=append&previous=1", headers: []string{"Content-Type: text/plain"}, body: "x", status: 200},
			{req: "POST " + at + "op=incr", status: 409}, {req: "DELETE " + at, headers: []string{fmt.Sprintf(`If-Match: "%d"`, rev)}, status: 412}, {req: "PUT " + at, headers: []string{"If-None-Match: *"}, body: "x", status: 412},
			{req: "POST " + at + "op=touch&ttl=60", headers: []string{`If-Match: "0"`}, status: 412}, {req: "GET " + at, headers: []string{`If-Match: "0"`}, status: 412},
			{req: "DELETE " + at + "previous=1", status: 200}, {req: "DELETE " + at + "previous=1", status: 200}, {req: "DELETE " + at, status: 404}, {req: "GET " + at, status: 404}, {req: "HEAD " + at, status: 404}, {req: "POST " + at + "op=touch&ttl=60", status: 404},
			{req: "POST " + at + "op=incr&by=5", status: 200}, {req: "DELETE " + at, status: 204},
			{req: "PUT " + at, headers: []string{"Idempotency-Key: t"}, body: "x", status: 409}, {req: "DELETE " + at, headers: []string{"Idempotency-Key: t"}, status: 409},
			{req: "GET " + at + "revision=2", status: 410},
		}...)
	}
	steps = append(steps, coordinationSteps()...)
	steps = append(steps,
		step{req: "POST /v1/txn", body: `{"then":[{"touch":{"key":"none","ttl":60}}]}`, status: 404}, step{req: "POST /v1/txn", body: `{"then":[{"delete":{"key":"a"}}]}`, headers: []string{"Idempotency-Key: t"}, status: 409},
		step{req: "GET /v1/history?key=b&revision=2", status: 410}, step{req: "GET /v1/revision?at=1h", status: 410},
		step{req: "GET /v1/undo?revision=2", status: 410}, step{req: "POST /v1/undo?since=1h", status: 410}, step{req: "POST /v1/compact", body: `{"at":"1h"}`, status: 410},
		step{req: "GET /v1/kv?revision=2", status: 410}, step{req: "GET /v1/watch?from=2", status: 410}, step{req: "GET /v1/snapshot?since=2", status: 410}, step{req: "POST /v1/pins", body: `{"revision":2,"ttl":"1h"}`, status: 410}, step{req: "DELETE /v1/pins/none", status: 404},
		step{req: "POST /v1/pins", body: `{"revision":2,"ttl":"1h"}`, headers: []string{"Idempotency-Key: t"}, status: 409}, step{req: "DELETE /v1/pins/none", headers: []string{"Idempotency-Key: t"}, status: 409},
		step{req: "POST /v1/txn?revision=2", body: `{"then":[{"get":{"key":"a"}}]}`, status: 410},
		step{req: "PUT /v1/kv/!badger!head", status: 201}, step{req: "GET /v1/snapshot?format=badger", status: 409},
		step{req: "PUT /v1/snapshot", headers: []string{"Content-Type: application/octet-stream"}, body: backupFile(t), status: 200},
		step{req: "POST /v1/auth/enable", headers: []string{"Content-Type: application/json"}, body: anAdmin, status: 204},
	)
	for _, s := range steps {
		s.headers = append(s.headers, "Sett-Request-Id: r-1")
		if isStream(s) && s.status == 200 {
			d.seeWatch(t, f, s)
			continue
		}
		d.see(t, f, s)
	}
	f.store.checks = []kv.Check{{Name: "raft", Detail: "no leader"}}
	f.store.live = errSecret
	for _, probe := range []string{"/livez", "/readyz", "/healthz"} {
		d.see(t, f, step{req: "GET " + probe, status: 503})
		d.see(t, f, step{req: "GET " + probe + "?verbose=1", status: 503})
		d.see(t, f, step{req: "GET " + probe + "?verbose=2", status: 400})
	}
	d.see(t, f, step{req: "GET /metrics?x=1", status: 400})
	d.see(t, f, step{req: "GET /openapi.yaml?x=1", status: 400})
}

func isStream(s step) bool {
	return strings.HasPrefix(s.req, "GET /v1/watch") || strings.Contains(s.req, "/observe")
}

// isCoordination reports whether s is a request for a lease, a lock, an election or a queue.
func isCoordination(s step) bool {
	return regexp.MustCompile(` /v1/(leases|locks|elections|queues)`).MatchString(s.req)
}

// coordinationSteps uses leases, locks and elections. The idempotency key "t" belongs to another request.
func coordinationSteps() []step {
	js, used, long := []string{"Content-Type: application/json"}, []string{"Idempotency-Key: t"}, strings.Repeat("k", 129)
	steps := []step{
		{req: "POST /v1/leases", headers: js, body: `{"id":"a","ttl":"1h"}`, status: 201}, {req: "POST /v1/leases", headers: js, body: `{"id":"b","ttl":3600}`, status: 201},
		{req: "POST /v1/leases", body: `{"id":"a","ttl":"1h"}`, status: 409}, {req: "PUT /v1/kv/%ff?lease=a", status: 201},
		{req: "PUT /v1/kv/k?lease=c", status: 404}, {req: "PUT /v1/kv?key=k&lease=c", status: 404},
		{req: "POST /v1/txn", headers: js, status: 200, body: `{"if":[{"prefix":"zz","lease":{"eq":"none"}},{"key":"zz","exists":false}],"then":[{"put":{"key":"z","value":"v","lease":"a"}},
			{"txn":{"if":[{"key":"z","fence":3}],"else":[{"put":{"key":"z","keep_value":true,"keep_lease":true}}]}},{"range":{"sort":"value","min_mod_revision":2,"count":true}}]}`},
		{req: "POST /v1/leases/a/renew", status: 200}, {req: "GET /v1/leases/a", status: 200}, {req: "GET /v1/leases?limit=1", status: 200},
		{req: "PUT /v1/kv/%fe%2Fb?lease=b", status: 201}, {req: "GET /v1/locks", status: 200}, {req: "GET /v1/locks?limit=1", status: 200},
		{req: "GET /v1/locks/l", status: 200}, {req: "GET /v1/elections/l", status: 404}, {req: "GET /v1/elections/l/observe", status: 200},
	}
	for _, at := range []string{"/v1/locks/", "/v1/elections/"} {
		steps = append(steps, []step{
			{req: "POST " + at + "l?lease=a", status: 200}, {req: "GET " + at + "l", status: 200}, {req: "POST " + at + "l?lease=b&timeout=0", status: 409},
			{req: "POST " + at + "l?lease=c", status: 404}, {req: "POST " + at + long + "?lease=a", status: 413}, {req: "DELETE " + at + "l?lease=b", status: 404},
			{req: "DELETE " + at + "l?lease=a", headers: used, status: 409}, {req: "DELETE " + at + "l?lease=a", status: 204},
		}...)
	}
	return append(steps, []step{
		{req: "POST /v1/elections/l?lease=a", status: 200}, {req: "PUT /v1/elections/l?lease=a", headers: []string{"Content-Type: text/plain"}, body: "\xff", status: 200},
		{req: "PUT /v1/elections/l?lease=b", status: 409}, {req: "PUT /v1/elections/l?lease=a", body: strings.Repeat("v", 1<<20+1), status: 413},
		{req: "GET /v1/elections/l/observe", status: 200}, {req: "GET /v1/elections/l/observe", headers: []string{"Accept: text/event-stream"}, status: 200},
		{req: "POST /v1/elections/l/resign?lease=a", headers: used, status: 409}, {req: "POST /v1/elections/l/resign?lease=a", status: 204}, {req: "POST /v1/elections/l/resign?lease=a", status: 404},
		{req: "DELETE /v1/leases/a", headers: used, status: 409}, {req: "DELETE /v1/leases/a", status: 204},
		{req: "DELETE /v1/leases/a", status: 404}, {req: "GET /v1/leases/a", status: 404}, {req: "POST /v1/leases/a/renew", status: 404},
	}...)
}

// seeWatch reads a watch until its server stops.
func (d *description) seeWatch(t *testing.T, f *fixture, s step) {
	t.Helper()
	other := fixtureOf(t, f.store.node, func(c *Config) { c.WatchProgress = time.Millisecond })
	other.store.onWatch = func(ctx context.Context, q kv.Watch) (request.Watcher, error) {
		w, err := other.store.session.Watch(ctx, q)
		if err != nil {
			return nil, err
		}
		return &drainingWatcher{Watcher: w, drain: other.srv.Drain}, nil
	}
	d.see(t, other, s)
}

// drainingWatcher calls drain after its third batch, so a watch has shown its events and its progress by then.
type drainingWatcher struct {
	request.Watcher
	drain   func()
	batches int
}

func (w *drainingWatcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	if w.batches++; w.batches > 3 {
		w.drain()
	}
	return w.Watcher.Next(ctx)
}

// theRequests returns a valid request for each operation that can fail in the common ways.
func theRequests(backupFile string) []step {
	js := []string{"Content-Type: application/json"}
	return []step{
		{req: "GET /v1/kv/k?"}, {req: "PUT /v1/kv/k?", body: "v"}, {req: "POST /v1/kv/k?op=incr&"}, {req: "DELETE /v1/kv/k?"},
		{req: "GET /v1/kv?"}, {req: "PUT /v1/kv?key=k&", body: "v"}, {req: "POST /v1/kv?", body: `{"delete":"a"}`, headers: []string{loadType}}, {req: "DELETE /v1/kv?prefix=k&"},
		{req: "POST /v1/txn?", body: `{"then":[{"delete":{"key":"a"}}]}`, headers: js}, {req: "GET /v1/watch?"}, {req: "GET /v1/pins?"},
		{req: "POST /v1/compact?", body: `{"revision":2}`, headers: js}, {req: "POST /v1/pins?", body: `{"revision":2,"ttl":"1h"}`, headers: js}, {req: "DELETE /v1/pins/a?"},
		{req: "GET /v1/cluster?"}, {req: "POST /v1/cluster/members?", body: `{"id":"n4","raft_addr":"h:1","http_addr":"h:2"}`, headers: js}, {req: "DELETE /v1/cluster/members/n4?"},
		{req: "POST /v1/cluster/members/n4/promote?"}, {req: "POST /v1/cluster/members/n4/demote?"}, {req: "POST /v1/cluster/transfer?", body: `{}`, headers: js},
		{req: "PUT /v1/cluster/settings?", body: `{}`, headers: js}, {req: "GET /v1/status?"}, {req: "GET /badger/stats?"}, {req: "POST /v1/snapshot?"}, {req: "GET /v1/snapshot?"},
		{req: "GET /v1/snapshot/etcd?"},
		{req: "POST /v1/cluster/init?"},
		{req: "POST /v1/backup?"},
		{req: "GET /v1/cluster/restores?"}, {req: "PUT /v1/cluster/restores?", body: `{"version":1}`, headers: js},
		{req: "GET /v1/standby/source/data?part=head&"}, {req: "POST /v1/standby/source/fence?", body: anOrder, headers: js},
		{req: "GET /v1/standby?"}, {req: "PUT /v1/standby?", body: aSource, headers: js},
		{req: "POST /v1/standby/switch?", body: aStep, headers: js},
		{req: "PUT /v1/snapshot?", body: backupFile, headers: []string{"Content-Type: application/octet-stream"}},
		{req: "GET /v1/revision?at=now&"}, {req: "GET /v1/changes?"}, {req: "GET /v1/undo?from=2&"}, {req: "POST /v1/undo?from=2&"},
		{req: "GET /v1/history?key=k&"}, {req: "GET /v1/auth/whoami?"},
		{req: "GET /v1/leases?"}, {req: "POST /v1/leases?", body: `{"ttl":"1h"}`, headers: js}, {req: "GET /v1/leases/a?"}, {req: "DELETE /v1/leases/a?"}, {req: "POST /v1/leases/a/renew?"},
		{req: "GET /v1/locks?"}, {req: "GET /v1/locks/l?"}, {req: "POST /v1/locks/l?lease=a&"}, {req: "DELETE /v1/locks/l?lease=a&"}, {req: "GET /v1/elections/l?"}, {req: "POST /v1/elections/l?lease=a&"},
		{req: "PUT /v1/elections/l?lease=a&"}, {req: "DELETE /v1/elections/l?lease=a&"}, {req: "POST /v1/elections/l/resign?lease=a&"}, {req: "GET /v1/elections/l/observe?"},
		{req: "GET /v1/queues?"},
		{req: "GET /v1/queues/q?"}, {req: "POST /v1/queues/q/add?"}, {req: "POST /v1/queues/q/take?"},
		{req: "POST /v1/queues/q/finish?id=a&fence=2&"}, {req: "POST /v1/queues/q/release?id=a&fence=2&"},
		{req: "POST /v1/queues/q/extend?id=a&fence=2&"}, {req: "POST /v1/queues/q/retry?id=a&"},
		{req: "GET /v1/top?"}, {req: "GET /v1/usage?"}, {req: "GET /v1/quotas?"}, {req: "PUT /v1/quotas?", body: `{"prefix":"a/","keys":5}`, headers: js},
		{req: "GET /v1/auth/policies?"}, {req: "GET /v1/auth/policies/p?"}, {req: "GET /v1/auth/tokens/t?"}, {req: "PUT /v1/auth/policies/p?", body: `{}`, headers: js}, {req: "DELETE /v1/auth/policies/p?"},
		{req: "GET /v1/auth/tokens?"}, {req: "GET /v1/auth/state?"}, {req: "PUT /v1/auth/tokens/t?", body: aToken, headers: js}, {req: "DELETE /v1/auth/tokens/t?"}, {req: "POST /v1/auth/enable?", body: anAdmin, headers: js},
	}
}

const (
	aHash   = `"sha256":"000102030405060708090a0b0c0d0e0f101112131415161718191a1b1c1d1e1f"}`
	anAdmin = "{" + aHash
	aToken  = `{"policy":"p",` + aHash
)

// seeMalformed sends malformed bodies. The server rejects them, and the description must reject them, too.
func (d *description) seeMalformed(t *testing.T) {
	const js, txn = "Content-Type: application/json", "POST /v1/txn"
	for req, bodies := range map[string][]string{
		"PUT /v1/quotas": {`{"keys":5}`, `{"prefix":"a/","prefix_base64":"YS8="}`, `{"prefix":"a/","keys":-1}`, `{"prefix":"a/","max":1}`},
		"POST /v1/kv": {
			`{"key":"a","value":"v","value_base64":"dg=="}`, `{"key":"a","value":"v","ttl":5,"expires_at":"2031-01-02T03:04:05Z"}`, `{"key":"a"}`,
			`{"key":"a","key_base64":"YQ==","value":"v"}`, `{"value":"v"}`, `{"key":"","value":"v"}`, `{"key":"a","value":1}`, `{"delete":""}`, `{"delete":"a","key":"b"}`, `{"end":false}`,
		},
		txn: {
			`{"then":[{"put":{"key":"a","value":"v","value_base64":"dg=="}}]}`, `{"then":[{"append":{"key":"a","value":"v","value_base64":"dg=="}}]}`, `{"then":[{"put":{"key":"a"}}]}`,
			`{"then":[{"put":{"value":"v"}}]}`, `{"then":[{"get":{"key":"a"},"delete":{"key":"a"}}]}`, `{"then":[{}]}`, `{"then":{}}`, `{"than":[]}`, `{"if":[{"key":"a"}]}`,
			`{"if":[{"key":"a","version":{"eq":-1}}]}`, `{"then":[{"range":{"limit":0}}]}`, `{"then":[{"touch":{"key":"a"}}]}`,
		},
		"POST /v1/pins":             {`{"revision":0,"ttl":"1h"}`, `{"revision":2}`, `{"ttl":"1h"}`, `{"revision":-1,"ttl":"1h"}`, `{"revision":2,"ttl":true}`},
		"POST /v1/leases":           {`{}`, `{"ttl":true}`, `{"ttl":"10s","id":7}`, `{"ttl":"10s","id":"xyz"}`, `{"ttl":"10s","keys":[]}`},
		"POST /v1/compact":          {`{"revision":0}`, `{}`, `{"revision":"1"}`},
		"POST /v1/cluster/members":  {`{"id":"n4"}`, `{"id":4,"raft_addr":"h:1","http_addr":"h:2"}`, `{"id":"n4","raft_addr":"h:1","http_addr":"h:2","vote":true}`},
		"POST /v1/cluster/transfer": {`{"to":1}`, `{"from":"n1"}`},
		"PUT /v1/cluster/settings":  {`{"max_key_bytes":"9"}`, `{"max_key_bytes":0}`, `{"max_keys":9}`},
		"PUT /v1/auth/policies/p":   {`{"cluster":["read"]}`, `{"prefixes":[{"prefix":"a","rights":["auth"]}]}`, `{"prefixes":[{"prefix":"a","prefix_base64":"YQ==","rights":[]}]}`, `{"name":1}`},
		"PUT /v1/auth/tokens/t":     {`{"policy":"p"}`, `{"policy":"p","sha256":"00"}`, `{"policy":"p","token":"secret"}`},
		"POST /v1/auth/enable":      {`{}`, `{"sha256":1}`},
	} {
		method, target, _ := strings.Cut(req, " ")
		header := js
		if req == "POST /v1/kv" {
			header = loadType
		}
		for _, body := range bodies {
			f := sharedFixture(t)
			request := func() *http.Request {
				r := httptest.NewRequest(method, target, strings.NewReader(body))
				addHeaders(t, r, []string{header})
				return r
			}
			w := httptest.NewRecorder()
			f.srv.Handler().ServeHTTP(w, request())
			if w.Code != http.StatusBadRequest {
				t.Errorf("%s %s: status %d; body %.300s", req, body, w.Code, w.Body)
			}
			if ok, _ := d.check.ValidateHttpRequest(request()); ok {
				t.Errorf("%s %s is rejected, but valid according to the description", req, body)
			}
		}
	}
}

// seeBadRequests sends requests with the errors that every operation rejects.
func (d *description) seeBadRequests(t *testing.T) {
	for _, s := range d.requests {
		f := sharedFixture(t)
		bad := s
		bad.req, bad.status = s.req+"nonsense=1", 400
		d.see(t, f, bad)
		if !strings.HasPrefix(s.req, "GET ") {
			foreign := s
			foreign.headers, foreign.status = append(slices.Clone(s.headers), "Sec-Fetch-Site: cross-site"), 403
			d.see(t, f, foreign)
		}
		redirect := s
		redirect.req, redirect.status = s.req+"redirect=1", 307
		if strings.HasPrefix(s.req, "GET /v1/kv") || strings.HasPrefix(s.req, "GET /v1/pins") || s.req == "GET /v1/usage?" || s.req == "GET /v1/revision?at=now&" || s.req == "GET /v1/history?key=k&" || strings.HasPrefix(s.req, "GET /v1/snapshot") {
			redirect.req += "&consistency=leader"
		}
		f.store.lead("n2", "127.0.0.1:1")
		switch s.req {
		case "GET /v1/watch?", "GET /v1/changes?", "GET /v1/undo?from=2&", "GET /v1/snapshot/etcd?", "GET /v1/auth/whoami?", "GET /v1/auth/policies?", "GET /v1/auth/tokens?", "GET /v1/auth/state?", "GET /v1/auth/policies/p?", "GET /v1/auth/tokens/t?", "GET /v1/quotas?", "GET /v1/top?", "GET /v1/cluster?", "GET /v1/status?", "GET /badger/stats?", "POST /v1/snapshot?": // these concern only the node that is asked
		case "GET /v1/cluster/restores?", "POST /v1/cluster/init?":
		case "GET /v1/standby?", "GET /v1/standby/source/data?part=head&", "POST /v1/standby/source/fence?":
		default:
			if !isCoordination(s) || !strings.HasPrefix(s.req, "GET ") {
				d.see(t, f, redirect)
			}
		}
	}
	d.seeRejected(t)
	f := sharedFixture(t)
	long := strings.Repeat("k", 65)
	for _, s := range []step{
		{req: "GET /v1/kv/" + long}, {req: "PUT /v1/kv/" + long, body: "v"}, {req: "POST /v1/kv/" + long + "?op=incr"}, {req: "DELETE /v1/kv/" + long},
		{req: "GET /v1/kv?key=" + long}, {req: "PUT /v1/kv?key=" + long, body: "v"}, {req: "POST /v1/kv", body: `{"delete":"` + long + `"}`, headers: []string{loadType}}, {req: "DELETE /v1/kv?start=" + strings.Repeat("k", kv.MaxKeyBytesBound+2)},
		{req: "POST /v1/txn", body: `{"then":[{"get":{"key":"` + long + `"}}]}`}, {req: "GET /v1/watch?key=" + long}, {req: "GET /v1/history?key=" + long},
	} {
		s.status = 413
		d.see(t, f, s)
	}
	for _, s := range d.requests {
		if s.body != "" && !strings.HasPrefix(s.req, "PUT /v1/kv") && !strings.HasPrefix(s.req, "PUT /v1/snapshot") && !strings.HasPrefix(s.req, "POST /v1/kv") && !strings.HasPrefix(s.req, "POST /v1/txn") {
			s.body, s.status = strings.Repeat(" ", httpapi.MaxAdminBodyBytes+1), 413
			if strings.Contains(s.req, "/v1/standby") {
				s.body = strings.Repeat(s.body, 4)
			}
			d.see(t, f, s)
		}
	}
}

// seeBatches sends batches, whose status doesn't depend on the store.
func (d *description) seeBatches(t *testing.T) {
	see := func(f *fixture, status int, body string, headers ...string) {
		d.see(t, f, step{req: "POST /v1/batch", status: status, body: body, headers: append(headers, loadType)})
	}
	const calls = `{"method":"PUT","path":"/v1/kv/b","headers":{"If-Match":"*"},"body_base64":"AP8="}` + "\n" + `{"method":"GET","path":"/v1/kv?key=b"}`
	f := sharedFixture(t)
	see(f, 200, calls)
	see(f, 400, "{}")
	see(f, 403, calls, "Sec-Fetch-Site: cross-site")
	see(f, 413, strings.Repeat(calls+"\n", 200))
	see(sharedFixture(t, locked), 401, calls)
	(&budget.Grant{Account: f.srv.Requests()}).Add(f.srv.Requests().Capacity() + httpapi.AdminRequests)
	see(f, 429, calls)
	f.store.absent = kv.NotApplied(kv.CodeNotReady, "it was removed")
	see(f, 503, calls)
}

// seeRejected sends requests without a valid token, and with one that may not send them.
func (d *description) seeRejected(t *testing.T) {
	for _, s := range append(slices.Clone(d.requests), step{req: "GET /metrics"}) {
		f := sharedFixture(t, func(c *Config) {
			c.Login = func(context.Context, string) (Session, error) {
				return nil, kv.NotApplied(kv.CodeUnauthenticated, "who?")
			}
		})
		s.status = 401
		d.see(t, f, s)
		if s.req != "GET /v1/cluster?" && s.req != "GET /v1/status?" {
			f := sharedFixture(t)
			f.store.fail = kv.NotApplied(kv.CodeForbidden, "no")
			s.status = 403
			d.see(t, f, s)
		}
	}
}

// seeFailures makes the store fail in each way that is possible for a request.
func (d *description) seeFailures(t *testing.T) {
	const all = "internal no-leader timeout "
	may := func(s step) string {
		switch {
		case s.req == "POST /v1/undo?from=2&", s.req == "POST /v1/leases/a/renew?", s.req == "PUT /v1/cluster/settings?":
			return all + "overloaded standby"
		case strings.HasPrefix(s.req, "GET /v1/kv"), strings.HasPrefix(s.req, "GET /v1/watch"),
			strings.HasPrefix(s.req, "DELETE /v1/kv/"), strings.HasPrefix(s.req, "POST /v1/pins"),
			strings.HasPrefix(s.req, "DELETE /v1/pins"), strings.HasPrefix(s.req, "POST /v1/compact"):
			return all + "overloaded"
		case strings.HasPrefix(s.req, "PUT /v1/kv"), strings.HasPrefix(s.req, "POST /v1/kv"), strings.HasPrefix(s.req, "POST /v1/txn"), strings.HasPrefix(s.req, "DELETE /v1/kv?"):
			return all + "overloaded disk-full quota-exceeded"
		case s.req == "POST /v1/leases?", strings.HasSuffix(s.req, "/l?lease=a&") && !strings.HasPrefix(s.req, "DELETE "):
			return all + "disk-full"
		case strings.HasPrefix(s.req, "GET /v1/standby/source/"):
			return all + "conflict compacted"
		case s.req == "POST /v1/standby/source/fence?", s.req == "PUT /v1/cluster/restores?":
			return all + "conflict too-large"
		case s.req == "POST /v1/cluster/init?":
			return all + "conflict"
		case s.req == "GET /v1/snapshot/etcd?":
			return all + "disk-full"
		case s.req == "POST /v1/backup?", s.req == "PUT /v1/standby?", s.req == "POST /v1/standby/switch?":
			return all + "conflict"
		case strings.HasPrefix(s.req, "POST /v1/queues/"):
			return all + "conflict too-large disk-full"
		case s.req == "GET /v1/locks?":
			return all + "too-large"
		case strings.HasPrefix(s.req, "PUT /v1/snapshot"):
			return all + "conflict too-large overloaded disk-full"
		case strings.HasPrefix(s.req, "POST /v1/cluster/members?"), strings.HasPrefix(s.req, "PUT /v1/quotas"), strings.Contains(s.req, "/v1/auth/") && !strings.HasPrefix(s.req, "GET "):
			return all + "conflict overloaded"
		case strings.Contains(s.req, "/v1/cluster/members/"), strings.Contains(s.req, "transfer"):
			return all + "conflict not-found overloaded"
		}
		return all
	}
	for _, s := range d.requests {
		if s.req == "GET /v1/cluster?" || s.req == "GET /v1/status?" || s.req == "GET /badger/stats?" { // these fail only through a bug
			f := sharedFixture(t)
			f.store.panics = true
			s.status = 500
			d.see(t, f, s)
			f.store.absent = kv.NotApplied(kv.CodeNotReady, "it was removed")
			s.status = 503
			d.see(t, f, s)
			continue
		}
		for code := range strings.FieldsSeq(may(s)) {
			f := sharedFixture(t)
			f.store.fail = kv.NotApplied(kv.Code(code), "as a test has it")
			s.status, _ = statusOf(kv.Code(code))
			d.see(t, f, s)
		}
	}
	// A node that serves as many requests as it can. Watches have their own limit.
	for _, s := range d.requests {
		if strings.HasPrefix(s.req, "GET /v1/watch") {
			continue
		}
		f := sharedFixture(t)
		(&budget.Grant{Account: f.srv.Requests()}).Add(f.srv.Requests().Capacity() + httpapi.AdminRequests)
		s.status = 429
		d.see(t, f, s)
	}
	// Errors with an unknown outcome.
	for _, s := range d.requests {
		if strings.HasPrefix(s.req, "GET ") {
			continue
		}
		f := sharedFixture(t)
		f.store.fail = kv.Unknown(nil, "lost")
		s.status = 504
		d.see(t, f, s)
	}
}
