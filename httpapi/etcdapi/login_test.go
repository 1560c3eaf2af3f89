package etcdapi_test

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

const shopToken = "sett_shop"

func changeAccess(t *testing.T, n *node.Node, c kv.AccessChange) {
	t.Helper()
	if _, err := n.Replica().Own().ChangeAccess(withinAMinute(t), c, kv.Idempotency{}, &request.Trace{}); err != nil {
		t.Fatal(err)
	}
}

// requireTokens enables tokens, and creates the token shop, which may use the keys in shop/.
func requireTokens(t *testing.T, n *node.Node) {
	t.Helper()
	changeAccess(t, n, kv.AccessChange{
		Enable: true, SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken: &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("sett_admin")},
	})
	changeAccess(t, n, kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "shop", Rules: []kv.Rule{{Prefix: "shop/", Rights: []kv.Permission{kv.PermissionRead, kv.PermissionWrite}}}},
		SetToken:  &kv.Token{Name: "shop", Policy: "shop", Hash: kv.HashToken(shopToken)},
	})
}

func wantPut(t *testing.T, c *clientv3.Client, key string, want error) {
	t.Helper()
	if _, err := c.Put(withinAMinute(t), key, "secret value"); !errors.Is(err, want) {
		t.Errorf("put %q: %v, want %v", key, err, want)
	}
}

func withPassword(c *clientv3.Config) { c.Username, c.Password = "anybody", shopToken }

// A load balancer checks the health over one connection, and has no token.
func TestHealthChecksKeepTheirConnection(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	requireTokens(t, n)
	ctx, health := withinAMinute(t), healthpb.NewHealthClient(c.ActiveConnection())
	addrs := map[string]bool{}
	for range 200 {
		var p peer.Peer
		if _, err := health.Check(ctx, &healthpb.HealthCheckRequest{}, grpc.Peer(&p)); err != nil {
			t.Fatal(err)
		}
		addrs[p.LocalAddr.String()] = true
	}
	if len(addrs) != 1 {
		t.Errorf("the checks took %d connections", len(addrs))
	}
	watch, err := health.Watch(ctx, &healthpb.HealthCheckRequest{})
	if err == nil {
		_, err = watch.Recv()
	}
	if status.Code(err) != codes.Unimplemented { // after any other code, a gRPC client avoids the node
		t.Errorf("a watch of the health: %v", err)
	}
}

func TestPasswordIsAToken(t *testing.T) {
	t.Parallel()
	audit := filepath.Join(t.TempDir(), "audit")
	n, anonymous := start(t, func(c *config.Config, _ *node.Options) { c.AuditLog = audit })
	ctx, shop := withinAMinute(t), connect(t, n, withPassword)
	wantPut(t, shop, "open", nil)
	requireTokens(t, n)

	wantPut(t, anonymous, "shop/a", rpctypes.ErrUserEmpty)
	if _, err := anonymous.MemberList(ctx); !errors.Is(err, rpctypes.ErrUserEmpty) {
		t.Errorf("member list without a token: %v", err)
	}
	if _, err := anonymous.Authenticate(ctx, "shop", "wrong"); !errors.Is(err, rpctypes.ErrAuthFailed) {
		t.Errorf("a wrong password: %v", err)
	}
	wantPut(t, shop, "shop/a", nil) // the client logs in now
	wantPut(t, shop, "bank/a", rpctypes.ErrPermissionDenied)
	wantPut(t, shop, "", rpctypes.ErrEmptyKey)
	nested := clientv3.OpTxn(nil, nil, []clientv3.Op{clientv3.OpGet("bank/a")})
	if _, err := shop.Txn(ctx).Then(nested).Commit(); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("a nested read outside the policy: %v", err)
	}
	if _, err := shop.HashKV(ctx, n.EtcdAddr(), 0); !errors.Is(err, rpctypes.ErrPermissionDenied) {
		t.Errorf("the hash of keys outside the policy: %v", err)
	}
	if st, err := anonymous.AuthStatus(ctx); err != nil || !st.Enabled { // as in etcd
		t.Errorf("auth status: %v, %v", st, err)
	}
	w, get := newWeb(t, n), `{"key":"c2hvcC9h"}`
	w.want("POST /v3/auth/authenticate", `{"name":"x","password":"sett_shop"}`, 200, `"token":"sett_shop"`)
	w.want("POST /v3/auth/authenticate", `{"name":"`+strings.Repeat("x", 32<<10)+`"}`, 400, "too large")
	w.want("POST /v3/kv/range", get, 200, `"count":"1"`, "Authorization", shopToken)
	w.want("POST /v3/kv/range", get, 200, `"count":"1"`, "Authorization", "Bearer "+shopToken)
	w.want("POST /v3/kv/range", get, 401, "invalid auth token", "Authorization", "wrong")
	w.want("GET /metrics", "", 401, "")
	w.want("GET /version", "", 200, "")
	changeAccess(t, n, kv.AccessChange{DropToken: "shop"})
	wantPut(t, shop, "shop/a", rpctypes.ErrAuthFailed)

	log, err := os.ReadFile(audit)
	if err != nil || regexp.MustCompile("secret value|"+shopToken).Match(log) {
		t.Fatalf("the audit log is unreadable (%v), or has a secret:\n%s", err, log)
	}
	for _, line := range []string{
		`"method":"gRPC","route":"KV.Put".*"outcome":"done".*"token":"shop".*put shop/a`,
		`"route":"KV.Put".*"status":403,"outcome":"refused".*"token":"shop".*put bank/a`,
		`"route":"KV.Put".*"status":400,"outcome":"not-applied".*"token":"shop"`,
		`"route":"Auth.Authenticate".*"outcome":"refused"`,
		`"method":"POST","route":"KV.Range".*"outcome":"refused"`,
	} {
		if !regexp.MustCompile(line).Match(log) {
			t.Errorf("the audit log lacks %s:\n%s", line, log)
		}
	}
}

// certify returns a certificate for name and 127.0.0.1. Without ca it is that of an authority.
func certify(t *testing.T, name string, ca *tls.Certificate) *tls.Certificate {
	t.Helper()
	key := ed25519.NewKeyFromSeed([]byte(rand.Text() + "......"))
	leaf := &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		IsCA: ca == nil, BasicConstraintsValid: true,
	}
	if ca == nil {
		ca = &tls.Certificate{Leaf: leaf, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, ca.Leaf, key.Public(), ca.PrivateKey)
	if err == nil {
		leaf, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return &tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

// startTLS starts a node that requires tokens and client certificates. as returns the TLS settings of a client.
func startTLS(t *testing.T, certLogin bool) (n *node.Node, as func(name string) *tls.Config) {
	t.Helper()
	ca := certify(t, "authority", nil)
	server := certify(t, "server", ca)
	write := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	key, err := x509.MarshalPKCS8PrivateKey(server.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	n = startNode(t, func(c *config.Config, _ *node.Options) {
		c.TLS.Cert, c.TLS.Key, c.TLS.ClientCA = write("CERTIFICATE", server.Leaf.Raw), write("PRIVATE KEY", key), write("CERTIFICATE", ca.Leaf.Raw)
		c.EtcdCertLogin = certLogin
	})
	requireTokens(t, n)
	roots := x509.NewCertPool()
	roots.AddCert(ca.Leaf)
	return n, func(name string) *tls.Config {
		return &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{*certify(t, name, ca)}}
	}
}

func withTLS(cfg *tls.Config) func(*clientv3.Config) { return func(c *clientv3.Config) { c.TLS = cfg } }

func TestCertificateStandsForTheTokenOfItsName(t *testing.T) {
	t.Parallel()
	n, as := startTLS(t, true)
	shop := connect(t, n, withTLS(as("shop")))
	wantPut(t, shop, "shop/a", nil)
	wantPut(t, shop, "bank/a", rpctypes.ErrPermissionDenied)
	for _, name := range []string{"stranger", "(recovery)", ""} {
		wantPut(t, connect(t, n, withTLS(as(name))), "shop/a", rpctypes.ErrPermissionDenied)
	}
	wantPut(t, connect(t, n, withTLS(as("admin")), withPassword), "bank/a", rpctypes.ErrPermissionDenied) // a token wins

	// Like curl, this client offers both versions of HTTP.
	w := web{t, &http.Client{Transport: &http.Transport{TLSClientConfig: as("shop"), ForceAttemptHTTP2: true, DisableKeepAlives: true}}, "https://" + n.EtcdAddr()}
	w.want("POST /v3/cluster/member/list", "", 200, `"clientURLs":["`+w.base+`"]`)

	foreign := as("admin")
	foreign.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certify(t, "admin", nil), nil }
	if resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: foreign}}).Get(w.base + "/version"); err == nil {
		t.Errorf("a certificate of another authority got %s (%v)", resp.Status, resp.Body.Close())
	}

	token := kv.Token{Name: "shop", Policy: "shop", Hash: kv.HashToken("rotated")}
	changeAccess(t, n, kv.AccessChange{SetToken: &token})
	wantPut(t, shop, "shop/a", nil)
	token.ExpiresAt = time.Now().Add(-time.Hour)
	changeAccess(t, n, kv.AccessChange{SetToken: &token})
	wantPut(t, shop, "shop/a", rpctypes.ErrUserEmpty)
	changeAccess(t, n, kv.AccessChange{DropToken: "shop"})
	wantPut(t, shop, "shop/a", rpctypes.ErrPermissionDenied)
}

// etcdctl endpoint health reads a key, accepts "permission denied", and lists the alarms.
func TestCertificateWithoutUserMayOnlyProbe(t *testing.T) {
	t.Parallel()
	n, as := startTLS(t, true)
	ctx := withinAMinute(t)
	lease, err := connect(t, n, withTLS(as("shop"))).Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"probe", ""} {
		c := connect(t, n, withTLS(as(name)))
		err := errors.Join(errorOf(c.Status(ctx, n.EtcdAddr())), errorOf(c.AlarmList(ctx)), errorOf(c.MemberList(ctx)))
		if err != nil {
			t.Errorf("the probes of %q: %v", name, err)
		}
		_, _, snapshot := saveSnapshot(t, c)
		for i, err := range []error{
			errorOf(c.Get(ctx, "health")), errorOf(c.Get(ctx, "a", clientv3.WithSerializable())), snapshot,
			errorOf(c.Delete(ctx, "a")), errorOf(c.Compact(ctx, 1)), errorOf(c.UserList(ctx)), errorOf(c.Leases(ctx)),
			errorOf(c.Grant(ctx, 5)), errorOf(c.Revoke(ctx, lease.ID)), errorOf(c.KeepAliveOnce(ctx, lease.ID)),
			errorOf(c.Defragment(ctx, n.EtcdAddr())), errorOf(c.HashKV(ctx, n.EtcdAddr(), 0)),
			errorOf(c.MemberAdd(ctx, []string{"http://127.0.0.1:1"})), new(<-c.Watch(ctx, "a")).Err(),
		} {
			if err == nil || !strings.Contains(err.Error(), "permission denied") {
				t.Errorf("call %d of %q: %v", i, name, err)
			}
		}
	}
}

func TestCertificateIsNoTokenByDefault(t *testing.T) {
	t.Parallel()
	n, as := startTLS(t, false)
	wantPut(t, connect(t, n, withTLS(as("shop"))), "shop/a", rpctypes.ErrUserEmpty)
	wantPut(t, connect(t, n, withTLS(as("other")), withPassword), "shop/a", nil)
}
