package node_test

import (
	"bytes"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// widePort is a listener on loopback that seems to listen on all interfaces. While far is set, its new connections seem
// to come from another machine.
type widePort struct {
	net.Listener
	far *atomic.Bool
}

func (p widePort) Addr() net.Addr {
	port := netip.MustParseAddrPort(p.Listener.Addr().String()).Port()
	return &net.TCPAddr{IP: net.IPv4zero, Port: int(port)}
}

func (p widePort) Accept() (net.Conn, error) {
	c, err := p.Listener.Accept()
	if err != nil || !p.far.Load() {
		return c, err
	}
	return farConn{c}, nil
}

type farConn struct{ net.Conn }

func (farConn) RemoteAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 7), Port: 1234} }

// site is a node with both APIs, and a client that opens a connection for each request.
type site struct {
	*node.Node
	t   *testing.T
	far atomic.Bool
}

// widen makes the ports of the settings seem to listen on all interfaces.
func (s *site) widen(o *node.Options, settings ...string) {
	o.Listeners = map[string]func() (net.Listener, error){}
	for _, setting := range settings {
		o.Listeners[setting] = func() (net.Listener, error) {
			l, err := net.Listen("tcp", "127.0.0.1:0")
			return widePort{l, &s.far}, err
		}
	}
}

func startSite(t *testing.T, change func(*config.Config, *node.Options), wide ...string) *site {
	t.Helper()
	s := &site{t: t}
	s.Node = testnode.Start(t, func(c *config.Config, o *node.Options) {
		c.EtcdAddr = "127.0.0.1:0"
		s.widen(o, wide...)
		change(c, o)
	})
	return s
}

func unchanged(*config.Config, *node.Options) {}

// want sends a request such as "GET /readyz", with headers as pairs of name and value, and checks its response. Paths
// below /v3 go to etcd-addr.
func (s *site) want(request, body string, code int, text string, headers ...string) {
	s.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	addr := s.HTTPAddr()
	if strings.HasPrefix(path, "/v3/") {
		addr = s.EtcdAddr()
	}
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+addr+path, strings.NewReader(body))
	check.Must(s.t, err)
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	transport := &http.Transport{}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(r)
	check.Must(s.t, err)
	defer resp.Body.Close()
	var got []byte
	if resp.StatusCode != http.StatusSwitchingProtocols {
		got, _ = io.ReadAll(resp.Body) // a cut body lacks the text
	}
	if resp.StatusCode != code || !bytes.Contains(got, []byte(text)) {
		s.t.Errorf("%s %q: got %d %.400s, want %d with %q", request, headers, resp.StatusCode, got, code, text)
	}
}

func (s *site) rangeByGRPC() error {
	conn, err := grpc.NewClient(s.EtcdAddr(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	check.Must(s.t, err)
	defer conn.Close()
	_, err = pb.NewKVClient(conn).Range(s.t.Context(), &pb.RangeRequest{Key: []byte("a")})
	return err
}

// requireTokens turns tokens on from the node's own machine, and returns the header of the administrator.
func (s *site) requireTokens() []string {
	cl, err := client.New(client.Config{Endpoints: []string{"http://" + s.HTTPAddr()}})
	check.Must(s.t, err)
	defer cl.Close()
	token := client.NewToken()
	check.Must(s.t, cl.EnableAuth(s.t.Context(), token))
	return []string{"Authorization", "Bearer " + token}
}

var webSocket = []string{
	"Upgrade", "websocket", "Connection", "Upgrade", "Sec-WebSocket-Version", "13",
	"Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==",
}

const (
	etcdKey = `{"key":"YQ=="}`
	waysOut = "or set secure), or set insecure"
)

func TestNodeWithoutTokensRejectsOtherMachines(t *testing.T) {
	t.Parallel()
	s := startSite(t, unchanged, "http-addr", "etcd-addr")
	s.want("PUT /v1/kv/a", "x", 201, "")
	s.want("GET /v3/watch", "", 101, "", webSocket...)
	check.Must(t, s.rangeByGRPC())

	s.far.Store(true)
	for _, request := range []string{
		"GET /v1/kv/a", "PUT /v1/kv/a", "GET /v1/snapshot", "GET /v1/status", "GET /metrics", "GET /console/",
		"POST /v1/auth/enable", "POST /v1/auth/login", "POST /v1/cluster/init", "POST /v1/batch", "GET /unknown",
		"POST /v3/kv/range", "POST /v3/auth/status",
	} {
		s.want(request, "", 403, waysOut)
		s.want(request, "", 403, waysOut, "Authorization", "Bearer guess", "X-Forwarded-For", "127.0.0.1")
	}
	s.want("GET /v3/watch", "", 403, waysOut, webSocket...)
	if err := s.rangeByGRPC(); status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), waysOut) {
		t.Errorf("gRPC: %v", err)
	}
	s.want("GET /livez", "", 200, "ok")
	s.want("GET /readyz", "", 503, waysOut)
	if err := s.WaitReady(t.Context()); err == nil || !strings.Contains(err.Error(), waysOut) {
		t.Errorf("WaitReady: %v", err)
	}
}

func TestOpenEtcdAddrAloneFailsReadiness(t *testing.T) {
	t.Parallel()
	startSite(t, unchanged, "etcd-addr").want("GET /readyz", "", 503, "etcd-addr")
}

func TestTokensLetOtherMachinesInUntilTheyAreTurnedOff(t *testing.T) {
	t.Parallel()
	s := startSite(t, unchanged, "http-addr", "etcd-addr")
	admin := s.requireTokens()
	s.far.Store(true)
	s.want("GET /readyz", "", 200, "ok")
	s.want("PUT /v1/kv/a", "x", 201, "", append(admin, "Host", "db.example")...)
	s.want("GET /v1/kv/a", "", 401, "")
	s.want("POST /v3/auth/disable", "{}", 400, "locked out", admin...)

	s.far.Store(false)
	s.want("POST /v3/auth/disable", "{}", 200, "", admin...)
	s.far.Store(true)
	s.want("GET /v1/kv/a", "", 403, waysOut)
	s.want("GET /v1/kv/a", "", 403, waysOut, admin...)
	s.want("GET /readyz", "", 503, waysOut)
}

func TestClusterSecretAdmitsAnotherMachine(t *testing.T) {
	t.Parallel()
	secret := bytes.Repeat([]byte{7}, 32)
	s := startSite(t, func(c *config.Config, _ *node.Options) { c.ClusterSecrets = [][]byte{secret} }, "http-addr")
	token, err := node.RecoveryToken(secret)
	check.Must(t, err)
	s.far.Store(true)
	s.want("PUT /v1/kv/a", "x", 403, waysOut)
	s.want("PUT /v1/kv/a", "x", 201, "", "Authorization", "Bearer "+token)
}

func TestInsecureAdmitsOtherMachinesButNoWebPage(t *testing.T) {
	t.Parallel()
	s := startSite(t, func(c *config.Config, _ *node.Options) {
		c.Insecure, c.ClusterSecrets = true, [][]byte{bytes.Repeat([]byte{7}, 32)}
	}, "http-addr", "etcd-addr")
	s.far.Store(true)
	s.want("GET /readyz", "", 200, "ok")
	s.want("PUT /v1/kv/a", "x", 201, "", "Host", "n1:8080")
	check.Must(t, s.rangeByGRPC())
	s.want("GET /v1/kv/a", "", 403, "allowed-hosts", "Host", "rebound.example:8080")
	if sign, err := network.AskSign(t.Context(), s.HTTPAddr(), time.Minute); err != nil || !sign.Encrypted {
		t.Errorf("raft-addr does not require the secret: %+v, %v", sign, err)
	}
}

func TestClientCertificatesAdmitOtherMachines(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	pem := func(name string) string { return filepath.Join(dir, name+".pem") }
	check.Must(t, certs.Make(dir, []string{"127.0.0.1"}))
	s := startSite(t, func(c *config.Config, _ *node.Options) {
		c.TLS.Cert, c.TLS.Key, c.TLS.ClientCA = pem("server"), pem("server-key"), pem("ca")
	}, "http-addr")
	s.far.Store(true)
	own, err := tls.LoadX509KeyPair(pem("client"), pem("client-key"))
	check.Must(t, err)
	trust := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{own}}
	cl, err := client.New(client.Config{Endpoints: []string{"https://" + s.HTTPAddr()}, TLS: trust})
	check.Must(t, err)
	defer cl.Close()
	_, err = cl.Status(t.Context())
	check.Must(t, err, cl.Ready(t.Context()))
}

// Such a node may be about to join a cluster that requires tokens, whose clients must go on to another node.
func TestNodeWithoutAClusterTellsOtherMachinesToRetry(t *testing.T) {
	t.Parallel()
	s, o := &site{t: t}, node.Options{Logger: slog.New(slog.DiscardHandler)}
	s.widen(&o, "http-addr")
	const anyPort = "127.0.0.1:0"
	cfg := config.Config{DataDir: t.TempDir(), HTTPAddr: anyPort, RaftAddr: anyPort, GossipAddr: anyPort}
	n, err := node.Open(t.Context(), cfg, o)
	check.Must(t, err)
	defer func() { check.Must(t, n.Shutdown(t.Context())) }()
	s.Node = n
	s.far.Store(true)
	s.want("POST /v1/cluster/init", "", 503, waysOut)
	s.want("GET /v1/status", "", 503, waysOut, "Authorization", "Bearer any")
}

func TestTrustedProxyDoesNotMakeItsClientsLocal(t *testing.T) {
	t.Parallel()
	s := startSite(t, func(c *config.Config, _ *node.Options) {
		c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")}
	}, "http-addr")
	s.want("GET /v1/status", "", 200, "", "X-Forwarded-For", "127.0.0.1")
	s.want("GET /v1/status", "", 403, waysOut, "X-Forwarded-For", "192.0.2.7")
	s.far.Store(true)
	s.want("GET /v1/status", "", 403, waysOut, "X-Forwarded-For", "127.0.0.1")
}

func TestProxyOnTheOwnMachineOpensNoNode(t *testing.T) {
	t.Parallel()
	s := startSite(t, unchanged, "http-addr", "etcd-addr")
	for name, form := range map[string]string{"X-Forwarded-For": "", "X-Real-IP": "", "Forwarded": "for="} {
		s.want("GET /v1/status", "", 200, "", name, form+"127.0.0.1")
		for _, request := range []string{"GET /v1/status", "POST /v1/batch", "POST /v3/kv/range"} {
			s.want(request, "", 403, waysOut, name, form+"192.0.2.7")
		}
	}
}

func TestNodeWithoutTokensServesOnlyItsOwnNames(t *testing.T) {
	t.Parallel()
	const own, other = "localhost:80 LOCALHOST. 10.1.2.3 [::1]:80 n1", "rebound.example localhost.example 1.2.3.4.example"
	for name, c := range map[string]struct {
		allowed, served, rejected string
		asEtcd                    bool
	}{
		"default":          {served: own, rejected: other},
		"listed":           {allowed: "db.example", served: own + " db.example:80", rejected: other},
		"all":              {allowed: config.AllHosts, served: own + " " + other},
		"as etcd":          {asEtcd: true, served: own + " " + other},
		"listed, for etcd": {asEtcd: true, allowed: "db.example", served: "db.example", rejected: own},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startSite(t, func(cfg *config.Config, o *node.Options) {
				cfg.AllowedHosts, o.EtcdHosts = strings.Fields(c.allowed), c.asEtcd
			})
			for host := range strings.FieldsSeq(c.served) {
				s.want("GET /v1/status", "", 200, "", "Host", host)
				s.want("POST /v3/kv/range", etcdKey, 200, "", "Host", host)
			}
			for host := range strings.FieldsSeq(c.rejected) {
				s.want("GET /v1/status", "", 403, "allowed-hosts", "Host", host)
				s.want("POST /v3/kv/range", etcdKey, 403, "allowed-hosts", "Host", host)
				s.want("GET /v3/watch", "", 403, "allowed-hosts", append(webSocket, "Host", host)...)
				s.want("GET /readyz", "", 200, "ok", "Host", host)
			}
		})
	}
}

func TestSecureNodeAcceptsTLS12(t *testing.T) {
	t.Parallel()
	n := testnode.Start(t, func(c *config.Config, _ *node.Options) {
		c.Secure, c.ClusterSecrets = true, [][]byte{bytes.Repeat([]byte{7}, 32)}
	})
	conn, err := tls.Dial("tcp", n.HTTPAddr(), &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12})
	check.Must(t, err)
	check.Must(t, conn.Close())
}
