package settsource_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

func TestOpenRejectsBadSources(t *testing.T) {
	one := []string{"127.0.0.1:1"}
	for want, src := range map[string]kv.StandbySource{
		"no endpoint":    {},
		"endpoint 1":     {Endpoints: []string{"ftp://127.0.0.1"}},
		"endpoint 2":     {Endpoints: append(one, "http://me:hunter2@127.0.0.1")},
		"either a token": {Endpoints: one, User: "root", Token: "hunter2"},
		"ca ":            {Endpoints: one, CA: "hunter2"},
		"certificate":    {Endpoints: one, Cert: "hunter2", Key: "hunter2"},
	} {
		err := errOf(settsource.Open(src, ""))
		if text := fmt.Sprint(err); !strings.Contains(text, want) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestOnlyAnAdministratorGetsHashes(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a, ctx := start(t), t.Context()
	a.close()
	saver := kv.Policy{Name: "saver", Cluster: []kv.Permission{kv.PermissionSnapshots, kv.PermissionMembers}}
	check.Must(t, a.PutPolicy(ctx, saver), a.PutToken(ctx, "saver", "saver", "saver", time.Time{}))
	for token, code := range map[string]kv.Code{"saver": kv.CodeForbidden, "wrong": kv.CodeUnauthenticated} {
		s := a.source(&kv.StandbySource{Endpoints: []string{a.url}, Token: token})
		wantErr(t, "setup", errOf(s.Setup(ctx)), &kv.Error{Code: code})
		wantErr(t, "fence", errOf(s.Fence(ctx, role.Fence{Standby: "b", Number: 1, Back: way(a.url)})), &kv.Error{Code: code})
	}
	user := &kv.StandbySource{Endpoints: []string{a.url}, User: "alice", Password: "wrong"}
	wantErr(t, "a wrong password", errOf(a.source(user).Head(ctx)), &kv.Error{Code: kv.CodeUnauthenticated})
	check.Must(t, a.PutPolicy(ctx, kv.Policy{Name: "reader", Cluster: []kv.Permission{kv.PermissionAuth}}))
	user.Password = "alice"
	s := a.source(user)
	setup, users := must(s.Setup(ctx))(t), 0
	for _, c := range setup.Access {
		if c.SetToken == nil {
			continue
		}
		stored, _ := a.node.FSM().Access().Named(c.SetToken.Name)
		if stored.User {
			users++
		}
		if stored.Hash != c.SetToken.Hash {
			t.Errorf("%s has the hash %x", stored.Name, c.SetToken.Hash)
		}
	}
	if again := must(s.Setup(ctx))(t); users != 1 || &again.Access[0] != &setup.Access[0] {
		t.Errorf("%d users, or an unchanged setup was sent again", users)
	}
}

func TestFollowAnnouncesANewSetupBeforeTheNextKey(t *testing.T) {
	t.Parallel()
	a, done := start(t), errors.New("done")
	a.put("k", "public")
	err := a.source(way(a.url)).Follow(t.Context(), 1, func(r role.Revision) error {
		if r.NewSetup != (r.Number != 3) {
			t.Errorf("%+v", r)
		}
		switch r.Number {
		case 3:
			check.Must(t, a.EnableAuth(t.Context(), adminToken))
		case 4:
			return done
		}
		a.put("k", "next")
		return nil
	})
	wantErr(t, "follow", err, done)
}

func TestHistoryIsHeldAfterACopyButEndsWithARestore(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a, ctx := start(t), t.Context()
	s := a.source(way(a.url))
	write := func() (last kv.Revision) {
		for i := range 6 { // several journals
			last = a.put(fmt.Sprint(i), strings.Repeat("v", 300<<10))
		}
		if n := must(s.Count(ctx, last-1))(t); n != min(uint64(last-2), 6) {
			t.Errorf("%d keys at revision %d", n, last-1)
		}
		must(a.Compact(ctx, last))(t)
		must(a.node.FSM().Trim(ctx))(t)
		return last
	}
	copied := write()
	wantErr(t, "compacted changes", errOf(revisions(t, s, 2, copied)), role.ErrGap)
	wantErr(t, "compacted keys", errOf(s.Keys(ctx, 2, "")), role.ErrGap)
	files := must(s.Copy(ctx))(t)
	must(backup.Write(io.Discard, files))(t)
	files.Close()
	last := write()
	if list := must(revisions(t, s, copied, last))(t); len(list) != 6 || list[5].Changes[0].Item.Key != "5" {
		t.Errorf("%d revisions", len(list))
	}
	restored := a.restore()
	err := errOf(revisions(t, s, last, restored))
	if !errors.Is(err, role.ErrGap) || kv.AsError(err).RestoredAt != restored {
		t.Errorf("after a restore: %v", err)
	}
	wantErr(t, "a source that went back", errOf(revisions(t, s, restored+1, 0)), kv.ErrConflict)
}

// A proxy changes one letter of a value, and compresses the journal again.
func TestCorruptJournalIsNotPassedOn(t *testing.T) {
	t.Parallel()
	a := start(t)
	a.put("k", "genuine")
	bad := a.proxy(nil, func(r *http.Response) error {
		defer r.Body.Close()
		plain, err := backup.Unwrap(r.Body, nil)
		if err != nil {
			return err
		}
		var file, out bytes.Buffer
		for err == nil && (!bytes.Contains(file.Bytes(), []byte("genuine")) || !strings.HasSuffix(file.String(), "\n0\r\n")) {
			_, err = io.CopyN(&file, plain, 1)
		}
		z, _ := backup.Compress(&out)
		z.Write(bytes.Replace(file.Bytes(), []byte("genuine"), []byte("genuinE"), 1))
		r.Body = io.NopCloser(&out)
		return z.Close()
	})
	s := a.source(way(bad, a.url))
	if list, err := revisions(t, s, 1, 2); len(list) > 0 || !strings.Contains(fmt.Sprint(err), "SHA-256") {
		t.Fatalf("%+v, %v", list, err)
	}
	if list := must(revisions(t, s, 1, 2))(t); string(list[0].Changes[0].Item.Value) != "genuine" {
		t.Errorf("the next endpoint sent %+v", list)
	}
}

func TestUselessEndpointsAreNamedAndSkipped(t *testing.T) {
	long.Test(t)
	t.Parallel()
	a, other := start(t), start(t)
	ctx := t.Context()
	a.put("k", "v")
	hang := func(headers bool) string {
		return a.proxy(func(w http.ResponseWriter, r *http.Request) bool {
			if headers {
				w.Header().Set("Sett-Cluster", a.id)
				w.(http.Flusher).Flush()
			}
			<-r.Context().Done()
			return false
		}, nil)
	}
	web := a.proxy(func(http.ResponseWriter, *http.Request) bool { return false }, nil)
	for endpoint, want := range map[string]string{
		hang(false): "silent", hang(true): "silent", web: "not from Sett", other.url: "another cluster",
		a.url + "/old": "feature level 4",
	} {
		alone, both := a.source(way(endpoint)), a.source(way(endpoint, a.url))
		alone.SetSilence(200 * time.Millisecond)
		both.SetSilence(200 * time.Millisecond)
		await(t, func() error {
			if err := errOf(alone.Head(ctx)); !strings.Contains(fmt.Sprint(err), want) {
				return fmt.Errorf("%v, want %q", err, want)
			}
			return nil
		})
		await(t, func() error { return errOf(revisions(t, both, 1, 2)) })
	}
	await(t, func() error { // as a forced switch asks whether the source is lost
		brief, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		return errOf(a.source(way(hang(false), a.url)).Head(brief))
	})
	fence := role.Fence{Standby: "b", Number: 1, Back: way(a.url)}
	wantErr(t, "a fence for another cluster", errOf(a.source(way(other.url)).Fence(ctx, fence)), kv.ErrConflict)
	other.put("k", "v")
}
