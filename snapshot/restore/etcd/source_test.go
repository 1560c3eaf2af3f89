package etcd

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
)

var limits = kv.ClusterSettings{MaxKeyBytes: 100, MaxValueBytes: kv.MaxValueBytesBound}

func item(key, value string, create, mod, version int64) *mvccpb.KeyValue {
	return &mvccpb.KeyValue{Key: []byte(key), Value: []byte(value), CreateRevision: create, ModRevision: mod, Version: version}
}

func leased(key string, rev, lease int64) *mvccpb.KeyValue {
	it := item(key, "", rev, rev, 1)
	it.Lease = lease
	return it
}

// drain describes all entries of a Source, and closes it.
func drain(s *Source, err error) (entries []string, _ error) {
	if err != nil {
		return nil, err
	}
	defer s.Close()
	for s.Next() {
		e := s.Entry()
		text := fmt.Sprintf("%q=%.10s %d %d v%d", e.Item.Key, e.Item.Value, e.Item.CreateRevision, e.Item.ModRevision, e.Item.Version)
		if e.Item.Lease != 0 {
			text += fmt.Sprintf(" lease %d %v", int64(e.Item.Lease), e.LeaseTTL)
		}
		entries = append(entries, text)
	}
	return append(entries, fmt.Sprint("revision ", s.Header().Revision)), s.Err()
}

func wantEntries(t *testing.T, s *Source, err error, want ...string) {
	t.Helper()
	if got, err := drain(s, err); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %v and\n%s\nwant\n%s", err, strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func wantError(t *testing.T, s *Source, err error, want string) {
	t.Helper()
	if _, err := drain(s, err); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
