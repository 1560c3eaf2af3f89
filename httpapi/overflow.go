package httpapi

import (
	"bufio"
	"bytes"
	"io"
	"net/http"

	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// overflow returns a listener's Overflow. respond returns the response to a request that can be read.
func overflow(respond func(r *http.Request, why *kv.Error) *http.Response) func(io.Reader) listener.Responder {
	return func(request io.Reader) listener.Responder {
		r, err := http.ReadRequest(bufio.NewReader(request))
		if err != nil {
			return writeRejection
		}
		return func(w io.Writer, why *kv.Error) error {
			resp := respond(r, why)
			defer resp.Body.Close()
			resp.Request = r // the response to HEAD has no body
			return resp.Write(w)
		}
	}
}

// respondWhenFull serves /livez beyond the limits on connections, because a restart of a full node would only move its
// clients to the next one. /readyz is rejected like other requests: a full node should get no further clients.
func (s *Server) respondWhenFull(r *http.Request, why *kv.Error) *http.Response {
	if isRead(r) && r.URL.EscapedPath() == "/livez" {
		return probeResponse(r, s.cfg.ID, liveChecks(s.gate.Store().Live()))
	}
	p := wire.NewProblem(why)
	if !failsAsEvent(r, p.Status) {
		return problemResponse(why)
	}
	resp := lastResponse(http.StatusOK, eventStream, retryEvent(p, why.RetryAfter))
	s.site.AddCORSHeaders(resp.Header, r)
	return resp
}

func isRead(r *http.Request) bool { return r.Method == http.MethodGet || r.Method == http.MethodHead }

// writeRejection writes a problem as the HTTP/1 response of a connection that the listener rejects.
func writeRejection(w io.Writer, why *kv.Error) error {
	resp := problemResponse(why)
	defer resp.Body.Close()
	return resp.Write(w)
}

func problemResponse(why *kv.Error) *http.Response {
	p := wire.NewProblem(why)
	return lastResponse(p.Status, wire.ProblemType, appendJSONLine(nil, p))
}

// lastResponse returns an HTTP/1 response that ends its connection.
func lastResponse(status int, contentType string, body []byte) *http.Response {
	h := protection.Clone()
	h.Set("Content-Type", contentType)
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		h.Set("Retry-After", "1")
	}
	return &http.Response{
		StatusCode: status, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: h,
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}
}
