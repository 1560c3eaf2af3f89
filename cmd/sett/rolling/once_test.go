package rolling

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/status"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

var errLost = kv.Unknown(io.EOF, "the response was lost")

// rig has one node, and the files of one machine that runs rolling restores.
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

func (g rig) otherMachine() rig { return rig{g.T, g.cl, g.TempDir()} }

// noKeys is a backup of an empty store.
type noKeys struct {
	kv.Backup
	name string
}

func (b noKeys) Header() kv.BackupHeader { return kv.BackupHeader{Node: b.name, Revision: 1} }
func (noKeys) Next() bool                { return false }
func (noKeys) Err() error                { return nil }

func (g rig) backup(name string) (file *bytes.Buffer, sha256 string) {
	file = new(bytes.Buffer)
	sum, err := backup.Write(file, noKeys{name: name})
	check.Must(g, err)
	return file, hex.EncodeToString(sum.SHA256[:])
}

func (g rig) content(name string) func(*Config) {
	_, sum := g.backup(name)
	return func(c *Config) { c.SHA256 = func(context.Context) (string, error) { return sum, nil } }
}

func restart(c *Config) { c.Restart = true }

// open is Open without the checks of the members. The source "" stands for --continue.
func (g rig) open(source string, changes ...func(*Config)) (*Restore, error) {
	r := &Restore{endpoints: g.cl.Endpoints(), Config: Config{
		Cluster: &status.Surveyor{Timeout: time.Minute, Dial: dial},
		Source:  Source{Name: source}, Dir: g.dir, Limit: time.Minute, Log: io.Discard,
	}}
	g.content(source)(&r.Config)
	for _, change := range changes {
		change(&r.Config)
	}
	check.Must(g, r.findCluster(g.Context()))
	return r, r.chooseJournal(g.Context())
}

// restore restores a backup, and then writes a key.
func (g rig) restore(name string) kv.Revision {
	file, _ := g.backup(name)
	res, err := g.cl.RestoreWith(g.Context(), file, client.RestoreOptions{Force: true})
	check.Must(g, err)
	_, err = g.cl.Put(g.Context(), "after-"+name, nil, client.WriteOptions{})
	check.Must(g, err)
	return res.Revision
}

// begin begins a run of the backup a. The cluster restores the backup uploaded, if any, and the command gets result.
func (g rig) begin(uploaded string, result error, changes ...func(*Config)) *Restore {
	r, err := g.open("a", changes...)
	check.Must(g, err)
	err = r.RestoreOnce(g.Context(), func() (kv.Revision, error) {
		if uploaded == "" {
			return 0, result
		}
		return g.restore(uploaded), result
	})
	if !errors.Is(err, result) {
		g.Fatal(err)
	}
	return r
}

func (g rig) wantRestored(source string, want bool, changes ...func(*Config)) *Restore {
	g.Helper()
	r, err := g.open(source, changes...)
	if err != nil || r.Restored() != want {
		g.Fatalf("restored: %v, want %v; error: %v", r.Restored(), want, err)
	}
	return r
}

func (g rig) wantRefusal(source, text string, changes ...func(*Config)) {
	g.Helper()
	_, err := g.open(source, changes...)
	wantError(g.T, err, text)
}

func TestRestoreWithALostResponseIsNotRepeated(t *testing.T) {
	g := newRig(t)
	g.begin("a", errLost)
	_, err := g.cl.CompactAll(t.Context())
	check.Must(t, err)
	g.wantRestored("a", true)
}

func TestRestoreThatNeverSwitchedIsRepeated(t *testing.T) {
	g := newRig(t)
	g.restore("a")
	g.begin("", errLost)
	g.wantRestored("a", false)
	g.wantRefusal("", "no rolling restore to continue")
	g.restore("b")
	g.wantRefusal("a", "may be another")
}

func TestRerunWaitsForARestoreInFlight(t *testing.T) {
	g := newRig(t)
	r := g.begin("", errLost)
	file, _ := g.backup("a")
	rest, end := io.Pipe()
	defer end.Close()
	done := make(chan error, 1)
	go func() {
		_, err := g.cl.RestoreWith(t.Context(), io.MultiReader(file, rest), client.RestoreOptions{Force: true})
		done <- err
	}()
	check.Must(t, r.await(t.Context(), r.Limit, func(v view) error {
		if s, err := v.at.Restores(t.Context()); err != nil || s.InFlight {
			return err
		}
		return kv.ErrNotReady
	}))
	g.wantRefusal("a", "in flight", func(c *Config) { c.Limit = 0 })
	check.Must(t, end.Close(), <-done)
	g.wantRestored("a", true)
}

func TestRejectedRestoreLeavesTheRecordsAsTheyWere(t *testing.T) {
	g := newRig(t)
	g.begin("", kv.NotApplied(kv.CodeConflict, "rejected"))
	g.restore("a")
	g.wantRestored("a", false)
	g.begin("a", nil)
	g.begin("", errors.New("declined"), restart)
	g.wantRestored("a", true)
}

func TestOtherDataDoesNotPassForTheBackup(t *testing.T) {
	g := newRig(t)
	g.begin("a", nil)
	rewritten := func(c *Config) { c.Source.Stamp = "later" }
	g.wantRestored("a", true, rewritten)
	g.wantRefusal("a", "may be another", rewritten, g.content("b"))
	g.wantRefusal("b", "may be another")
	g.restore("b")
	g.wantRefusal("a", "its data was replaced")
	g.wantRestored("", true)
}

func TestUndoneRestoreDoesNotPassForTheBackup(t *testing.T) {
	g := newRig(t)
	g.restore("b")
	r := g.begin("a", nil)
	_, err := g.cl.Undo(t.Context(), kv.Undo{Selection: kv.Selection{From: r.journal.Base}}, nil)
	check.Must(t, err)
	_, err = g.cl.CompactAll(t.Context())
	check.Must(t, err)
	g.wantRefusal("a", "may have taken it back")
	g.wantRestored("", true)
	g.wantRestored("a", false, restart)
	g.begin("", nil, restart) // a restore of single keys
	g.wantRestored("a", true)
}

func TestAnotherMachineTakesOverOnlyWithContinue(t *testing.T) {
	g := newRig(t)
	first, other := g.begin("a", nil), g.otherMachine()
	other.wantRefusal("a", "another machine")
	second := other.wantRestored("", true)
	check.Must(t, second.record(t.Context(), kv.RollingRemoving))
	wantError(t, first.record(t.Context(), kv.RollingRemoving), errTakenOver.Error())
	g.wantRefusal("a", "another machine")

	check.Must(t, second.ReplaceDisks(t.Context()))
	other.wantRestored("a", false)
	g.wantRefusal("a", "has ended meanwhile")
	g.wantRestored("b", false)
	check.Must(t, g.wantRestored("", true).ReplaceDisks(t.Context()))
	g.wantRestored("a", false)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want an error with %q", err, text)
	}
}
