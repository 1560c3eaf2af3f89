package etcdreplay

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/encoding/prototext"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/test/check"
)

// The conformance tests compare the replay of random requests with etcd 3.4 to 3.7.

// replay applies requests, which semicolons separate, to a database. Its history puts "v" into each of the keys, and
// attaches the key b to the lease 7.
func replay(t *testing.T, keys, script string) (*Store, error) {
	var requests []*pb.InternalRaftRequest
	for text := range strings.SplitSeq(script, ";") {
		requests = append(requests, &pb.InternalRaftRequest{})
		check.Must(t, prototext.Unmarshal([]byte(text), requests[len(requests)-1]))
	}
	state := etcd.State{
		Revision: kv.Revision(len(keys) + 1), Leases: map[kv.LeaseID]int64{7: 60}, Alarms: map[etcd.Alarm]bool{},
	}
	s, err := Load(state, requests, func(do func(etcd.Change)) error {
		for i, key := range strings.Split(keys, "") {
			do(etcd.Change{Revision: kv.Revision(i + 2), Key: key, Item: &mvccpb.KeyValue{
				Key: []byte(key), Value: []byte("v"), Lease: map[string]int64{"b": 7}[key], ModRevision: int64(i + 2),
				CreateRevision: int64(strings.Index(keys, key) + 2), Version: int64(strings.Count(keys[:i+1], key)),
			}})
		}
		return nil
	})
	for i := 0; i < len(requests) && err == nil; i++ {
		err = s.Apply(t.Context(), requests[i])
	}
	return s, err
}

func TestRequestsHaveEtcdsEffect(t *testing.T) {
	const (
		closed = `auth_user_add{name:"root"}; auth_user_grant_role{user:"root" role:"root"}; auth_user_add{name:"ann"};
			auth_role_add{name:"r"}; auth_role_grant_permission{name:"r" perm{permType:WRITE key:"a" range_end:"b"}};
			auth_user_grant_role{user:"ann" role:"r"}; auth_enable{};`
		ann     = closed + `header{username:"ann" auth_revision:6} `
		putA    = `success{request_put{key:"a"}}`
		nothing = "4:"
	)
	for _, c := range []struct{ script, want string }{
		{`put{key:"a" value:"w"}; put{key:"d" lease:7}`, "6: a=w/2/2/0 d=/6/1/7"},
		{`put{key:"b" ignore_value:true ignore_lease:true}`, "5: b=v/3/2/7"},
		{`put{key:"d" ignore_value:true}; put{key:"a" lease:8}; delete_range{key:"d"}`, nothing},
		{`delete_range{key:"b" range_end:"\0"}; put{key:"c"}`, "6: -b c=/6/1/0"},
		{`lease_revoke{ID:7}; put{key:"a" lease:7}`, "5: -b"},
		{`lease_grant{ID:8 TTL:5}; put{key:"b" lease:8}; lease_revoke{ID:7}`, "5: b=/3/2/8"},
		{`txn{compare{key:"b" range_end:"d" target:VALUE value:"v"} ` + putA + `}`, "5: a=/2/2/0"},
		{`txn{compare{key:"c" target:MOD mod_revision:3} ` + putA + `}`, nothing},
		{`compaction{revision:3}; txn{success{request_range{key:"a" revision:2}} ` + putA + `}`, nothing},
		{`alarm{action:ACTIVATE alarm:NOSPACE}; put{key:"a"}; delete_range{key:"c"}`, "5: -c"},
		{`alarm{action:ACTIVATE alarm:CORRUPT}; delete_range{key:"c"}`, nothing},
		{ann + `put{key:"a"}`, "5: a=/2/2/0"},
		{ann + `put{key:"b"}`, nothing},
		{ann + `put{key:"a" prev_kv:true}`, nothing},
		{ann + `lease_revoke{ID:7}`, nothing},
		{ann + `auth_disable{}; put{key:"a"}`, nothing},
		{closed + `header{username:"ann" auth_revision:5} put{key:"a"}`, nothing},
		{ann + `txn{success{request_put{key:"a" lease:7}}}`, nothing + errVersions.Error()},
		{closed + `alarm{action:ACTIVATE alarm:NOSPACE}; delete_range{key:"c"}`, nothing + errVersions.Error()},
		{closed + `alarm{action:ACTIVATE alarm:NOSPACE}; auth_disable{}`, nothing + errVersions.Error()},
	} {
		s, err := replay(t, "abc", c.script)
		got := fmt.Sprint(s.Revision, ":")
		for _, key := range slices.Sorted(maps.Keys(s.Changed)) {
			if item := s.Changed[key]; item == nil {
				got += " -" + key
			} else {
				got += fmt.Sprintf(" %s=%s/%d/%d/%d", key, item.Value, item.CreateRevision, item.Version, item.Lease)
			}
		}
		if err != nil {
			got += err.Error()
		}
		if got != c.want {
			t.Errorf("%s\ngives %q, want %q", c.script, got, c.want)
		}
	}
}

func TestChecksumsDependOnlyOnTheData(t *testing.T) {
	after := func(keys, script string) *Store {
		s, err := replay(t, keys, script)
		check.Must(t, err)
		return s
	}
	stored := after("abca", "")
	for script, same := range map[string]bool{
		`put{key:"a" value:"v"}; compaction{revision:4}`:  true,
		`put{key:"a" value:"w"}`:                          false,
		`put{key:"a" value:"v"}; auth_user_add{name:"u"}`: false,
	} {
		if got := after("abc", script).Checksum() == stored.Checksum(); got != same {
			t.Errorf("%s: the checksums are equal: %t", script, got)
		}
	}
	early, late := after(strings.Repeat("a", 900), "").Checksums(), after(strings.Repeat("a", 1000), "").Checksums()
	if early[896] == 0 || early[896] != late[896] || len(late) > 100 {
		t.Errorf("members that are 100 revisions apart have the checksums %v and %v", early, late)
	}
}
