package kubernetes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/discovery/cached/memory"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/metadata/metadatainformer"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/restmapper"
	"k8s.io/controller-manager/pkg/informerfactory"
	"k8s.io/kubernetes/pkg/controller/garbagecollector"
	"k8s.io/kubernetes/pkg/controller/namespace"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// startControllers runs the namespace controller and the garbage collector of kube-controller-manager.
func startControllers(t *testing.T, config *rest.Config) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	api, objects := kubernetes.NewForConfigOrDie(config), metadata.NewForConfigOrDie(config)
	shared, started := informers.NewSharedInformerFactory(api, 0), make(chan struct{})
	namespaces := namespace.NewNamespaceController(ctx, api, objects, api.Discovery().ServerPreferredNamespacedResources,
		shared.Core().V1().Namespaces(), time.Minute, core.FinalizerKubernetes)
	collector, err := garbagecollector.NewGarbageCollector(ctx, api, objects,
		restmapper.NewDeferredDiscoveryRESTMapper(memory.NewMemCacheClient(api.Discovery())), garbagecollector.DefaultIgnoredResources(),
		informerfactory.NewInformerFactory(shared, metadatainformer.NewSharedInformerFactory(objects, 0)), started)
	rig.Must(t, err)
	shared.Start(ctx.Done())
	close(started)
	var running sync.WaitGroup
	running.Go(func() { namespaces.Run(ctx, 2) })
	running.Go(func() { collector.Run(ctx, 1, time.Minute) }) // one worker keeps the order of its queue
	running.Go(func() { collector.Sync(ctx, api.Discovery(), 30*time.Second) })
	stop = func() {
		cancel()
		running.Wait()
	}
	t.Cleanup(stop)
	return stop
}

func gone[T any](_ T, err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return errors.Join(errors.New("it is not deleted"), err)
}

// awaitCollector waits until the garbage collector has judged all objects that exist. It makes garbage twice, because the first
// may get into the queue before the others.
func awaitCollector(t *testing.T, api *kubernetes.Clientset) {
	for range 2 {
		absent := []meta.OwnerReference{{APIVersion: "v1", Kind: "ConfigMap", Name: "absent", UID: "1"}}
		orphan := &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: "orphan", OwnerReferences: absent}}
		_, err := api.CoreV1().ConfigMaps("shop").Create(t.Context(), orphan, meta.CreateOptions{})
		rig.Must(t, err)
		rig.Await(t, "the garbage collector", func(ctx context.Context) error {
			return gone(api.CoreV1().ConfigMaps("shop").Get(ctx, "orphan", meta.GetOptions{}))
		})
	}
}

// fillShop creates the namespace shop with 100 secrets, each of which owns 9 config maps. It returns the names by their ids.
func fillShop(t *testing.T, api *kubernetes.Clientset) map[types.UID]string {
	_, err := api.CoreV1().Namespaces().Create(t.Context(), &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: "shop"}}, meta.CreateOptions{})
	rig.Must(t, err)
	names := map[types.UID]string{}
	for i := range 100 {
		owner, err := api.CoreV1().Secrets("shop").Create(t.Context(), &core.Secret{ObjectMeta: meta.ObjectMeta{Name: nameOf(i)}}, meta.CreateOptions{})
		rig.Must(t, err)
		names[owner.UID] = owner.Name
		owners := []meta.OwnerReference{{APIVersion: "v1", Kind: "Secret", Name: owner.Name, UID: owner.UID}}
		for j := range 9 {
			m := &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: nameOf(9*i + j), OwnerReferences: owners}}
			m, err = api.CoreV1().ConfigMaps("shop").Create(t.Context(), m, meta.CreateOptions{})
			rig.Must(t, err)
			names[m.UID] = m.Name
		}
	}
	return names
}

// startInformer returns a function that waits until one running informer has exactly the given objects of the namespace shop.
func startInformer(t *testing.T, api *kubernetes.Clientset) func(want map[types.UID]string) {
	factory := informers.NewSharedInformerFactoryWithOptions(api, 0, informers.WithNamespace("shop"))
	secrets, configs := factory.Core().V1().Secrets().Lister(), factory.Core().V1().ConfigMaps().Lister()
	factory.Start(t.Context().Done())
	return func(want map[types.UID]string) {
		t.Helper()
		rig.Await(t, "the informer", func(context.Context) error {
			got := map[types.UID]string{}
			owners, _ := secrets.List(labels.Everything()) // a cache has no errors
			owned, _ := configs.List(labels.Everything())
			for _, o := range owners {
				got[o.UID] = o.Name
			}
			for _, o := range owned {
				got[o.UID] = o.Name
			}
			if !maps.Equal(got, want) {
				return fmt.Errorf("it has %d objects, want %d", len(got), len(want))
			}
			return nil
		})
	}
}

// TestUndoOfANamespace follows docs/etcd/stand-in.md after Kubernetes has deleted a namespace and compacted the
// history.
func TestUndoOfANamespace(t *testing.T) {
	program, err := filepath.EvalSymlinks(rig.Program(t))
	rig.Must(t, err)
	if strings.HasPrefix(filepath.Base(program), "etcd") {
		t.Skip("SKIPPED: CONFORMANCE_SERVER is etcd, which has no undo")
	}
	server := rig.Tool(t, "kube-apiserver")
	c := rig.Start(t, 3)
	sett := func(args ...string) string {
		out := rig.Output(t, exec.Command(program, append(args, "--endpoints", c.Endpoints[0])...))
		t.Logf("sett %s\n%s", strings.Join(args, " "), out)
		return out
	}
	url, token := c.StartAPIServer(server, "--etcd-compaction-interval", "2s")
	config := &rest.Config{Host: url, BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
	api := kubernetes.NewForConfigOrDie(config)
	rig.Await(t, "kube-apiserver", func(ctx context.Context) error { return api.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() })
	stop, informerHas := startControllers(t, config), startInformer(t, api)
	objects := fillShop(t, api)
	awaitCollector(t, api)
	informerHas(objects)

	rig.Must(t, api.CoreV1().Namespaces().Delete(t.Context(), "shop", meta.DeleteOptions{}))
	// The namespace controller takes the kinds in any order. If the owners go first, the garbage collector remembers them.
	rig.Must(t, api.CoreV1().Secrets("shop").DeleteCollection(t.Context(), meta.DeleteOptions{}, meta.ListOptions{}))
	rig.Await(t, "the end of the namespace", func(ctx context.Context) error {
		return gone(api.CoreV1().Namespaces().Get(ctx, "shop", meta.GetOptions{}))
	})
	informerHas(nil)
	// The lines are a header, the deletion, the changes that led to it, and the creation.
	lines := strings.Split(sett("changes", "--match", "/registry/namespaces/shop"), "\n")
	first, last := strings.Fields(lines[len(lines)-2])[0], strings.Fields(lines[1])[0]
	revision, err := strconv.ParseInt(last, 10, 64)
	rig.Must(t, err)
	rig.Await(t, "Kubernetes to compact", func(ctx context.Context) error {
		if _, err := c.Client.Get(ctx, "k", clientv3.WithRev(revision)); !errors.Is(err, rpctypes.ErrCompacted) {
			return errors.Join(errors.New("the deletion is not compacted"), err)
		}
		return nil
	})

	stop()
	sett("undo", first+".."+last, "--match", "/registry/namespaces/shop", "--match", "/registry/*/shop/*", "--yes")
	informerHas(objects)
	startControllers(t, config)
	awaitCollector(t, api) // it creates objects, so the namespace is active
	if n, err := count(t.Context(), api.CoreV1().ConfigMaps("shop")); err != nil || n != 900 {
		t.Errorf("%d of 900 owned objects have stayed: %v", n, err)
	}
	informerHas(objects)
}
