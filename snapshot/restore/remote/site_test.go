package remote

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/format"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// site is a cluster of one node.
type site struct {
	*client.Client
	t *testing.T
}

func newSite(t *testing.T) site { return dial(t, testnode.Start(t).HTTPAddr()) }

func dial(t *testing.T, addr string) site {
	cl, err := client.New(client.Config{Endpoints: []string{addr}, Timeout: time.Minute})
	check.Must(t, err)
	t.Cleanup(cl.Close)
	return site{cl, t}
}

// write puts each KEY=VALUE and deletes each KEY. It returns the last revision.
func (s site) write(words string) kv.Revision { return s.writeWith(client.WriteOptions{}, words) }

func (s site) writeWith(o client.WriteOptions, words string) kv.Revision {
	var res client.WriteResult
	for word := range strings.FieldsSeq(words) {
		var err error
		if key, value, put := strings.Cut(word, "="); put {
			res, err = s.Put(s.t.Context(), key, []byte(value), o)
		} else {
			res, err = s.Delete(s.t.Context(), key, o)
		}
		check.Must(s.t, err)
	}
	return res.Revision
}

func (s site) leased() client.WriteOptions {
	l, err := s.Grant(s.t.Context(), time.Hour, client.OnceOptions{})
	check.Must(s.t, err)
	return client.WriteOptions{Lease: l.ID}
}

func (s site) compact() {
	_, err := s.CompactAll(s.t.Context())
	check.Must(s.t, err)
}

func (s site) has(want string) {
	s.t.Helper()
	page, err := s.List(s.t.Context(), kv.Range{}, client.ListOptions{})
	var words []string
	for _, it := range page.Items {
		words = append(words, it.Key+"="+string(it.Value))
	}
	if got := strings.Join(words, " "); err != nil || got != want {
		s.t.Errorf("the cluster has %s, want %s: %v", got, want, err)
	}
}

// saved is a chain of backups. meanwhile, if set, runs between the comparison and the writes.
type saved struct {
	restore.Source
	data      []byte
	meanwhile func()
	reads     int
	kind      format.Kind
	cluster   string // replaces the id in the header, if set
}

// renamed is a backup under another cluster's id.
type renamed struct {
	kv.Backup
	id string
}

func (r renamed) Header() kv.BackupHeader {
	h := r.Backup.Header()
	h.ClusterID = cmp.Or(r.id, h.ClusterID)
	return h
}

func (s site) save(since kv.Revision) *saved {
	r, err := s.Backup(s.t.Context(), kv.BackupQuery{Since: since})
	check.Must(s.t, err)
	defer r.Close()
	plain, err := backup.Unwrap(r, nil)
	check.Must(s.t, err)
	data, err := io.ReadAll(plain)
	check.Must(s.t, err)
	return &saved{data: data, kind: format.Sett}
}

func (s *saved) Read(_ context.Context, use func(kv.Backup) error) error {
	s.reads++
	if s.reads == 2 && s.meanwhile != nil {
		s.meanwhile()
	}
	b, err := backup.NewPartReader(bytes.NewReader(s.data))
	if err != nil {
		return err
	}
	return use(renamed{b, s.cluster})
}

func (s site) restore(from *saved, o client.RestoreOptions) {
	_, err := s.RestoreWith(s.t.Context(), bytes.NewReader(from.data), o)
	check.Must(s.t, err)
}

// merges runs a job, and checks its sorted keys, and a part of each message and then of the error.
func (s site) merges(from *saved, o restore.Options, want string, says ...string) {
	s.t.Helper()
	var keys, said []string
	from.reads = 0
	c, err := Cluster{Client: s.Client}.Merge(s.t.Context(), from, o, func(key string, a restore.Action) {
		keys = append(keys, fmt.Sprint(key, ":", a))
	})
	for _, m := range c.Messages {
		said = append(said, m.Text)
	}
	if err != nil {
		said = append(said, "error: "+err.Error())
	}
	slices.Sort(keys)
	if got := strings.Join(keys, " "); got != want || !slices.EqualFunc(said, says, strings.Contains) {
		s.t.Errorf("got %s %q\nwant %s %q", got, said, want, says)
	}
}

func (s *saved) Describe() restore.Description { return restore.Description{Format: s.kind} }
