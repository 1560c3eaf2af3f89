package rolling

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/survey"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/testnode"
	"github.com/settkv/sett/kv"
)

// rig has one node, and the journals of its rolling restores.
type rig struct {
	*testing.T
	cl  *client.Client
	dir string
}

func dial(endpoints ...string) (*client.Client, error) {
	return client.New(client.Config{Endpoints: endpoints, Timeout: time.Minute})
}

func newRig(t *testing.T) rig {
	t.Parallel()
	cl, err := dial("http://" + testnode.Start(t).HTTPAddr())
	check.Must(t, err)
	t.Cleanup(cl.Close)
	return rig{t, cl, t.TempDir()}
}

// open is Open without the checks of the members.
func (g rig) open(source string) (*Restore, error) {
	r := &Restore{endpoints: g.cl.Endpoints(), Config: Config{
		Cluster: &survey.Surveyor{Timeout: time.Minute, Dial: dial},
		Source:  Source{Name: source}, Dir: g.dir, Log: io.Discard,
	}}
	r.journal = journal{Format: journalFormat, Source: r.Source}
	check.Must(g, r.findCluster(g.Context()))
	return r, r.resume(g.Context())
}

// restore restores an empty store, and then writes a key.
func (g rig) restore() {
	var file bytes.Buffer
	_, err := backup.Write(&file, noKeys{})
	check.Must(g, err)
	_, err = g.cl.Restore(g.Context(), &file)
	check.Must(g, err)
	_, err = g.cl.Put(g.Context(), "later", nil, client.WriteOptions{})
	check.Must(g, err)
}

// begin runs the restore of a new run, in which the cluster does upload, and the command gets result.
func (g rig) begin(upload func(), result error) {
	r, err := g.open("a")
	check.Must(g, err)
	err = r.RestoreOnce(g.Context(), func(beforeSwitch func(context.Context) error) error {
		check.Must(g, beforeSwitch(g.Context()))
		upload()
		return result
	})
	if !errors.Is(err, result) {
		g.Fatal(err)
	}
}

func (g rig) wantRestored(source string, want bool) {
	g.Helper()
	r, err := g.open(source)
	if err != nil || r.Restored() != want {
		g.Fatalf("restored: %v, want %v; error: %v", r.Restored(), want, err)
	}
	_, _, err = g.cl.Get(g.Context(), "later", kv.ReadOptions{})
	check.Must(g, err)
}

func TestRestoreWithALostResponseIsNotRepeated(t *testing.T) {
	g := newRig(t)
	g.begin(g.restore, context.Canceled)
	_, err := g.cl.CompactAll(t.Context())
	check.Must(t, err)
	g.wantRestored("a", true)
}

func TestRestoreThatNeverSwitchedIsRepeated(t *testing.T) {
	g := newRig(t)
	g.restore()
	g.begin(func() {}, context.Canceled)
	g.wantRestored("a", false)
}

func TestLaterRestoreDoesNotPassForARejectedOne(t *testing.T) {
	g := newRig(t)
	g.begin(func() {}, kv.NotApplied(kv.CodeConflict, "rejected"))
	g.restore()
	g.wantRestored("a", false)
}

func TestOtherDataDoesNotPassForTheBackup(t *testing.T) {
	g := newRig(t)
	g.begin(g.restore, nil)
	_, err := g.open("b")
	wantError(t, err, "this backup may be another")
	g.restore()
	_, err = g.open("a")
	wantError(t, err, "its data was replaced")
	g.wantRestored("", true)
}

func TestUndoneOrOldRestoreDoesNotPassForTheBackup(t *testing.T) {
	g := newRig(t)
	g.restore()
	g.begin(g.restore, nil)
	r, err := g.open("a")
	check.Must(t, err)
	r.journal.Written = time.Now().Add(-2 * resumeWithin)
	old, err := json.Marshal(r.journal)
	check.Must(t, err, os.WriteFile(r.path(), old, 0o600))
	_, err = g.open("a")
	wantError(t, err, "long ago")

	check.Must(t, r.record(untouched))
	_, err = g.cl.Put(t.Context(), "new", nil, client.WriteOptions{})
	check.Must(t, err)
	_, err = g.cl.Undo(t.Context(), kv.Undo{Selection: kv.Selection{From: r.journal.Base}}, nil)
	check.Must(t, err)
	_, err = g.open("a")
	wantError(t, err, "may have taken it back")
	g.wantRestored("", true)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}
