package standby

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/settkv/sett/scripts/conformance/rig"
	procs "github.com/settkv/sett/scripts/conformance/rig/_procs"
)

const password = "a-password-of-the-test"

// site is a cluster of etcd or of Sett. Both serve etcd's API at the EtcdAddr of their nodes.
type site struct {
	*procs.Cluster
	t      *testing.T
	isEtcd bool
	// certs is a directory of sett cert, or empty without TLS. With TLS, clients need a certificate.
	certs string
	// user is empty without logins.
	user string
}

// sett returns the program, which under the name etcd would be the stand-in.
func sett(t *testing.T) string {
	path, err := filepath.EvalSymlinks(rig.Program(t))
	rig.Must(t, err)
	return path
}

func newCerts(t *testing.T) (dir string) {
	dir = t.TempDir()
	rig.Output(t, procs.Command(sett(t), "cert", dir))
	return dir
}

func newEtcd(t *testing.T, program string, size int, certs string, flags ...string) *site {
	s := &site{Cluster: procs.NewCluster(t, program, size), t: t, isEtcd: true, certs: certs}
	var members []string
	for _, n := range s.Nodes {
		members = append(members, n.ID+"=http://"+n.RaftAddr)
	}
	flags = append(flags, "--initial-cluster", strings.Join(members, ","), "--initial-cluster-token", rand.Text())
	if certs != "" {
		flags = append(flags, "--cert-file", s.pem("server"), "--key-file", s.pem("server-key"),
			"--trusted-ca-file", s.pem("ca"), "--client-cert-auth")
	}
	for i, n := range s.Nodes {
		client, peer := s.endpoints()[i], "http://"+n.RaftAddr
		n.AddFlags("--name", n.ID, "--data-dir", n.Dir, "--listen-client-urls", client, "--advertise-client-urls", client,
			"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--bcrypt-cost=4", "--enable-grpc-gateway=false")
		n.AddFlags(flags...)
	}
	t.Cleanup(s.kill) // its stacks would not explain a failure
	return s
}

func newSett(t *testing.T, size int, certs string) *site {
	s := &site{Cluster: procs.NewCluster(t, sett(t), size), t: t, certs: certs}
	for _, n := range s.Nodes {
		n.AddFlags("--etcd-addr", n.EtcdAddr, "--bootstrap-expect", fmt.Sprint(size))
		if size > 1 {
			n.AddFlags("--join", procs.Join(s.Nodes))
		}
		if certs != "" {
			n.UseTLS(certs)
			n.AddFlags("--tls-client-ca", s.pem("ca"))
		}
	}
	t.Cleanup(s.kill)
	return s
}

func (s *site) pem(name string) string { return filepath.Join(s.certs, name+".pem") }

func (s *site) endpoints() (urls []string) {
	scheme := "https://"
	if s.certs == "" {
		scheme = "http://"
	}
	for _, n := range s.Nodes {
		urls = append(urls, scheme+n.EtcdAddr)
	}
	return urls
}

// start starts the nodes that don't run, and waits until all serve.
func (s *site) start() *site {
	s.t.Helper()
	for _, n := range s.Nodes {
		switch {
		case n.Process != nil && n.Running():
		case s.isEtcd:
			rig.Must(s.t, n.StartWithArgs(n.Flags))
		default:
			rig.Must(s.t, n.Start())
		}
	}
	for i, n := range s.Nodes {
		rig.Await(s.t, n.ID, func(ctx context.Context) error {
			if !n.Running() {
				s.t.Fatalf("%s has ended", n.ID)
			}
			return s.try(ctx, i, s.user, password, get("a"))
		})
	}
	return s
}

func (s *site) kill() {
	for _, n := range s.Nodes {
		if n.Process != nil {
			n.Kill()
		}
	}
}

// killLine returns a line for the shell that kills all nodes.
func (s *site) killLine() string {
	line := "kill -9"
	for _, n := range s.Nodes {
		line += fmt.Sprint(" ", n.Pid())
	}
	return line
}

// A call uses a client.
type call func(context.Context, *clientv3.Client) error

func failure[T any](_ T, err error) error { return err }

func get(key string) call {
	return func(ctx context.Context, c *clientv3.Client) error {
		return failure(c.Get(ctx, key, clientv3.WithSerializable()))
	}
}

func put(key string) call {
	return func(ctx context.Context, c *clientv3.Client) error { return failure(c.Put(ctx, key, rand.Text())) }
}

// try makes a call on a new connection to one node.
func (s *site) try(ctx context.Context, node int, user, password string, do call) (err error) {
	cfg := clientv3.Config{
		Endpoints: s.endpoints()[node : node+1], Username: user, Password: password, Logger: zap.NewNop(), Context: ctx,
	}
	if s.certs != "" {
		files := transport.TLSInfo{TrustedCAFile: s.pem("ca"), CertFile: s.pem("client"), KeyFile: s.pem("client-key")}
		cfg.TLS, err = files.ClientConfig()
		rig.Must(s.t, err)
	}
	c, err := clientv3.New(cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return do(ctx, c)
}

// call makes a call as the administrator on the last node.
func (s *site) call(do call) error {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	return s.try(ctx, len(s.Nodes)-1, s.user, password, do)
}

func (s *site) must(calls ...call) {
	s.t.Helper()
	for _, do := range calls {
		rig.Must(s.t, s.call(do))
	}
}

// follows reports whether the site is a standby, which serves only serializable reads of keys.
func (s *site) follows() bool {
	var header metadata.MD
	_ = s.call(func(ctx context.Context, c *clientv3.Client) error { // the caller's next call fails too
		return failure(pb.NewMaintenanceClient(c.ActiveConnection()).Status(ctx, &pb.StatusRequest{}, grpc.Header(&header)))
	})
	return len(header["sett-standby"]) > 0
}

// newest returns the options for a read of the newest data that the site has.
func (s *site) newest(more ...clientv3.OpOption) []clientv3.OpOption {
	if !s.isEtcd && s.follows() {
		return append(more, clientv3.WithSerializable())
	}
	return more
}

// data describes the revision and the keys, and the leases unless the site follows.
func (s *site) data() (lines []string, err error) {
	err = s.call(func(ctx context.Context, c *clientv3.Client) error {
		options := s.newest(clientv3.WithPrefix())
		keys, err := c.Get(ctx, "", options...)
		if err != nil {
			return err
		}
		lines = []string{fmt.Sprint("revision ", keys.Header.Revision)}
		for _, k := range keys.Kvs {
			lines = append(lines, fmt.Sprintf("%q=%.40q of %d bytes, created %d, changed %d, version %d, lease %x",
				k.Key, k.Value, len(k.Value), k.CreateRevision, k.ModRevision, k.Version, k.Lease))
		}
		if clientv3.OpGet("", options...).IsSerializable() {
			return nil
		}
		leases, err := c.Leases(ctx)
		if err != nil {
			return err
		}
		for _, l := range leases.Leases {
			got, err := c.TimeToLive(ctx, l.ID)
			if err != nil {
				return err
			}
			lines = append(lines, fmt.Sprintf("lease %x of %d s", l.ID, got.GrantedTTL))
		}
		return nil
	})
	slices.Sort(lines)
	return lines, err
}

func (s *site) wantFenced() {
	s.t.Helper()
	if err := s.call(put("fenced")); !errors.Is(err, rpctypes.ErrCorrupt) {
		s.t.Fatalf("a write to the fenced etcd: %v", err)
	}
}
