package standby

import (
	"context"
	"fmt"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/time/rate"
	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// ledger has the resource versions that writers and an informer have got.
type ledger struct {
	mu           sync.Mutex
	acknowledged []*core.ConfigMap
	informed     map[string]bool
	failures     map[string]int
	last         time.Time
	pause        time.Duration // the longest one between two acknowledgements
}

func (l *ledger) with(do func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	do()
}

func (l *ledger) note(m *core.ConfigMap, err error) {
	l.with(func() {
		if err != nil {
			l.failures[err.Error()]++
			return
		}
		l.acknowledged = append(l.acknowledged, m)
		l.pause, l.last = max(l.pause, time.Since(l.last)), time.Now()
	})
}

// awaitMore waits for n more acknowledged writes.
func (l *ledger) awaitMore(t *testing.T, n int) {
	l.with(func() { n += len(l.acknowledged) })
	rig.Await(t, "writes", func(context.Context) (err error) {
		l.with(func() {
			if len(l.acknowledged) < n {
				err = fmt.Errorf("%d of %d; failures: %v", len(l.acknowledged), n, l.failures)
			}
		})
		return err
	})
}

func (l *ledger) inform(t *testing.T, api *kubernetes.Clientset) {
	all := cache.NewListWatchFromClient(api.CoreV1().RESTClient(), "configmaps", "test", fields.Everything())
	see := func(o any) { l.with(func() { l.informed[o.(*core.ConfigMap).ResourceVersion] = true }) }
	_, informer := cache.NewInformerWithOptions(cache.InformerOptions{
		ListerWatcher: all, ObjectType: &core.ConfigMap{},
		Handler: cache.ResourceEventHandlerFuncs{AddFunc: see, UpdateFunc: func(_, o any) { see(o) }},
	})
	go informer.RunWithContext(t.Context())
	cache.WaitForCacheSync(t.Context().Done(), informer.HasSynced)
}

// write creates objects and updates each at once, so that an informer that lists again misses versions.
func (l *ledger) write(t *testing.T, api *kubernetes.Clientset) (stop func()) {
	var number atomic.Int64
	maps := api.CoreV1().ConfigMaps("test")
	return load(t, 32, rate.Limit(200/2), func(ctx context.Context) {
		name := meta.ObjectMeta{Name: fmt.Sprint("object-", number.Add(1))}
		m, err := maps.Create(ctx, &core.ConfigMap{ObjectMeta: name}, meta.CreateOptions{})
		l.note(m, err)
		if err == nil {
			changed := &core.ConfigMap{ObjectMeta: m.ObjectMeta, Data: map[string]string{"changed": "yes"}}
			l.note(maps.Update(ctx, changed, meta.UpdateOptions{}))
		}
	})
}

// testKubernetes runs the steps of the manual while kube-apiserver takes 200 writes a second.
func testKubernetes(t *testing.T) {
	for _, tool := range []string{"haproxy", "socat"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("SKIPPED: ", err)
		}
	}
	program := rig.Tool(t, "kube-apiserver")
	p := newPage(newPair(newEtcd(t, etcdOf(t, "3.7"), 3, newCerts(t)), 3))
	p.startProxy()
	pem := p.source.pem
	url, token, _ := rig.StartAPIServer(t, program, []string{"https://" + p.proxy},
		"--etcd-cafile", pem("ca"), "--etcd-certfile", pem("client"), "--etcd-keyfile", pem("client-key"))
	api := kubernetes.NewForConfigOrDie(&rest.Config{
		Host: url, BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{Insecure: true},
	})
	ready := func(ctx context.Context) error { return api.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() }
	rig.Await(t, "kube-apiserver", ready)
	namespace := &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: "test"}}
	rig.Must(t, failure(api.CoreV1().Namespaces().Create(t.Context(), namespace, meta.CreateOptions{})))

	l := &ledger{informed: map[string]bool{}, failures: map[string]int{}}
	l.inform(t, api)
	began := time.Now()
	l.last = began
	stop := l.write(t, api)
	for _, step := range p.blocks("sh") {
		l.awaitMore(t, 300)
		p.shell(step)
	}
	l.awaitMore(t, 1000)
	stop()
	t.Logf("RESULT %d writes, %.0f a second; the longest pause was %v; failures: %v", len(l.acknowledged),
		float64(len(l.acknowledged))/time.Since(began).Seconds(), l.pause.Round(time.Millisecond), l.failures)
	for _, member := range p.source.Nodes {
		if member.Running() {
			t.Fatal("the steps have not stopped etcd")
		}
	}
	rig.Await(t, "kube-apiserver", ready)
	l.check(t, p.standby)
}

// check looks for each acknowledged write in the informer and in s.
func (l *ledger) check(t *testing.T, s *site) {
	const prefix = "/registry/configmaps/test/"
	stored := map[string]string{} // keys by revision
	s.must(func(ctx context.Context, c *clientv3.Client) error {
		res, err := c.Get(ctx, prefix, clientv3.WithPrefix())
		rig.Must(t, err)
		for _, k := range res.Kvs {
			stored[fmt.Sprint(k.CreateRevision)], stored[fmt.Sprint(k.ModRevision)] = string(k.Key), string(k.Key)
		}
		return nil
	})
	for _, m := range l.acknowledged {
		if stored[m.ResourceVersion] != prefix+m.Name {
			t.Fatalf("version %s of %s is lost", m.ResourceVersion, m.Name)
		}
		rig.Await(t, "the informer", func(context.Context) (err error) {
			l.with(func() {
				if !l.informed[m.ResourceVersion] {
					err = fmt.Errorf("it has missed version %s of %s", m.ResourceVersion, m.Name)
				}
			})
			return err
		})
	}
}
