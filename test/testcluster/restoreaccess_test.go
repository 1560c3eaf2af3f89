package testcluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// restoreRig uploads the backup of a protected cluster to a node, which is a follower if there is one.
type restoreRig struct {
	t    *testing.T
	n    *Node
	file []byte
}

func newRestoreRig(t *testing.T, nodes int) restoreRig {
	dir := t.TempDir()
	c := StartWith(t, nodes, seedOf(t), func(n *Node) { n.cfg.AuditLog = filepath.Join(dir, n.ID) })
	r := restoreRig{t: t, n: c.Nodes[0]}
	if r.n == c.Leader() {
		r.n = c.Nodes[nodes-1]
	}
	var file bytes.Buffer
	must(t, (&manifest.Manifest{Setup: &manifest.Setup{Closed: true}}).Write(&file))
	b, err := r.client("").Backup(t.Context(), kv.BackupQuery{})
	must(t, err)
	_, err = io.Copy(&file, b)
	must(t, errors.Join(err, b.Close()))
	r.file = file.Bytes()
	return r
}

func (r restoreRig) client(token string) *client.Client {
	cl, err := client.New(client.Config{
		Endpoints: []string{r.n.url()}, HTTPClient: r.n.cluster.http, Token: token, Timeout: time.Minute,
	})
	must(r.t, err)
	r.t.Cleanup(func() { cl.Close() })
	return cl
}

// passes is the code of no error.
const passes kv.Code = ""

// restore returns the warnings.
func (r restoreRig) restore(token string, want kv.Code, access ...kv.AccessChange) string {
	r.t.Helper()
	file := bytes.NewReader(r.file)
	o := client.RestoreOptions{Force: true} // the file has no keys
	_, warnings, err := r.client(token).RestoreWithAccess(r.t.Context(), file, o, access)
	if (err == nil) != (want == passes) || err != nil && kv.AsError(err).Code != want {
		r.t.Fatalf("%v, want %v", err, want)
	}
	return strings.Join(warnings, "\n")
}

// holderOf returns the changes that add a policy and a token of one name, and require tokens.
func holderOf(name, secret string, p kv.Permission) []kv.AccessChange {
	return []kv.AccessChange{
		{SetPolicy: &kv.Policy{Name: name, Cluster: []kv.Permission{p}, Rules: []kv.Rule{{Prefix: name}}}},
		{SetToken: &kv.Token{Name: name, Policy: name, Hash: kv.HashToken(secret)}},
		{Edit: &kv.AccessEdit{Kind: kv.EditEnable}},
	}
}

func TestUploadBringsUsersOrIsRefused(t *testing.T) {
	t.Parallel()
	r := newRestoreRig(t, 1)
	admin, saver := holderOf("admin", "a", kv.PermissionAuth), holderOf("saver", "s", kv.PermissionSnapshots)
	truncated := r
	truncated.file = r.file[:len(r.file)-9]
	truncated.restore("", kv.CodeInvalidArgument, admin...)
	r.restore("", kv.CodeConflict, saver...) // no administrator
	r.restore("", kv.CodeConflict)           // the data would be open
	if w := r.restore("", passes, append(admin, saver...)...) + r.restore("s", passes); strings.Contains(w, "token") {
		t.Errorf("warnings with users: %q", w)
	}
	r.restore("", kv.CodeUnauthenticated)
	r.restore("s", kv.CodeForbidden, holderOf("saver", "s", kv.PermissionAuth)...)
	r.restore("a", passes, holderOf("admin", "b", kv.PermissionAuth)...)
	r.restore("a", kv.CodeUnauthenticated)
}

func TestReadThatOverlapsASwitchObeysItsUsers(t *testing.T) {
	t.Parallel()
	r := newRestoreRig(t, 1)
	s, err := r.n.Running().Replica().Session(t.Context(), "")
	must(t, err)
	_, err = s.Txn(t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "k", Value: []byte("v")}}}, &request.Trace{})
	must(t, err)
	_, _, err = s.Get(t.Context(), "k", kv.ReadOptions{}, func(int) error {
		r.restore("", passes, holderOf("admin", "a", kv.PermissionAuth)...)
		return nil
	}, &request.Trace{})
	if err == nil || kv.AsError(err).Code != kv.CodeUnauthenticated {
		t.Errorf("the read returns %v", err)
	}
}

func TestUploadBringsAndAuditsTheMostUsers(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r := newRestoreRig(t, 3)
	access := holderOf("admin", "a", kv.PermissionAuth)
	for i := 1; i < kv.MaxAccessEntries; i++ {
		name := fmt.Sprint("holder-", i)
		access = append(access, holderOf(name, name, kv.PermissionDebug)...)
	}
	r.restore("", passes, access...)
	must(t, r.n.Stop())
	audit, err := os.ReadFile(r.n.cfg.AuditLog)
	must(t, errors.Join(err, r.n.Start()))
	tokens, err := r.client("a").Tokens(t.Context())
	must(t, err)
	if n := bytes.Count(audit, []byte(`"token `)); n != kv.MaxAccessEntries || len(tokens) != n {
		t.Errorf("%d tokens, and %d in the audit log", len(tokens), n)
	}
}
