package remote

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// twins returns two clusters that share the writes, and their last common revision.
func twins(t *testing.T, words string) (old, here site, common kv.Revision) {
	old, here = newSite(t), newSite(t)
	common = old.write(words)
	here.restore(old.save(0), client.RestoreOptions{KeepRevisions: true})
	return old, here, common
}

func TestIncrementSparesKeysThatBothSidesChanged(t *testing.T) {
	t.Parallel()
	// The letters of a key say what the old site and this one do: put, delete or nothing.
	old, here, common := twins(t, "pn=0 dn=0 pp=0 pd=0 dp=0 dd=0 np=0 equal=0")
	middle := old.write("pn=first dn pp=old pd=old dp dd")
	chain := old.save(common)
	old.write("pn=old equal=1 new=old q/_jobs/done=old q/_jobs/waits=old")
	old.writeWith(client.WriteOptions{TTL: time.Hour}, "ttl=old")
	chain.data = append(chain.data, old.save(middle).data...)
	here.write("pp=here pd dp=here dd np=here equal=1 q/_jobs/done=here q/_jobs/done q/_jobs/waits=here")

	const jobs = "q/_jobs/done:conflict q/_jobs/waits:conflict"
	for _, dry := range []bool{true, false} {
		here.merges(chain, restore.Options{Mode: restore.Merge, DryRun: dry},
			"dn:delete dp:conflict new:add pd:conflict pn:change pp:conflict "+jobs+" ttl:add")
	}
	here.merges(chain, restore.Import(), "dp:conflict pd:conflict pp:conflict "+jobs)
	here.has("dp=here equal=1 new=old np=here pn=old pp=here q/_jobs/waits=here ttl=old")
}

func TestConcurrentWriteWinsOverAnIncrement(t *testing.T) {
	t.Parallel()
	old, here, common := twins(t, "a=0 b=0 c=0")
	old.write("a=old b=old c d=old e=old f=old")
	file := old.save(common)
	file.meanwhile = func() { here.write("a=here b c=here d=here e=here e") }
	here.merges(file, restore.Import(), "a:conflict b:conflict c:conflict d:conflict e:conflict f:add")
	here.has("a=here c=here d=here f=old")
}

func TestIncrementWithoutASharedBaseReplacesNothing(t *testing.T) {
	t.Parallel()
	old, other := newSite(t), newSite(t)
	common := old.write("a=0 b=0 c=0")
	old.write("a=old b c=old d=old")
	file := old.save(common)
	other.write("a=other b=other c=other c")
	other.merges(file, restore.Import(), "a:conflict b:conflict c:conflict d:add", "not known to share")
	third := newSite(t)
	third.write("a=0 b=0 c=0")
	other.restore(third.save(0), client.RestoreOptions{})
	other.merges(file, restore.Import(), "a:conflict b:conflict c:conflict d:conflict", "not known", "1 absent keys")
}

func TestWritesComeHomeAfterAForcedSwitch(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	addr := testnode.Start(t).HTTPAddr()
	old, here := dial(t, addr), newSite(t)
	routes := http.NewServeMux()
	routes.Handle("/", httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: addr}))
	routes.HandleFunc("/v1/cluster", func(http.ResponseWriter, *http.Request) {}) // the standby must learn no other way
	line := httptest.NewServer(routes)
	early := old.write("p/a=0")
	common := old.write("p/b=0 p/c=0")
	st, err := here.Follow(ctx, kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{line.URL}})
	for err == nil && !st.Copied && wait.For(ctx, time.Millisecond) {
		st, err = here.Standby(ctx)
	}
	check.Must(t, err, line.Config.Close())
	old.write("p/a=old p/b=old p/new=old")
	late := old.write("x=old y=old")
	_, err = here.Switch(ctx, kv.Switch{Step: kv.SwitchForce})
	check.Must(t, err)
	here.write("p/a=here p/c x=here x z=here")

	here.merges(old.save(late), restore.Import(), "", "lacks the old site's revisions 5 to 9", "--force")
	o := restore.Options{Mode: restore.Merge, Prefix: "p/"}
	here.withoutFork().merges(old.save(0), o, "p/a:conflict p/b:conflict p/c:conflict p/new:conflict",
		"no common revision", "1 absent keys")
	here.merges(old.save(early), o, "p/a:conflict p/b:change p/new:add")
	here.merges(old.save(0), o, "p/a:conflict", "only the changes after revision", `2 keys, such as "p/b"`)
	rolledBack := newSite(t)
	rolledBack.write("p/a=0 p/b=other p/d=other")
	other := rolledBack.save(0)
	other.cluster = st.SourceID
	here.merges(other, o, "p/b:conflict p/d:conflict", "only the changes after revision")
	rebuilt := newSite(t)
	rebuilt.restore(old.save(0), client.RestoreOptions{})
	here.merges(rebuilt.save(0), o, "p/a:conflict p/c:conflict", "after a recovery or a restore")
	snapshot := old.save(0)
	snapshot.kind = format.Etcd
	here.merges(snapshot, o, "p/a:conflict p/c:conflict", "may be the old site's")
	here.withoutFork().merges(snapshot, o, "p/a:conflict p/c:conflict", "may be the old site's")
	here.compact()
	here.merges(old.save(common), restore.Import(), "p/a:conflict x:conflict y:conflict", "2 absent keys", "same")
	here.has("p/a=here p/b=old p/new=old z=here")
}

func TestChangeBeforeARestoredBackupIsNotSkipped(t *testing.T) {
	t.Parallel()
	old, here := newSite(t), newSite(t)
	first := old.write("a=0")
	old.write("a=1 b=1 c=1")
	here.restore(old.save(0), client.RestoreOptions{})
	here.write("a=0 b") // as an undo would
	here.merges(old.save(first), restore.Import(), "a:conflict b:conflict")
}

// withoutFork returns s as it responds after a forced switch below feature level 5.
func (s site) withoutFork() site {
	to, err := url.Parse(s.Endpoints()[0])
	check.Must(s.t, err)
	proxy := httputil.NewSingleHostReverseProxy(to)
	proxy.ModifyResponse = func(r *http.Response) error {
		if r.Request.URL.Path != "/v1/standby" {
			return nil
		}
		defer r.Body.Close()
		body, err := io.ReadAll(r.Body)
		r.Body = io.NopCloser(strings.NewReader(strings.Replace(string(body), `"fork"`, `"none"`, 1)))
		return err
	}
	server := httptest.NewServer(proxy)
	s.t.Cleanup(server.Close)
	return dial(s.t, server.URL)
}
