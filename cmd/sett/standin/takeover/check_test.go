//go:build linux

package takeover

import (
	"encoding/json"
	"os"
	"reflect"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestPrecheckListsEveryStopAndChangesNothing(t *testing.T) {
	long.Test(t)
	t.Parallel()
	s := newStandIns(t, 1)
	s.user = "root"
	s.write(0, member{applied: 10})
	dir := s.dirs[0]
	expect := func(flags string, stops ...string) (r Findings) {
		t.Helper()
		path, err := program()
		check.Must(t, err)
		before := check.Files(t, dir)
		cmd := procs.Command(path, "precheck", "-o", "json", databaseIn(dir), "--", "--data-dir", dir)
		cmd.Args[0] = "sett"
		cmd.Args = append(cmd.Args, strings.Fields(flags)...)
		out, err := cmd.Output()
		check.Must(t, json.Unmarshal(out, &r))
		ok := len(r.Stops) == len(stops) && (err == nil) == (len(stops) == 0)
		for _, want := range stops {
			ok = ok && strings.Contains(strings.Join(r.Stops, "\n"), want)
		}
		if !ok {
			t.Errorf("%s: got %s (%v), want the stops %q", flags, out, err, stops)
		}
		if !reflect.DeepEqual(before, check.Files(t, dir)) {
			t.Errorf("%s: the data directory has changed", flags)
		}
		return r
	}
	const https = "--listen-client-urls=https://127.0.0.1:1 "
	r := expect(https + "--auto-tls --max-wals=3")
	if r.Keys != 10 || r.Users != 1 || r.FreeBytes == 0 || !strings.Contains(strings.Join(r.Changes, ""), "--max-wals") {
		t.Errorf("the report is %+v", r)
	}
	for _, want := range []string{"gzip", "--cors", "v2 API", "Compact needs root", "AuthStatus", "member add"} {
		if !strings.Contains(strings.Join(r.Changes, ""), want) {
			t.Errorf("the changes lack %q: %q", want, r.Changes)
		}
	}
	expect("--data-dir="+t.TempDir(), "found no data of etcd")
	expect(https+"--cert-file=absent.crt --key-file=absent.key --wal-dir=absent", "absent.crt", "has no log")
	expect("--naem=a --proxy=on --discovery-srv=x --max-txn-ops=x --log-level=loud --tls-min-version=9",
		"--naem", "--proxy", "--discovery-srv", "--max-txn-ops", "--log-level", "--tls-min-version")

	addObstacles(t, databaseIn(dir))
	expect("", "CORRUPT for member a0", `key "xxx`, `key "yyy`, `role "xxx`, `role "yyy`)
	check.Must(t, os.Truncate(databaseIn(dir), 5000))
	expect("--proxy=on --wal-dir=absent", "--proxy", "has no log", "truncated or corrupt")
}

// addObstacles adds an alarm to a database, and two keys and two users with too long names.
func addObstacles(t *testing.T, path string) {
	db, err := bbolt.Open(path, 0o600, nil)
	check.Must(t, err)
	encode := func(m proto.Message) []byte {
		b, err := proto.Marshal(m)
		check.Must(t, err)
		return b
	}
	check.Must(t, db.Update(func(tx *bbolt.Tx) error {
		for i, letter := range []string{"x", "y"} {
			name := []byte(strings.Repeat(letter, kv.MaxKeyBytesBound+1))
			item := &mvccpb.KeyValue{Key: name, Version: 1, CreateRevision: 20, ModRevision: 20}
			check.Must(t, tx.Bucket([]byte(etcdfile.KeyBucket)).Put(etcdfile.ChangeKey(20, uint64(i)), encode(item)),
				tx.Bucket([]byte(etcdfile.UsersBucket)).Put(name, encode(&authpb.User{Name: name})))
		}
		alarms, err := tx.CreateBucket([]byte("alarm"))
		check.Must(t, err)
		return alarms.Put(encode(&pb.AlarmMember{MemberID: 0xa0, Alarm: pb.AlarmType_CORRUPT}), nil)
	}), db.Close())
}
