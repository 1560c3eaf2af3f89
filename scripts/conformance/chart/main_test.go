//go:build chart

// Package chart tests the Helm chart with the real helm, kube-apiserver, StatefulSet controller and Job controller. The kubelet,
// the scheduler, the volumes, DNS and the Service's proxy are stand-ins, which run each pod as a Docker container.
package chart

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	core "k8s.io/api/core/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/klog/v2"
	"k8s.io/kubernetes/pkg/controller/job"
	"k8s.io/kubernetes/pkg/controller/statefulset"

	"github.com/settkv/sett/scripts/conformance/rig"
)

const (
	root = "../../.."
	name = "sett" // of each release, and so of its StatefulSet
)

// chartDir returns the chart under test.
func chartDir() string { return cmp.Or(os.Getenv("CHART"), root+"/deploy/helm/sett") }

// tool returns the program that a variable names.
func tool(t *testing.T, variable string) string {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Fatal(variable + " is not set; run make chart-test")
	}
	return os.Getenv(variable)
}

// runHelm runs helm with no configuration but kubeconfig, and returns its output.
func runHelm(t *testing.T, kubeconfig string, args ...string) (string, error) {
	cmd := exec.CommandContext(t.Context(), tool(t, "HELM"), args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "KUBECONFIG=" + kubeconfig}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s%s", strings.Join(args, " "), err, out, &stderr)
	} else if strings.Contains(stderr.String(), "Warning:") { // of the API server, such as a violation of Pod Security
		t.Errorf("helm %s: %s", strings.Join(args, " "), &stderr)
	}
	return string(out), err
}

// valuesFile writes YAML to a file, and returns helm's flag for it.
func valuesFile(t *testing.T, values string) string {
	path := filepath.Join(t.TempDir(), "values.yaml")
	rig.Must(t, os.WriteFile(path, []byte(values), 0o600))
	return "--values=" + path
}

// controlPlane is an API server, which stores its objects in Sett.
type controlPlane struct {
	api        *kubernetes.Clientset
	kubeconfig string
}

func startControlPlane(t *testing.T) *controlPlane {
	klog.SetSlogLogger(slog.New(slog.DiscardHandler))
	// No controller would release the claims that the admission plugin protects.
	url, token := rig.Start(t, 1).StartAPIServer(tool(t, "KUBE_APISERVER"), "--disable-admission-plugins=StorageObjectInUseProtection", "--service-cluster-ip-range=10.96.0.0/16")
	api, err := kubernetes.NewForConfig(&rest.Config{Host: url, BearerToken: token, QPS: -1, TLSClientConfig: rest.TLSClientConfig{Insecure: true}})
	rig.Must(t, err)
	rig.Await(t, "kube-apiserver", func(ctx context.Context) error { return api.RESTClient().Get().AbsPath("/readyz").Do(ctx).Error() })
	p := &controlPlane{api: api, kubeconfig: filepath.Join(t.TempDir(), "kubeconfig")}
	rig.Must(t, os.WriteFile(p.kubeconfig, fmt.Appendf(nil, `
clusters: [{name: c, cluster: {server: %q, insecure-skip-tls-verify: true}}]
users: [{name: u, user: {token: %q}}]
contexts: [{name: x, context: {cluster: c, user: u}}]
current-context: x`, url, token), 0o600))
	return p
}

// background returns a function that runs work until the test ends.
func background(t *testing.T) func(work func(context.Context)) {
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	return func(work func(context.Context)) { wg.Go(func() { work(t.Context()) }) }
}

// startControllers starts Kubernetes' own controllers of StatefulSets and Jobs.
func (p *controlPlane) startControllers(t *testing.T) {
	ctx, all := t.Context(), informers.NewSharedInformerFactory(p.api, 0)
	pods, apps := all.Core().V1().Pods(), all.Apps().V1()
	sets := statefulset.NewStatefulSetController(ctx, pods, apps.StatefulSets(), all.Core().V1().PersistentVolumeClaims(), apps.ControllerRevisions(), p.api)
	jobs, err := job.NewController(ctx, p.api, pods, all.Batch().V1().Jobs(), nil, nil)
	rig.Must(t, err)
	all.Start(ctx.Done())
	start := background(t)
	start(func(ctx context.Context) { sets.Run(ctx, 2) })
	start(func(ctx context.Context) { jobs.Run(ctx, 2) })
}

// release is the chart in a namespace of its own.
type release struct {
	*controlPlane
	t         *testing.T
	namespace string
}

// newRelease creates a namespace that admits only pods of the Pod Security level "restricted".
func (p *controlPlane) newRelease(t *testing.T, namespace string) *release {
	labels := map[string]string{"pod-security.kubernetes.io/enforce": "restricted", "pod-security.kubernetes.io/warn": "restricted"}
	_, err := p.api.CoreV1().Namespaces().Create(t.Context(), &core.Namespace{ObjectMeta: meta.ObjectMeta{Name: namespace, Labels: labels}}, meta.CreateOptions{})
	rig.Must(t, err)
	_, err = p.api.CoreV1().ServiceAccounts(namespace).Create(t.Context(), &core.ServiceAccount{ObjectMeta: meta.ObjectMeta{Name: "default"}}, meta.CreateOptions{})
	rig.Must(t, err)
	return &release{p, t, namespace}
}

func (r *release) tryHelm(args ...string) (string, error) {
	return runHelm(r.t, r.kubeconfig, append(args, "--namespace", r.namespace)...)
}

func (r *release) helm(args ...string) string {
	r.t.Helper()
	out, err := r.tryHelm(args...)
	rig.Must(r.t, err)
	return out
}

// secrets returns the content of the chart's secrets by their names and keys, as "name/key".
func (r *release) secrets() map[string]string {
	list, err := r.api.CoreV1().Secrets(r.namespace).List(r.t.Context(), meta.ListOptions{LabelSelector: "app.kubernetes.io/instance=" + name})
	rig.Must(r.t, err)
	all := map[string]string{}
	for _, s := range list.Items {
		for key, value := range s.Data {
			all[s.Name+"/"+key] = string(value)
		}
	}
	return all
}

func decode[T any](t *testing.T, text []byte) (v T) {
	t.Helper()
	if err := json.Unmarshal(text, &v); err != nil {
		t.Fatalf("%v in %s", err, text)
	}
	return v
}
