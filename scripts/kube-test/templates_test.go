//go:build kube

package kubetest

import (
	"bytes"
	"fmt"
	"maps"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

const (
	// oldest is the chart for the oldest Kubernetes that it supports.
	oldest    = " deploy/helm/sett --kube-version 1.30.0 "
	render    = "helm template sett" + oldest
	store     = "helm upgrade --install sett deploy/helm/sett --no-hooks "
	apply     = "kubectl apply --server-side --validate=strict --warnings-as-errors -f -"
	generated = "--set tls.enabled=true "
)

// testTemplates tests the chart's objects, and starts no pod.
func testTemplates(t *testing.T) {
	t.Run("schema", badValuesAreRejected)
	t.Run("repeatable", existingSecretsRenderTheSame)
	t.Run("settings", nodeAcceptsRenderedSettings)
	t.Run("alerts", alertsAreNarrowedToRelease)
	t.Run("values", apiServerAcceptsValues)
	t.Run("generated", generatedSecretsSurvive)
	t.Run("existing", existingSecretsAreChecked)
}

func releaseWithoutPods(t *testing.T) *release {
	r := newRelease(t)
	r.run("kubectl create quota none --hard pods=0,persistentvolumeclaims=0")
	r.await("kubectl wait quota/none --for jsonpath={.status.hard.pods}=0")
	return r
}

func badValuesAreRejected(t *testing.T) {
	h := firstHost(t)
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
		h.refuses(render+"-f -"+input(values), "schema(s)", cause)
	}
	h.refuses(render+"--set auth.enabled=true", "set auth.enabled=false")
	h.refuses(render+"--set secure=false", "insecure=true")
	h.refuses(render+"--set insecure=true", "secure=false")
	h.run(render + "--set secure=true,bootstrap=false,auth.enabled=false")
	h.refuses("helm template a.b"+oldest, "set fullnameOverride")
}

// Argo CD and helm template can't look anything up, so existing secrets must leave nothing to chance.
func existingSecretsRenderTheSame(t *testing.T) {
	first := firstHost(t).run(render + "-f values/gitops.yaml")
	second := firstHost(t).run(render + "-f values/gitops.yaml")
	if second != first || strings.Contains(first, "kind: Secret") || strings.Contains(first, `"init"`) {
		t.Errorf("the output differs, has a secret, or forms a cluster:\n%s\n%s", first, second)
	}
}

func nodeAcceptsRenderedSettings(t *testing.T) {
	h := firstHost(t)
	var files struct{ Data map[string]string }
	must(t, yaml.Unmarshal([]byte(h.run(render+"-f values/everything.yaml -s templates/configmap.yaml")), &files))
	settings := h.run("sett serve --config - --print-config" + input(files.Data["sett-4.yaml"]))
	for _, want := range []string{
		`max-value-bytes\W+(16MiB|16777216)`, `compression\W+zstd`, `backup-keep\W+28`,
		`allowed-hosts\W+sett.example\W+sett\W.*\Wsett-8.sett-headless.default.svc.k8s.example`,
	} {
		if !regexp.MustCompile(want).MatchString(settings) {
			t.Errorf("%s is not in\n%s", want, settings)
		}
	}
}

func alertsAreNarrowedToRelease(t *testing.T) {
	const ours = `{namespace="shop",service="sett-headless"}`
	source := readFile(t, "deploy/observe/alerts.yml")
	out := firstHost(t).run(render + "-n shop --set metrics.prometheusRule.enabled=true -s templates/monitoring.yaml")
	var rule struct {
		Spec struct {
			Groups []struct{ Rules []struct{ Expr string } }
		}
	}
	must(t, yaml.Unmarshal([]byte(out), &rule))
	var expressions string
	for _, group := range rule.Spec.Groups {
		for _, alert := range group.Rules {
			expressions += alert.Expr + "\n"
		}
	}
	metrics := regexp.MustCompile(`\b(?:sett_\w+|up)\b((?:\{[^}]*\}+)*)`).FindAllStringSubmatch(expressions, -1)
	if len(metrics) == 0 || strings.Count(out, "alert:") != strings.Count(source, "alert:") {
		t.Errorf("alerts are missing in\n%s", out)
	}
	for _, m := range metrics {
		if regexp.MustCompile(`,(phase|state)=~?"[^"]*"`).ReplaceAllString(m[1], "") != ours {
			t.Errorf("%s is not narrowed to %s", m[0], ours)
		}
	}
}

// defineKind lets the API server store objects of an operator, with any content.
func defineKind(h host, group, kind string) {
	h.run(apply + input(fmt.Sprintf(`apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]s.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {plural: %[1]s, kind: %[3]s}
  versions:
    - name: v1
      served: true
      storage: true
      schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}`,
		strings.ToLower(kind)+"s", group, kind)))
	h.await("kubectl get " + kind)
}

func apiServerAcceptsValues(t *testing.T) {
	r := releaseWithoutPods(t)
	defineKind(r.host, "monitoring.coreos.com", "ServiceMonitor")
	defineKind(r.host, "monitoring.coreos.com", "PrometheusRule")
	defineKind(r.host, "cert-manager.io", "Certificate")
	longestName := strings.Repeat("n", 53)
	for i, values := range strings.Fields(r.run("ls /dev/null values/*.yaml")) {
		r.run("helm lint --strict" + oldest + "-f " + values)
		objects := r.run("helm template " + longestName + oldest + "-f " + values)
		for document := range strings.SplitSeq(objects, "\n---\n") {
			must(t, yaml.Unmarshal([]byte(document), new(any))) // unlike kubectl, it rejects duplicate keys
		}
		r.run(apply + " --dry-run=server" + input(objects))
		r.run(fmt.Sprintf("helm install set%d deploy/helm/sett --no-hooks -f %s", i, values))
	}
}

func generatedSecretsSurvive(t *testing.T) {
	r := releaseWithoutPods(t)
	r.run(store + generated)
	first := r.secrets()
	if len(first) != 4 {
		t.Fatalf("got %d keys in secrets, want the cluster secret and three for TLS", len(first))
	}
	for _, command := range []string{
		store + generated + "--set replicaCount=5", store + "--reset-values", "helm rollback sett 1 --no-hooks",
		"helm uninstall sett", store + generated, store + generated + "--set clusterSecret.key=b",
	} {
		r.run(command)
		if !maps.EqualFunc(r.secrets(), first, bytes.Equal) {
			t.Fatal("the secrets have changed")
		}
	}
	mounted := r.run(`kubectl get statefulset sett -o json |
		jq -er '.spec.template.spec.volumes[].secret | select(.items) | .secretName + "/" + .items[].key'`)
	for key := range strings.FieldsSeq(mounted) {
		if first[key] == nil {
			t.Errorf("the pods mount %s, which does not exist", key)
		}
	}
	r.refuses(render+generated+"-s templates/secrets.yaml | "+apply+" --force-conflicts",
		`"sett-cluster" is invalid`, `"sett-tls" is invalid`)
}

func existingSecretsAreChecked(t *testing.T) {
	r := releaseWithoutPods(t)
	long := strings.Repeat("x", 24)
	r.run(`kubectl create secret generic own --from-literal={token=password,long=` + long + `,tls.crt=x,tls.key=x}$'\n'`)
	r.refuses(store+"--set secure=false,auth.existingSecret=own", "has 8 characters")
	r.refuses(store+"--set bootstrap=false", "would form a new cluster")
	r.refuses(store+"--set tls.enabled=true,tls.existingSecret=own", "no key ca.crt")
	r.refuses(store+"--set clusterSecret.existingSecret=own", "no key cluster-secret")
	r.run(store + "--set secure=false,auth.existingSecret=own,auth.key=long")
}
