//go:build chart

package chart

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	podutil "k8s.io/kubernetes/pkg/api/v1/pod"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// site is a release whose pods run, and a client of its Service.
type site struct {
	*kubelet
	url, token string
	tls        *tls.Config
	clusterID  string
}

// quick shortens the waits of a rolling update.
const quick = "--set=drainSeconds=1,minReadySeconds=3,readinessProbe.periodSeconds=1,settings.log-format=text"

func (p *controlPlane) newSite(t *testing.T, namespace string) *site {
	k := &kubelet{release: p.newRelease(t, namespace), network: newNetwork(t, namespace), image: tool(t, "CHART_IMAGE"), dir: t.TempDir()}
	k.cache = informers.NewSharedInformerFactoryWithOptions(p.api, 0, informers.WithNamespace(namespace))
	k.cache.Core().V1().Pods().Informer()
	k.cache.Core().V1().Services().Informer()
	k.cache.Start(t.Context().Done())
	start := background(t)
	start(k.serveDNS)
	start(k.run)
	return &site{kubelet: k}
}

// deploy installs or upgrades the release, and keeps the values of earlier calls.
func (s *site) deploy(values string, flags ...string) error {
	s.t.Helper()
	s.t.Log(time.Now().Format(time.TimeOnly), "deploy", values)
	repository, tag, _ := strings.Cut(s.image, ":")
	image := fmt.Sprintf("--set-string=image.repository=%s,image.tag=%s", repository, tag)
	_, err := s.tryHelm(append([]string{"upgrade", "--install", name, chartDir(), "--reuse-values", "--timeout=10m", image, quick, valuesFile(s.t, values)}, flags...)...)
	return err
}

// change is deploy for a change that must succeed, and waits until the pods are ready.
func (s *site) change(values string) {
	s.t.Helper()
	rig.Must(s.t, s.deploy(values, "--wait", "--wait-for-jobs"))
}

// connect reads the credentials of the release.
func (s *site) connect() {
	secrets := s.secrets()
	s.url, s.token = "http://"+s.host()+":8080", secrets["sett-admin/token"]
	if ca := secrets["sett-tls/ca.crt"]; ca != "" {
		pair, err := tls.X509KeyPair([]byte(secrets["sett-tls/tls.crt"]), []byte(secrets["sett-tls/tls.key"]))
		rig.Must(s.t, err)
		s.url, s.tls = "https://"+s.host()+":8080", &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{pair}}
		s.tls.RootCAs.AppendCertsFromPEM([]byte(ca))
	}
}

func (s *site) host() string { return name + "." + s.namespace + ".svc.cluster.local" }

// request sends one request on a new connection. A status other than 2xx is an error.
func (s *site) request(ctx context.Context, method, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, s.url+path, nil)
	if err != nil {
		return nil, err
	}
	if s.token != "" {
		req.Header.Set("Authorization", "Bearer "+s.token)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return s.dial(ctx, address) }
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DialContext: dial, TLSClientConfig: s.tls, DisableKeepAlives: true}}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode/100 != 2 {
		return nil, fmt.Errorf("%s: %s", resp.Status, body)
	}
	return body, err
}

// nodes returns the pods of the StatefulSet by their names.
func (s *site) nodes() map[string]*core.Pod {
	all := map[string]*core.Pod{}
	for _, p := range s.pods() {
		if p.Labels["app.kubernetes.io/component"] == "node" {
			all[p.Name] = p
		}
	}
	return all
}

// exec runs a command in a pod, as kubectl exec does.
func (s *site) exec(pod string, args ...string) (string, error) {
	p := s.nodes()[pod]
	if p == nil {
		return "", errors.New("there is no pod " + pod)
	}
	out, err := exec.Command("docker", append([]string{"exec", containerName(p)}, args...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}

// expectMembers waits until n pods of the newest revision are ready, and they alone are the members, as voters at their
// present addresses. The cluster must be the one of the first call.
func (s *site) expectMembers(n int) {
	s.t.Helper()
	type cluster struct {
		ID      string
		Members []struct {
			ID, State string
			RaftAddr  string `json:"raft_addr"`
			Voter     bool
		}
	}
	rig.Await(s.t, fmt.Sprint(n, " voters"), func(ctx context.Context) error {
		pause(ctx, syncEvery)
		set, err := s.api.AppsV1().StatefulSets(s.namespace).Get(ctx, name, meta.GetOptions{})
		if err != nil {
			return err
		}
		var want, got []string
		for _, p := range s.nodes() {
			if !podutil.IsPodReady(p) || p.DeletionTimestamp != nil || set.Status.ObservedGeneration != set.Generation || p.Labels["controller-revision-hash"] != set.Status.UpdateRevision {
				return errors.New(p.Name + " is not ready, or not up to date")
			}
			want = append(want, fmt.Sprintf("%s %s:7000 alive true", p.Name, p.Status.PodIP))
		}
		body, err := s.request(ctx, http.MethodGet, "/v1/cluster")
		if err != nil {
			return err
		}
		c := decode[cluster](s.t, body)
		if s.clusterID = cmp.Or(s.clusterID, c.ID); c.ID != s.clusterID {
			s.t.Fatalf("the cluster %s has replaced %s", c.ID, s.clusterID)
		}
		for _, m := range c.Members {
			got = append(got, fmt.Sprint(m.ID, " ", m.RaftAddr, " ", m.State, " ", m.Voter))
		}
		if slices.Sort(want); len(want) != n || !slices.Equal(got, want) {
			return fmt.Errorf("the members are %q, and the pods %q", got, want)
		}
		return nil
	})
}

// undisturbed fails the test if change replaces one of the first n pods.
func (s *site) undisturbed(n int, change func()) {
	s.t.Helper()
	before := s.nodes()
	change()
	for i := range n {
		if pod := podName(i); s.nodes()[pod] == nil || s.nodes()[pod].UID != before[pod].UID {
			s.t.Errorf("%s was replaced", pod)
		}
	}
}

func podName(i int) string { return fmt.Sprint(name, "-", i) }

// replace deletes pods, and waits until the StatefulSet has created them again.
func (s *site) replace(pods ...string) {
	s.t.Helper()
	old := map[string]types.UID{}
	for _, pod := range pods {
		old[pod] = s.nodes()[pod].UID
		rig.Must(s.t, s.podAPI().Delete(s.t.Context(), pod, meta.DeleteOptions{}))
	}
	rig.Await(s.t, "new pods", func(context.Context) error {
		for pod, uid := range old {
			if p := s.nodes()[pod]; p == nil || p.UID == uid {
				return errors.New(pod + " is not new yet")
			}
		}
		return nil
	})
}

// suspend deletes pods, and leaves their successors pending until resume.
func (s *site) suspend(pods ...string) (resume func()) {
	for _, pod := range pods {
		s.pending.Store(pod, true)
	}
	s.replace(pods...)
	return s.pending.Clear
}

// loseVolumes replaces pods and their claims.
func (s *site) loseVolumes(pods ...string) {
	for _, pod := range pods {
		rig.Must(s.t, s.api.CoreV1().PersistentVolumeClaims(s.namespace).Delete(s.t.Context(), "data-"+pod, meta.DeleteOptions{}))
	}
	s.replace(pods...)
}

// underLoad writes new keys through the Service while work runs, and then checks that all acknowledged ones are there.
func (s *site) underLoad(work func()) {
	s.t.Helper()
	ctx, stop := context.WithCancel(s.t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var acknowledged []string
	var failures []error
	var longest time.Duration
	prefix := fmt.Sprintf("load/%d/", time.Now().UnixNano())
	wg.Go(func() {
		for i, last := 0, time.Now(); pause(ctx, 50*time.Millisecond); i++ {
			key := fmt.Sprint(prefix, i)
			if _, err := s.request(s.t.Context(), http.MethodPut, "/v1/kv/"+key); err != nil {
				failures = append(failures, err)
				continue
			}
			acknowledged, longest, last = append(acknowledged, key), max(longest, time.Since(last)), time.Now()
		}
	})
	work()
	stop()
	wg.Wait()
	s.t.Logf("%d writes acknowledged, %d failed %v; the longest pause was %s", len(acknowledged), len(failures), failures[:min(len(failures), 1)], longest.Round(time.Millisecond))
	if len(acknowledged) == 0 {
		s.t.Fatal("no write was acknowledged")
	}
	out, err := s.exec(podName(0), "sett", "ls", prefix, "--output", "raw", "--limit", "all", "--timeout", "1m")
	rig.Must(s.t, err)
	stored := strings.Fields(out)
	if lost := slices.DeleteFunc(acknowledged, func(key string) bool { return slices.Contains(stored, key) }); len(lost) > 0 {
		s.t.Fatalf("%d acknowledged writes are lost, the first is %s", len(lost), lost[0])
	}
}
