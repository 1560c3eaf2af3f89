package restore_test

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/etcd"
	"github.com/settkv/sett/snapshot/restore/source"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

const password = "a password"

// sample is the keys shop/a, shop/b and other in one form. All have the value "new".
type sample struct {
	name   string
	format format.Kind
	files  []string
	piped  bool
	live   *etcd.Config
	// limits and users say which parts of the setup it has.
	limits, users bool
}

func (s sample) content(t *testing.T) (all []byte) {
	for _, name := range s.files {
		data, err := os.ReadFile(name)
		check.Must(t, err)
		all = append(all, data...)
	}
	return all
}

func (s sample) open(t *testing.T, o restore.Options, cl *client.Client) restore.Source {
	c := source.Config{Addresses: s.files, LiveEtcd: s.live, Options: o, Client: cl, Report: new(restore.Warnings)}
	c.Options.Confirm = o.Bulk() // a faulty source is compared, as for the question on a terminal
	if s.piped {
		c.Addresses, c.Stdin = []string{"-"}, func() (io.Reader, error) { return bytes.NewReader(s.content(t)), nil }
	}
	src, release, err := source.Open(t.Context(), c)
	check.Must(t, err)
	t.Cleanup(release)
	return src
}

func dial(t *testing.T, n *node.Node, token string) *client.Client {
	cl, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr()}, Token: token, Timeout: time.Minute})
	check.Must(t, err)
	t.Cleanup(cl.Close)
	return cl
}

func put(t *testing.T, cl *client.Client, value string, keys ...string) (rev kv.Revision) {
	for _, key := range keys {
		res, err := cl.Put(t.Context(), key, []byte(value), client.WriteOptions{})
		check.Must(t, err)
		rev = res.Revision
	}
	return rev
}

// startOrigin returns a cluster that requires tokens, has the user root and a quota, and saves at target.
func startOrigin(t *testing.T, target string) (*node.Node, *client.Client) {
	ctx, token := t.Context(), client.NewToken()
	n := testnode.Start(t, func(c *config.Config, _ *node.Options) { c.BackupTarget, c.EtcdAddr = target, "127.0.0.1:0" })
	hash, err := n.Replica().Own().HashPassword(ctx, password)
	root, cl := kv.NewUser(kv.Root, hash).WithPolicies(kv.Root), dial(t, n, token)
	check.Must(t, err, cl.EnableAuth(ctx, token), cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &root}),
		cl.SetQuota(ctx, kv.DirectoryQuota{Directory: "shop/", Quota: kv.Quota{Keys: 100}}))
	return n, cl
}

func makeSamples(t *testing.T) []sample {
	ctx, target := t.Context(), t.TempDir()
	n, cl := startOrigin(t, target)
	save := func(r io.Reader, failed error) []string {
		check.Must(t, failed)
		path := filepath.Join(t.TempDir(), "n1-9.backup")
		data, err := io.ReadAll(r)
		check.Must(t, err, os.WriteFile(path, data, 0o600))
		return []string{path}
	}
	base := put(t, cl, "earlier", "shop/a", "shop/a", "shop/a")
	chain := save(cl.Backup(ctx, kv.BackupQuery{}))
	put(t, cl, "new", "shop/a", "shop/b", "other")
	chain = append(chain, save(cl.Backup(ctx, kv.BackupQuery{Since: base}))...)
	full := save(cl.Backup(ctx, kv.BackupQuery{}))
	var export bytes.Buffer
	_, err := cl.Export(ctx, &export, "", kv.ReadOptions{})
	lines := save(&export, err)
	_, err = cl.ExportBadger(ctx, &export, "", kv.ReadOptions{})
	ofBadger := save(&export, err)
	snapshot, err := cl.EtcdSnapshot(ctx)
	ofEtcd := save(snapshot.File, err)
	saved, err := cl.BackupNow(ctx)
	check.Must(t, err)
	live := &etcd.Config{Endpoints: []string{n.EtcdAddr()}, User: kv.Root, Password: password, Timeout: time.Minute}
	unsorted := `{"key":"shop/b","value":"earlier"}
		{"key":"gone","value":"earlier"}
		{"key":"shop/a","value":"new"}
		{"delete":"gone"}
		{"key":"shop/b","value":"new"}
		{"key":"other","value":"new"}`
	return []sample{
		{name: "backup", format: format.Sett, files: full},
		{name: "chain", format: format.Sett, files: chain},
		{name: "rolling directory", format: format.Sett, files: []string{filepath.Dir(full[0])}},
		{name: "target", format: format.Sett, files: []string{target}, limits: true, users: true},
		{
			name: "scheduled backup in a pipe", format: format.Sett, files: []string{filepath.Join(target, saved.File)},
			piped: true, limits: true, users: true,
		},
		{name: "export", format: format.JSON, files: lines},
		{name: "lines in a pipe", format: format.JSON, files: save(strings.NewReader(unsorted), nil), piped: true},
		{name: "backup of Badger", format: format.Badger, files: ofBadger},
		{name: "directory of Badger", format: format.Badger, files: []string{loadBadger(t, sample{files: ofBadger})}},
		{name: "snapshot of etcd", format: format.Etcd, files: ofEtcd, users: true},
		{name: "running etcd", format: format.Etcd, live: live, users: true},
	}
}

func loadBadger(t *testing.T, from sample) (dir string) {
	dir = t.TempDir()
	db, err := badger.Open(badger.DefaultOptions(dir).WithLoggingLevel(badger.ERROR).WithMaxTableSize(1 << 20))
	check.Must(t, err)
	check.Must(t, db.Load(bytes.NewReader(from.content(t)), 1), db.Close())
	return dir
}

func TestEtcdIsNotReadAgainWithOtherUsers(t *testing.T) {
	t.Parallel()
	n, cl := startOrigin(t, "")
	live := &etcd.Config{Endpoints: []string{n.EtcdAddr()}, User: kv.Root, Password: password, Timeout: time.Minute}
	src := sample{live: live}.open(t, restore.Move(), nil)
	_, err := restore.ReadAll(t.Context(), src, kv.Range{})
	check.Must(t, err, cl.PutPolicy(t.Context(), kv.Policy{Name: "later"}))
	if _, err := restore.ReadAll(t.Context(), src, kv.Range{}); !strings.Contains(fmt.Sprint(err), "users have changed") {
		t.Errorf("the second reading returns %v", err)
	}
}
