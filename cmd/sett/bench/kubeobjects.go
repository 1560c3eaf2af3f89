package bench

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

const (
	namespaces = 200
	// stampBytes is the length of the time at the start of each value.
	stampBytes = 16
)

// epoch is the origin of the times in values.
var epoch = time.Now()

// Values are cut from these texts. Snappy shrinks objectText to 24 %, and podText to 37 %, about as it does with whole pods.
// The disk space of the big cluster depends on that.
var (
	objectText = sync.OnceValue(func() string { return newText(8) })
	podText    = sync.OnceValue(func() string { return newText(3) })
)

// newText returns 8 MiB of the terms of a pod. One term in so many has a random id after it.
func newText(idEvery int) string {
	terms := strings.Fields(`"f:ownerReferences":{ "f:volumeMounts":{ "f:readinessProbe":{ "f:containerPort":{}, "f:conditions":{ "f:requests":{
		"f:dnsPolicy":{}, "f:serviceAccountName":{}, "f:terminationGracePeriodSeconds":{}, pod-template-hash containerd:// kube-controller-manager
		/dev/termination-log node.kubernetes.io/unreachable PodReadyToStartContainers kube-root-ca.crt .compute.internal`)
	rng := rand.New(rand.NewPCG(0, 0))
	var text strings.Builder
	for text.Len() < 8<<20 {
		text.WriteString(terms[rng.IntN(len(terms))])
		if rng.IntN(idEvery) == 0 {
			text.WriteString(strconv.FormatUint(rng.Uint64(), 16))
		}
	}
	return text.String()
}

// cut returns a value that begins with the current time, and goes on with a random part of text.
func cut(text string, sizeBytes int) string {
	part := text[rand.IntN(len(text)-sizeBytes):][:sizeBytes-stampBytes]
	return fmt.Sprintf("%0*x", stampBytes, int64(time.Since(epoch))) + part
}

func putOp(key string, sizeBytes int, options ...clientv3.OpOption) clientv3.Op {
	return clientv3.OpPut(key, cut(objectText(), sizeBytes), options...)
}

// lag returns the time since the value of an event was made.
func (t *trial) lag(e *clientv3.Event) time.Duration {
	made, err := strconv.ParseInt(string(e.Kv.Value[:min(stampBytes, len(e.Kv.Value))]), 16, 64)
	t.check(err == nil, "an event has the value that was put")
	return time.Since(epoch) - time.Duration(made)
}

// spread maps numbers one to one to others that have no order.
func spread(i int) uint32 { return uint32(i) * 0x85ebca6b }

// stride visits each number below n once in n steps, without an order. The factor is a prime.
func stride(i, n int) int { return int(uint64(i) * 1_000_000_007 % uint64(n)) }

// registry returns the prefix of a kind of object. With the default prefix it has three slashes, as in Kubernetes: Sett
// counts the keys of directories to that depth.
func (t *trial) registry(kind string) string { return t.Prefix + "registry/" + kind + "/" }

func (t *trial) namespace(kind string, i int) string {
	return fmt.Sprintf("%sns-%05d/", t.registry(kind), i%namespaces)
}

// key returns the key of an object. Objects with consecutive numbers are in different namespaces.
func (t *trial) key(kind string, i int) string {
	return fmt.Sprintf("%sfrontend-5c689d88bb-%08x", t.namespace(kind, i), spread(i))
}

// pod returns the put of a pod of 2 to 8 KiB.
func (t *trial) pod(i int) clientv3.Op {
	return putOp(t.key("pods", i), 2<<10+int(spread(i)>>8)%(6<<10))
}
