package main

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/kv"
)

// etcdFile writes a member's db file with the lease 7 and one key of that lease, unless that is "", and returns its path.
// With a user, it requires a login.
func etcdFile(t *testing.T, key string, rev int64, root ...*authpb.User) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	change, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(key), Value: []byte("v"), CreateRevision: 2, ModRevision: rev, Version: 3, Lease: 7})
	if err := errors.Join(err, db.Update(func(tx *bbolt.Tx) error {
		buckets := map[string][2][]byte{
			"key":   {append(binary.BigEndian.AppendUint64(nil, uint64(rev)), "_\x00\x00\x00\x00\x00\x00\x00\x00"...), change},
			"lease": {binary.BigEndian.AppendUint64(nil, 7), {8, 7, 16, 0x90, 0x1c}}, // 3600 s
			"meta":  {[]byte("consistent_index"), make([]byte, 8)},
		}
		for _, u := range root {
			user, err := proto.Marshal(u)
			if err != nil {
				return err
			}
			buckets["authUsers"], buckets["auth"] = [2][]byte{u.Name, user}, [2][]byte{[]byte("authEnabled"), {1}}
		}
		for name, entry := range buckets {
			b, err := tx.CreateBucket([]byte(name))
			if err != nil {
				return err
			}
			if name == "key" && key == "" {
				continue
			}
			if err := b.Put(entry[0], entry[1]); err != nil {
				return err
			}
		}
		return nil
	}), db.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestImportFromEtcdSnapshot(t *testing.T) {
	t.Parallel()
	from := func(key string, rev int64) string { return "import --from-etcd-snapshot " + etcdFile(t, key, rev) }
	first, saved := from("/a", 40), filepath.Join(t.TempDir(), "backup")
	runWriteSteps(t, []writeStep{
		{line: from("", 0), out: "imported 0 keys and 0 leases at revision 1", stderr: "never had a key"},
		{line: first, out: "imported 1 keys and 1 leases at revision 40"},
		{line: "export", out: `"create_revision":2,"mod_revision":40,"version":3`},
		{line: "lease renew 7"},
		{line: "export " + saved + ".json", out: "1 keys"},
		{line: "import " + saved + ".json", out: "loaded 0 lines", stderr: "skipped 1 of 1 lines"},
		{line: "get /a -o table", out: "lease 0000000000000007"},
		{line: "restore " + etcdFile(t, "/a", 40), code: exitOther, stderr: "use sett import --from-etcd-snapshot"},
		{line: "snapshot save " + saved, out: "revision 40"},
		{line: "snapshot inspect " + saved, out: "leased     1\n"},
		{line: "export --format etcd " + saved + ".db", out: "exported revision 40 for etcd"},
		{line: "import --replace --from-etcd-snapshot " + saved + ".db", code: exitOther, stderr: "revision 40, but this cluster has reached revision 40"},
		{line: "export --format etcd --prefix a FILE", code: exitUsage, stderr: "leave out --prefix"},
		{line: "put b v -o json", out: `"revision":41`},
		{line: from("/c", 90), code: exitOther, stderr: "has 2 keys, which the import would delete"},
		{line: first + " --replace", code: exitOther, stderr: "revision 40, but this cluster has reached revision 41"},
		{line: "restore --keep-revisions " + saved, code: exitOther, stderr: "revision 40, but this cluster has reached revision 41"},
		{line: from(strings.Repeat("k", 5000), 90) + " --replace", code: exitOther, stderr: "sett settings set max-key-bytes 5000; no key was imported"},
		{line: from("/c", 90) + " --replace", out: "at revision 90"},
		{line: "get b", code: exitNotFound, stderr: "no such key at revision 90"},
		{line: "restore " + saved, out: "restored 1 keys at revision 91"},
		{line: "lease renew 7", code: exitNotFound, stderr: "restored from a backup"},

		{line: first + " --from-etcd 127.0.0.1:1", code: exitUsage, stderr: "not both"},
		{line: first + " FILE", code: exitUsage, stderr: "take no FILE"},
		{line: first + " --etcd-user root", code: exitUsage, stderr: "need --from-etcd"},
		{line: "import --replace FILE", code: exitUsage, stderr: "--replace needs"},
		{line: "restore --keep-revisions --prefix a " + saved, code: exitUsage, stderr: "--prefix"},
	})
}

func TestImportFromEtcdClosesTheClusterBeforeTheKeysArrive(t *testing.T) {
	t.Parallel()
	root := &authpb.User{Name: []byte("root"), Password: []byte("$2a$04$" + strings.Repeat("a", 53)), Roles: []string{"root"}}
	from := func(key string, rev int64) string {
		return "import --from-etcd-snapshot " + etcdFile(t, key, rev, root)
	}
	closed := writeStep{line: "get /a", code: exitCode(&kv.Error{Code: kv.CodeUnauthenticated}), stderr: "token"}
	runWriteSteps(t, []writeStep{
		{line: from("/a", 40) + " --without-users", out: "imported 1 keys", stderr: "open to everybody"},
		{line: "get /a", out: "v"},
		{line: from("/a", 50) + " --replace", out: "imported 1 keys", stderr: "imported 1 users and 0 roles; clients must log in"},
		closed,
	})
	runWriteSteps(t, []writeStep{{line: from(strings.Repeat("k", 5000), 40), code: exitOther, stderr: "SETT_TOKEN="}, closed})
}
