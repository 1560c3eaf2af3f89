package etcdapi_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"
)

// These tests encode and decode by field numbers, so they check the server's descriptors too.

func bytesField(number protowire.Number, v string) string {
	return string(protowire.AppendString(protowire.AppendTag(nil, number, protowire.BytesType), v))
}

func intField(number protowire.Number, v int64) string {
	return string(protowire.AppendVarint(protowire.AppendTag(nil, number, protowire.VarintType), uint64(v)))
}

func rawMessage(fields string) *emptypb.Empty {
	m := &emptypb.Empty{}
	m.ProtoReflect().SetUnknown([]byte(fields))
	return m
}

// invoke calls a method, and returns the encoded fields of the response after its header.
func invoke(ctx context.Context, c *clientv3.Client, method, fields string) (string, error) {
	resp := &pb.CompactionResponse{} // it has only a header
	if err := c.ActiveConnection().Invoke(ctx, method, rawMessage(fields), resp); err != nil {
		return "", err
	}
	if resp.GetHeader().GetRevision() == 0 {
		return "", errors.New("the response has no revision")
	}
	return string(resp.ProtoReflect().GetUnknown()), nil
}

func newSession(t *testing.T, c *clientv3.Client) *concurrency.Session {
	t.Helper()
	s, err := concurrency.NewSession(c, concurrency.WithTTL(120))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Orphan)
	return s
}

func TestLockServiceAndMutexExcludeEachOther(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx, lease := withinAMinute(t), int64(newSession(t, c).Lease())
	key := fmt.Sprintf("job/%x", lease)
	mutex := concurrency.NewMutex(newSession(t, c), "job")
	if err := mutex.Lock(ctx); err != nil {
		t.Fatal(err)
	}
	queued, locked := c.Watch(ctx, key, clientv3.WithRev(1)), make(chan error, 1)
	go func() {
		got, err := invoke(ctx, c, "/v3lockpb.Lock/Lock", bytesField(1, "job")+intField(2, lease))
		if err == nil && got != bytesField(2, key) {
			err = fmt.Errorf("response %q", got)
		}
		if r, failed := c.Get(ctx, "job/", clientv3.WithPrefix()); failed != nil || r.Count != 1 {
			err = errors.Join(err, failed, errors.New("the lock was granted while the mutex held it"))
		}
		locked <- err
	}()
	<-queued
	if err := errors.Join(mutex.Unlock(ctx), <-locked); err != nil {
		t.Fatal(err)
	}
	if err := mutex.TryLock(ctx); !errors.Is(err, concurrency.ErrLocked) {
		t.Fatalf("the mutex of a held lock: %v", err)
	}
	if _, err := invoke(ctx, c, "/v3lockpb.Lock/Unlock", bytesField(1, key)); err != nil {
		t.Fatal(err)
	}
	if err := mutex.TryLock(ctx); err != nil {
		t.Fatalf("the mutex of a free lock: %v", err)
	}
}

func TestLockWithoutALeaseGetsOne(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx := withinAMinute(t)
	if _, err := invoke(ctx, c, "/v3lockpb.Lock/Lock", bytesField(1, "job")); err != nil {
		t.Fatal(err)
	}
	if r, err := c.Get(ctx, "job/", clientv3.WithPrefix()); err != nil || r.Count != 1 || r.Kvs[0].GetLease() == 0 {
		t.Errorf("%v, %v", r, err)
	}
}

func TestElectionServiceSharesElectionsWithClientv3(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx, lease := withinAMinute(t), int64(newSession(t, c).Lease())
	const service = "/v3electionpb.Election/"
	name, key := bytesField(1, "e"), bytesField(2, fmt.Sprintf("e/%x", lease))
	leader := name + key + intField(3, 2) + intField(4, lease)
	call := func(method, fields string, want ...string) {
		t.Helper()
		got, err := invoke(ctx, c, service+method, fields)
		if err != nil {
			got = status.Convert(err).Message()
		}
		missing := func(part string) bool { return !strings.Contains(got, part) } // fields come in any order
		if slices.ContainsFunc(want, missing) || len(want) == 0 && got != "" {
			t.Fatalf("%s: %q, want %q", method, got, want)
		}
	}
	observer, err := c.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, service+"Observe")
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(observer.SendMsg(rawMessage(name)), observer.CloseSend()); err != nil {
		t.Fatal(err)
	}
	observe := func(want string) {
		t.Helper()
		resp := &pb.PutResponse{} // a header and a key, as in LeaderResponse
		if err := observer.RecvMsg(resp); err != nil || string(resp.GetPrevKv().GetValue()) != want {
			t.Fatalf("observed %v, want %q: %v", resp, want, err)
		}
	}

	call("Leader", name, "election: no leader")
	call("Campaign", name+intField(2, lease)+bytesField(3, "first"), name, key, intField(3, 2), intField(4, lease))
	observe("first")
	call("Proclaim", bytesField(1, leader)+bytesField(2, "second"))
	observe("second")
	call("Proclaim", "", "must be provided")
	call("Proclaim", bytesField(1, name+key+intField(3, 2)), "election: not leader")
	call("Resign", bytesField(1, name+key))
	call("Leader", name, "second")

	rival := concurrency.NewElection(newSession(t, c), "e")
	if r, err := rival.Leader(ctx); err != nil || string(r.Kvs[0].GetValue()) != "second" {
		t.Fatalf("clientv3 sees %v, %v", r, err)
	}
	won := make(chan error, 1)
	go func() { won <- rival.Campaign(ctx, "third") }()
	call("Resign", bytesField(1, leader))
	if err := <-won; err != nil {
		t.Fatal(err)
	}
	observe("third")
	call("Proclaim", bytesField(1, leader), "election: not leader")
}
