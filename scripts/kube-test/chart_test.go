//go:build kube

package kubetest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
)

// disasters drains a host, loses a volume, and loses all. It runs alone, because a drain evicts every release's pods.
func disasters(r *release) {
	const values = "podAntiAffinity: hard, tls: {enabled: true, clientAuth: true}, backup: {existingClaim: backups}"
	r.run("rm -rf /shared/backups; install -d -o 65532 /shared/backups; kubectl create --validate=false -f backups.yaml")
	r.provision(0, 1, 2)
	r.install(3, values)
	r.expectTokenRequired()
	r.underLoad(func() {
		r.run("kubectl exec sett-0 -- sett transfer-leader sett-1 --timeout 2m")
		r.run("kubectl drain h2 --delete-emptydir-data")
		r.refuses("kubectl drain h3 --delete-emptydir-data --timeout 15s", "disruption budget")
		await(r.t, "a write without the drained host", func() error { return r.writer.write(r.put) })
		r.run("kubectl uncordon h2 h3")
		r.expectMembers(3)
	})
	r.underLoad(func() {
		r.loseVolumes(0)
		r.expectMembers(3)
	})

	r.awaitRestorable()
	r.uninstall()
	r.loseVolumes(0, 1, 2)
	r.formAgain(3, values)
	r.refuses("kubectl exec sett-0 -- sett ls write- --timeout 2m", "no key matches")
	restore := regexp.MustCompile(`(?m)^kubectl exec .* restore s3:.*`).FindString(readFile(r.t, "docs/run/kubernetes.md"))
	r.run(strings.Replace(restore, "s3://backups/sett", "/backups", 1))
	r.expectAllWrites()
	r.expectTokenRequired()
}

// awaitRestorable waits until the backup target, which lags by some seconds, has the present revision.
func (r *release) awaitRestorable() {
	present := get[struct{ Revision kv.Revision }](r.t, r.service, "/v1/kv?limit=1").Revision
	await(r.t, "the backup target", func() error {
		if saved := get[kv.Status](r.t, r.service, "/v1/status").Backup.RestorableRevision; saved < present {
			return fmt.Errorf("it has revision %d of %d", saved, present)
		}
		return nil
	})
}

func testChart(t *testing.T) {
	for name, scenario := range map[string]func(*release){
		"lifecycle": lifeCycle,
		"single":    singleNode,
		"refusals":  refusals,
		"majority":  lostMajority,
		"lost":      allVolumesLost,
		"wasopen":   upgradeOpen,
		"hadtokens": upgradeWithTokens,
		"hadtls":    upgradeWithTokensAndTLS,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRelease(t)
			r.provision(0, 1, 2, 3, 4)
			scenario(r)
		})
	}
}

func lifeCycle(r *release) {
	r.install(3, "tls: {enabled: true, clientAuth: true}")
	r.underLoad(func() {
		before := r.pods()
		expectNewAddresses := func() {
			for name, now := range r.pods() {
				if now.Status.PodIP == before[name].Status.PodIP {
					r.t.Errorf("%s was not restarted on a new address", name)
				}
			}
		}
		r.run(deploy("settings: {slow-request: 2s}") + "--wait")
		r.expectMembers(3)
		expectNewAddresses()
		r.scale(5)
		r.run("kubectl exec sett-0 -- sett transfer-leader sett-4 --timeout 2m")
		r.scale(3)
		r.scale(5) // on the volumes of the removed members
		r.scaleBy("helm rollback sett", 3)
		before = r.pods()
		r.remove("pod/", 0, 1, 2)
		r.expectMembers(3)
		expectNewAddresses()
	})

	// A client of etcd reaches the Service, and then each node under its name in the list of members.
	for _, file := range []string{"ca.crt", "tls.crt", "tls.key"} {
		r.run("cat >" + file + input(string(r.secrets()["sett-tls/"+file])))
	}
	r.await("/opt/bin/etcdctl --cacert ca.crt --cert tls.crt --key tls.key --user root:" + r.service.token +
		" --endpoints https://" + r.serviceName() + ":2379 endpoint health --cluster -w json | jq -e 'length == 3'")
}

func singleNode(r *release) {
	r.install(1, open+", replicaCount: 1")
	r.underLoad(func() {
		r.scale(3)
		r.run("kubectl exec sett-0 -- sett transfer-leader sett-1 --timeout 2m")
		r.scale(1)
		r.scaleBy("helm rollback sett", 3)
	})
	r.uninstall()
	r.install(3, open)
	r.expectAllWrites()

	r.run("kubectl exec sett-0 -- sett backup - >all.backup")
	r.uninstall()
	r.loseVolumes(0)
	r.formAgain(1, open+", replicaCount: 1")
	r.run("kubectl exec -i sett-0 -- sett restore --keys-only - <all.backup")
	r.expectAllWrites()
}

// refusals makes changes that could cost the quorum, or make a second cluster.
func refusals(r *release) {
	// The hook must not block the upgrade that repairs a cluster which has never started.
	r.run(deploy("replicaCount: 1, extraVolumes: [{name: x, secret: {secretName: missing}}], " +
		"extraVolumeMounts: [{name: x, mountPath: /x}]"))
	r.install(1, "extraVolumes: [], extraVolumeMounts: []")

	r.run("kubectl scale statefulset/sett --replicas 2")
	r.await("kubectl logs sett-1 | grep 'sett-1.yaml: no such file'")
	r.run("kubectl scale statefulset/sett --replicas 1")
	r.expectMembers(1)

	r.scaleBy(deploy("replicaCount: 3")+"--force-conflicts", 3) // kubectl has taken the field from Helm
	r.underLoad(func() {
		r.suspend(0)
		r.refuses(deploy("replicaCount: 1"), "pre-upgrade")
		r.resume(0)
		r.expectMembers(3)

		r.suspend(2) // a pod that leaves may be down
		r.scale(1)
		r.resume(2)
		r.scale(3) // the node on that volume does not know yet that it was removed
	})
}

// lostMajority lets Helm undo a failed upgrade. Then three empty pods of five find only each other, and must wait.
func lostMajority(r *release) {
	r.install(3, "")
	r.underLoad(func() {
		r.suspend(4)
		r.refuses(deploy("replicaCount: 5")+"--rollback-on-failure --timeout 90s", "has been rolled back")
		r.expectMembers(3)
		r.resume(4)
		r.scale(5)
	})
	r.suspend(3, 4)
	r.loseVolumes(0, 1, 2)
	r.expectWaiting(0, 1, 2)
}

// allVolumesLost begins with the default values. After the loss, no command of Helm may form a cluster.
func allVolumesLost(r *release) {
	r.install(3, "")
	r.expectTokenRequired()
	r.loseVolumes(0, 1, 2)
	for _, command := range []string{deploy(""), "helm rollback sett 1", "helm uninstall sett\n" + deploy("")} {
		r.run(command)
		r.expectWaiting(0, 1, 2)
	}
	r.await(regexp.MustCompile(`(?m)^kubectl exec .* init .*`).FindString(readFile(r.t, "docs/run/kubernetes.md")))
	r.clusterID = ""
	r.connect()
	r.expectMembers(3)
	r.expectTokenRequired()
}
