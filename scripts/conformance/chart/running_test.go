//go:build chart

package chart

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	autoscaling "k8s.io/api/autoscaling/v1"
	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/settkv/sett/scripts/conformance/rig"
)

func TestRunning(t *testing.T) {
	p := startControlPlane(t)
	p.startControllers(t)
	for namespace, scenario := range map[string]func(*site){
		"plain":    func(s *site) { lifeCycle(s, "{}") },
		"secure":   secure,
		"single":   singleNode,
		"refusals": refusals,
		"volumes":  lostVolumes,
		"later":    securedLater,
		"restore":  restore,
	} {
		t.Run(namespace, func(t *testing.T) {
			t.Parallel()
			scenario(p.newSite(t, namespace))
		})
	}
}

// install installs the release, and waits for its n members.
func (s *site) install(n int, values string) {
	s.t.Helper()
	s.change(values)
	s.connect()
	s.expectMembers(n)
}

// scale changes replicaCount. That must restart none of the pods that stay.
func (s *site) scale(n int) {
	s.t.Helper()
	s.undisturbed(min(n, len(s.nodes())), func() {
		s.change(fmt.Sprint("replicaCount: ", n))
		s.expectMembers(n)
	})
}

func lifeCycle(s *site, values string) {
	s.install(3, values)
	s.underLoad(func() {
		before := s.nodes()
		s.change("settings: {slow-request: 2s}")
		s.expectMembers(3)
		for pod, now := range s.nodes() {
			if now.Status.PodIP == before[pod].Status.PodIP {
				s.t.Errorf("%s was not restarted on a new address", pod)
			}
		}
	})
	s.underLoad(func() {
		s.scale(5)
		_, err := s.exec(podName(0), "sett", "transfer-leader", podName(4), "--timeout", "1m")
		rig.Must(s.t, err)
		s.scale(3)
		s.scale(5) // on the volumes of the removed members
		s.undisturbed(3, func() {
			s.helm("rollback", name, "--wait")
			s.expectMembers(3)
		})
	})
	s.underLoad(func() {
		s.replace(podName(1))
		s.expectMembers(3)
	})
	s.replace(podName(0), podName(1), podName(2))
	s.expectMembers(3)
	if n := s.restarts.Load(); n > 0 {
		s.t.Errorf("%d containers ended by themselves", n)
	}
}

func secure(s *site) {
	claim := &core.PersistentVolumeClaim{ObjectMeta: meta.ObjectMeta{Name: "backups"}, Spec: core.PersistentVolumeClaimSpec{
		AccessModes: []core.PersistentVolumeAccessMode{core.ReadWriteMany},
		Resources:   core.VolumeResourceRequirements{Requests: core.ResourceList{core.ResourceStorage: resource.MustParse("1Gi")}},
	}}
	_, err := s.api.CoreV1().PersistentVolumeClaims(s.namespace).Create(s.t.Context(), claim, meta.CreateOptions{})
	rig.Must(s.t, err)
	lifeCycle(s, "{tls: {enabled: true, clientAuth: true}, auth: {enabled: true}, backup: {existingClaim: backups}}")
	s.expectTokenRequired()
	rig.Await(s.t, "a scheduled backup", func(context.Context) error {
		out, err := s.exec(podName(0), "sett", "snapshot", "list")
		if err == nil && !strings.Contains(out, "full") {
			err = errors.New(out)
		}
		return err
	})

	// A client of etcd reaches the Service, and then each node under the name of the member list.
	put := func(endpoint string) *clientv3.Client {
		etcd, err := clientv3.New(clientv3.Config{
			Endpoints: []string{endpoint}, TLS: s.tls, Username: "root", Password: s.token, Logger: zap.NewNop(), DialTimeout: time.Minute,
			DialOptions: []grpc.DialOption{grpc.WithContextDialer(s.dial)},
		})
		rig.Must(s.t, err)
		s.t.Cleanup(func() { _ = etcd.Close() })
		rig.Await(s.t, endpoint, func(ctx context.Context) error { _, err := etcd.Put(ctx, "k", "v"); return err })
		return etcd
	}
	list, err := put("https://" + s.host() + ":2379").MemberList(s.t.Context())
	rig.Must(s.t, err)
	for i := range 3 {
		put(list.Members[i].ClientURLs[0])
	}
}

func (s *site) expectTokenRequired() {
	s.t.Helper()
	anonymous := *s
	anonymous.token = ""
	if _, err := anonymous.request(s.t.Context(), http.MethodPut, "/v1/kv/k"); err == nil || !strings.HasPrefix(err.Error(), "401") {
		s.t.Errorf("a write without a token: %v", err)
	}
}

func singleNode(s *site) {
	s.install(1, "replicaCount: 1")
	s.underLoad(func() {
		s.scale(3)
		_, err := s.exec(podName(0), "sett", "transfer-leader", podName(1), "--timeout", "1m")
		rig.Must(s.t, err)
		s.scale(1)
		s.undisturbed(1, func() {
			s.helm("rollback", name, "--wait")
			s.expectMembers(3)
		})
	})
	s.helm("uninstall", name, "--wait")
	s.await("the pods are gone", func() bool { return len(s.nodes()) == 0 })
	s.install(3, "{}")
}

func (s *site) await(what string, done func() bool) {
	s.t.Helper()
	rig.Await(s.t, what, func(context.Context) error {
		if !done() {
			return errors.New("not yet")
		}
		return nil
	})
}

// refusals makes changes that could cost the quorum, or make a second cluster.
func refusals(s *site) {
	// The hook must not block the upgrade that repairs a cluster which has never started.
	rig.Must(s.t, s.deploy("extraVolumes: [{name: x, secret: {secretName: missing}}]\nextraVolumeMounts: [{name: x, mountPath: /x}]\nreplicaCount: 1"))
	rig.Must(s.t, s.deploy("extraVolumes: []\nextraVolumeMounts: []"))
	s.connect()
	s.expectMembers(1)

	sets := s.api.AppsV1().StatefulSets(s.namespace)
	kubectlScale := func(n int32) {
		_, err := sets.UpdateScale(s.t.Context(), name, &autoscaling.Scale{ObjectMeta: meta.ObjectMeta{Name: name}, Spec: autoscaling.ScaleSpec{Replicas: n}}, meta.UpdateOptions{FieldManager: "kubectl"})
		rig.Must(s.t, err)
	}
	kubectlScale(2)
	s.await("the added pod refuses to start", func() bool { return s.restarts.Load() > 0 })
	kubectlScale(1)
	s.expectMembers(1)

	rig.Must(s.t, s.deploy("replicaCount: 3", "--force-conflicts")) // kubectl has taken the field from Helm
	s.expectMembers(3)
	resume := s.suspend(podName(0))
	if err := s.deploy("replicaCount: 1"); err == nil || !strings.Contains(err.Error(), "pre-upgrade") {
		s.t.Errorf("scaling down to a pod that is down: %v", err)
	}
	resume()
	s.expectMembers(3)

	s.suspend(podName(2)) // a pod that leaves may be down
	s.scale(1)
	s.pending.Clear()
	s.scale(3) // the node on its volume does not know yet that it was removed
}

func lostVolumes(s *site) {
	s.install(5, "{replicaCount: 5, settings: {replace-after: 5s}}")
	s.underLoad(func() {
		s.loseVolumes(podName(0))
		s.expectMembers(5)
	})
	// Three empty pods find only each other.
	s.suspend(podName(3), podName(4))
	s.loseVolumes(podName(0), podName(1), podName(2))
	rig.Await(s.t, "the empty pods wait", func(context.Context) error {
		for i := range 3 {
			out, err := s.exec(podName(i), "sett", "health", "--endpoints", "http://127.0.0.1:8090")
			if err == nil {
				s.t.Fatalf("%s has formed a second cluster", podName(i))
			}
			if !strings.Contains(out, "3 of 5 servers see each other") {
				return err
			}
		}
		return nil
	})
}

// securedLater turns TLS and tokens on in a running cluster. Its hook then meets nodes with other settings than its own.
func securedLater(s *site) {
	s.install(3, "{}")
	s.change("{tls: {enabled: true}, auth: {enabled: true}, settings: {allowed-hosts: " + s.host() + "}}")
	s.connect()
	s.expectMembers(3)
	s.expectTokenRequired()

	s.helm("rollback", name, "--wait", "--wait-for-jobs")
	s.url = "http://" + s.host() + ":8080"
	s.expectMembers(3)
	s.expectTokenRequired()
	s.scale(1)
}

// restore lets Helm undo a failed upgrade, and then follows the manual to restore a backup into a new cluster.
func restore(s *site) {
	s.install(3, "auth: {enabled: true}")
	s.pending.Store(podName(4), true)
	if err := s.deploy("replicaCount: 5", "--rollback-on-failure", "--timeout=45s"); err == nil {
		s.t.Error("an upgrade with a pending pod has succeeded")
	}
	s.expectMembers(3)

	_, err := s.request(s.t.Context(), http.MethodPut, "/v1/kv/kept")
	rig.Must(s.t, err)
	backup, err := exec.Command("docker", "exec", containerName(s.nodes()[podName(0)]), "sett", "snapshot", "save", "-", "--timeout", "1m").Output()
	rig.Must(s.t, err)
	s.helm("uninstall", name, "--wait")
	s.await("the pods are gone", func() bool { return len(s.nodes()) == 0 })
	rig.Must(s.t, s.api.CoreV1().PersistentVolumeClaims(s.namespace).DeleteCollection(s.t.Context(), meta.DeleteOptions{}, meta.ListOptions{}))
	s.clusterID = ""
	s.install(3, "auth: {enabled: true}")
	if _, err := s.request(s.t.Context(), http.MethodGet, "/v1/kv/kept"); err == nil {
		s.t.Fatal("the new cluster is not empty")
	}
	cmd := exec.Command("docker", "exec", "-i", containerName(s.nodes()[podName(0)]), "sett", "snapshot", "restore", "-")
	cmd.Stdin = bytes.NewReader(backup)
	rig.Output(s.t, cmd)
	rig.Await(s.t, "the restored key", func(ctx context.Context) error {
		_, err := s.request(ctx, http.MethodGet, "/v1/kv/kept")
		return err
	})
	s.expectTokenRequired()
}
