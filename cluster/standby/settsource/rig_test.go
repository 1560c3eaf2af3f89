package settsource_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

const (
	adminToken = "secret-of-the-administrator"
	patience   = 30 * time.Second
)

// site is a cluster of one node, and its client.
type site struct {
	*client.Client
	t       *testing.T
	node    *node.Node
	id, url string
}

func start(t *testing.T, change ...func(*config.Config, *node.Options)) *site {
	t.Helper()
	n := testnode.Start(t, change...)
	s := &site{t: t, node: n, id: n.Replica().ClusterID(), url: "http://" + n.HTTPAddr()}
	s.Client = s.as(adminToken)
	return s
}

func (s *site) as(token string) *client.Client {
	c := must(client.New(client.Config{Endpoints: []string{s.url}, Token: token, Timeout: patience}))(s.t)
	s.t.Cleanup(c.Close)
	return c
}

func must[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		check.Must(t, err)
		return v
	}
}

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: %v, want %v", what, err, want)
	}
}

func errOf[T any](_ T, err error) error { return err }

func await(t *testing.T, done func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	for err := done(); err != nil; err = done() {
		if !wait.For(ctx, 10*time.Millisecond) {
			t.Fatal(err)
		}
	}
}

func way(endpoints ...string) *kv.StandbySource {
	return &kv.StandbySource{Kind: kv.SourceSett, Endpoints: endpoints, Token: adminToken}
}

func (s *site) source(way *kv.StandbySource) *settsource.Source {
	source := must(settsource.Open(*way, s.id))(s.t)
	s.t.Cleanup(source.Close)
	return source
}

func (s *site) record() role.Record {
	r, _, _ := s.node.Replica().StandbyStore().Record()
	return r
}

func (s *site) put(key, value string) kv.Revision {
	s.t.Helper()
	return must(s.Put(s.t.Context(), key, []byte(value), client.WriteOptions{}))(s.t).Revision
}

func (s *site) rejectsWrites() {
	s.t.Helper()
	_, err := s.node.Replica().Own().Txn(s.t.Context(), kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "no"}}}, &request.Trace{})
	wantErr(s.t, "a write", err, &kv.Error{Code: kv.CodeStandby})
}

// close makes requests need a token, and adds the user alice, whose password is her name.
func (s *site) close() {
	ctx := s.t.Context()
	password := must(s.node.Replica().Own().HashPassword(ctx, "alice"))(s.t)
	reader := kv.Policy{Name: "reader", Cluster: []kv.Permission{kv.PermissionSnapshots}}
	alice := kv.Token{Name: "alice", Policy: reader.Name, User: true, Password: password, Hash: kv.RandomHash()}
	check.Must(s.t, s.EnableAuth(ctx, adminToken), s.PutPolicy(ctx, reader))
	check.Must(s.t, s.ChangeAccess(ctx, kv.AccessChange{SetToken: &alice}))
}

// restore restores the site's own backup.
func (s *site) restore() kv.Revision {
	file := must(s.Backup(s.t.Context(), kv.BackupQuery{}))(s.t)
	defer file.Close()
	return must(s.Restore(s.t.Context(), bytes.NewReader(must(io.ReadAll(file))(s.t))))(s.t).Revision
}

// proxy returns the URL of a front that hides the site's members, so that a standby can't bypass it.
func (s *site) proxy(before func(http.ResponseWriter, *http.Request) bool, change func(*http.Response) error) string {
	return s.front(func(w http.ResponseWriter, r *http.Request) bool {
		return r.URL.Path != "/v1/cluster" && (before == nil || before(w, r))
	}, change).URL
}

// front starts a proxy before the site. before handles a request itself if it returns false, and change edits a
// response. Both may be nil.
func (s *site) front(
	before func(http.ResponseWriter, *http.Request) bool, change func(*http.Response) error,
) *httptest.Server {
	p := httputil.NewSingleHostReverseProxy(must(url.Parse(s.url))(s.t))
	p.ModifyResponse, p.ErrorLog = change, slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if before == nil || before(w, r) {
			p.ServeHTTP(w, r)
		}
	}))
	s.t.Cleanup(func() {
		server.Config.Close()
		server.Close()
	})
	return server
}

// content is what a standby has of its source. It is read without the routes of a source.
type content struct {
	Revision kv.Revision
	Entries  []kv.BackupEntry
	Policies []kv.Policy
	Tokens   []kv.Token
	Closed   bool
	Settings kv.ClusterSettings
	Quotas   []kv.DirectoryQuota
}

func (s *site) content() (content, error) {
	b, access, err := s.node.Replica().Own().WholeBackupAt(s.t.Context(), kv.Linearizable, &request.Trace{})
	if err != nil {
		return content{}, err
	}
	defer b.Close()
	f := s.node.FSM()
	c := content{b.Header().Revision, nil, access.Policies, access.Tokens, access.Enabled, f.Info().Settings, f.Quotas()}
	for i := range c.Tokens {
		c.Tokens[i].Since = 0
	}
	for b.Next() {
		e := *b.Entry()
		e.Item.Value = append([]byte{}, e.Item.Value...)
		c.Entries = append(c.Entries, e)
	}
	return c, b.Err()
}

func (s *site) awaitEqual(source *site) {
	s.t.Helper()
	await(s.t, func() error {
		got, err := s.content()
		if want := must(source.content())(s.t); err != nil || !reflect.DeepEqual(got, want) {
			status, _ := s.Standby(s.t.Context())
			return fmt.Errorf("%v, %+v\n got %.3000s\nwant %.3000s", err, status, fmt.Sprint(got), fmt.Sprint(want))
		}
		return nil
	})
}

// revisions returns the revisions after the first given one, up to the second.
func revisions(t *testing.T, s role.Source, after, last kv.Revision) (list []role.Revision, err error) {
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	done := errors.New("done")
	err = s.Follow(ctx, after, func(r role.Revision) error {
		list = append(list, r)
		if r.Number == last {
			return done
		}
		return nil
	})
	if errors.Is(err, done) {
		return list, nil
	}
	return list, err
}
