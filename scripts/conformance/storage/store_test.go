// Package storage runs the contract that Kubernetes has for its storage, through the API server's own client of etcd.
package storage

import (
	"bytes"
	"context"
	"fmt"
	"strconv"
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"k8s.io/apimachinery/pkg/api/apitesting"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apiserver/pkg/apis/example"
	v1 "k8s.io/apiserver/pkg/apis/example/v1"
	"k8s.io/apiserver/pkg/storage"
	"k8s.io/apiserver/pkg/storage/etcd3"
	contract "k8s.io/apiserver/pkg/storage/testing"
	"k8s.io/apiserver/pkg/storage/value"
	"k8s.io/utils/clock"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// mark begins every stored value.
const mark = "test!"

// store is the API server's store, with the callbacks that the contract needs.
type store struct {
	storage.Interface
	*encryption
	client *kubernetes.Client
	lists  *contract.KubernetesRecorder
	codec  runtime.Codec
}

// open deletes all keys of c and returns a store of pods on it.
func open(t *testing.T, c *rig.Cluster) *store {
	_, err := c.Client.Delete(t.Context(), "", clientv3.WithPrefix())
	rig.Must(t, err)
	client, err := kubernetes.New(c.Config())
	rig.Must(t, err)
	t.Cleanup(func() { _ = client.Close() })

	scheme := runtime.NewScheme()
	meta.AddToGroupVersion(scheme, meta.SchemeGroupVersion)
	builder := runtime.NewSchemeBuilder(example.AddToScheme, v1.AddToScheme)
	rig.Must(t, builder.AddToScheme(scheme))
	s := &store{
		client: client, lists: contract.NewKubernetesRecorder(client.Kubernetes),
		codec:      apitesting.TestCodec(serializer.NewCodecFactory(scheme), v1.SchemeGroupVersion),
		encryption: &encryption{base: contract.NewPrefixTransformer([]byte(mark), false)},
	}
	client.Kubernetes, client.KV = s.lists, contract.NewKVRecorder(client.KV, s.lists)
	compactor, versioner := etcd3.NewCompactor(client.Client, 0, clock.RealClock{}, nil), storage.APIObjectVersioner{}
	t.Cleanup(compactor.Stop)
	pods, err := etcd3.New(client, compactor, s.codec, func() runtime.Object { return new(example.Pod) }, func() runtime.Object { return new(example.PodList) },
		"", "/pods/", example.Resource("pods"), s.encryption, etcd3.LeaseManagerConfig{ReuseDurationSeconds: 1, MaxObjectCount: 1000},
		etcd3.NewDefaultDecoder(s.codec, versioner), versioner)
	rig.Must(t, err)
	t.Cleanup(pods.Close)
	s.Interface = pods
	return s
}

func (s *store) checkStored(ctx context.Context, t *testing.T, key string) {
	r, err := s.client.KV.Get(ctx, key)
	if rig.Must(t, err); r.Count != 1 || !bytes.HasPrefix(r.Kvs[0].Value, []byte(mark)) {
		t.Errorf("a get of %s returns %v", key, r.Kvs)
	}
}

func (s *store) checkReads(t *testing.T, _, want uint64) {
	if got := s.base.GetReadsAndReset(); got != want {
		t.Errorf("the store has read %d objects, want %d", got, want)
	}
}

func (s *store) advance(ctx context.Context, t *testing.T) int64 {
	r, err := s.client.KV.Put(ctx, "unrelated", "")
	rig.Must(t, err)
	return r.Header.Revision
}

// compact takes the API server's way, through a key that names the last compaction, and waits until the store has noticed.
func (s *store) compact(_ context.Context, t *testing.T, resourceVersion string) {
	rev, err := strconv.ParseInt(resourceVersion, 10, 64)
	rig.Must(t, err)
	var version, done int64
	rig.Await(t, "the compaction", func(ctx context.Context) (err error) {
		if done != rev {
			version, _, done, err = etcd3.Compact(ctx, s.client.Client, version, rev)
			rig.Must(t, err)
		}
		if seen := s.CompactRevision(); seen != rev {
			return fmt.Errorf("the store knows of %d, not of %d", seen, rev)
		}
		return nil
	})
}

// encryption transforms values with base, unless a test has replaced that.
type encryption struct {
	base        *contract.PrefixTransformer
	mu          sync.Mutex
	replacement value.Transformer
}

func (e *encryption) current() value.Transformer {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.replacement != nil {
		return e.replacement
	}
	return e.base
}

func (e *encryption) replace(with value.Transformer) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.replacement = with
}

func (e *encryption) UpdatePrefixTransformer(modify contract.PrefixTransformerModifier) (undo func()) {
	e.replace(modify(new(*e.base)))
	return func() { e.replace(nil) }
}

func (e *encryption) TransformFromStorage(ctx context.Context, data []byte, c value.Context) ([]byte, bool, error) {
	return e.current().TransformFromStorage(ctx, data, c)
}

func (e *encryption) TransformToStorage(ctx context.Context, data []byte, c value.Context) ([]byte, error) {
	return e.current().TransformToStorage(ctx, data, c)
}
