package main

import (
	"bytes"
	"encoding/binary"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/authpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// etcdFile writes a member's db file with the lease 7 and one key of that lease, unless that is "", and returns its path.
// With users or roles, it requires a login.
func etcdFile(t *testing.T, key string, rev int64, auth ...proto.Message) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "db")
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	change, err := proto.Marshal(&mvccpb.KeyValue{Key: []byte(key), Value: []byte("v"), CreateRevision: 2, ModRevision: rev, Version: 3, Lease: 7})
	if err := errors.Join(err, db.Update(func(tx *bbolt.Tx) error {
		entries := [][3]string{
			{"key", string(binary.BigEndian.AppendUint64(nil, uint64(rev))) + "_\x00\x00\x00\x00\x00\x00\x00\x00", string(change)},
			{"lease", string(binary.BigEndian.AppendUint64(nil, 7)), "\x08\x07\x10\x90\x1c"}, // 3600 s
			{"meta", "consistent_index", strings.Repeat("\x00", 8)},
		}
		for _, m := range auth {
			value, err := proto.Marshal(m)
			if err != nil {
				return err
			}
			bucket := "auth" + string(m.ProtoReflect().Descriptor().Name()) + "s"
			name := m.(interface{ GetName() []byte }).GetName()
			entries = append(entries, [3]string{bucket, string(name), string(value)}, [3]string{"auth", "authEnabled", "\x01"})
		}
		for _, entry := range entries {
			b, err := tx.CreateBucketIfNotExists([]byte(entry[0]))
			if err != nil {
				return err
			}
			if entry[0] == "key" && key == "" {
				continue
			}
			if err := b.Put([]byte(entry[1]), []byte(entry[2])); err != nil {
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
		{line: from("", 0), code: exitOther, stderr: "never had a key"},
		{line: from("", 0) + " --force", out: "imported 0 keys and 0 leases at revision 1", stderr: "never had a key"},
		{line: first, out: "imported 1 keys and 1 leases at revision 40"},
		{line: "export", out: `"create_revision":2,"mod_revision":40,"version":3`},
		{line: "lease renew 7"},
		{line: "export " + saved + ".json", out: "1 keys"},
		{line: "import " + saved + ".json", out: "loaded 0 lines, the last at revision 40; skipped 1"},
		{line: "get /a -o table", out: "lease 0000000000000007"},
		{line: "restore --dry-run " + etcdFile(t, "/b", 40), out: "add 1, change 0 and delete 1"},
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

func etcdUser(name string, roles ...string) *authpb.User {
	return &authpb.User{Name: []byte(name), Password: []byte("$2a$04$" + strings.Repeat("a", 53)), Roles: roles}
}

func TestImportFromEtcdClosesTheClusterBeforeTheKeysArrive(t *testing.T) {
	t.Parallel()
	from := func(key string, rev int64) string {
		return "import --from-etcd-snapshot " + etcdFile(t, key, rev, etcdUser("root", "root"))
	}
	closed := writeStep{line: "get /a", code: exitCode(&kv.Error{Code: kv.CodeUnauthenticated}), stderr: "token"}
	runWriteSteps(t, []writeStep{
		{line: from("/a", 40) + " --without-users", out: "imported 1 keys"},
		{line: "get /a", out: "v"},
		{line: from("/a", 50) + " --replace", out: "imported 1 keys", stderr: "imported 1 users and 0 roles; clients must log in"},
		closed,
	})
}

// withToken starts a node. The result runs a command there with a token, and checks that it prints want and exits with code.
func withToken(t *testing.T) func(token, line string, code int, want string) (output string) {
	t.Helper()
	_, addr := serveNode(t, t.TempDir())
	return func(token, line string, code int, want string) string {
		t.Helper()
		var out bytes.Buffer
		a := &app{out: &out, err: &out, environ: []string{"SETT_ENDPOINTS=http://" + addr, "SETT_TIMEOUT=30s", "SETT_TOKEN=" + token}}
		if got := a.run(t.Context(), strings.Fields(line)); got != code || !strings.Contains(out.String(), want) {
			t.Fatalf("sett %s: exit code %d, output %q; want %d, %q", line, got, &out, code, want)
		}
		return out.String()
	}
}

var printedToken = regexp.MustCompile(`sett_[\w-]+`)

func TestFailedImportFromEtcdLocksNobodyOut(t *testing.T) {
	long.Test(t)
	t.Parallel()
	run := withToken(t)
	rev := int64(40)
	from := func(key, granted string, roles ...string) string {
		shop := &authpb.Role{Name: []byte("shop"), KeyPermission: []*authpb.Permission{{Key: []byte(granted)}, {Key: []byte{0xff}, RangeEnd: []byte{0}}}}
		return "import --from-etcd-snapshot " + etcdFile(t, key, rev,
			etcdUser("root", "root"), etcdUser("app", roles...), etcdUser("idle"),
			shop, &authpb.Role{Name: []byte("root")}, &authpb.Role{Name: []byte("empty")})
	}
	run("", from(strings.Repeat("k", 5000), "other", "shop"), exitOther, "no key was imported")
	run("", "get /a", exitNotFound, "no such key")
	token := printedToken.FindString(run("", from("/a", "a", "shop", "empty"), 0, "imported 1 keys"))
	run(token, "del /a", 0, "")
	rev = 50
	run(token, from("/a", "b", "shop", "empty"), exitOther, `"shop", which etcd's user or role would replace`)
	run(token, from("/a", "a", "shop"), exitOther, `"app", which etcd's user or role would replace`)
	run(token, from("/a", "a", "shop", "empty"), 0, "imported 1 keys")
}

func TestImportFromEtcdKeepsAnAdministrator(t *testing.T) {
	long.Test(t)
	t.Parallel()
	for _, admin := range []proto.Message{etcdUser("admin"), &authpb.Role{Name: []byte("admin")}} {
		run := withToken(t)
		token := printedToken.FindString(run("", "auth enable", 0, "sett_"))
		line := "import --replace --from-etcd-snapshot " + etcdFile(t, "/a", 40, &authpb.Role{Name: []byte("a")}, admin, etcdUser("root", "root"))
		state := func() string { return run(token, "token list", 0, "") + run(token, "policy list", 0, "") }
		before := state()
		run(token, line, exitOther, "last administrator")
		if after := state(); after != before {
			t.Errorf("the refused import has changed\n%s\nto\n%s", before, after)
		}
		run(token, "policy put operator --cluster auth", 0, "")
		run(token, "token create operator --policy operator", 0, "")
		run(token, "policy put root --allow a/=read", 0, "")
		run(token, line, exitOther, "policy root lacks the permission auth")
		run(token, "policy delete root", 0, "")
		run(token, line, 0, "imported 1 keys")
	}
}

func TestUserWithoutRolesShowsNoPolicy(t *testing.T) {
	t.Parallel()
	run := withToken(t)
	token := printedToken.FindString(run("", "import --from-etcd-snapshot "+etcdFile(t, "/a", 40, etcdUser("root", "root"), etcdUser("idle")), 0, "sett_"))
	run(token, "token list -o raw", 0, "idle\t\t")
	run(printedToken.FindString(run(token, "token rotate idle", 0, "sett_")), "whoami", 0, "(none)")
}
