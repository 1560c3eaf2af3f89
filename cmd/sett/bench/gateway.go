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
type gatewayConn struct{ *httpConn }

func (c gatewayConn) put(ctx context.Context, key string, value []byte) error {
	encode := base64.StdEncoding.EncodeToString
	request := fmt.Appendf(nil, `{"key":"%s","value":"%s"}`, encode([]byte(key)), encode(value))
	return c.do(ctx, http.MethodPost, "put", bytes.NewReader(request), io.Discard)
}

func (c gatewayConn) get(ctx context.Context, key string, level kv.Consistency) error {
	encoded := base64.StdEncoding.EncodeToString([]byte(key))
	request := fmt.Appendf(nil, `{"key":"%s","serializable":%t}`, encoded, level == kv.Stale)
	var response bytes.Buffer
	err := c.do(ctx, http.MethodPost, "range", bytes.NewReader(request), &response)
	if err == nil && !bytes.Contains(response.Bytes(), []byte(`"kvs"`)) {
		return absent(key)
	}
	return err
}
