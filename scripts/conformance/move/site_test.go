package move

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// password is that of all users, until a test changes it.
const password = "secret"

// member is a machine on which etcd and Sett take turns. Its clients never retry.
type member struct {
	name, host, dir, walDir string
	process                 *rig.Process

	pb.KVClient
	pb.LeaseClient
	pb.AuthClient
	pb.ClusterClient
	pb.MaintenanceClient
}

func (m *member) clientURL() string { return "http://" + m.host + ":12379" }
func (m *member) peerURL() string   { return "http://" + m.host + ":12380" }

// as returns a context with the login of a user, or without a login if that fails.
func (m *member) as(ctx context.Context, user string) context.Context {
	login, err := m.Authenticate(ctx, &pb.AuthenticateRequest{Name: user, Password: password})
	if err != nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, "token", login.Token)
}

// site is a cluster.
type site struct {
	release
	t       *testing.T
	members []*member
	more    []string // flags
}

func newSite(t *testing.T, r release, size int) *site {
	s := &site{release: r, t: t}
	for i := range size {
		s.members = append(s.members, s.newMember(fmt.Sprint("m", i)))
	}
	return s
}

func (s *site) newMember(name string) *member {
	return &member{name: name, host: rig.Host(), dir: filepath.Join(s.t.TempDir(), "data")}
}

// identity returns the flags that a start and a restore share.
func (s *site) identity(m *member) []string {
	var all []string
	for _, m := range s.members {
		all = append(all, m.name+"="+m.peerURL())
	}
	return []string{
		"--name=" + m.name, "--data-dir=" + m.dir, "--wal-dir=" + m.walDir,
		"--initial-advertise-peer-urls=" + m.peerURL(), "--initial-cluster=" + strings.Join(all, ","),
	}
}

func (s *site) flags(m *member) []string {
	return slices.Concat(s.identity(m), s.more, []string{
		"--listen-client-urls=" + m.clientURL(), "--advertise-client-urls=" + m.clientURL(),
		"--listen-peer-urls=" + m.peerURL(), "--bcrypt-cost=4", "--strict-reconfig-check=false",
	})
}

func (s *site) spawn(program string, m *member) {
	m.process = rig.Spawn(s.t, exec.Command(program, s.flags(m)...))
	conn, err := grpc.NewClient(m.host+":12379", grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Must(s.t, err)
	s.t.Cleanup(func() { _ = conn.Close() })
	m.KVClient, m.LeaseClient = pb.NewKVClient(conn), pb.NewLeaseClient(conn)
	m.AuthClient, m.ClusterClient = pb.NewAuthClient(conn), pb.NewClusterClient(conn)
	m.MaintenanceClient = pb.NewMaintenanceClient(conn)
}

// start starts a program on all members, and waits until each serves.
func (s *site) start(program string) {
	s.t.Helper()
	for _, m := range s.members {
		s.spawn(program, m)
	}
	s.awaitAll()
}

func (s *site) awaitAll() {
	s.t.Helper()
	for _, m := range s.members {
		rig.Await(s.t, m.name, func(ctx context.Context) error {
			if !m.process.Running() {
				s.t.Fatalf("%s has ended:\n%s", m.name, m.process.Tail(20))
			}
			_, err := m.Range(m.as(ctx, "root"), &pb.RangeRequest{Key: []byte("a")})
			return err
		})
	}
}

// stop sends SIGTERM to all members at once, and waits for their end.
func (s *site) stop() {
	var wg sync.WaitGroup
	for _, m := range s.members {
		wg.Go(func() { _ = m.process.Stop() }) // etcd ends by the signal
	}
	wg.Wait()
}

// ctl runs commands of etcdctl as root on the first member. It returns the last output.
func (s *site) ctl(commands ...string) (out string) {
	s.t.Helper()
	for _, command := range commands {
		args := "--user=root:" + password + " --dial-timeout=1m --command-timeout=1m " + command
		out = rig.Output(s.t, exec.Command(s.etcdctl, strings.Fields(args+" --endpoints="+s.members[0].clientURL())...))
	}
	return out
}

// sett returns a command of Sett's command line.
func (s *site) sett(args ...string) *exec.Cmd {
	cmd := exec.Command(rig.Program(s.t), args...)
	cmd.Args[0] = "sett"
	return cmd
}

func (s *site) snapshot() (path string) {
	path = filepath.Join(s.t.TempDir(), "snapshot.db")
	s.ctl("snapshot save " + path)
	return path
}

// restore replaces the directories of the stopped members. Another token gives them other ids.
func (s *site) restore(snapshot, token string) {
	for _, m := range s.members {
		rig.Must(s.t, os.RemoveAll(m.dir))
		rig.Must(s.t, os.RemoveAll(m.walDir))
		args := append([]string{"snapshot", "restore", snapshot, "--initial-cluster-token=" + token}, s.identity(m)...)
		rig.Output(s.t, exec.Command(s.etcdutl, args...))
	}
}

func (s *site) context() context.Context {
	ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Minute)
	s.t.Cleanup(cancel)
	return ctx
}

// data describes the keys, leases, users and roles that a member serves.
func (s *site) data(m *member) (lines []string) {
	s.t.Helper()
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }
	ctx, all := m.as(s.context(), "root"), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	keys, err := m.Range(ctx, all)
	rig.Must(s.t, err)
	_, err = m.Range(s.context(), all)
	add("revision %d, open %t", keys.Header.Revision, err == nil)
	for _, item := range keys.Kvs {
		add("key %v", item)
	}
	leases, err := m.LeaseLeases(ctx, &pb.LeaseLeasesRequest{})
	rig.Must(s.t, err)
	for _, l := range leases.Leases {
		got, err := m.LeaseTimeToLive(ctx, &pb.LeaseTimeToLiveRequest{ID: l.ID})
		rig.Must(s.t, err)
		add("lease %d of %d s", l.ID, got.GrantedTTL)
	}
	users, err := m.UserList(ctx, &pb.AuthUserListRequest{})
	rig.Must(s.t, err)
	for _, name := range users.Users {
		got, err := m.UserGet(ctx, &pb.AuthUserGetRequest{Name: name})
		rig.Must(s.t, err)
		_, err = m.Authenticate(ctx, &pb.AuthenticateRequest{Name: name, Password: password})
		add("user %s %v, logs in %t", name, got.Roles, err == nil)
	}
	roles, err := m.RoleList(ctx, &pb.AuthRoleListRequest{})
	rig.Must(s.t, err)
	for _, name := range slices.DeleteFunc(roles.Roles, func(name string) bool { return name == "root" }) {
		got, err := m.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: name})
		rig.Must(s.t, err)
		add("role %s %v", name, got.Perm)
	}
	slices.Sort(lines)
	return lines
}

// roster describes the members that m lists.
func (s *site) roster(m *member) (lines []string) {
	s.t.Helper()
	list, err := m.MemberList(m.as(s.context(), "root"), &pb.MemberListRequest{Linearizable: true})
	rig.Must(s.t, err)
	for _, m := range list.Members {
		lines = append(lines, fmt.Sprintf("%x %v, learner %t", m.ID, m.PeerURLs, m.IsLearner))
	}
	slices.Sort(lines)
	return lines
}

// expect checks a description on all members.
func (s *site) expect(when string, describe func(*member) []string, want []string) {
	s.t.Helper()
	for _, m := range s.members {
		if diff := cmp.Diff(want, describe(m)); diff != "" {
			s.t.Fatalf("%s differs %s (-want +got):\n%s", m.name, when, diff)
		}
	}
}
