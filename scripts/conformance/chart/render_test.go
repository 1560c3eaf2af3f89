//go:build chart

package chart

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	core "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// valueSets returns helm's flags for the files in testdata, by their names.
func valueSets(t *testing.T) map[string]string {
	files, err := filepath.Glob("testdata/*.yaml")
	if len(files) == 0 {
		t.Fatal("no values in testdata", err)
	}
	sets := map[string]string{"defaults": valuesFile(t, "{}")}
	for _, f := range files {
		sets[strings.TrimSuffix(filepath.Base(f), ".yaml")] = "--values=" + f
	}
	return sets
}

func render(t *testing.T, release string, flags ...string) (string, error) {
	return runHelm(t, os.DevNull, append([]string{"template", release, chartDir(), "--kube-version=1.30.0"}, flags...)...)
}

func TestLint(t *testing.T) {
	for _, values := range valueSets(t) {
		_, err := runHelm(t, os.DevNull, "lint", "--strict", "--kube-version=1.30.0", chartDir(), values)
		rig.Must(t, err)
	}
}

func TestBadValuesAreRejected(t *testing.T) {
	for values, cause := range map[string]string{
		"replicaCount: 0":                 "replicaCount",
		"replicaCount: 2":                 "replicaCount",
		"replicas: 3":                     "replicas",
		"auth: {rbac: {create: true}}":    "rbac",
		"image: {tag: 1.10}":              "tag",
		"persistence: {size: 8GB}":        "size",
		"settings: {bootstrap-expect: 1}": "bootstrap-expect",
		"tls: {clientAuth: true}":         "enabled",
		"podLabels: {a: 1}":               "podLabels",
		"fullnameOverride: 1st":           "fullnameOverride",
		"backup: {bucket: backups}":       "bucket",
		"backup: {interval: 30s}":         "interval",
		"settings: {histroy: 1h}":         "histroy",
		"settings: {badger: {sync: 1}}":   "sync",
		"image: {repository: 'a/b:1'}":    "repository",
		"clusterDomain: null":             "clusterDomain",

		"backup: {bucket: 's3://b', existingClaim: c}":                  "existingClaim",
		"tls: {existingSecret: s, certManager: {issuerRef: {name: i}}}": "issuerRef",
	} {
		if _, err := render(t, name, valuesFile(t, values)); err == nil || !regexp.MustCompile(`(?s)schema\(s\).*`+cause).MatchString(err.Error()) {
			t.Errorf("%s: got %v, want an error of the schema about %s", values, err, cause)
		}
	}
	if _, err := render(t, "a.b"); err == nil || !strings.Contains(err.Error(), "set fullnameOverride") {
		t.Errorf("a release with a dot in its name: %v", err)
	}
}

// Argo CD and helm template can't look anything up, so existing secrets must leave nothing to chance.
func TestExistingSecretsRenderTheSameEachTime(t *testing.T) {
	first, err := render(t, name, valueSets(t)["gitops"])
	rig.Must(t, err)
	if second, _ := render(t, name, valueSets(t)["gitops"]); second != first || strings.Contains(first, "kind: Secret") {
		t.Errorf("the output differs, or has a secret:\n%s\n%s", first, second)
	}
}

func TestNodeAcceptsRenderedSettings(t *testing.T) {
	out, err := render(t, name, valueSets(t)["everything"], "--show-only=templates/configmap.yaml")
	rig.Must(t, err)
	var m core.ConfigMap
	rig.Must(t, yaml.Unmarshal([]byte(out), &m))
	cmd := exec.Command(filepath.Join(filepath.Dir(rig.Program(t)), "sett"), "serve", "--config=-", "--print-config")
	cmd.Stdin = strings.NewReader(m.Data["sett-4.yaml"])
	settings := rig.Output(t, cmd)
	for _, want := range []string{`bootstrap-expect\W+5\b`, `max-value-bytes\W+(16MiB|16777216)`, `compression\W+zstd`, `backup-keep\W+28`,
		`allowed-hosts\W+sett.example\W+127.0.0.1\W+sett-0.sett-headless.default.svc.k8s.example`} {
		if !regexp.MustCompile(want).MatchString(settings) {
			t.Errorf("%s is not in\n%s", want, settings)
		}
	}
}

func TestAlertsAreThoseOfObserveForOneRelease(t *testing.T) {
	source, err := os.ReadFile(root + "/deploy/observe/alerts.yml")
	rig.Must(t, err)
	out, err := render(t, name, "--namespace=shop", "--set=metrics.prometheusRule.enabled=true", "--show-only=templates/monitoring.yaml")
	rig.Must(t, err)
	const ours = `{namespace="shop",service="sett-headless"}`
	metrics := regexp.MustCompile(`\b(sett_\w+|up)\b(\{[^}]*\}+)*`).FindAllString(out, -1)
	if len(metrics) == 0 || strings.Count(out, "alert:") != strings.Count(string(source), "alert:") {
		t.Errorf("alerts are missing in\n%s", out)
	}
	for _, m := range metrics {
		if m[strings.IndexByte(m+"{", '{'):] != ours {
			t.Errorf("%s is not narrowed to %s", m, ours)
		}
	}
}

// defineKind lets the API server store objects of an operator, with any content.
func (p *controlPlane) defineKind(t *testing.T, group, kind string) {
	plural := strings.ToLower(kind) + "s"
	definition := fmt.Appendf(nil, `{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "%[1]s.%[2]s"},
		"spec": {"group": %[2]q, "scope": "Namespaced", "names": {"plural": %[1]q, "kind": %[3]q}, "versions": [{"name": "v1", "served": true,
		"storage": true, "schema": {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": true}}}]}}`, plural, group, kind)
	rig.Must(t, p.api.RESTClient().Post().AbsPath("/apis/apiextensions.k8s.io/v1/customresourcedefinitions").Body(definition).Do(t.Context()).Error())
	rig.Await(t, kind, func(ctx context.Context) error {
		return p.api.RESTClient().Get().AbsPath("/apis", group, "v1", plural).Do(ctx).Error()
	})
}

// apply sends each object of manifest to the API server, as kubectl apply does, and returns the errors by the objects' names.
func (r *release) apply(manifest string) map[string]error {
	failed := map[string]error{}
	for _, document := range strings.Split(manifest, "---\n")[1:] {
		var o meta.PartialObjectMetadata
		_, err := yaml.YAMLToJSONStrict([]byte(document)) // rejects duplicate keys
		rig.Must(r.t, err)
		rig.Must(r.t, yaml.Unmarshal([]byte(document), &o))
		resource, _ := apimeta.UnsafeGuessKindToResource(o.GroupVersionKind())
		path := map[bool]string{true: "/api", false: "/apis"}[resource.Group == ""]
		result := r.api.RESTClient().Patch(types.ApplyPatchType).AbsPath(path, o.APIVersion, "namespaces", r.namespace, resource.Resource, o.Name).
			Param("fieldManager", "test").Param("fieldValidation", "Strict").Body([]byte(document)).Do(r.t.Context())
		if err := result.Error(); err != nil || len(result.Warnings()) > 0 {
			failed[o.Name] = fmt.Errorf("%w %v", err, result.Warnings())
		}
	}
	return failed
}

func TestAPIServer(t *testing.T) {
	p := startControlPlane(t)
	p.defineKind(t, "monitoring.coreos.com", "ServiceMonitor")
	p.defineKind(t, "monitoring.coreos.com", "PrometheusRule")
	p.defineKind(t, "cert-manager.io", "Certificate")
	for set, values := range valueSets(t) {
		t.Run("accepts "+set, func(t *testing.T) {
			r := p.newRelease(t, set)
			manifest, err := render(t, strings.Repeat("n", 53), values, "--namespace", set) // the longest name of a release
			rig.Must(t, err)
			if failed := r.apply(manifest); len(failed) > 0 {
				t.Error(failed)
			}
			p.newRelease(t, set+"-helm").helm("install", name, chartDir(), values, "--no-hooks")
		})
	}

	const generated = "--set=tls.enabled=true,auth.enabled=true"
	t.Run("secrets survive", func(t *testing.T) {
		r := p.newRelease(t, "survive")
		r.helm("install", name, chartDir(), generated, "--no-hooks")
		first := r.secrets()
		if len(first) != 5 {
			t.Fatalf("got %d keys in secrets, want the cluster secret, the token and three for TLS", len(first))
		}
		for _, args := range [][]string{
			{"upgrade", name, chartDir(), generated, "--set=replicaCount=5"}, {"upgrade", name, chartDir(), "--reset-values"},
			{"rollback", name, "1"}, {"uninstall", name}, {"install", name, chartDir(), generated},
		} {
			if r.helm(append(args, "--no-hooks")...); !maps.Equal(r.secrets(), first) {
				t.Fatalf("the secrets have changed by helm %s", args)
			}
		}
	})
	t.Run("pods find the keys of generated secrets", func(t *testing.T) {
		r := p.newRelease(t, "keys")
		r.helm("install", name, chartDir(), generated, "--no-hooks")
		r.helm("upgrade", name, chartDir(), generated, "--no-hooks", "--set=auth.key=a,clusterSecret.key=b")
		set, err := r.api.AppsV1().StatefulSets(r.namespace).Get(t.Context(), name, meta.GetOptions{})
		rig.Must(t, err)
		for _, v := range set.Spec.Template.Spec.Volumes {
			if s := v.Secret; s != nil && s.Items != nil && r.secrets()[s.SecretName+"/"+s.Items[0].Key] == "" {
				t.Errorf("%s has no key %s", s.SecretName, s.Items[0].Key)
			}
		}
	})
	t.Run("existing secrets are checked", func(t *testing.T) {
		r := p.newRelease(t, "existing")
		data := map[string]string{"token": "password\n", "long": strings.Repeat("x", 24) + "\n", "tls.crt": "x", "tls.key": "x"}
		_, err := r.api.CoreV1().Secrets(r.namespace).Create(t.Context(), &core.Secret{ObjectMeta: meta.ObjectMeta{Name: "own"}, StringData: data}, meta.CreateOptions{})
		rig.Must(t, err)
		for values, cause := range map[string]string{
			"auth: {enabled: true, existingSecret: own}": "has 8 characters",
			"tls: {enabled: true, existingSecret: own}":  "no key ca.crt",
			"clusterSecret: {existingSecret: own}":       "no key cluster-secret",
		} {
			if _, err := r.tryHelm("install", name, chartDir(), "--dry-run=server", valuesFile(t, values)); err == nil || !strings.Contains(err.Error(), cause) {
				t.Errorf("%s: got %v, want %q", values, err, cause)
			}
		}
		r.helm("install", name, chartDir(), "--no-hooks", "--set=auth.enabled=true,auth.existingSecret=own,auth.key=long")
	})
	t.Run("helm template can't replace secrets", func(t *testing.T) {
		r := p.newRelease(t, "template")
		for round := range 2 {
			manifest, err := render(t, name, generated, "--namespace", r.namespace)
			rig.Must(t, err)
			if failed := r.apply(manifest); len(failed) != 3*round {
				t.Errorf("round %d: want the three secrets rejected the second time, got %v", round, failed)
			}
		}
	})
}
