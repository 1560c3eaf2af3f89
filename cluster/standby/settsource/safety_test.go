package settsource_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func textIn(err error, want string) error {
	if !strings.Contains(fmt.Sprint(err), want) {
		return fmt.Errorf("got %v, want %q", err, want)
	}
	return nil
}

func (s *site) read(token, key string, o kv.ReadOptions) error {
	session, err := s.node.Replica().Session(s.t.Context(), token)
	if err == nil {
		_, _, err = session.Get(s.t.Context(), key, o, nil, &request.Trace{})
	}
	return err
}

type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	return n, err
}

func TestIdlePairSendsNoKeysLeasesOrResults(t *testing.T) {
	a, b := startTwo(t)
	ctx, value := t.Context(), make([]byte, 200<<10)
	for range 300 {
		must(a.Grant(ctx, time.Hour, client.OnceOptions{}))(t)
	}
	for i := range 25 {
		rand.Read(value)
		a.put(fmt.Sprint(i), string(value))
	}
	must(a.Put(ctx, "0", nil, client.WriteOptions{IdempotencyKey: "big result", Previous: true}))(t)
	var bytes, compared atomic.Int64
	counting := func(n *atomic.Int64, parts string) string {
		return a.proxy(nil, func(r *http.Response) error {
			if part := r.Request.URL.Query().Get("part"); part != "" && strings.Contains(parts, part) {
				r.Body = countedBody{r.Body, n}
			}
			return nil
		})
	}
	b.follow(a, counting(&compared, "keys digests"))
	b.steps(kv.SwitchCheck)
	if c := b.record().Comparison; c.Keys != 25 || compared.Load() > 10_000 {
		t.Errorf("the comparison %+v took %d bytes", c, compared.Load())
	}
	s := a.source(way(counting(&bytes, "leases results")))
	poll := func() (leases, results int) {
		bytes.Store(0)
		check.Must(t, s.Results(ctx, func(kv.Revision, []role.Result) error { results++; return nil }))
		return len(must(s.Leases(ctx))(t)), results
	}
	await(t, func() error {
		if leases, _ := poll(); leases != 300 || bytes.Load() > 1000 {
			return fmt.Errorf("a poll of %d leases took %d bytes", leases, bytes.Load())
		}
		return nil
	})
	must(a.Grant(ctx, time.Hour, client.OnceOptions{IdempotencyKey: "new"}))(t)
	if leases, results := poll(); leases != 301 || results == 0 {
		t.Errorf("after a grant: %d leases and %d results", leases, results)
	}
}

func TestCopiedTokensReadNothingDuringALockout(t *testing.T) {
	a, b := startTwo(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	a.close()
	a.put("k", "v")
	b.follow(a, a.url)
	b.addOwnToken("own")
	check.Must(t, a.PutToken(ctx, "admin", "admin", "rotated", time.Time{}))
	await(t, func() error { return textIn(b.read(adminToken, "k", stale), "rejects this standby") })
	for what, err := range map[string]error{
		"a transaction":  errOf(b.Txn(ctx, kv.Txn{Then: []kv.Op{{Kind: kv.OpGet, Key: "k"}}})),
		"a backup":       errOf(b.Backup(ctx, kv.BackupQuery{})),
		"a new token":    b.PutToken(ctx, "escape", "admin", "escape", time.Time{}),
		"a new endpoint": errOf(b.Follow(ctx, *way(a.proxy(nil, nil)))),
	} {
		wantErr(t, what, err, kv.ErrForbidden)
	}
	check.Must(t, b.read("own", "k", stale), textIn(errors.New(must(b.Standby(ctx))(t).Problem), "recover"))
	again := way(a.url)
	again.Token = "rotated"
	must(b.Follow(ctx, *again))(t)
	await(t, func() error { return b.read("rotated", "k", stale) })
}

func TestStoppedStandbyMissesNoRevocation(t *testing.T) {
	a, b := startTwo(t)
	ctx := t.Context()
	a.close()
	a.put("k", "v")
	check.Must(t, a.PutToken(ctx, "leaked", "admin", "leaked", time.Time{}))
	b.follow(a, a.url)
	a.restore()
	b.awaitProblem("has stopped")
	check.Must(t, a.PutToken(ctx, "new", "admin", "new", time.Time{}))
	setup := must(a.source(way(a.url)).Setup(ctx))(t)
	if must(b.node.Replica().StandbyStore().AllowsMore(setup))(t) {
		t.Error("a new token at the source locks the standby out")
	}
	check.Must(t, b.read("leaked", "k", stale), a.PutToken(ctx, "leaked", "admin", "rotated", time.Time{}))
	await(t, func() error { return textIn(b.read("leaked", "k", stale), "has stopped") })
	again := way(a.url)
	again.Discard = true
	must(b.Follow(ctx, *again))(t)
	await(t, func() error { return b.read("rotated", "k", stale) })
}

func TestErasureReachesTheStandby(t *testing.T) {
	a, b := startTwo(t)
	b.follow(a, a.url)
	secret := kv.ReadOptions{Consistency: kv.Stale, Revision: a.put("k", "secret")}
	later := kv.ReadOptions{Consistency: kv.Stale, Revision: a.put("k", "harmless")}
	b.awaitEqual(a)
	check.Must(t, b.read("", "k", secret), errOf(a.CompactAll(t.Context())))
	a.put("k", "newest")
	await(t, func() error { return textIn(b.read("", "k", secret), string(kv.CodeCompacted)) })
	check.Must(t, b.read("", "k", later))
}

func TestNewCopyKeepsTheOldOne(t *testing.T) {
	a, b := startTwo(t)
	ctx, value := t.Context(), strings.Repeat("paid", 200_000)
	empty := must(io.ReadAll(must(a.Backup(ctx, kv.BackupQuery{}))(t)))(t)
	old := a.put("order", value)
	b.follow(a, a.url)
	must(a.RestoreWith(ctx, strings.NewReader(string(empty)), client.RestoreOptions{Force: true}))(t)
	await(t, func() error { return textIn(errors.New(b.record().Stopped), "a restore") })
	again := way(a.url)
	again.Discard = true
	must(b.Follow(ctx, *again))(t)
	b.awaitEqual(a)
	check.Must(t, textIn(fmt.Errorf("%v", must(b.Standby(ctx))(t).Findings), fmt.Sprint("--replaced ", old)))
	file := must(b.Backup(ctx, kv.BackupQuery{Replaced: old}))(t)
	defer file.Close()
	r := must(backup.NewPartReader(must(backup.Unwrap(file, nil))(t)))(t)
	if !r.Next() || string(r.Entry().Item.Value) != value || r.Next() || r.Err() != nil {
		t.Errorf("the kept copy is not the old key: %v", r.Err())
	}
	wantErr(t, "another revision", errOf(b.Backup(ctx, kv.BackupQuery{Replaced: old + 1})), kv.ErrCompacted)
}

func TestBackupOfAStaleStandbyRestoresTheTimeOfItsData(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	a, b := start(t), start(t, func(c *config.Config, _ *node.Options) {
		c.BackupTarget, c.BackupChangesInterval = dir, time.Second
	})
	var down atomic.Bool
	rev := a.put("k", "v")
	b.follow(a, a.breakable(&down))
	down.Store(true)
	cut, fresh := time.Now(), kv.ReadOptions{Consistency: kv.Stale, MaxStaleness: 3 * time.Second}
	await(t, func() error { return textIn(b.read("", "k", fresh), "behind its source") })
	own := b.node.Replica().Own()
	await(t, func() error { return errOf(own.BackupNow(t.Context(), time.Now().Add(patience), &request.Trace{})) })
	await(t, func() error {
		if s := b.node.Replica().Status().Backup; s.RestorableRevision != rev || s.RestorableTime.Sub(cut) > time.Second {
			return fmt.Errorf("%+v, after a cut at %s", s, cut)
		}
		return nil
	})
}

func TestFollowNamesItsMistakes(t *testing.T) {
	t.Parallel()
	a, b := start(t, func(c *config.Config, _ *node.Options) { c.EtcdAddr = "127.0.0.1:0" }), start(t)
	bundle := func(kib int) kv.StandbySource {
		return kv.StandbySource{Kind: "none", CA: strings.Repeat("a", kib<<10)}
	}
	for want, src := range map[string]kv.StandbySource{
		"with --from":              {Kind: kv.SourceEtcd, Endpoints: []string{a.node.EtcdAddr()}},
		"only the CA certificates": bundle(256), "the kind of a source": bundle(230),
	} {
		check.Must(t, textIn(errOf(b.Follow(t.Context(), src)), want))
	}
	check.Must(t, textIn(fmt.Errorf("%v", must(b.Follow(t.Context(), *way(a.url)))(t).Findings), "etcd-addr"))
}
