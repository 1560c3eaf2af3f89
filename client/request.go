package client

import (
	"net/http"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// request is one call of the API, independent of the endpoint.
type request struct {
	method string
	// path is decoded. rawPath is percent-encoded, or "" if it equals path.
	path, rawPath string
	query         url.Values
	header        http.Header
	body          []byte
	// upload is a body that can be read only once.
	upload *upload
	// stream is true if the caller reads the body of a successful response as a stream.
	stream bool
	// write is true if the request changes something.
	write bool
	// idempotent is true if a write may be sent again after an unknown outcome: it has an
	// idempotency key, or it is an idempotent change of the cluster.
	idempotent bool
	// once is the idempotency key, or "".
	once string
	// forwarded is true if the leader serves the request, so that the client tries it first.
	forwarded bool
	// untimed is true if the request gets no timeout parameter from newRequest.
	untimed bool
	// heartbeat is true if the node writes to the stream at intervals, so that the stream needs no probes.
	heartbeat bool
	// waits is true if the response may take any time. The client probes the node meanwhile.
	waits bool
	// anyName is true if rawPath has a name that may contain slashes.
	anyName bool
	// batchable is true if the request is for one key, and its next attempt may go in a batch.
	batchable bool
	// cluster is the id of the cluster whose revisions the request continues, or "".
	cluster string
}

func read(path string) request { return request{method: http.MethodGet, path: path} }

// change returns an administrative request with a JSON body, or without a body if it is nil.
func change(method, path string, body any) request {
	r := request{method: method, path: path, header: http.Header{}, write: true, forwarded: true, idempotent: true}
	if body != nil {
		r.body, _ = wire.Marshal(body) // strings and numbers always marshal
		r.header.Set("Content-Type", "application/json")
	}
	return r
}

// writes makes r a write with an idempotency key. It generates a random key if key is empty.
func (r *request) writes(key string) {
	r.write, r.forwarded = true, true
	r.setOnce(key)
}

// check rejects a key that no cluster accepts, because a node's HTTP library would reject the request line before the node
// could tell why. It also rejects a name such as ../x, which a proxy could turn into the path of another resource.
func (r *request) check() error {
	key, ok := strings.CutPrefix(r.path, keyPrefix)
	if !ok {
		key = r.query.Get("key")
	}
	var e *kv.Error
	switch dir, name := path.Split(r.path); {
	case len(key) > kv.MaxKeyBytesBound:
		e = kv.Errorf(kv.CodeTooLarge, "the key has %d bytes, and no cluster allows more than %d: use a shorter key", len(key), kv.MaxKeyBytesBound)
	case !r.anyName && (name == "" || path.Clean(dir)+"/" != dir):
		e = kv.Errorf(kv.CodeInvalidArgument, "the name or id in %s is empty or has a slash: check it", wire.Quote(r.path))
	default:
		return nil
	}
	if r.write {
		e.Outcome = kv.OutcomeNotApplied
	}
	return e
}

// setReadOptions adds the parameters of o to q.
func setReadOptions(q url.Values, o kv.ReadOptions) {
	if o.Consistency != kv.Linearizable {
		q.Set("consistency", o.Consistency.String())
	}
	if o.Revision != 0 {
		q.Set("revision", formatRevision(o.Revision))
	}
	if o.MinRevision != 0 {
		q.Set("min_revision", formatRevision(o.MinRevision))
	}
	if o.MaxStaleness != 0 {
		q.Set("max_staleness", o.MaxStaleness.String())
	}
}

func setFlag(q url.Values, name string, on bool) {
	if on {
		q.Set(name, "1")
	}
}

func formatRevision(r kv.Revision) string { return strconv.FormatUint(uint64(r), 10) }

// escapeKey percent-encodes every byte of a key that is not unreserved in a URL. That includes
// the slash, so that no proxy takes it for a path separator.
func escapeKey(key string) string {
	const hex = "0123456789ABCDEF"
	// URL libraries remove path segments that consist of dots, so encode those dots too.
	dots := strings.Trim(key, ".") == ""
	var b strings.Builder
	for i := range len(key) {
		if ch := key[i]; reserved(rune(ch)) || dots {
			b.Write([]byte{'%', hex[ch>>4], hex[ch&15]})
		} else {
			b.WriteByte(ch)
		}
	}
	return b.String()
}
