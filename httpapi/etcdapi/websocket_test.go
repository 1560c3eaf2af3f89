package etcdapi_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

// openSocket opens a WebSocket at a path below /v3/, and sends one request.
func openSocket(t *testing.T, n *node.Node, path, request string, protocols ...string) *websocket.Conn {
	t.Helper()
	ctx := withinAMinute(t)
	ws, _, err := websocket.Dial(ctx, "ws://"+n.EtcdAddr()+"/v3/"+path, &websocket.DialOptions{Subprotocols: protocols}) //nolint:bodyclose // ws owns it
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = ws.CloseNow() })
	ws.SetReadLimit(-1)
	if err := ws.Write(ctx, websocket.MessageText, []byte(request)); err != nil {
		t.Fatal(err)
	}
	return ws
}

func wantMessage(t *testing.T, ws *websocket.Conn, text string) {
	t.Helper()
	if _, got, err := ws.Read(withinAMinute(t)); err != nil || !strings.Contains(string(got), text) || !strings.HasSuffix(string(got), "}") {
		t.Fatalf("got %.200s (%v), want a JSON object with %.200s", got, err, text)
	}
}

func TestWebSocketHasOneMessageForEachResponse(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	watch := openSocket(t, n, "watch", `{"create_request":{"key":"YQ=="}}`)
	wantMessage(t, watch, `"created":true`)
	value := base64.StdEncoding.EncodeToString(make([]byte, 300<<10))
	put := openSocket(t, n, "kv/put", fmt.Sprintf(`{"key":"YQ==","value":%q}`, value))
	wantMessage(t, put, `"revision":"2"`)
	ctx := withinAMinute(t)
	if _, _, err := put.Read(ctx); websocket.CloseStatus(err) != websocket.StatusNormalClosure {
		t.Errorf("after the response: %v", err)
	}
	wantMessage(t, watch, value)
	if err := watch.Write(ctx, websocket.MessageText, []byte(`{"cancel_request":{}}`)); err != nil {
		t.Fatal(err)
	}
	wantMessage(t, watch, `"canceled":true`)
	_ = watch.CloseNow()
	awaitMetric(t, n, "etcd_debugging_mvcc_watch_stream_total", is(0))

	idle := openSocket(t, n, "watch", `{"create_request":{"key":"YQ=="}}`)
	wantMessage(t, idle, `"created":true`)
	if err := n.Shutdown(ctx); err != nil {
		t.Fatal(err)
	}
	wantMessage(t, idle, `"grpc_code":14`)
}

func TestWebSocketHasTheChecksOfTheGateway(t *testing.T) {
	t.Parallel()
	n := startNode(t, func(c *config.Config, _ *node.Options) { c.CORSOrigins = []string{"https://shop.example"} })
	requireTokens(t, n)
	const put = `{"key":"c2hvcC9h"}`
	wantMessage(t, openSocket(t, n, "kv/put", put), "user name is empty")
	wantMessage(t, openSocket(t, n, "kv/put", put, "Bearer", shopToken), `"revision"`)
	wantMessage(t, openSocket(t, n, "kv/put", `{"key":"YQ=="}`, "Bearer", shopToken), "permission denied")
	wantMessage(t, openSocket(t, n, "auth/authenticate", `{"name":"`+strings.Repeat("a", 40<<10)+`"}`), "request is too large")
	for origin, want := range map[string]int{"https://shop.example": http.StatusSwitchingProtocols, "https://other.example": http.StatusForbidden} {
		resp := newWeb(t, n).open("GET /v3/watch", nil, "Origin", origin, "Connection", "Upgrade", "Upgrade", "websocket", //nolint:bodyclose // open does
			"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
		if resp.StatusCode != want {
			t.Errorf("a page of %s got %s", origin, resp.Status)
		}
	}
}
