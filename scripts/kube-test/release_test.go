//go:build kube

package kubetest

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// release is the chart under the name sett. Its commands run on the first host, in a namespace of its own.
type release struct {
	host
	namespace           string
	kubernetes, service client
	clusterID           string
	writer              writer
}

// newRelease creates a namespace with the test's name, which admits only pods of the Pod Security level "restricted".
func newRelease(t *testing.T) *release {
	r := &release{namespace: path.Base(t.Name()), kubernetes: firstHost(t).api()}
	r.host = firstHost(t).with("export HELM_NAMESPACE=" + r.namespace).
		with(`kubectl() { command kubectl -n $HELM_NAMESPACE "$@"; }`)
	r.run(`kubectl delete namespace $HELM_NAMESPACE --ignore-not-found
		kubectl create namespace $HELM_NAMESPACE
		kubectl label namespace $HELM_NAMESPACE pod-security.kubernetes.io/{enforce,warn}=restricted`)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(r.run("kubectl get pods,pvc -o wide; kubectl events --types Warning | tail -n 20"))
		} else {
			r.run("kubectl delete namespace $HELM_NAMESPACE --wait=false")
		}
	})
	return r
}

func (r *release) list(resource string) map[string]object {
	return list(r.t, r.kubernetes, "/api/v1/namespaces/"+r.namespace+"/"+resource)
}

func (r *release) pods() map[string]object {
	return r.list("pods?labelSelector=app.kubernetes.io/component=node")
}

// secrets returns the content of the chart's secrets by "name/key".
func (r *release) secrets() map[string][]byte {
	all := map[string][]byte{}
	for name, secret := range r.list("secrets?labelSelector=app.kubernetes.io/instance=sett") {
		for key, value := range secret.Data {
			all[name+"/"+key] = value
		}
	}
	return all
}

func pod(i int) string { return fmt.Sprint("sett-", i) }

// volume returns the host of a pod's volume, with $volume as the volume's directory.
func (r *release) volume(i int) host {
	return hosts(r.t, 3)[i%3].with("volume=/var/volumes/" + r.namespace + "/" + pod(i))
}

// provision makes empty volumes for pods. They belong to root, so the chart's fsGroup must open them.
func (r *release) provision(pods ...int) {
	var volumes strings.Builder
	for _, i := range pods {
		h := r.volume(i)
		dir := h.run("rm -rf $volume{,.away}; install -d -m 700 $volume/lost+found; echo $volume")
		fmt.Fprintf(&volumes, `---
apiVersion: v1
kind: PersistentVolume
metadata: {generateName: data-}
spec:
  capacity: {storage: 8Gi}
  accessModes: [ReadWriteOnce]
  claimRef: {namespace: %s, name: data-%s}
  local: {path: %s}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [%s]}]}]}
`, r.namespace, pod(i), dir, h.name())
	}
	r.run("kubectl create --validate=false -f -" + input(volumes.String()))
}

// remove deletes the pods' objects of the kinds, such as "pod/", and waits until they are gone.
func (r *release) remove(kinds string, pods ...int) {
	command := "kubectl delete --ignore-not-found"
	for _, i := range pods {
		command += " " + kinds + pod(i)
	}
	r.run(command)
}

func (r *release) loseVolumes(pods ...int) {
	r.remove("{pvc/data-,pod/}", pods...)
	r.provision(pods...)
}

// suspend deletes pods, and takes their volumes away, so that their successors can't start.
func (r *release) suspend(pods ...int) {
	for _, i := range pods {
		r.volume(i).run("mv $volume $volume.away")
	}
	r.remove("pod/", pods...)
}

func (r *release) resume(i int) {
	r.volume(i).run("mv $volume.away $volume")
	r.remove("pod/", i) // the kubelet would try the mount again only after minutes
}

// open has the values for a cluster without TLS and tokens.
const open = "secure: false, insecure: true"

// deploy returns the command that installs or upgrades the release, and keeps earlier values. The image has the
// chart's default name.
func deploy(values string) string {
	return "echo '{" + values + "}' | helm upgrade --install sett deploy/helm/sett --reset-then-reuse-values -f - " +
		"--timeout 9m --set image.pullPolicy=Never,resources.requests.cpu=50m,drainSeconds=2,settings.log-format=text "
}

// install deploys values that may change the Service's address or credentials, and waits for n members.
func (r *release) install(n int, values string) {
	r.t.Helper()
	r.run(deploy(values) + "--wait --wait-for-jobs")
	r.connect()
	r.expectMembers(n)
}

// connect gives r.service the address and the credentials that the release needs.
func (r *release) connect() {
	const sett = "kubectl exec sett-0 -- sett "
	secrets := r.secrets()
	address := r.list("services")["sett"].Spec.ClusterIP + ":8080"
	r.service = client{url: "http://" + address, hostHeader: r.serviceName(), token: string(secrets["sett-admin/token"])}
	if strings.Contains(r.run("kubectl get statefulset/sett -o yaml"), "SETT_SECURE") {
		r.run(sett + "policy put test --cluster auth --timeout 2m")
		r.service.token = r.run(sett + "token create test-$RANDOM --policy test --timeout 2m --output raw 2>/dev/null")
		r.service.tls = &tls.Config{RootCAs: x509.NewCertPool()}
		r.service.tls.RootCAs.AppendCertsFromPEM([]byte(r.run(sett + "secret authority /etc/sett/cluster/secret")))
	}
	if authority := secrets["sett-tls/ca.crt"]; authority != nil {
		r.service.tls = clientTLS(r.t, authority, secrets["sett-tls/tls.crt"], secrets["sett-tls/tls.key"])
	}
	if r.service.tls != nil {
		r.service.url, r.service.tls.ServerName = "https://"+address, r.serviceName()
	}
}

// formAgain installs the release on new volumes, and forms a cluster with the command of the chart's notes.
func (r *release) formAgain(n int, values string) {
	r.t.Helper()
	notes := r.run(deploy(values))
	r.expectWaiting(0)
	r.await(regexp.MustCompile(`kubectl .* init .*`).FindString(notes))
	r.clusterID = ""
	r.connect()
	r.expectMembers(n)
}

// expectWaiting checks that no job can form a cluster, and that the pods wait for sett init.
func (r *release) expectWaiting(pods ...int) {
	r.t.Helper()
	r.run(`kubectl get jobs -o json |
		jq -e '[.items[] | select(.metadata.name | test("-init-"))] | length > 0 and all(.status.succeeded == 1)'`)
	for _, i := range pods {
		await(r.t, "an empty pod that waits", func() error {
			_, err := r.try("kubectl exec " + pod(i) + " -- sett health --endpoints http://127.0.0.1:8090")
			if err == nil {
				r.t.Fatalf("%s has formed a second cluster", pod(i))
			} else if strings.Contains(err.Error(), "sett init") {
				return nil
			}
			return err
		})
	}
}

func (r *release) serviceName() string { return "sett." + r.namespace + ".svc.cluster.local" }

func (r *release) uninstall() {
	r.run("helm uninstall sett") // its --wait can end before the pods do
	r.await(`kubectl get pods -l app.kubernetes.io/component=node -o json | jq -e ".items == []"`)
}

func (r *release) scale(n int) {
	r.t.Helper()
	r.scaleBy(deploy(fmt.Sprint("replicaCount: ", n)), n)
}

// scaleBy runs a command of helm that leads to n members. It must replace none of the pods that stay.
func (r *release) scaleBy(command string, n int) {
	r.t.Helper()
	before := r.pods()
	r.run(command + " --wait --wait-for-jobs")
	r.expectMembers(n)
	for name, now := range r.pods() {
		if old, ok := before[name]; ok && old.Metadata.UID != now.Metadata.UID {
			r.t.Errorf("%s was replaced", name)
		}
	}
}

// expectMembers waits until n pods of the newest revision are ready, and they alone are the members, as voters at
// their present addresses. The cluster must be the one of the first call, and no container may have ended by itself.
func (r *release) expectMembers(n int) {
	r.t.Helper()
	type cluster struct {
		ID      string
		Members []struct {
			ID, State string
			RaftAddr  string `json:"raft_addr"`
			Voter     bool
		}
	}
	await(r.t, fmt.Sprint(n, " voters"), func() error {
		set := get[object](r.t, r.kubernetes, "/apis/apps/v1/namespaces/"+r.namespace+"/statefulsets/sett")
		var want, got []string
		for name, p := range r.pods() {
			containers := p.Status.ContainerStatuses
			current := set.Status.ObservedGeneration == set.Metadata.Generation &&
				p.Metadata.Labels["controller-revision-hash"] == set.Status.UpdateRevision
			if !current || len(containers) == 0 || !containers[0].Ready || p.Metadata.DeletionTimestamp != "" {
				return fmt.Errorf("%s is not ready, or not up to date", name)
			}
			if containers[0].RestartCount > 0 {
				r.t.Fatalf("%s has restarted: %s", name, r.run("kubectl logs --previous --tail 20 "+name))
			}
			want = append(want, name+" "+p.Status.PodIP+":7000 alive true")
		}
		c := get[cluster](r.t, r.service, "/v1/cluster")
		r.clusterID = cmp.Or(r.clusterID, c.ID)
		if c.ID != r.clusterID {
			r.t.Fatalf("the cluster %s has replaced %s", c.ID, r.clusterID)
		}
		for _, m := range c.Members {
			got = append(got, fmt.Sprint(m.ID, " ", m.RaftAddr, " ", m.State, " ", m.Voter))
		}
		slices.Sort(want)
		if len(want) != n || !slices.Equal(got, want) {
			return fmt.Errorf("the members are %q, and the pods %q", got, want)
		}
		return nil
	})
}

func (r *release) put(key string) error {
	_, err := r.service.do(http.MethodPut, "/v1/kv/"+key, "x")
	return err
}

// keys returns the writer's keys that a pod has.
func (r *release) keys(name string) []string {
	return strings.Fields(r.run("kubectl exec " + name + " -- sett ls write- --output raw --limit all --timeout 2m"))
}

// underLoad writes through the Service while work runs. Then each pod must have all acknowledged writes.
func (r *release) underLoad(work func()) {
	r.t.Helper()
	r.writer.during(r.t, r.put, work)
	r.expectAllWrites()
}

func (r *release) expectAllWrites() {
	r.t.Helper()
	for name := range r.pods() {
		r.writer.expectAllIn(r.t, r.keys(name))
	}
}

func (r *release) expectTokenRequired() {
	r.t.Helper()
	anonymous := r.service
	anonymous.token = ""
	await(r.t, "the rejection of a write without a token", func() error {
		_, err := anonymous.do(http.MethodPut, "/v1/kv/anonymous", "x")
		if err == nil {
			r.t.Fatal("a write without a token has succeeded")
		} else if strings.HasPrefix(err.Error(), "401") {
			return nil
		}
		return err
	})
}
