// Package kubeadm runs the members of a control plane as kubeadm configures them. The tests take the place of the kubelet.
package kubeadm

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes/fake"
	kubeadmapi "k8s.io/kubernetes/cmd/kubeadm/app/apis/kubeadm"
	etcdphase "k8s.io/kubernetes/cmd/kubeadm/app/phases/etcd"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/config"
	etcdutil "k8s.io/kubernetes/cmd/kubeadm/app/util/etcd"
	"k8s.io/kubernetes/cmd/kubeadm/app/util/staticpod"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// site is the nodes of a control plane.
type site struct {
	t     *testing.T
	tools string // a directory
	nodes []*node
	// mirrors has the mirror pod of each static pod, from which kubeadm learns the endpoints.
	mirrors *fake.Clientset
}

// isolate runs the test again in a network of its own, and returns nil. There it returns an empty site. kubeadm has fixed ports
// and rejects addresses of 127.0.0.0/8, so that network routes a range for documentation to its loopback interface.
func isolate(t *testing.T, tools ...string) *site {
	const variable = "CONFORMANCE_TOOLS"
	if dir := os.Getenv(variable); dir != "" {
		// etcd compares the source of a connection with the peer's certificate, and each certificate has 127.0.0.1.
		rig.Output(t, exec.Command("ip", "route", "add", "local", "192.0.2.0/24", "dev", "lo", "src", "127.0.0.1"))
		return &site{t: t, tools: dir, mirrors: fake.NewClientset()}
	}
	dir := rig.Tools(t, tools...)
	rig.Pass(t, os.Args[0], t.Name(), func(t *testing.T, args ...string) *exec.Cmd {
		cmd := rig.Alone(t, args...)
		cmd.Env = append(cmd.Env, variable+"="+dir)
		return cmd
	})
	return nil
}

// node is a machine of the control plane. Its files are in dir.
type node struct {
	*site
	dir     string
	config  *kubeadmapi.InitConfiguration
	pod     *core.Pod
	process *rig.Process
}

const configuration = `apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: 192.0.2.%[1]d}
nodeRegistration: {name: cp%[1]d, criSocket: "unix://%[2]s/unused.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: %[3]s
certificatesDir: %[2]s/pki
etcd:
  local:
    dataDir: %[2]s/data
`

// ownLoopback continues the configuration of all nodes but the first, which has the ports of 127.0.0.1.
const ownLoopback = `    extraArgs:
    - {name: listen-client-urls, value: "https://127.0.0.%[1]d:2379,https://192.0.2.%[1]d:2379"}
    - {name: listen-metrics-urls, value: "http://127.0.0.%[1]d:2381"}
`

// kubernetesVersion keeps kubeadm from asking the internet for the latest one.
const kubernetesVersion = "v1.37.0"

// newNode lets kubeadm make the certificates of one more node. program is its etcd.
func (s *site) newNode(program string) *node {
	t, n := s.t, &node{site: s, dir: s.t.TempDir()}
	text := fmt.Sprintf(configuration, len(s.nodes)+1, n.dir, kubernetesVersion)
	rig.Must(t, os.MkdirAll(n.path("pki/etcd"), 0o700))
	if len(s.nodes) > 0 {
		text += fmt.Sprintf(ownLoopback, len(s.nodes)+1)
		rig.Output(t, exec.Command("cp", s.nodes[0].path("pki/etcd/ca.crt"), s.nodes[0].path("pki/etcd/ca.key"), n.path("pki/etcd")))
	}
	rig.Must(t, os.WriteFile(n.path("kubeadm.yaml"), []byte(text), 0o600))
	rig.Must(t, os.Symlink(program, n.path("etcd")))
	for _, certificate := range []string{"etcd-ca", "etcd-server", "etcd-peer", "etcd-healthcheck-client", "apiserver-etcd-client"} {
		n.initPhase("certs", certificate)
	}
	var err error
	n.config, err = config.LoadInitConfigurationFromFile(n.path("kubeadm.yaml"), config.LoadOrDefaultConfigurationOptions{})
	rig.Must(t, err)
	s.nodes = append(s.nodes, n)
	return n
}

func (n *node) path(name string) string { return filepath.Join(n.dir, name) }
func (n *node) name() string            { return n.config.NodeRegistration.Name }
func (n *node) clientURL() string       { return etcdutil.GetClientURL(&n.config.LocalAPIEndpoint) }
func (n *node) peerURL() string         { return etcdutil.GetPeerURL(&n.config.LocalAPIEndpoint) }

// initPhase runs a phase of kubeadm init. In its mounts, the node's directory is /etc, so that kubeadm writes its manifests there.
func (n *node) initPhase(phase ...string) {
	args := []string{"--mount", "sh", "-c", `mount --bind "$0" /etc && "$@"`, n.dir, filepath.Join(n.tools, "kubeadm"), "init", "phase"}
	rig.Output(n.t, exec.Command("unshare", append(append(args, phase...), "--config", n.path("kubeadm.yaml"))...))
}

// found starts the first member, as kubeadm init does.
func (n *node) found() {
	n.initPhase("etcd", "local")
	n.runManifest()
	n.awaitProbes()
}

// join runs the code of kubeadm join for etcd. It adds a learner, writes the manifest, and promotes the learner once that runs.
func (n *node) join() {
	c, done := n.config, make(chan error, 1)
	rig.Must(n.t, etcdphase.CheckLocalEtcdClusterStatus(n.mirrors, c.CertificatesDir))
	go func() {
		done <- etcdphase.CreateStackedEtcdStaticPodManifestFile(n.mirrors, n.path("kubernetes/manifests"), "", n.name(),
			&c.ClusterConfiguration, &c.LocalAPIEndpoint, false, c.CertificatesDir)
		close(done)
	}()
	rig.Await(n.t, "the manifest of "+n.name(), func(context.Context) error {
		select {
		case err := <-done:
			n.t.Fatalf("the join of %s has ended before its member ran: %v", n.name(), err)
		default:
		}
		return n.readManifest()
	})
	n.runManifest()
	rig.Must(n.t, <-done)
	n.awaitProbes()
}

// reset runs the code of kubeadm reset for etcd, which removes the member. It then ends the pod and deletes its data.
func (n *node) reset() {
	rig.Must(n.t, etcdphase.RemoveStackedEtcdMemberFromCluster(n.mirrors, n.config))
	_ = n.process.Stop() // a removed member may have ended
	rig.Must(n.t, n.mirrors.CoreV1().Pods(n.pod.Namespace).Delete(n.t.Context(), n.pod.Name, meta.DeleteOptions{}))
	rig.Must(n.t, os.RemoveAll(n.config.Etcd.Local.DataDir))
}

func (n *node) readManifest() (err error) {
	n.pod, err = staticpod.ReadStaticPodFromDisk(n.path("kubernetes/manifests/etcd.yaml"))
	if err == nil && len(n.pod.Spec.Containers) != 1 {
		err = fmt.Errorf("the manifest has %d containers", len(n.pod.Spec.Containers))
	}
	return err
}

// runManifest starts the static pod, and publishes its mirror.
func (n *node) runManifest() {
	rig.Must(n.t, n.readManifest())
	rig.Must(n.t, os.MkdirAll(n.config.Etcd.Local.DataDir, 0o700))
	n.start()
	n.pod.Name += "-" + n.name()
	_, err := n.mirrors.CoreV1().Pods(n.pod.Namespace).Create(n.t.Context(), n.pod, meta.CreateOptions{})
	rig.Must(n.t, err)
}

// start runs the command of the manifest.
func (n *node) start() {
	command := n.pod.Spec.Containers[0].Command
	cmd := exec.Command(n.path(command[0]), command[1:]...)
	cmd.Env = []string{}
	n.process = rig.Spawn(n.t, cmd)
}

// awaitProbes waits until each probe of the manifest succeeds.
func (n *node) awaitProbes() {
	container := n.pod.Spec.Containers[0]
	for _, probe := range []*core.Probe{container.StartupProbe, container.LivenessProbe, container.ReadinessProbe} {
		get := probe.HTTPGet
		url := fmt.Sprintf("%s://%s:%d%s", strings.ToLower(string(get.Scheme)), get.Host, container.Ports[0].ContainerPort, get.Path)
		rig.Await(n.t, url, func(ctx context.Context) error {
			if !n.process.Running() {
				n.t.Fatalf("%s has ended: %v", n.name(), n.process.Wait())
			}
			request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
			rig.Must(n.t, err)
			response, err := http.DefaultClient.Do(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			if response.StatusCode != http.StatusOK {
				return fmt.Errorf("the status is %s", response.Status)
			}
			return nil
		})
	}
}

// certificates returns the files with which kube-apiserver reaches the member.
func (n *node) certificates() transport.TLSInfo {
	return transport.TLSInfo{
		TrustedCAFile: n.path("pki/etcd/ca.crt"), CertFile: n.path("pki/apiserver-etcd-client.crt"), KeyFile: n.path("pki/apiserver-etcd-client.key"),
	}
}

// call retries f with a new client of the member until it succeeds.
func (n *node) call(what string, f func(context.Context, *clientv3.Client) error) {
	n.t.Helper()
	tls, err := n.certificates().ClientConfig()
	rig.Must(n.t, err)
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{n.clientURL()}, TLS: tls, Logger: zap.NewNop()})
	rig.Must(n.t, err)
	defer client.Close()
	rig.Await(n.t, what+" on "+n.name(), func(ctx context.Context) error { return f(ctx, client) })
}

// identity has the ids of a cluster and of its members.
type identity struct {
	Cluster uint64
	Members map[string]member // by name
}

type member struct {
	ID                   uint64
	Learner              bool
	PeerURLs, ClientURLs []string
}

func (n *node) identity() (id identity) {
	n.call("MemberList", func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		id = identity{list.Header.ClusterId, map[string]member{}}
		for _, m := range list.Members {
			id.Members[m.Name] = member{m.ID, m.IsLearner, m.PeerURLs, m.ClientURLs}
		}
		if own := id.Members[n.name()].ID; own != list.Header.MemberId {
			return fmt.Errorf("it responds as %x, but is listed as %x", list.Header.MemberId, own)
		}
		return nil
	})
	return id
}
