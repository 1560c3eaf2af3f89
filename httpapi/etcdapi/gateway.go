package etcdapi

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/kv"
)

// jsonCopies is how many times its size a JSON request takes in memory before it is decoded.
const jsonCopies = 3

var errNoGateway = status.Error(codes.NotFound, "sett: --enable-grpc-gateway=false has turned this path off")

// sharedPages are the paths of Config.Native that etcd has too.
var sharedPages = []string{"/livez", "/readyz", "/metrics"}

type connKey struct{}

func (s *Server) newGateway() *http.Server {
	srv := listener.NewServer(http.HandlerFunc(s.serveHTTP), s.maxStreams(), s.cfg.Logger)
	srv.ConnContext = func(ctx context.Context, nc net.Conn) context.Context {
		c, _ := nc.(*conn) // the queue has no others
		return context.WithValue(listener.WithConn(ctx, c.Conn), connKey{}, c)
	}
	return srv
}

func connOf(r *http.Request) *conn {
	c, _ := r.Context().Value(connKey{}).(*conn)
	return c
}

// route returns the method for a request, or nil if Config.Native serves it.
func (s *Server) route(r *http.Request) *method {
	version, path, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	m, allowed := s.pages[r.URL.Path], []string{http.MethodGet, http.MethodHead}
	if gate.IsEtcdProbe(r.URL) {
		m = s.pages[checksRoute]
	}
	err := status.Error(codes.NotFound, "sett: etcd's API has no such path")
	if version == "v3" || version == "v3beta" || version == "v3alpha" {
		if s.cfg.Options.NoGateway {
			return rejection(errNoGateway)
		}
		m, allowed = s.paths[path], []string{http.MethodPost}
	} else if m == nil {
		if s.cfg.Options.NoGateway && connOf(r).HTTPOnly() && !slices.Contains(sharedPages, r.URL.Path) {
			return rejection(errNoGateway) // etcd serves no key here, so the address may be open to everybody
		}
		return nil
	}
	if m != nil {
		if slices.Contains(allowed, r.Method) {
			return m
		}
		err = status.Errorf(codes.Unimplemented, "sett: this path needs the method %s", allowed[0])
	}
	return rejection(err)
}

// rejection returns a method that fails with err.
func rejection(err error) *method {
	return &method{Operation: gate.Operation{Route: gate.NoRoute, Open: true}, handle: func(grpc.ServerStream) error { return err }}
}

func (s *Server) serveHTTP(w http.ResponseWriter, r *http.Request) {
	post := asPost(r)
	m := s.route(cmp.Or(post, r))
	if m == nil && !isGRPC(r) {
		s.cfg.Native.ServeHTTP(w, r)
		return
	}
	defer s.gate.Conns.HoldHeaders(r)()
	gate.MarkStandby(s.gate, w.Header(), r)
	switch {
	case isGRPC(r):
		s.serveFramed(w, r)
	case post == nil:
		s.serveJSON(w, r, m)
	case m.paths == nil || !s.reaches(post) || s.site.CheckOrigin(post) != nil: // the response says why
		post.ContentLength = r.ContentLength
		s.serveJSON(w, post, m)
	default:
		s.serveSocket(w, r, post, m)
	}
}

// reaches reports whether the gate serves the client of r, under the host name of r.
func (s *Server) reaches(r *http.Request) bool {
	q := gate.Request{Host: r.Host, Token: gate.Bearer(r.Header.Values("Authorization"))}
	q.Remote, q.Proxy = gate.ClientAddress(s.gate, connOf(r).remote, r.Header.Values)
	q.Relayed = gate.Relayed(r.Header.Values)
	return s.gate.Reaches(q)
}

// newJSONStream returns the stream of a request. The caller must set its exchange, and call finish.
func (s *Server) newJSONStream(w http.ResponseWriter, r *http.Request, m *method) *jsonStream {
	j := &jsonStream{ResponseWriter: w, s: s, r: r, conn: connOf(r), method: m, ctl: http.NewResponseController(w), atEnd: r.ContentLength == 0}
	j.response = s.gate.NewTransfer(gate.TransferConfig{
		Evict: func() {
			_ = j.ctl.SetWriteDeadline(time.Unix(1, 0))
			listener.HTTP2Conn(r).CloseIfStalled(time.Second) // the server can't reset a stream while a write blocks
		},
		Watch: m.follows(), Link: j.conn.Responses(), Holds: func() bool { return j.x.holdsMemory() },
	})
	j.request = s.gate.NewTransfer(gate.TransferConfig{Evict: func() { _ = j.ctl.SetReadDeadline(time.Unix(1, 0)) }, Link: j.conn.Requests()})
	_ = j.ctl.EnableFullDuplex() // a WebSocket has it anyway
	return j
}

// serveJSON serves a request of the gateway.
func (s *Server) serveJSON(w http.ResponseWriter, r *http.Request, m *method) {
	j, h := s.newJSONStream(w, r, m), w.Header()
	defer j.finish()
	h.Set("Content-Type", "application/json")
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	s.site.AddCORSHeaders(h, r)
	if s.site.IsPreflight(r) && s.reaches(r) {
		gate.AddPreflightHeaders(h)
		return
	}
	x := s.newExchange(m, j.conn, r.Header.Values, func(name string) []string {
		return slices.Concat(r.Header.Values(name), r.Header.Values("Grpc-Metadata-"+name))
	})
	x.ServerStream, x.request.Method, j.x = j, r.Method, x
	x.request.Host, x.request.Rejection = r.Host, s.site.CheckOrigin(r)
	if err := s.serveCounted(r.Context(), x); err != nil {
		st := status.Convert(err)
		j.WriteHeader(httpStatus(st.Code()))
		_ = j.send(errorJSON(st, m.streams)) // it fails if the client is gone
	}
}

// errorJSON encodes an error with the fields of all versions of etcd's gateway, because clients look for different ones.
func errorJSON(st *status.Status, inStream bool) []byte {
	text, _ := json.Marshal(st.Message()) // a string always marshals
	if inStream {
		return fmt.Appendf(nil, `{"error":{"code":%d,"grpc_code":%[1]d,"http_code":%d,"message":%s}}`, st.Code(), httpStatus(st.Code()), text)
	}
	return fmt.Appendf(nil, `{"error":%s,"code":%d,"message":%[1]s}`, text, st.Code())
}

// writeRejection responds to a connection that the listener rejects. A gRPC client sees a failed connection.
func writeRejection(w io.Writer, why *kv.Error) error {
	st := status.New(status.Code(etcdError(why)), "sett: "+why.Msg)
	body := append(errorJSON(st, false), '\n')
	return (&http.Response{
		StatusCode: httpStatus(st.Code()), ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: http.Header{"Content-Type": {"application/json"}},
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}).Write(w)
}

// jsonStream presents a request of the JSON gateway to a handler as a gRPC stream.
type jsonStream struct {
	http.ResponseWriter
	s       *Server
	x       *exchange
	r       *http.Request
	ctl     *http.ResponseController
	conn    *conn
	method  *method
	framed  bool  // the body has gRPC's messages instead of JSON
	started bool  // the status is sent
	sending int64 // the size of the last message

	request, response *gate.Transfer

	// Only RecvMsg uses these.
	decoder *json.Decoder
	size    int // bytes read for the current message

	// A handler may return while another goroutine is in RecvMsg.
	reading         sync.WaitGroup
	mu              sync.Mutex
	atEnd, finished bool
}

func (j *jsonStream) Context() context.Context     { return j.r.Context() }
func (j *jsonStream) SetHeader(metadata.MD) error  { return nil }
func (j *jsonStream) SendHeader(metadata.MD) error { return nil }
func (j *jsonStream) SetTrailer(metadata.MD)       {}

// RecvMsg decodes the next JSON value of the body. The only request of a method may be missing, and is then empty.
func (j *jsonStream) RecvMsg(m any) error {
	if j.decoder == nil {
		j.decoder = json.NewDecoder(j)
	}
	defer func() { j.size = 0 }()
	var raw json.RawMessage
	err := j.decoder.Decode(&raw)
	switch {
	case errors.Is(err, io.EOF) && j.method.duplex:
		return io.EOF
	case errors.Is(err, io.EOF):
		return nil
	case err == nil && !j.method.duplex:
		j.decoder = nil                 // frees its buffer
		_, err = io.Copy(io.Discard, j) // the server notices a lost client only after the end of the body
	case j.size > gate.PieceBytes: // a decoder keeps its buffer
		rest, _ := io.ReadAll(j.decoder.Buffered()) // a buffer has no errors
		j.decoder = json.NewDecoder(io.MultiReader(bytes.NewReader(rest), j))
	}
	if err != nil && !isRejection(err) {
		return errMalformed(err)
	} else if err != nil {
		return err
	}
	var s shape
	if err := s.addJSON(raw); err != nil {
		return err
	}
	message, _ := m.(proto.Message)
	return j.x.decodeWithin(&s, len(raw), func() error { return protojson.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(raw, message) })
}

// isRejection reports whether an error of Read comes from a limit.
func isRejection(err error) bool {
	_, isStatus := status.FromError(err)
	return isStatus || errors.Is(err, kv.ErrOverloaded)
}

// Read reads the body within the limits on size, memory and time.
func (j *jsonStream) Read(p []byte) (int, error) {
	j.mu.Lock()
	if j.atEnd || j.finished {
		j.mu.Unlock()
		return 0, io.EOF
	}
	switch {
	case j.size == 0 && j.method.duplex: // the client may pause between messages
		_ = j.ctl.SetReadDeadline(time.Time{})
	case j.size%gate.PieceBytes == 0:
		_ = j.ctl.SetReadDeadline(j.progressDeadline())
	}
	j.reading.Add(1)
	defer j.reading.Done()
	j.mu.Unlock()

	if j.size > 0 || !j.method.duplex {
		j.request.Wait()
	}
	n, err := j.r.Body.Read(p[:min(len(p), gate.PieceBytes-j.size%gate.PieceBytes)])
	j.request.Done()
	if errors.Is(err, io.EOF) {
		j.mu.Lock()
		j.atEnd = true
		_ = j.ctl.SetReadDeadline(time.Time{})
		j.mu.Unlock()
	}
	if j.size == 0 && !j.framed && len(bytes.TrimSpace(p[:n])) == 0 && j.method.duplex && err == nil {
		return 0, nil // white space between messages
	}
	if j.size += n; j.size > j.s.requestLimit(j.method)/3*4 { // base64 has four characters for three bytes
		return 0, rpctypes.ErrGRPCRequestTooLarge
	}
	if n > 0 && j.size%gate.PieceBytes == 0 { // the next piece has a new deadline, so the wait doesn't count for the client
		if err := j.x.admitRequestMemory(jsonCopies * gate.PieceBytes); err != nil {
			return 0, err
		}
	}
	return n, err
}

// progressDeadline returns the time by which the next piece must have passed. The streams of a connection share its speed.
func (j *jsonStream) progressDeadline() time.Time {
	return time.Now().Add(listener.DefaultProgressTimeout * time.Duration(j.conn.Streams()))
}

// finish ends a read that is in progress. It gives the rest of the body a moment to arrive, because a client that is still
// sending over HTTP/1 may otherwise miss the response.
func (j *jsonStream) finish() {
	j.mu.Lock()
	j.finished = true
	if j.r.ProtoMajor > 1 {
		_ = j.r.Body.Close()
	} else if !j.atEnd {
		_ = j.ctl.SetReadDeadline(time.Now().Add(time.Second))
	}
	j.mu.Unlock()
	j.reading.Wait()
	_ = j.ctl.SetWriteDeadline(j.progressDeadline()) // for the end of the response
}

// SendMsg sends a response as one line.
func (j *jsonStream) SendMsg(m any) error {
	message, _ := m.(proto.Message)
	line := jsonWriter{to: j}
	j.sending = int64(proto.Size(message))
	if j.method.streams {
		line.WriteString(`{"result":`)
	}
	line.message(message.ProtoReflect())
	if line.err != nil {
		return line.err
	}
	if j.method.streams {
		line.WriteByte('}')
	}
	return j.send(line.Bytes())
}

func (j *jsonStream) send(line []byte) error {
	if _, err := j.Write(append(line, '\n')); err != nil || !j.method.streams {
		return err
	}
	return j.flush()
}

func (j *jsonStream) flush() error {
	j.awaitClient(0)
	defer j.response.Done()
	return j.ctl.Flush()
}

// awaitClient begins the wait for the client to take n bytes of the response. It may pause for as long as nobody needs
// the memory, unless the method needs no token: no share counts such responses.
func (j *jsonStream) awaitClient(n int) {
	var deadline time.Time
	if j.method.Open || j.method.Probe {
		deadline = time.Now().Add(listener.DefaultProgressTimeout)
	}
	_ = j.ctl.SetWriteDeadline(deadline)
	if j.r.ProtoMajor > 1 {
		n = 0 // the link counts the bytes
	}
	j.response.WaitToSend(n, j.sending)
}

// WriteHeader implements http.ResponseWriter. Only its first call counts.
func (j *jsonStream) WriteHeader(code int) {
	if j.started {
		return
	}
	j.mu.Lock()
	j.started = true
	// Over HTTP/1, the rest of the body must not be taken for a request.
	if j.r.ProtoMajor == 1 && !j.atEnd || listener.HTTP2Conn(j.r).ShouldClose() {
		j.Header().Set("Connection", "close")
	}
	j.mu.Unlock()
	j.ResponseWriter.WriteHeader(code)
}

// Write implements http.ResponseWriter.
func (j *jsonStream) Write(p []byte) (n int, err error) {
	j.WriteHeader(http.StatusOK)
	defer j.response.Done()
	for n < len(p) && err == nil {
		piece := p[n:min(len(p), n+gate.PieceBytes)]
		j.awaitClient(len(piece))
		var written int
		written, err = j.ResponseWriter.Write(piece)
		n += written
	}
	return n, err
}
