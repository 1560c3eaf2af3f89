package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/coder/websocket"

	"github.com/settkv/sett/internal/wait"
)

// socketGrace is how long a WebSocket may last once the server closes. The HTTP server no longer knows its connection.
const socketGrace = time.Second

// asPost returns the request of the gateway for which r opens a WebSocket, or nil if it opens none.
func asPost(r *http.Request) *http.Request {
	if r.Method != http.MethodGet || !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return nil
	}
	post := r.Clone(r.Context())
	post.Method, post.ContentLength = http.MethodPost, -1
	// A browser can set no header, so it offers the protocols "Bearer" and its token.
	if token, ok := strings.CutPrefix(strings.Join(r.Header.Values("Sec-WebSocket-Protocol"), ","), "Bearer,"); ok {
		post.Header.Set("Authorization", strings.TrimSpace(token))
	}
	return post
}

// serveSocket upgrades r, and serves post on the WebSocket. The caller must have checked the origin.
func (s *Server) serveSocket(w http.ResponseWriter, r, post *http.Request, m *method) {
	s.sockets.RLock()
	defer s.sockets.RUnlock()
	ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"Bearer"}, InsecureSkipVerify: true})
	if err != nil {
		return // Accept has responded
	}
	ws.SetReadLimit(-1) // jsonStream limits each request
	c := connOf(r)
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer context.AfterFunc(s.closing, func() { wait.For(ctx, socketGrace); cancel(); c.drop() })()
	k := &socket{ws: ws, conn: c, header: http.Header{}, duplex: m.duplex, gone: cancel}
	post = post.WithContext(ctx)
	post.Body = io.NopCloser(k)
	s.serveJSON(k, post, m)
	_ = ws.Close(websocket.StatusNormalClosure, "") // it fails if the client is gone
}

// socket presents a WebSocket to the gateway as a request's body and an http.ResponseWriter. Each line of the response is
// one message.
type socket struct {
	ws     *websocket.Conn
	conn   *conn
	header http.Header
	duplex bool   // otherwise the body is the first message
	gone   func() // ends the request

	in  io.Reader      // nil between messages
	out io.WriteCloser // nil between messages
}

func (k *socket) Header() http.Header                { return k.header }
func (k *socket) WriteHeader(int)                    {}
func (k *socket) Flush()                             {}
func (k *socket) SetReadDeadline(t time.Time) error  { return k.conn.SetReadDeadline(t) }
func (k *socket) SetWriteDeadline(t time.Time) error { return k.conn.SetWriteDeadline(t) }

// Read reads the client's messages. The connection's deadlines bound it.
func (k *socket) Read(p []byte) (n int, err error) {
	if k.in == nil {
		if _, k.in, err = k.ws.Reader(context.Background()); err != nil {
			k.gone()
			return 0, io.ErrUnexpectedEOF
		}
	}
	if n, err = k.in.Read(p); !errors.Is(err, io.EOF) {
		return n, err
	}
	if k.in = nil; k.duplex {
		return n, nil
	}
	_ = k.SetReadDeadline(time.Time{}) // if it fails, so does the next read
	context.AfterFunc(k.ws.CloseRead(context.Background()), k.gone)
	return n, io.EOF
}

// Write adds p to the current message, and ends it if p ends a line.
func (k *socket) Write(p []byte) (n int, err error) {
	text, last := bytes.CutSuffix(p, []byte{'\n'})
	if k.out == nil && last {
		return len(p), k.ws.Write(context.Background(), websocket.MessageText, text)
	}
	if k.out == nil {
		if k.out, err = k.ws.Writer(context.Background(), websocket.MessageText); err != nil {
			return 0, err
		}
	}
	if n, err = k.out.Write(text); err != nil || !last {
		return n, err
	}
	err, k.out = k.out.Close(), nil
	return len(p), err
}
