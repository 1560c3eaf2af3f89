package httpapi

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/front/gate"
	"github.com/settkv/sett/kv"
)

// The advice in this file must not lead to a wrong result: it never drops a condition, and never widens a range.
const (
	adviceStore = "to store a value, send it as the body of PUT /v1/kv/KEY"
	adviceMatch = `to write only at a revision, send the header If-Match: "REVISION"; ` +
		"to create only (cas=0), If-None-Match: *"
	adviceWatch = "GET /v1/watch?key=KEY follows a key, and GET /v1/watch?prefix=KEY all keys with that prefix"
	adviceLease = `POST /v1/leases with {"ttl":"10s"} grants a lease, POST /v1/leases/ID/renew renews it, ` +
		"and DELETE /v1/leases/ID revokes it and deletes its keys"
	adviceLock = "POST /v1/locks/NAME?lease=ID takes a lock, and DELETE /v1/locks/NAME?fence=N&lease=ID releases it; " +
		"the lease has the ttl"
	adviceQueue = "POST /v1/queues/NAME/add adds its body as a job, POST /v1/queues/NAME/take takes one, " +
		"and POST /v1/queues/NAME/finish?id=ID&fence=N finishes it"
	adviceRestore = "GET /v1/snapshot downloads a backup, and PUT /v1/snapshot replaces all data by the one in its body"
)

// bodyShapes has the JSON body of each route that takes one.
var bodyShapes = map[string]string{
	"txn":         `{"if":[{"key":K,"mod_revision":{"eq":N}}],"then":[{"put":{"key":K,"value":V}}]}`,
	"leases":      `{"ttl":"10s"}`,
	"compact":     `{"revision":N}`,
	"pins":        `{"revision":N,"ttl":"1h"}`,
	"quotas":      `{"prefix":P,"keys":N,"bytes":N}`,
	"members":     `{"id":ID,"raft_addr":ADDRESS,"http_addr":ADDRESS}`,
	"transfer":    `{"to":ID}`,
	"settings":    `{"max_value_bytes":N}`,
	"policy":      `{"prefixes":[{"prefix":P,"rights":["read"]}]}`,
	"token":       `{"policy":NAME,"sha256":HASH}`,
	"auth_enable": `{"sha256":HASH}`,
	"login":       `{"name":NAME,"password":PASSWORD}`,
}

// methodAdvice has advice by route, for a wrong method whose purpose may belong to another path.
var methodAdvice = map[string]string{
	"leases": adviceLease, "lease": adviceLease, "locks": adviceLock, "lock": adviceLock, "backup": adviceRestore,
	"queue":    adviceQueue,
	"members":  "GET /v1/cluster lists the members",
	"member":   "GET /v1/cluster lists the members",
	"settings": "GET /v1/cluster has the settings",
	"policies": "PUT /v1/auth/policies/NAME sets a policy",
	"tokens":   "PUT /v1/auth/tokens/NAME sets a token",
	"quotas":   `PUT /v1/quotas with only {"prefix":P} removes a quota, and with "keys" or "bytes" sets one`,
}

// pathAdvice has advice for the paths that Consul, etcd or a guess suggest, by their beginning. Sett's clients send
// none of them, so they still recognize wire.NoSuchResource.
var pathAdvice = []struct{ prefix, text string }{
	{"/kv/", "keys are at /v1/kv/KEY"}, {"/v1/key", "keys are at /v1/kv/KEY"}, {"/v2/keys", "keys are at /v1/kv/KEY"},
	{"/v3/", "etcd's API is on another port, which the setting etcd-addr opens"},
	{"/v1/session/", adviceLease}, {"/v1/lease", adviceLease}, {"/v1/lock", adviceLock}, {"/v1/watch/", adviceWatch},
	{"/v1/history/", "GET /v1/history?key=KEY lists the changes of a key"},
	{"/v1/restore", adviceRestore}, {"/v1/queue", adviceQueue},
	{"/v1/status/", "GET /v1/cluster has the leader and the members"},
	{"/v1/operator/", "GET /v1/cluster has the leader and the members"},
	{"/v1/acl/", "see /v1/auth/tokens and /v1/auth/policies"},
	{"/health", "see /healthz"}, {"/v1/health", "see /healthz"},
}

// nameRightRequest adds to e the request that the client has probably meant, if there is one.
func (x *exchange) nameRightRequest(e *kv.Error) {
	text := x.rightRequest(e)
	if text == "" {
		return
	}
	if e.HintText == e.Msg { // a client that rewords the hint drops this advice with it
		e.HintText += "; " + text
	}
	e.Msg += "; " + text
}

func (x *exchange) rightRequest(e *kv.Error) string {
	route := x.call.Route
	switch {
	case e.Hint == kv.HintUnknownRoute && route == gate.NoRoute:
		return rightPath(x.call.Path)
	case e.Code == kv.CodeMethodNotAllowed && route == "queue" && x.r.Method == http.MethodDelete:
		return "DELETE /v1/kv/NAME/_jobs/ID deletes one job, and DELETE /v1/kv?prefix=NAME/_ all; " + adviceQueue
	case e.Code == kv.CodeMethodNotAllowed:
		return methodAdvice[route]
	case x.call.Write && bodyShapes[route] != "" && misplacesFields(e):
		return "this request takes a JSON object as its body, such as " + bodyShapes[route]
	case route == routeKey || route == routeKeyQuery || route == routeRange:
		return x.rightKeyRequest(e)
	case e.Hint != kv.HintUnknownParam:
		return ""
	case route == "lock" && (e.Param == "ttl" || e.Param == "lease"):
		return adviceLock
	case (route == "lock" || route == "queue_take") && e.Param == "wait":
		return "timeout=1m bounds the wait"
	case route == "queue_add" && e.Param == "id":
		return "PUT /v1/kv/NAME/_jobs/ID adds a job with your own id"
	}
	return rightParam(e.Param)
}

// misplacesFields reports whether e is about a query parameter that is unknown, or about the shape of a JSON body.
func misplacesFields(e *kv.Error) bool {
	const maxBytes = 240 // a longer message lists the fields already
	return e.Hint == kv.HintUnknownParam || e.Hint == kv.HintJSON && e.Param == "" && len(e.Msg) <= maxBytes
}

func rightPath(path string) string {
	if strings.Contains(path, "//") || path != "/" && strings.HasSuffix(path, "/") {
		return "the path lacks a name after a slash, or has a slash too many"
	}
	for _, a := range pathAdvice {
		if strings.HasPrefix(path, a.prefix) {
			return a.text
		}
	}
	return ""
}

// rightParam returns advice for an unknown parameter that does not depend on the route.
func rightParam(name string) string {
	switch {
	case name == "token":
		return "send a token in the header Authorization: Bearer TOKEN"
	case name == "cursor" || name == "next" || name == "offset" || name == "page":
		return `a list that takes the parameter after continues at the "next" of its last page`
	case strings.HasSuffix(name, "[]"):
		return "repeat a parameter without brackets; axios does so with paramsSerializer: {indexes: null}"
	}
	return ""
}

// rightKeyRequest returns advice for a request of a key or a range. Sett's clients send an empty key, and one that ends
// in / or *, in the query. So their users get no advice about HTTP.
func (x *exchange) rightKeyRequest(e *kv.Error) string {
	key, inPath := "", x.call.Route == routeKey
	if inPath {
		key = x.pathName()
	}
	switch {
	case inPath && key == "" && e.Code == kv.CodeInvalidArgument:
		return "a key follows /v1/kv/, and a range is at /v1/kv?prefix=PREFIX, without the slash"
	case e.Hint == kv.HintUnknownParam:
		return x.rightKeyParam(e.Param, key)
	case e.Code == kv.CodeNotFound && (strings.HasSuffix(key, "/") || strings.HasSuffix(key, "*")):
		return x.rangeRequest(key)
	case e.Code == kv.CodeInvalidArgument && !inPath && x.r.Method == http.MethodPut && x.r.URL.RawQuery == "":
		return adviceStore
	}
	return ""
}

// rightKeyParam returns advice for a parameter of Consul, of etcd's v2 API or of another method. key is from the path.
func (x *exchange) rightKeyParam(name, key string) string {
	switch name {
	case "recurse", "recursive":
		if !asksForAllKeys(x.r.URL.Query(), name) {
			return ""
		}
		if name == "recursive" && key != "" { // etcd's v2 API means a directory
			key = strings.TrimSuffix(key, "/") + "/"
		}
		return x.rangeRequest(key)
	case "prefix":
		return x.rangeRequest("") // its value may narrow the key
	case "keys", "separator":
		return withKey("GET /v1/kv?prefix=KEY&keys_only=1 lists keys, and delimiter=/ stops at directories", key)
	case "cas", "prevIndex", "prevExist", "revision":
		return adviceMatch
	case "index", "wait", "waitIndex", "watch":
		return withKey(adviceWatch, key)
	case "acquire", "release":
		return adviceLock
	case "stale", "consistent":
		return "reads are linearizable, unless they have consistency=stale or consistency=leader"
	case "op":
		return "op needs the method POST"
	case "value":
		if x.r.URL.Query().Has("op") {
			return "op=incr takes its amount as by=N, and op=append its text as the body"
		}
		return adviceStore
	case "lease":
		return "only a PUT, which replaces the value, takes a lease"
	}
	return rightParam(name)
}

// asksForAllKeys reports whether the parameter flag is on, and no other one could narrow the request.
func asksForAllKeys(query url.Values, flag string) bool {
	on := slices.Contains([]string{"", "1", "true"}, strings.ToLower(query.Get(flag)))
	for _, name := range []string{flag, "dc", "token", "stale", "consistent", "pretty", "keys", "index", "wait"} {
		query.Del(name)
	}
	return on && len(query) == 0
}

// rangeRequest names the request with the same method for all keys with a prefix or a pattern, if there is one.
func (x *exchange) rangeRequest(key string) string {
	verb := map[string]string{http.MethodGet: "lists", http.MethodDelete: "deletes"}[x.r.Method]
	prefix := strings.TrimSuffix(key, "*")
	switch {
	case verb == "":
		return ""
	case strings.Contains(prefix, "*"):
		return withKey(x.r.Method+" /v1/kv?match=KEY "+verb+" all keys that match, where * includes slashes", prefix+"*")
	}
	return withKey(x.r.Method+" /v1/kv?prefix=KEY "+verb+" all keys with that prefix", prefix)
}

// withKey replaces the word KEY in a query. It keeps the word for a long key, because a part of it would select more.
func withKey(advice, key string) string {
	const maxKeyBytes = 128
	if key == "" || len(key) > maxKeyBytes {
		return advice
	}
	return strings.ReplaceAll(advice, "KEY", strings.ReplaceAll(url.QueryEscape(key), "%2F", "/"))
}
