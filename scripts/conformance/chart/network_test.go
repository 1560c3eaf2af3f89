//go:build chart

package chart

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/net/dns/dnsmessage"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// network is a Docker network with no way out. The test serves DNS at its gateway.
type network struct {
	name, prefix, resolvConf string
	dns                      net.PacketConn
	used                     atomic.Int32
}

func newNetwork(t *testing.T, namespace string) *network {
	n := &network{name: fmt.Sprint("sett-chart-", rand.Uint32()), resolvConf: filepath.Join(t.TempDir(), "resolv.conf")}
	rig.Await(t, "a free subnet", func(context.Context) error {
		n.prefix = fmt.Sprintf("198.18.%d.", rand.N(256)) // reserved for tests
		return exec.Command("docker", "network", "create", "--internal", "--subnet", n.prefix+"0/24", n.name).Run()
	})
	t.Cleanup(func() { rig.Output(t, exec.Command("docker", "network", "rm", n.name)) })
	gateway := n.nextIP()
	var err error
	n.dns, err = net.ListenPacket("udp", gateway+":53")
	rig.Must(t, err)
	context.AfterFunc(t.Context(), func() { _ = n.dns.Close() })
	conf := fmt.Sprintf("nameserver %s\nsearch %s.svc.cluster.local svc.cluster.local cluster.local\noptions ndots:5\n", gateway, namespace)
	rig.Must(t, os.WriteFile(n.resolvConf, []byte(conf), 0o644))
	return n
}

func (n *network) nextIP() string { return fmt.Sprint(n.prefix, n.used.Add(1)) }

func containerPort(pod *core.Pod, port intstr.IntOrString) int32 {
	for _, p := range pod.Spec.Containers[0].Ports {
		if p.Name == port.StrVal {
			return p.ContainerPort
		}
	}
	return port.IntVal
}

// resolve returns the Service of a DNS name and its endpoints. The name may be that of one pod of a headless Service.
func (k *kubelet) resolve(host string) (*core.Service, []*core.Pod) {
	short, ours := strings.CutSuffix(host, "."+k.namespace+".svc.cluster.local")
	parts := strings.Split(short, ".")
	service, err := k.cache.Core().V1().Services().Lister().Services(k.namespace).Get(parts[len(parts)-1])
	if !ours || len(parts) > 2 || err != nil {
		return nil, nil
	}
	return service, slices.DeleteFunc(k.pods(), func(p *core.Pod) bool {
		serves := service.Spec.PublishNotReadyAddresses || podutil.IsPodReady(p) && p.DeletionTimestamp == nil
		named := len(parts) == 1 || service.Spec.ClusterIP == core.ClusterIPNone && p.Spec.Hostname == parts[0] && p.Spec.Subdomain == service.Name
		return !serves || !named || p.Status.PodIP == "" || !labels.SelectorFromSet(service.Spec.Selector).Matches(labels.Set(p.Labels))
	})
}

// serveDNS responds as the DNS of a Kubernetes cluster does for headless Services, without a cache.
func (k *kubelet) serveDNS(ctx context.Context) {
	for buf := make([]byte, 1500); ctx.Err() == nil; {
		n, from, err := k.network.dns.ReadFrom(buf)
		var query dnsmessage.Message
		if err != nil || query.Unpack(buf[:n]) != nil || len(query.Questions) != 1 {
			continue
		}
		q := query.Questions[0]
		m := dnsmessage.Message{Header: dnsmessage.Header{ID: query.ID, Response: true, Authoritative: true}, Questions: query.Questions}
		_, pods := k.resolve(strings.TrimSuffix(q.Name.String(), "."))
		switch {
		case len(pods) == 0:
			m.RCode = dnsmessage.RCodeNameError
		case q.Type == dnsmessage.TypeA:
			for _, p := range pods {
				a := &dnsmessage.AResource{A: netip.MustParseAddr(p.Status.PodIP).As4()}
				m.Answers = append(m.Answers, dnsmessage.Resource{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class}, Body: a})
			}
		}
		if response, err := m.Pack(); err == nil {
			_, _ = k.network.dns.WriteTo(response, from) // the client asks again
		}
	}
}

// dial connects to a random endpoint of a Service, as its proxy does.
func (k *kubelet) dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, _ := strings.Cut(address, ":")
	service, pods := k.resolve(host)
	if len(pods) == 0 {
		return nil, errors.New(host + " has no endpoint")
	}
	pod := pods[rand.N(len(pods))]
	for _, p := range service.Spec.Ports {
		if fmt.Sprint(p.Port) == port {
			return new(net.Dialer).DialContext(ctx, "tcp", fmt.Sprint(pod.Status.PodIP, ":", containerPort(pod, p.TargetPort)))
		}
	}
	return nil, errors.New(host + " has no port " + port)
}
