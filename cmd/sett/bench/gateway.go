package bench

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"

	"github.com/settkv/sett/kv"
)

// gatewayConn is an httpConn for etcd's REST gateway. Like httpConn, it does not decode the values that it reads.
type gatewayConn struct {
	*httpConn
	base string // the URL before the name of a method
}

func (c gatewayConn) put(ctx context.Context, key string, value []byte) error {
	encode := base64.StdEncoding.EncodeToString
	_, err := c.post(ctx, "put", fmt.Appendf(nil, `{"key":"%s","value":"%s"}`, encode([]byte(key)), encode(value)))
	return err
}

func (c gatewayConn) get(ctx context.Context, key string, level kv.Consistency) error {
	encoded := base64.StdEncoding.EncodeToString([]byte(key))
	body, err := c.post(ctx, "range", fmt.Appendf(nil, `{"key":"%s","serializable":%t}`, encoded, level == kv.Stale))
	if err == nil && !bytes.Contains(body, []byte(`"kvs"`)) {
		return absent(key)
	}
	return err
}

func (c gatewayConn) post(ctx context.Context, method string, request []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.base+method, bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	req.Header = c.header
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: status %d: %#q", method, resp.StatusCode, body[:min(len(body), maxProblemBytes)])
	}
	return body, err
}
