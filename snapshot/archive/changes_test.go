package archive

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/target"
)

// deletions is a journal in which each revision deletes one key.
type deletions struct {
	header kv.BackupHeader
	entry  kv.BackupEntry
}

func (d *deletions) Header() kv.BackupHeader { return d.header }
func (d *deletions) Entry() *kv.BackupEntry  { return &d.entry }
func (d *deletions) Err() error              { return nil }
func (d *deletions) Close()                  {}

func (d *deletions) Next() bool {
	d.entry.Item.ModRevision++
	return d.entry.Item.ModRevision <= d.header.Revision
}

// archiveOfDeletions saves a journal for each base and end. Revision r deletes key in second r of 1970.
func archiveOfDeletions(t *testing.T, dir, key string, spans ...[2]kv.Revision) *Archive {
	t.Helper()
	place, err := target.Open(dir, func(string) string { return "" })
	if err != nil {
		t.Fatal(err)
	}
	a := &Archive{Series: Series{Target: place, Cluster: "c"}, fulls: []File{{Time: time.Unix(1, 0)}}}
	for _, span := range spans {
		j := File{Cluster: "c", Base: span[0], Revision: span[1], Time: time.Unix(int64(span[1]), 0)}
		m := manifest.Manifest{Time: j.Time}
		for rev := j.Base; rev <= j.Revision; rev++ {
			m.Ticks = append(m.Ticks, manifest.Tick{From: rev, Millis: 1000 * uint64(rev)})
		}
		var file bytes.Buffer
		unwritten := m.Write(&file)
		_, err := backup.WriteCompressed(&file, &deletions{
			kv.BackupHeader{ClusterID: "c", Base: j.Base, Revision: j.Revision},
			kv.BackupEntry{Deleted: true, Item: kv.Item{Key: key, ModRevision: j.Base}},
		})
		path := filepath.Join(dir, j.Name())
		err = errors.Join(unwritten, err, os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, file.Bytes(), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		a.journals = append(a.journals, j)
	}
	return a
}

func TestChangesListsEachRevisionOnce(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	a := archiveOfDeletions(t, dir, "k", [][2]kv.Revision{{1, 3}, {3, 4}, {2, 6}, {6, 6}, {8, 9}}...)
	list := func(q kv.ChangesQuery) (string, error) {
		var revs []kv.Revision
		err := a.Changes(t.Context(), q, func(page []kv.RevisionSummary) error {
			for _, r := range page {
				revs = append(revs, r.Revision)
			}
			return nil
		})
		return fmt.Sprint(revs), err
	}
	for want, q := range map[string]kv.ChangesQuery{
		"[9 6 5 4 3 2]": {},
		"[9 6 5]":       {Limit: 3},
		"[9]":           {Limit: 1},
		"[5 4 3]":       {Selection: kv.Selection{From: 3, To: 5}},
		"[5 4]":         {Selection: kv.Selection{Since: time.Unix(4, 0), Until: time.Unix(5, 0)}},
		"[2]":           {Selection: kv.Selection{Until: time.Unix(2, 0)}},
		"[]":            {Kinds: []kv.ChangeKind{kv.ChangeCreate}},
	} {
		spansGap := q.Limit != 1 && q.To == 0 && q.Until.IsZero()
		if got, err := list(q); got != want || err != nil != spansGap || spansGap && !errors.Is(err, ErrGap) {
			t.Errorf("%+v lists %s, want %s: %v", q, got, want, err)
		}
	}
	for _, s := range []kv.Selection{{From: 9}, {To: 6}, {Until: time.Unix(6, 0)}} {
		if _, err := list(kv.ChangesQuery{Selection: s}); err != nil {
			t.Errorf("%+v lies beside the gap: %v", s, err)
		}
	}
	if runs := a.Runs(); len(runs) != 2 || runs[0].End.Revision != 6 || runs[1].After != 8 {
		t.Errorf("the runs are %+v", runs)
	}
	path := filepath.Join(dir, a.journals[2].Name())
	file, _ := os.ReadFile(path)
	os.Truncate(path, int64(len(file)-8))
	if got, err := list(kv.ChangesQuery{}); got != "[9]" || !errors.As(err, new(*FileError)) {
		t.Errorf("with a truncated journal: %s, %v", got, err)
	}
}

func TestChangesOfABigJournalComeInPages(t *testing.T) {
	t.Parallel()
	next, pages := kv.Revision(5000), 0
	a := archiveOfDeletions(t, t.TempDir(), strings.Repeat("k", 4000), [2]kv.Revision{1, next})
	err := a.Changes(t.Context(), kv.ChangesQuery{Keys: 1}, func(page []kv.RevisionSummary) error {
		pages++
		for _, r := range page {
			if r.Revision != next {
				return fmt.Errorf("got revision %d", r.Revision)
			}
			next--
		}
		return nil
	})
	if err != nil || next != 1 || pages != 2 {
		t.Errorf("%d pages end before revision %d: %v", pages, next, err)
	}
}
