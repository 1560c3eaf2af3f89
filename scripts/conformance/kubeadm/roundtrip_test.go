package kubeadm

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// TestRoundTrip runs the commands of docs/etcd/migrating.md. They replace three members of etcd by the server
// under test, and go back.
func TestRoundTrip(t *testing.T) {
	s := isolate(t, "kubeadm", "kube-apiserver", "etcd", "etcdctl", "etcdutl")
	if s == nil {
		return
	}
	etcd := filepath.Join(s.tools, "etcd")
	s.newNode(etcd).found()
	s.newNode(etcd).join()
	s.newNode(etcd).join()
	m := &migration{site: s, work: t.TempDir()}
	rig.Must(t, os.Symlink(rig.Program(t), filepath.Join(m.work, "sett")))
	m.api = startAPIServer(s)
	m.api.change("on-etcd")
	ids := s.nodes[0].identity()

	m.follow("Replace etcd in place", rig.Program(t))
	for _, n := range s.nodes {
		if diff := cmp.Diff(ids, n.identity()); diff != "" {
			t.Errorf("%s has other ids than etcd had (-etcd +now):\n%s", n.name(), diff)
		}
	}
	m.api.change("on-sett")

	m.follow("Go back to etcd", etcd)
	m.api.change("on-etcd-again")
}

// migration runs commands on the nodes of a site. It takes the place of systemd, and compares the data around each restart of
// kube-apiserver, which runs on the first node.
type migration struct {
	*site
	work string // the working directory on all nodes; it has the program sett
	api  *apiServer

	// The data at the last stop of kube-apiserver.
	objects  objects
	stored   store
	compared bool // since then
}

var stepPattern = regexp.MustCompile("(?ms)^\\d+\\. On (each|one) member, .*?```sh\n(.*?)\n *```")

// follow runs the steps of a section of the page. Afterwards all members must be processes of program.
func (m *migration) follow(heading, program string) {
	t := m.t
	page, err := os.ReadFile("../../../docs/etcd/migrating.md")
	rig.Must(t, err)
	_, section, _ := strings.Cut(string(page), "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	steps := stepPattern.FindAllStringSubmatch(section, -1)
	if numbered := regexp.MustCompile(`(?m)^\d+\. `).FindAllString(section, -1); len(steps) != len(numbered) {
		t.Fatalf(`%s: only %d of %d steps begin with "On each member, " or "On one member, ", and have commands`, heading, len(steps), len(numbered))
	}
	m.compared = false
	for _, step := range steps {
		nodes := m.nodes
		if step[1] == "one" {
			nodes = nodes[len(nodes)-1:]
		}
		for _, n := range nodes {
			for line := range strings.Lines(strings.ReplaceAll(step[2], "\\\n", "")) {
				m.run(n, strings.TrimSpace(line))
			}
		}
	}
	if !m.compared {
		t.Fatalf("%s: the steps don't restart kube-apiserver", heading)
	}
	want, err := os.Stat(program)
	rig.Must(t, err)
	for _, n := range m.nodes {
		n.awaitProbes()
		if got, err := os.Stat(fmt.Sprintf("/proc/%d/exe", n.process.Pid())); err != nil || !os.SameFile(got, want) {
			t.Fatalf("%s: %s does not run %s (%v)", heading, n.name(), program, err)
		}
	}
}

func (m *migration) run(n *node, command string) {
	m.t.Logf("%s$ %s", n.name(), command)
	switch first := n == m.nodes[0]; command {
	case "systemctl stop etcd":
		_ = n.process.Stop() // etcd ends by the signal
	case "systemctl start --no-block etcd":
		n.start()
	case "systemctl stop kube-apiserver":
		if first {
			m.objects = m.api.objects()
			rig.Must(m.t, m.api.process.Stop())
			m.stored = n.store()
		}
	case "systemctl start kube-apiserver":
		if first {
			m.startAndCompare()
		}
	default:
		if strings.Contains(command, "systemctl") {
			m.t.Fatalf("the test has no equivalent of %q", command)
		}
		m.shell(n, command)
	}
}

func (m *migration) shell(n *node, command string) {
	var members []string
	for _, other := range m.nodes {
		members = append(members, other.name()+"="+other.peerURL())
	}
	ctx, cancel := context.WithTimeout(m.t.Context(), 3*time.Minute)
	defer cancel()
	cmd, files := exec.CommandContext(ctx, "sh", "-ec", command), n.certificates()
	cmd.Dir, cmd.Env = m.work, []string{
		"PATH=" + m.work + ":" + m.tools + ":" + os.Getenv("PATH"), "BIN=" + n.dir,
		"NAME=" + n.name(), "PEER_URL=" + n.peerURL(), "DATA_DIR=" + n.config.Etcd.Local.DataDir, "MEMBERS=" + strings.Join(members, ","),
		"ETCDCTL_ENDPOINTS=" + n.clientURL(), "ETCDCTL_CACERT=" + files.TrustedCAFile, "ETCDCTL_CERT=" + files.CertFile, "ETCDCTL_KEY=" + files.KeyFile,
	}
	rig.Output(m.t, cmd)
}

// startAndCompare compares the keys of all members, starts kube-apiserver, and compares its objects.
func (m *migration) startAndCompare() {
	for _, n := range m.nodes {
		if diff := cmp.Diff(m.stored, n.store()); diff != "" {
			m.t.Fatalf("the keys of %s have changed (-before +after):\n%s", n.name(), diff)
		}
	}
	m.api = startAPIServer(m.site)
	if diff := cmp.Diff(m.objects, m.api.objects()); diff != "" {
		m.t.Fatalf("the objects have changed (-before +after):\n%s", diff)
	}
	m.compared = true
	m.t.Logf("%d keys at revision %d, and %d objects, are the same", len(m.stored.Keys), m.stored.Revision, len(m.objects))
}

// store is all keys of a member.
type store struct {
	Revision int64
	Keys     map[string]string
}

func (n *node) store() (s store) {
	n.call("all keys", func(ctx context.Context, client *clientv3.Client) error {
		all, err := client.Get(ctx, "", clientv3.WithPrefix())
		if err != nil {
			return err
		}
		s = store{all.Header.Revision, map[string]string{}}
		for _, k := range all.Kvs {
			lease := &clientv3.LeaseTimeToLiveResponse{}
			if k.Lease != 0 {
				if lease, err = client.TimeToLive(ctx, clientv3.LeaseID(k.Lease)); err != nil {
					return err
				}
			}
			s.Keys[string(k.Key)] = fmt.Sprintf("value %x, revisions %d and %d, version %d, lease %x of %d s",
				sha256.Sum256(k.Value), k.CreateRevision, k.ModRevision, k.Version, k.Lease, lease.GrantedTTL)
		}
		return nil
	})
	return s
}
