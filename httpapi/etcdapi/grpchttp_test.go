package etcdapi_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

func TestProxyMixesGRPCAndOtherRequestsOnOneConnection(t *testing.T) {
	t.Parallel()
	n, as := startTLS(t, true)
	changeAccess(t, n, kv.AccessChange{SetPolicy: &kv.Policy{Name: "shop", Rules: []kv.Rule{
		{Prefix: "shop/", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite, kv.PermissionWatch}},
	}}})
	upstream := &http.Transport{TLSClientConfig: as("shop"), ForceAttemptHTTP2: true, MaxConnsPerHost: 1}
	t.Cleanup(upstream.CloseIdleConnections)
	target := &url.URL{Scheme: "https", Host: n.EtcdAddr()}
	proxy := httptest.NewUnstartedServer(&httputil.ReverseProxy{Transport: upstream, Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }})
	proxy.Config.Protocols = new(http.Protocols)
	proxy.Config.Protocols.SetUnencryptedHTTP2(true)
	proxy.Start()
	t.Cleanup(proxy.Close)
	c := connect(t, n, func(c *clientv3.Config) { c.Endpoints = []string{proxy.URL} })

	ctx, value := withinAMinute(t), strings.Repeat("v", 900<<10)
	events := c.Watch(ctx, "shop/a", clientv3.WithRev(1))
	if _, err := c.Put(ctx, "shop/a", value); err != nil {
		t.Fatal(err)
	}
	if r := <-events; len(r.Events) != 1 || string(r.Events[0].Kv.Value) != value {
		t.Errorf("the watch got %d events: %v", len(r.Events), r.Err())
	}
	wantPut(t, c, "bank/a", rpctypes.ErrPermissionDenied)
	if _, err := c.Authenticate(ctx, strings.Repeat("a", 20<<10), ""); !errors.Is(err, rpctypes.ErrRequestTooLarge) {
		t.Errorf("a big request without a login: %v", err)
	}
	if err := c.ActiveConnection().Invoke(ctx, "/etcdserverpb.KV/Missing", &pb.RangeRequest{}, &pb.RangeResponse{}); status.Code(err) != codes.Unimplemented {
		t.Errorf("an unknown method: %v", err)
	}

	w := web{t, &http.Client{Transport: upstream}, target.String()}
	w.want("POST /v3/kv/range", `{"key":"c2hvcC9h"}`, 200, `"count":"1"`)
	w.want("POST /v3/kv/range", `{"key":`, 400, "malformed")
	w.want("GET /health", "", 200, `"true"`)
	w.want("GET /readyz", "", 200, "ok")
	w.want("PUT /v1/kv/shop/a", "native", 204, "", "Authorization", "Bearer "+shopToken)
	if r := <-events; len(r.Events) != 1 || string(r.Events[0].Kv.Value) != "native" {
		t.Errorf("the watch got %v: %v", r.Events, r.Err())
	}
}
