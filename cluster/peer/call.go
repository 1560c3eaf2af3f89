package peer

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/settkv/sett/kv"
)

// MaxCallBytes bounds the body of a call, and that of its response.
const MaxCallBytes = 1 << 20

// Call posts in as JSON, or makes a GET if in is nil, and decodes the response into out. An error that the other node
// reported is a *kv.Error; any other error comes from the network.
func (p *Port) Call(ctx context.Context, to Target, path string, in, out any) error {
	if to.Addr == "" {
		return errors.New("its raft address is not known")
	}
	method, body := http.MethodGet, io.Reader(nil)
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		method, body = http.MethodPost, bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, path, body)
	if err != nil {
		return err
	}
	resp, err := p.RoundTrip(to, req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(resp.Body, MaxCallBytes))
	if err != nil {
		return err
	}
	if resp.StatusCode == http.StatusOK {
		return json.Unmarshal(raw, out)
	}
	if e, ok := DecodeError(raw); ok {
		return e
	}
	return fmt.Errorf("%s responded %s", to.Addr, resp.Status)
}

// RootCause returns the innermost text of an error, for messages that people read.
func RootCause(err error) string {
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return e.Msg
	}
	s := strings.TrimSpace(err.Error())
	if i := strings.LastIndex(s, ": "); i >= 0 {
		return s[i+2:]
	}
	return s
}

// ClosedAtOnce reports whether the other side accepted a connection and closed it without a response.
// Gossip's errors keep only the text of their cause.
func ClosedAtOnce(err error) bool {
	cause := RootCause(err)
	return strings.HasSuffix(cause, "EOF") || strings.Contains(cause, "reset by peer")
}
