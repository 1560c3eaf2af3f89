package kubeadm

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// apiServer is a run of kube-apiserver.
type apiServer struct {
	t       *testing.T
	process *rig.Process
	typed   *kubernetes.Clientset
	untyped *dynamic.DynamicClient
}

// startAPIServer starts kube-apiserver on all members of s, and waits until it is ready.
func startAPIServer(s *site) *apiServer {
	var endpoints []string
	for _, n := range s.nodes {
		endpoints = append(endpoints, n.clientURL())
	}
	files := s.nodes[0].certificates()
	url, token, process := rig.StartAPIServer(s.t, filepath.Join(s.tools, "kube-apiserver"), endpoints, "--authorization-mode", "RBAC",
		"--etcd-cafile", files.TrustedCAFile, "--etcd-certfile", files.CertFile, "--etcd-keyfile", files.KeyFile)
	config := &rest.Config{Host: url, BearerToken: token, QPS: -1, WarningHandler: rest.NoWarnings{}, TLSClientConfig: rest.TLSClientConfig{Insecure: true}}
	a := &apiServer{s.t, process, kubernetes.NewForConfigOrDie(config), dynamic.NewForConfigOrDie(config)}
	rig.Await(s.t, "kube-apiserver", func(ctx context.Context) error { return a.typed.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() })
	return a
}

// change fills a new namespace. It also updates and deletes objects, those of earlier calls too. Its last change is a deletion,
// so no object has the newest revision.
func (a *apiServer) change(namespace string) {
	t, ctx, api := a.t, a.t.Context(), a.typed.CoreV1()
	_, err := api.Namespaces().Create(ctx, &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: namespace}}, meta.CreateOptions{})
	rig.Must(t, err)
	for i := range 30 {
		name, data := meta.ObjectMeta{Name: fmt.Sprint("object-", i), Labels: map[string]string{"test": "true"}}, strings.Repeat("\x00\xff", 10*i*i*i)
		_, err = api.ConfigMaps(namespace).Create(ctx, &core.ConfigMap{ObjectMeta: name}, meta.CreateOptions{})
		rig.Must(t, err)
		_, err = api.Secrets(namespace).Create(ctx, &core.Secret{ObjectMeta: name, Data: map[string][]byte{"data": []byte(data)}}, meta.CreateOptions{})
		rig.Must(t, err)
		// The key of an event has a lease.
		_, err = api.Events(namespace).Create(ctx, &core.Event{ObjectMeta: name, InvolvedObject: core.ObjectReference{Namespace: namespace}}, meta.CreateOptions{})
		rig.Must(t, err)
	}
	all, err := api.ConfigMaps("").List(ctx, meta.ListOptions{LabelSelector: "test"})
	rig.Must(t, err)
	for _, m := range all.Items[:len(all.Items)*2/3] {
		m.Data = map[string]string{"changed": namespace}
		_, err = api.ConfigMaps(m.Namespace).Update(ctx, &m, meta.UpdateOptions{})
		rig.Must(t, err)
	}
	for _, m := range []core.ConfigMap{all.Items[0], all.Items[len(all.Items)-1]} {
		rig.Must(t, api.ConfigMaps(m.Namespace).Delete(ctx, m.Name, meta.DeleteOptions{}))
	}
}

// objects has the whole content of each object, with its resource version.
type objects map[string]map[string]any

// objects lists all objects of all resources, but for the lease that kube-apiserver renews to show that it runs.
func (a *apiServer) objects() objects {
	lists, err := a.typed.Discovery().ServerPreferredResources()
	rig.Must(a.t, err)
	// Only a resource that is stored can be watched.
	resources, err := discovery.GroupVersionResources(discovery.FilteredBy(discovery.SupportsAllVerbs{Verbs: []string{"list", "watch"}}, lists))
	rig.Must(a.t, err)
	all := objects{}
	for r := range resources {
		list, err := a.untyped.Resource(r).List(a.t.Context(), meta.ListOptions{LabelSelector: "!apiserver.kubernetes.io/identity"})
		rig.Must(a.t, err)
		for _, o := range list.Items {
			all[path.Join(r.Group, r.Resource, o.GetNamespace(), o.GetName())] = o.Object
		}
	}
	if all["secrets/on-etcd/object-1"] == nil {
		a.t.Fatalf("the %d objects lack those of the test", len(all))
	}
	return all
}
