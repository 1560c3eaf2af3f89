package main

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const (
	// podBytes is the approximate mean size of a pod, and podsOfWorkload the mean number of replicas.
	podBytes, podsOfWorkload = 8000, 3
	podNodes, podNamespaces  = 5000, 500
	// podEpoch is the earliest time in a pod, in seconds since 1970.
	podEpoch = 1_760_000_000
)

// newPod returns the key and the value of a running pod, modelled on the protobuf that kube-apiserver stores. The number
// determines it, and chooses its workload at random. Most workloads have one to five pods, and a few have hundreds.
//
// Replicas share their images, environment, labels and resources. Each has its own name, uid, node, addresses, times,
// container ids and token volume. The managed fields are JSON, and list the fields of the pod.
func newPod(number, workloads int) (key, value string) {
	p := pod{own: dice{rand.New(rand.NewPCG(uint64(number), 1))}}
	u := p.own.Float64()
	p.shared = dice{rand.New(rand.NewPCG(uint64(u*u*float64(workloads)), 2))}
	p.created = podEpoch + p.own.IntN(90*24*3600)
	p.app, p.tokenVolume = p.shared.name(), "kube-api-access-"+p.own.suffix(5)
	node := dice{rand.New(rand.NewPCG(p.own.Uint64N(podNodes), 3))}
	p.hostIP, p.podIP = node.ip(), p.own.ip()
	namespace := dice{rand.New(rand.NewPCG(p.shared.Uint64N(podNamespaces), 4))}.name()
	hash, owner := p.shared.suffix(10), p.shared.uid()
	set := p.app + "-" + hash
	name := set + "-" + p.own.suffix(5)

	var containers entries
	var statuses string
	for i := range 1 + p.shared.IntN(3) {
		statuses += field(8, p.addContainer(&containers, i))
	}
	volumes, labels, annotations := p.volumes(), p.labels(hash), p.annotations()
	specFields := `{"f:metadata":{"f:annotations":{".":{}` + annotations.managed + `},"f:generateName":{},"f:labels":{".":{}` + labels.managed +
		`},"f:ownerReferences":{".":{},"k:{\"uid\":\"` + owner + `\"}":{}}},"f:spec":{"f:containers":{` + containers.managed[1:] +
		`},"f:dnsPolicy":{},"f:enableServiceLinks":{},"f:restartPolicy":{},"f:schedulerName":{},"f:securityContext":{},"f:serviceAccount":{},"f:serviceAccountName":{},` +
		`"f:terminationGracePeriodSeconds":{},"f:volumes":{".":{}` + volumes.managed + `}}}`
	status, statusFields := p.status(statuses)
	meta := field(1, name) + field(2, set+"-") + field(3, namespace) + field(4) + field(5, p.own.uid()) + field(6) + varint(7, 1) + p.time(8, 0) + labels.proto + annotations.proto +
		field(13, field(1, "ReplicaSet"), field(3, set), field(4, owner), field(5, "apps/v1"), varint(6, 1), varint(7, 1)) +
		p.managedBy("kube-controller-manager", specFields, "") + p.managedBy("kubelet", statusFields, "status")
	spec := volumes.proto + containers.proto + field(3, "Always") + varint(4, 30) + field(6, "ClusterFirst") + field(8, p.app) + field(9, p.app) +
		field(10, "ip-"+strings.ReplaceAll(p.hostIP, ".", "-")+".compute.internal") + field(14) + field(19, "default-scheduler") +
		toleration("not-ready") + toleration("unreachable") + varint(25, 0) + varint(30, 1) + field(31, "PreemptLowerPriority")
	return "/registry/pods/" + namespace + "/" + name,
		"k8s\x00" + field(1, field(1, "v1"), field(2, "Pod")) + field(2, field(1, meta), field(2, spec), field(3, status)) + field(3) + field(4)
}

// pod has what several parts of a pod need. The dice shared give the same results for all replicas of a workload.
type pod struct {
	shared, own                     dice
	created                         int
	app, tokenVolume, hostIP, podIP string
}

// entries are the elements of a list or map, as protobuf and as members of the managed fields, each after a comma.
type entries struct{ proto, managed string }

func (e *entries) addPair(number protowire.Number, key, value string) {
	e.proto += field(number, field(1, key), field(2, value))
	e.managed += `,"f:` + key + `":{}`
}

// addItem adds an element that its member id identifies.
func (e *entries) addItem(proto, id, idValue, managed string) {
	e.proto += proto
	e.managed += `,"k:{\"` + id + `\":\"` + idValue + `\"}":{".":{},` + managed + `}`
}

func (p pod) labels(hash string) (e entries) {
	e.addPair(11, "app.kubernetes.io/name", p.app)
	e.addPair(11, "app.kubernetes.io/version", p.shared.version())
	e.addPair(11, "pod-template-hash", hash)
	for range p.shared.IntN(6) {
		e.addPair(11, p.shared.word(), p.shared.name())
	}
	return e
}

func (p pod) annotations() (e entries) {
	e.addPair(12, "checksum/config", p.shared.hex(64))
	e.addPair(12, "cni.projectcalico.org/containerID", p.own.hex(64))
	e.addPair(12, "cni.projectcalico.org/podIP", p.podIP+"/32")
	e.addPair(12, "kubectl.kubernetes.io/restartedAt", time.Unix(podEpoch+p.shared.Int64N(1e7), 0).UTC().Format(time.RFC3339))
	for range p.shared.IntN(4) {
		e.addPair(12, p.shared.word()+".example.com/"+p.shared.word(), p.shared.setting())
	}
	return e
}

func (p pod) volumes() (e entries) {
	for range 1 + p.shared.IntN(3) {
		name := p.shared.name()
		e.addItem(field(1, field(1, name), field(2, field(19, field(1, field(1, name+"-"+p.shared.suffix(10))), varint(3, 420)))),
			"name", name, `"f:configMap":{".":{},"f:defaultMode":{},"f:name":{}},"f:name":{}`)
	}
	e.proto += field(1, field(1, p.tokenVolume), field(2, field(26,
		field(1, field(4, field(1), varint(2, 3607), field(3, "token"))),
		field(1, field(3, field(1, field(1, "kube-root-ca.crt")), field(2, field(1, "ca.crt"), field(2, "ca.crt")))),
		field(1, field(2, field(1, field(1, "namespace"), field(2, field(1, "v1"), field(2, "metadata.namespace"))))), varint(2, 420))))
	return e
}

// addContainer adds a container to e and returns its status.
func (p pod) addContainer(e *entries, i int) (status string) {
	d, name := p.shared, p.app
	if i > 0 {
		name = d.name()
	}
	repository := "registry.example.com/" + d.word() + "/" + name
	image, port := repository+":"+d.version()+"-"+d.hex(7), 1024+d.IntN(9000)
	var args string
	for range d.IntN(6) {
		args += field(4, "--"+d.word()+"-"+d.word()+"="+d.setting())
	}
	var env, mounts entries
	for range 1 + d.IntN(16) {
		variable := strings.ToUpper(strings.ReplaceAll(d.name(), "-", "_"))
		env.addItem(field(7, field(1, variable), field(2, d.setting())), "name", variable, `"f:name":{},"f:value":{}`)
	}
	for range d.IntN(3) {
		path := "/etc/" + d.word() + "/" + d.name()
		mounts.addItem(field(9, field(1, d.name()), varint(2, 1), field(3, path)), "mountPath", path, `"f:mountPath":{},"f:name":{},"f:readOnly":{}`)
	}
	mounts.proto += field(9, field(1, p.tokenVolume), varint(2, 1), field(3, "/var/run/secrets/kubernetes.io/serviceaccount"))
	quantity := func(number protowire.Number, name, unit string) string {
		return field(number, field(1, name), field(2, field(1, strconv.Itoa(50*(1+d.IntN(80)))+unit)))
	}
	resources := quantity(1, "cpu", "m") + quantity(1, "memory", "Mi") + quantity(2, "cpu", "m") + quantity(2, "memory", "Mi")
	probe := field(11, field(1, field(2, field(1, "/"+d.word()), field(2, varint(2, port)), field(4, "HTTP"))), varint(2, d.IntN(60)), varint(3, 1+d.IntN(9)), varint(4, 10), varint(5, 1), varint(6, 3))
	e.addItem(field(2, field(1, name), field(2, image), args, field(6, field(1, d.word()), varint(3, port), field(4, "TCP")), env.proto, field(8, resources), mounts.proto, probe,
		field(13, "/dev/termination-log"), field(14, "IfNotPresent"), field(20, "File")),
		"name", name, `"f:args":{},"f:env":{".":{}`+env.managed+`},"f:image":{},"f:imagePullPolicy":{},"f:name":{},"f:ports":{".":{},"k:{\"containerPort\":`+strconv.Itoa(port)+
			`,\"protocol\":\"TCP\"}":{".":{},"f:containerPort":{},"f:name":{},"f:protocol":{}}},"f:readinessProbe":{".":{},"f:failureThreshold":{},"f:httpGet":{".":{},"f:path":{},`+
			`"f:port":{},"f:scheme":{}},"f:periodSeconds":{}},"f:resources":{".":{},"f:limits":{".":{},"f:cpu":{},"f:memory":{}},"f:requests":{".":{},"f:cpu":{},"f:memory":{}}},`+
			`"f:terminationMessagePath":{},"f:terminationMessagePolicy":{},"f:volumeMounts":{".":{}`+mounts.managed+`}`)
	return field(1, name) + field(2, field(2, p.time(1, 120))) + field(3) + varint(4, 1) + varint(5, p.own.IntN(3)) + field(6, image) +
		field(7, repository+"@sha256:"+d.hex(64)) + field(8, "containerd://"+p.own.hex(64)) + varint(9, 1)
}

func (p pod) status(containers string) (proto, managed string) {
	var conditions entries
	for _, kind := range []string{"PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"} {
		conditions.addItem(field(2, field(1, kind), field(2, "True"), field(3), p.time(4, 120), field(5), field(6)),
			"type", kind, `"f:lastProbeTime":{},"f:lastTransitionTime":{},"f:status":{},"f:type":{}`)
	}
	proto = field(1, "Running") + conditions.proto + field(5, p.hostIP) + field(6, p.podIP) + p.time(7, 5) + containers + field(9, "Burstable") +
		field(12, field(1, p.podIP)) + field(16, field(1, p.hostIP))
	return proto, `{"f:status":{"f:conditions":{` + conditions.managed[1:] + `},"f:containerStatuses":{},"f:hostIP":{},"f:hostIPs":{},"f:phase":{},"f:podIP":{},` +
		`"f:podIPs":{".":{},"k:{\"ip\":\"` + p.podIP + `\"}":{".":{},"f:ip":{}}},"f:startTime":{}}}`
}

func (p pod) managedBy(manager, fields, subresource string) string {
	return field(17, field(1, manager), field(2, "Update"), field(3, "v1"), p.time(4, 120), field(6, "FieldsV1"), field(7, field(1, fields)), field(8, subresource))
}

// time returns a time up to that many seconds after the creation of the pod.
func (p pod) time(number protowire.Number, seconds int) string {
	return field(number, varint(1, p.created+p.own.IntN(seconds+1)), varint(2, 0))
}

func toleration(state string) string {
	return field(22, field(1, "node.kubernetes.io/"+state), field(2, "Exists"), field(3), field(4, "NoExecute"), varint(5, 300))
}

// field returns a protobuf field with a string, or with a message of the given fields.
func field(number protowire.Number, parts ...string) string {
	var head [16]byte
	body := strings.Join(parts, "")
	return string(protowire.AppendVarint(protowire.AppendTag(head[:0], number, protowire.BytesType), uint64(len(body)))) + body
}

func varint(number protowire.Number, v int) string {
	var b [16]byte
	return string(protowire.AppendVarint(protowire.AppendTag(b[:0], number, protowire.VarintType), uint64(v)))
}

// dice make up the texts of a pod.
type dice struct{ *rand.Rand }

var podWords = strings.Fields(`account admin agent alert api audit auth backend batch billing broker bucket cache cart catalog checkout client cluster config consumer
	controller core cron data database debug delivery edge email endpoint engine event export feature feed frontend gateway graph health host identity image index ingest
	inventory job key ledger level limit log media metrics model notify order payment pipeline platform policy pool port pricing profile proxy query queue ranking region
	report retry router scheduler search secret server service session shard shipping storage stream sync tenant timeout token topic trace upload user web worker zone`)

func (d dice) word() string { return podWords[d.IntN(len(podWords))] }

// name returns two words. One name in three has a made-up word, as the names of products and teams do.
func (d dice) name() string {
	if d.IntN(3) == 0 {
		return d.from("abcdefghiklmnoprstuv", 4+d.IntN(6)) + "-" + d.word()
	}
	return d.word() + "-" + d.word()
}

func (d dice) from(alphabet string, n int) string {
	text := make([]byte, n)
	for i := range text {
		text[i] = alphabet[d.IntN(len(alphabet))]
	}
	return string(text)
}

func (d dice) hex(n int) string    { return d.from("0123456789abcdef", n) }
func (d dice) suffix(n int) string { return d.from("bcdfghjklmnpqrstvwxz2456789", n) }
func (d dice) ip() string          { return fmt.Sprintf("10.%d.%d.%d", d.IntN(256), d.IntN(256), d.IntN(256)) }
func (d dice) version() string     { return fmt.Sprintf("v%d.%d.%d", d.IntN(5), d.IntN(60), d.IntN(20)) }

func (d dice) uid() string {
	return d.hex(8) + "-" + d.hex(4) + "-4" + d.hex(3) + "-" + d.from("89ab", 1) + d.hex(3) + "-" + d.hex(12)
}

// setting returns the value of a variable or a flag.
func (d dice) setting() string {
	switch d.IntN(6) {
	case 0:
		return strconv.Itoa(d.IntN(100_000))
	case 1:
		return "http://" + d.name() + "." + d.name() + ".svc.cluster.local:" + strconv.Itoa(1024+d.IntN(9000))
	case 2:
		return d.hex(32)
	case 3:
		return strconv.FormatBool(d.IntN(2) == 0)
	}
	return d.name()
}
