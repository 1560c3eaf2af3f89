package etcdapi

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
)

// isGRPC reports whether r is a gRPC call that has reached the HTTP server. Proxies send those on one connection with other
// requests, which gRPC's own server can't serve. Its adapter for net/http buffers requests without a limit.
func isGRPC(r *http.Request) bool {
	kind := r.Header.Get("Content-Type")
	return r.ProtoMajor == 2 && r.Method == http.MethodPost && (kind == "application/grpc" || kind == "application/grpc+proto")
}

// framedStream has gRPC's messages within the limits of the gateway.
type framedStream struct{ *jsonStream }

// serveFramed serves a gRPC call that has reached the HTTP server.
func (s *Server) serveFramed(w http.ResponseWriter, r *http.Request) {
	m := s.methods[r.URL.Path]
	if connOf(r).HTTPOnly() {
		m = rejection(status.Error(codes.Unimplemented, "sett: this address serves no gRPC; use --listen-client-urls"))
	} else if m == nil {
		m = rejection(status.Error(codes.Unimplemented, "sett: etcd's API has no such method"))
	}
	j := s.newJSONStream(w, r, m)
	defer j.finish()
	w.Header().Set("Content-Type", "application/grpc")
	w.Header()["Date"] = nil // a client would take it for metadata
	x := s.newExchange(m, j.conn, r.Header.Values, r.Header.Values)
	x.ServerStream, x.request.Method, j.x, j.framed = framedStream{j}, "gRPC", x, true
	ctx := r.Context()
	if d, ok := parseTimeout(r.Header.Get("Grpc-Timeout")); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d)
		defer cancel()
	}
	st, prefix := status.Convert(s.serveCall(ctx, x)), ""
	if j.started { // otherwise the status is in the headers, and clients may retry the call
		prefix = http.TrailerPrefix
	}
	w.Header().Set(prefix+"Grpc-Status", strconv.Itoa(int(st.Code())))
	w.Header().Set(prefix+"Grpc-Message", url.PathEscape(st.Message()))
	j.WriteHeader(http.StatusOK)
}

// parseTimeout parses the header grpc-timeout. ok is false if it is missing, malformed or longer than a Duration.
func parseTimeout(text string) (d time.Duration, ok bool) {
	number := strings.TrimRight(text, "HMSmun")
	unit := map[string]string{"H": "h", "M": "m", "S": "s", "m": "ms", "u": "us", "n": "ns"}[text[len(number):]]
	d, err := time.ParseDuration(number + unit)
	return d, err == nil
}

// RecvMsg implements grpc.ServerStream.
func (f framedStream) RecvMsg(m any) error {
	defer func() { f.size = 0 }()
	var header [5]byte
	if _, err := io.ReadFull(f, header[:]); errors.Is(err, io.EOF) && f.method.duplex {
		return io.EOF
	} else if err != nil {
		return f.readError(err)
	}
	size, err := f.s.messageSize(f.method, header)
	if err != nil {
		return err
	}
	data, err := io.ReadAll(io.LimitReader(f, size)) // Read admits the memory as the bytes arrive
	if err != nil || int64(len(data)) < size {
		return f.readError(err)
	}
	return f.x.decodeProto(data, m)
}

// readError returns the error for a message that is incomplete because of err, which may be nil.
func (f framedStream) readError(err error) error {
	if err != nil && isRejection(err) {
		return err
	}
	return errIncomplete(f.Context())
}

// SendMsg implements grpc.ServerStream. The caller must not use a big message again.
func (f framedStream) SendMsg(m any) (err error) {
	message, _ := m.(proto.Message)
	f.sending = int64(proto.Size(message))
	pieces := make([][]byte, 1)
	if f.sending <= budget.FreeBytes {
		pieces[0], err = proto.Marshal(message)
	} else {
		pieces, err = new(pieceEncoder).finish(message)
	}
	if err != nil {
		return err
	}
	header := binary.BigEndian.AppendUint32([]byte{0}, uint32(f.sending))
	w := bufio.NewWriterSize(f, min(len(header)+int(f.sending), chunkBytes))
	_, _ = w.Write(header) // Flush returns the first error
	for _, piece := range pieces {
		_, _ = w.Write(piece)
	}
	if err := w.Flush(); err != nil {
		return err
	}
	return f.flush() // else net/http would send a Content-Length, and some clients then miss the trailers
}

// serveCall is serve for a gRPC call, whose context may have the client's deadline.
func (s *Server) serveCall(ctx context.Context, x *exchange) error {
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) > gate.DefaultTimeout {
		ctx = hiddenDeadline{ctx}
	}
	return s.serveCounted(ctx, x)
}
