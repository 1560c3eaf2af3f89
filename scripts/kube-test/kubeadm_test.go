//go:build kube

package kubetest

import (
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const (
	manifest = "/etc/kubernetes/manifests/etcd.yaml"
	pki      = "/etc/kubernetes/pki/etcd/"
	etcdctl  = "/opt/bin/etcdctl --cacert " + pki + "ca.crt --cert " + pki + "peer.crt --key " + pki + "peer.key "
	// etcdImage defines the guide's variable.
	etcdImage = "ETCD_IMAGE=$(ctr -n k8s.io images list -q | grep ^localhost/etcd:)"
	// The paths of the two programs in their images.
	etcdProgram, settProgram = "/bin/etcd", "/sett"
)

// TestMove takes a cluster from etcd to Sett and back. Two members move, and the third joins under Sett.
func TestMove(t *testing.T) {
	var w writer
	step(t, "init", func(t *testing.T) {
		initCluster(t, "")
		joinControlPlane(hosts(t, 2)[1])
		expectStore(hosts(t, 2), etcdProgram)
	})
	step(t, "move", w.onControlPlane(2, func(t *testing.T, all []host) {
		follow(all, manual(t, "Move from etcd")...)
		expectStore(all, settProgram)
	}))
	step(t, "join", w.onControlPlane(2, func(t *testing.T, _ []host) {
		joinControlPlane(hosts(t, 3)[2])
		expectStore(hosts(t, 3), settProgram)
	}))
	step(t, "upgrade", w.onControlPlane(3, upgrade))
	step(t, "renew", w.onControlPlane(3, renewCertificates))
	step(t, "rollback", w.onControlPlane(3, rollBackImage))
	step(t, "undo", w.onControlPlane(3, undoNamespace))
	step(t, "handback", w.onControlPlane(3, func(t *testing.T, all []host) {
		for i := range all {
			all[i] = all[i].with(etcdImage)
		}
		follow(all, manual(t, "Go back to etcd")...)
		expectStore(all, etcdProgram)
	}))
}

// TestNew starts a cluster on one member of Sett, with two workers, and runs the chart on it.
func TestNew(t *testing.T) {
	var w writer
	step(t, "init", func(t *testing.T) {
		initCluster(t, manual(t, "Start a new cluster")[0].code)
		expectStore(hosts(t, 1), settProgram)
		for _, h := range hosts(t, 3) {
			h.run("ctr -n k8s.io images import sett-$VERSION-linux-amd64.oci.tar")
			h.run("ctr -n k8s.io images import /opt/bin/last.oci.tar")
			if h.number > 1 {
				join(h, "")
			}
		}
	})
	step(t, "misconfigured", w.onControlPlane(1, upgradeWithoutImage))
	t.Run("templates", testTemplates)
	t.Run("disasters", func(t *testing.T) { disasters(newRelease(t)) })
	t.Run("chart", testChart)
}

// onControlPlane returns a test that creates ConfigMaps at the first n hosts while work runs. Each API server uses
// the member on its own host, so the test then finds a write that any one member has lost.
func (w *writer) onControlPlane(n int, work func(*testing.T, []host)) func(*testing.T) {
	const path = "/api/v1/namespaces/default/configmaps"
	return func(t *testing.T) {
		var servers []client
		for _, h := range hosts(t, n) {
			servers = append(servers, h.api())
		}
		turn := 0
		w.during(t, func(key string) error {
			turn++
			body := fmt.Sprintf(`{"metadata": {"name": %q, "labels": {"test": "write"}}}`, key)
			_, err := servers[turn%n].do(http.MethodPost, path, body)
			return err
		}, func() { work(t, hosts(t, n)) })
		for _, api := range servers {
			w.expectAllIn(t, slices.Collect(maps.Keys(list(t, api, path+"?labelSelector=test"))))
		}
	}
}

// initCluster sets all hosts up, and runs kubeadm init on the first with an addition to its ClusterConfiguration.
func initCluster(t *testing.T, addition string) {
	all := hosts(t, 3)
	for _, h := range all {
		h.run("bash /opt/sett/scripts/kube-test/testdata/node.sh")
	}
	follow(all, manual(t, "Install the image")...)
	all[0].run("cat >>kubeadm.yaml <<END\n" + addition + "\nEND")
	all[0].run("kubeadm init --config kubeadm.yaml")
	all[0].run("systemctl start kube-proxy coredns")
}

func joinControlPlane(h host) {
	firstHost(h.t).run("tar -cPf /shared/pki /etc/kubernetes/pki/{{ca,front-proxy-ca,etcd/ca}.{crt,key},sa.{key,pub}}")
	h.run("tar -xPf /shared/pki")
	join(h, "controlPlane: {localAPIEndpoint: {advertiseAddress: "+h.address()+"}}")
	h.await("kubectl -n kube-system wait --for=condition=Ready pod/etcd-$HOSTNAME")
}

// join runs kubeadm join with an addition to its JoinConfiguration.
func join(h host, addition string) {
	command := strings.Fields(firstHost(h.t).run("kubeadm token create --print-join-command"))
	h.run("cat >join.yaml" + input(fmt.Sprintf(`apiVersion: kubeadm.k8s.io/v1beta4
kind: JoinConfiguration
discovery: {bootstrapToken: {apiServerEndpoint: %q, token: %q, caCertHashes: [%q]}}
nodeRegistration: {imagePullPolicy: Never, taints: [], ignorePreflightErrors: [SystemVerification]}
%s`, command[2], command[4], command[6], addition)))
	h.run("kubeadm join --config join.yaml")
	firstHost(h.t).await("kubectl wait --for=condition=Ready node/" + h.name())
}

// expectStore waits until the hosts run the program, are the only members, all vote, and have ready API servers.
func expectStore(all []host, program string) {
	for _, h := range all {
		h.t.Helper()
		h.await(fmt.Sprintf(`set -x; [ "$(readlink /proc/$(pgrep -x etcd)/exe)" = %s ]
			%s member list -w json | jq -e '.members | length == %d and all(.isLearner | not)'
			curl -sSf -m 10 http://127.0.0.1:2381/readyz
			curl -sSf -m 10 --cacert /etc/kubernetes/pki/ca.crt https://%s:6443/readyz`,
			program, etcdctl, len(all), h.address()))
	}
}

// renewing runs a command that must replace the store's certificates, and waits until the store shows the new ones.
func renewing(h host, command string) {
	h.run("cp " + pki + "{server,peer}.crt .")
	h.run(command)
	for file, port := range map[string]int{"server.crt": 2379, "peer.crt": 2380} {
		h.refuses("cmp "+file+" "+pki+file, "differ")
		h.await(fmt.Sprintf("cd %s; (openssl s_client -cert peer.crt -key peer.key %s:%d || true) | openssl x509 | cmp %s",
			pki, h.address(), port, file))
	}
}

// upgrade upgrades Kubernetes on a host that has moved, and both Kubernetes and Sett on the host that has joined.
func upgrade(t *testing.T, all []host) {
	renewing(all[0], "kubeadm upgrade apply --config upgrade.yaml --yes")
	expectStore(all, settProgram)

	const next = "v1.999.0"
	h := all[2]
	h.run("ctr -n k8s.io images tag --force $REPOSITORY/etcd:{$VERSION," + next + "}")
	h.with("VERSION=" + next).run(manual(t, "Move from etcd")[1].code)
	renewing(h, "kubeadm upgrade node --config upgrade.yaml")
	h.run("grep $REPOSITORY/etcd:" + next + " " + manifest)
	expectStore(all, settProgram)
}

func renewCertificates(t *testing.T, all []host) {
	for _, h := range all {
		process := h.run("pgrep -x etcd")
		renewing(h, "kubeadm certs renew all")
		if h.run("pgrep -x etcd") != process {
			t.Errorf("the store on %s has restarted", h.name())
		}
	}
	expectStore(all, settProgram)
}

// rollBackImage starts etcd on a member that has moved. etcd must fail, and the other members must go on.
func rollBackImage(t *testing.T, all []host) {
	h := all[1]
	h.with(etcdImage).run(`sed -i "s|image: .*|image: $ETCD_IMAGE|" ` + manifest)
	h.await("grep 'invalid datadir' /var/log/pods/kube-system_etcd-*/etcd/*.log")
	h.refuses(etcdctl+"get --consistency=s /registry/namespaces/default", "deadline exceeded")
	all[0].await("kubectl annotate --overwrite namespace default rollback=$RANDOM")
	h.run(manual(t, "If etcd's image comes back")[0].code)
	expectStore(all, settProgram)
}

// upgradeWithoutImage lets kubeadm put etcd's image on the only member. The upgrade must fail, and leave Sett running.
func upgradeWithoutImage(t *testing.T, all []host) {
	h := all[0]
	h.run(manual(t, "Go back to etcd")[0].code)
	h.run("echo 'timeouts: {upgradeManifests: 90s}' | cat upgrade.yaml - >impatient.yaml")
	h.refuses("kubeadm upgrade apply --config impatient.yaml --yes", "Etcd was rolled back and is now available")
	expectStore(all, settProgram)
	h.run(manual(t, "Move from etcd")[1].code)
}

func undoNamespace(t *testing.T, all []host) {
	const objects = "kubectl -n shop get namespace/shop configmap/page service/web deployment/web -o jsonpath={..uid}"
	blocks := manual(t, "Undo a mistake")
	h := all[0].with(blocks[0].code)
	h.run("kubectl apply --validate=false -f shop.yaml")
	visit := "curl -sS -m 3 " + h.run("kubectl -n shop get service web -o jsonpath={.spec.clusterIP}") + " | grep hello"
	h.await(visit)
	before := h.run(objects)
	h.run("kubectl delete namespace shop")
	h.refuses(visit, "curl:")

	follow(all, blocks[1])
	changes := h.run(blocks[2].code)
	revisions := regexp.MustCompile(`(?m)^(\d+) .* deleted .*(?:\n(\d+) .* updated .*)+`).FindStringSubmatch(changes)
	if revisions == nil {
		t.Fatal("no deletion is in", changes)
	}
	h.with("LAST=" + revisions[1] + " FIRST=" + revisions[2]).run(blocks[3].code)
	follow(all, blocks[4])

	// Only running controllers can add a pod, so the garbage collector has started too.
	h.run("kubectl -n shop scale deployment/web --replicas 3")
	h.await("kubectl -n shop rollout status deployment/web")
	h.await(visit)
	if after := h.run(objects); after != before {
		t.Errorf("the objects' ids were %s, and are %s", before, after)
	}
}
