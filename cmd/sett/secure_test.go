package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/settkv/sett/cmd/sett/standin"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// secretHolder has the files of a cluster secret and of its authority, and runs commands that trust it.
type secretHolder struct {
	t          *testing.T
	secret, ca string
	// recovery is the flag with the secret's token.
	recovery string
	endpoint string
}

func newSecretHolder(t *testing.T) *secretHolder {
	t.Helper()
	dir := t.TempDir()
	h := &secretHolder{t: t, secret: filepath.Join(dir, "secret"), ca: filepath.Join(dir, "ca.pem")}
	h.must("secret new --file " + h.secret)
	check.Must(t, os.WriteFile(h.ca, []byte(h.must("secret authority "+h.secret)), 0o600))
	secrets, err := (&config.Config{ClusterSecretFile: h.secret}).Secrets()
	check.Must(t, err)
	token, err := node.RecoveryToken(secrets[0])
	check.Must(t, err)
	h.recovery = " --token " + token
	return h
}

// serve starts a secure cluster of one, which the following commands use. It returns the node's address.
func (h *secretHolder) serve(flags ...string) (addr string) {
	h.t.Helper()
	flags = append([]string{"--id", "n1", "--secure", "--cluster-secret-file", h.secret}, flags...)
	_, addr = serveNode(h.t, h.t.TempDir(), flags...)
	h.endpoint = "https://" + addr
	return addr
}

func (h *secretHolder) run(line string) result {
	env := []string{"SETT_ENDPOINTS=" + h.endpoint, "SETT_CACERT=" + h.ca, "SETT_TIMEOUT=1m"}
	return runNoted(h.t, "", env, strings.Fields(line)...)
}

func (h *secretHolder) must(line string) string {
	h.t.Helper()
	r := h.run(line)
	if r.code != exitDone {
		h.t.Fatalf("%s: %+v", line, r)
	}
	return strings.TrimSpace(r.out)
}

func (h *secretHolder) fails(line, cause string) {
	h.t.Helper()
	if r := h.run(line); r.code == exitDone || !strings.Contains(r.stderr, cause) {
		h.t.Fatalf("%s: %+v, want a failure with %q", line, r, cause)
	}
}

// await repeats a command until it succeeds.
func (h *secretHolder) await(line string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), time.Minute)
	defer cancel()
	check.Must(h.t, blackbox.Await(ctx, line, func(context.Context) error {
		if r := h.run(line); r.code != exitDone {
			return fmt.Errorf("%+v", r)
		}
		return nil
	}))
}

// administrator makes an administrator's token with the secret, and returns its flag.
func (h *secretHolder) administrator(name string) string {
	h.t.Helper()
	h.must("policy put admin --cluster auth" + h.recovery)
	return " --token " + h.must("token create "+name+" --policy admin -o raw"+h.recovery)
}

// The first node has no cluster, so its replicated state can't require tokens.
func TestSecureNodeNeedsTokensFromItsStart(t *testing.T) {
	t.Parallel()
	h, etcd := newSecretHolder(t), procs.Addrs(t, 1)[0]
	addr := h.serve("--bootstrap-expect", "0", "--etcd-addr", etcd)
	pool, err := input.CertPool(h.ca)
	check.Must(t, err)
	trust := &tls.Config{RootCAs: pool, MinVersion: tls.VersionTLS13}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: trust, DisableKeepAlives: true}}
	expect := func(base, request, want string) {
		t.Helper()
		method, path, _ := strings.Cut(request, " ")
		r := blackbox.Request{Method: method, Path: path}
		if method != http.MethodGet {
			r.Body = "{}"
		}
		if res, err := r.Send(t.Context(), web, base); err != nil || !strings.Contains(string(res.Body), want) {
			t.Fatalf("%s at %s: %v %d %s, want %q", request, base, err, res.Status, res.Body, want)
		}
	}
	for _, port := range []string{addr, etcd} {
		for _, request := range []string{
			"GET /v1/status", "GET /v1/cluster", "GET /metrics", "GET /v1/kv/k?consistency=stale", "PUT /v1/kv/k",
			"GET /v1/watch", "GET /v1/snapshot", "PUT /v1/snapshot", "POST /v1/auth/enable",
		} {
			expect("https://"+port, request, "unauthenticated")
		}
	}
	expect("http://"+addr, "GET /v1/status", "uses TLS")
	noUser := rpctypes.ErrUserEmpty.Error()
	for _, path := range []string{"kv/range", "kv/put", "maintenance/status", "cluster/member/list", "auth/disable"} {
		expect("https://"+etcd, "POST /v3/"+path, noUser)
	}
	h.must("whoami" + h.recovery)

	// A node holds the connections of gRPC until it has a cluster, so this call is the first that the next one serves.
	etcd = procs.Addrs(t, 1)[0]
	h.serve("--etcd-addr", etcd)
	conn, err := grpc.NewClient(etcd, grpc.WithTransportCredentials(credentials.NewTLS(trust)))
	check.Must(t, err)
	defer conn.Close()
	_, err = pb.NewKVClient(conn).Range(t.Context(), &pb.RangeRequest{Key: []byte("k")}, grpc.WaitForReady(true))
	if !strings.Contains(fmt.Sprint(err), noUser) {
		t.Errorf("range: %v", err)
	}
	watch, err := pb.NewWatchClient(conn).Watch(t.Context())
	check.Must(t, err)
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("k")}}
	_ = watch.Send(&pb.WatchRequest{RequestUnion: create}) // Recv has the cause
	if res, err := watch.Recv(); !strings.Contains(fmt.Sprint(err, res.GetCancelReason()), noUser) {
		t.Errorf("watch: %v %v", res, err)
	}
}

func TestOtherProgramsVerifyANodeWithTwoSecrets(t *testing.T) {
	long.Test(t)
	t.Parallel()
	h := newSecretHolder(t)
	old, stranger := newSecretHolder(t), newSecretHolder(t)
	first, err1 := os.ReadFile(h.secret)
	second, err2 := os.ReadFile(old.secret)
	check.Must(t, err1, err2, os.WriteFile(h.secret, append(first, second...), 0o600))
	h.serve()
	const python = `import ssl, sys, urllib.request
c = ssl.create_default_context(cafile=sys.argv[1])
c.verify_flags |= ssl.VERIFY_X509_STRICT
urllib.request.urlopen(sys.argv[2], context=c)`
	url := h.endpoint + "/livez"
	for _, of := range []*secretHolder{h, old, stranger} {
		if r := h.run("health --live --cacert " + of.ca); (r.code == exitDone) == (of == stranger) {
			t.Errorf("sett with %s: %+v", of.ca, r)
		}
		for _, args := range [][]string{
			{"curl", "-fsS", "--cacert", of.ca, url},
			{"python3", "-c", python, of.ca, url},
			{"node", "-e", "require('https').get(process.argv[1], () => process.exit(0))", url},
		} {
			if _, err := exec.LookPath(args[0]); err != nil {
				t.Logf("%s is not installed", args[0])
				continue
			}
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Env = append(os.Environ(), "NODE_EXTRA_CA_CERTS="+of.ca, "no_proxy=*")
			if out, err := cmd.CombinedOutput(); (err == nil) == (of == stranger) {
				t.Errorf("%s with %s: %v %s", args[0], of.ca, err, out)
			}
		}
	}
}

func TestCommandsBesideASecureNodeNeedNoAuthority(t *testing.T) {
	long.Test(t)
	t.Parallel()
	h, certs := newSecretHolder(t), t.TempDir()
	h.must("cert " + certs)
	for ca, flags := range map[string][]string{
		h.ca:              nil,
		certs + "/ca.pem": {"--tls-cert", certs + "/server.pem", "--tls-key", certs + "/server-key.pem"},
	} {
		addr := h.serve(flags...)
		h.await("health --cacert " + ca)
		if r := runNoted(t, "", []string{"SETT_HTTP_ADDR=" + addr}, "health"); r.code != exitDone {
			t.Errorf("health in the node's environment: %+v", r)
		}
		recoverWith := func(secret string) result {
			env := []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}
			return runNoted(t, "", env, "auth", "recover", "--cluster-secret-file", secret, "-o", "raw")
		}
		if r := recoverWith(newSecretHolder(t).secret); !strings.Contains(r.stderr, "does not have the secret") {
			t.Errorf("recover with another secret: %+v", r)
		}
		h.must("put k v --cacert " + ca + " --token " + recoverWith(h.secret).out)
	}
}

func TestPlainRestoreBringsBackTheTokensOfASecureCluster(t *testing.T) {
	long.Test(t)
	t.Parallel()
	h := newSecretHolder(t)
	target, unmounted := t.TempDir(), t.TempDir()
	h.serve("--backup-target", target)
	admin := h.administrator("admin-old")
	h.must("policy put shop --allow shop/=read,write" + admin)
	shop := " --token " + h.must("token create shop --policy shop -o raw"+admin)
	h.must("put shop/k v" + shop)
	h.await("backup --now" + admin)

	h.serve("--backup-target", unmounted)
	admin = h.administrator("admin-new")
	h.administrator("admin-colleague")
	h.await("backup --now" + admin)
	h.fails("restore "+unmounted+admin, "that it is mounted")
	if r := h.run("restore --dry-run --keys-only " + target + admin); strings.Contains(r.stderr, "tokens") {
		t.Errorf("--keys-only: %+v", r)
	}
	if r := h.run("restore " + target + admin); r.code != exitDone || strings.Contains(r.stderr, "left out") {
		t.Fatalf("restore: %+v", r)
	}
	h.must("get shop/k" + shop)
	h.must("token revoke shop" + admin)
	h.must("restore " + target + admin)
	h.fails("get shop/k"+shop, "token")
	h.fails("get shop/k", "token")
}

func TestDataOfAnOpenClusterOpensNoSecureOne(t *testing.T) {
	long.Test(t)
	t.Parallel()
	h, target := newSecretHolder(t), t.TempDir()
	_, addr := serveNode(t, t.TempDir(), "--id", "n1", "--backup-target", target)
	h.endpoint = "http://" + addr
	h.must("put k v")
	h.await("backup --now")
	closed := func() {
		t.Helper()
		h.await("get k --consistency stale" + h.recovery)
		h.fails("get k", "token")
	}
	for _, line := range []string{"restore --with-setup " + target, "standby follow --from " + h.endpoint} {
		h.serve()
		h.await("health")
		h.must(line + h.administrator("admin"))
		closed()
	}
	h.must("get k --consistency stale" + h.administrator("second")) // on the standby

	dir := filepath.Join(t.TempDir(), "data")
	h.must("node restore --id n1 --data-dir " + dir + " " + target)
	h.serve("--data-dir", dir)
	closed()
}

// The steps are those of docs/run/security.md.
func TestRunningClusterTurnsSecure(t *testing.T) {
	long.Test(t)
	t.Parallel()
	h := newSecretHolder(t)
	dir, addrs := t.TempDir(), procs.Addrs(t, 9)
	web := addrs[:3]
	raft, gossip := addrs[3:6], addrs[6:]
	start := func(i int, flags ...string) *procs.Process {
		id := fmt.Sprint("n", i)
		return procs.Spawn(t, program(t, append([]string{
			"serve", "--id", id, "--data-dir", filepath.Join(dir, id), "--cluster-secret-file", h.secret,
			"--http-addr", web[i], "--raft-addr", raft[i], "--gossip-addr", gossip[i],
			"--join", strings.Join(gossip, ","),
		}, flags...)...))
	}
	var nodes []*procs.Process
	for i := range web {
		nodes = append(nodes, start(i, "--bootstrap-expect", "3"))
	}
	for _, addr := range web {
		h.endpoint = "http://" + addr
		h.await("health")
	}
	h.must("policy put shop --allow shop/=read,write")
	shop := " --token " + h.must("token create shop --policy shop -o raw")
	h.must("put shop/k v" + shop)

	// One secure node before its time locks no client out of the others.
	check.Must(t, nodes[0].Stop())
	nodes[0] = start(0, "--secure")
	h.await("put early v --endpoints https://" + web[0] + h.recovery)
	h.fails("get early --endpoints https://"+web[0], "token")
	h.must("get early")

	admin := " --token " + h.must("auth enable -o raw")
	for i, n := range nodes {
		check.Must(t, n.Stop())
		start(i, "--secure")
		h.await("health --endpoints https://" + web[i])
		for j, addr := range web {
			h.endpoint = "https://" + addr
			if j > i {
				h.endpoint = "http://" + addr
			}
			h.must("get shop/k" + shop)
			h.must("put other v" + admin)
			h.fails("get shop/k", "token")
		}
	}
}

func TestStandInRejectsSecure(t *testing.T) {
	t.Parallel()
	_, err := standin.LoadPlan(&etcdflags.Plan{}, []string{"SETT_SECURE=true", "SETT_CLUSTER_SECRET_FILE=secret"})
	if err == nil || !strings.Contains(err.Error(), "only for sett serve") {
		t.Errorf("got %v", err)
	}
}
