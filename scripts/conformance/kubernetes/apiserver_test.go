// Package kubernetes runs real API servers.
package kubernetes

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	core "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	typed "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// startAPIServer starts kube-apiserver on c, and returns the config maps of a new namespace.
func startAPIServer(t *testing.T, c *rig.Cluster, program string, flags ...string) typed.ConfigMapInterface {
	url, token := c.StartAPIServer(program, flags...)
	api, err := typed.NewForConfig(&rest.Config{Host: url, BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{Insecure: true}})
	rig.Must(t, err)
	rig.Await(t, "kube-apiserver", func(ctx context.Context) error { return api.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() })
	_, err = api.Namespaces().Create(t.Context(), &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: "test"}}, meta.CreateOptions{})
	rig.Must(t, err)
	return api.ConfigMaps("test")
}

func nameOf(i int) string { return fmt.Sprintf("object-%06d", i) }

// count lists all objects in pages, and checks that they are the first ones, in order.
func count(ctx context.Context, maps typed.ConfigMapInterface) (n int, err error) {
	for page := (meta.ListOptions{Limit: 50}); ; {
		list, err := maps.List(ctx, page)
		if err != nil {
			return n, err
		}
		for _, m := range list.Items {
			if m.Name != nameOf(n) {
				return n, fmt.Errorf("the list has %s in place of %s", m.Name, nameOf(n))
			}
			n++
		}
		if page.Continue = list.Continue; page.Continue == "" {
			return n, nil
		}
	}
}

// TestLeaderKilled creates, lists and watches objects while one leader after the other is killed. One watch stays open all the
// time, and must bring each object once, in order. Without the watch cache, it is a watch of the store itself.
func TestLeaderKilled(t *testing.T) {
	program := rig.Tool(t, "kube-apiserver")
	for _, cache := range []string{"--watch-cache=true", "--watch-cache=false"} {
		t.Run(cache, func(t *testing.T) { killLeaders(t, program, cache) })
	}
}

func killLeaders(t *testing.T, program, flag string) {
	const kills, objectsBetween = 5, 100
	c := rig.Start(t, 3)
	maps := startAPIServer(t, c, program, flag)
	empty, err := maps.List(t.Context(), meta.ListOptions{})
	rig.Must(t, err)
	events, err := maps.Watch(t.Context(), meta.ListOptions{ResourceVersion: empty.ResourceVersion})
	rig.Must(t, err)
	defer events.Stop()

	var created atomic.Int64
	go func() {
		for i := 0; t.Context().Err() == nil; {
			_, err := maps.Create(t.Context(), &core.ConfigMap{ObjectMeta: meta.ObjectMeta{Name: nameOf(i)}}, meta.CreateOptions{})
			if err == nil || apierrors.IsAlreadyExists(err) { // an attempt with an unknown outcome was applied
				i++
				created.Store(int64(i))
			}
		}
	}()
	seen := 0
	follow := func() {
		for goal := int(created.Load()) + objectsBetween; seen < goal; seen++ {
			e, open := <-events.ResultChan()
			if m, ok := e.Object.(*core.ConfigMap); !ok || e.Type != watch.Added || m.Name != nameOf(seen) {
				t.Fatalf("want the creation of %s, got %s %v (watch open: %t)", nameOf(seen), e.Type, e.Object, open)
			}
		}
		if n, err := count(t.Context(), maps); err != nil || n < seen {
			t.Fatalf("the list has %d objects after the watch has brought %d: %v", n, seen, err)
		}
	}
	for range kills {
		follow()
		restart := c.KillLeader()
		follow()
		restart()
	}
	t.Logf("%d objects through %d kills", seen, kills)
}
