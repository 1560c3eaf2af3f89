package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

// editing is an operator whose temporary files lie in a directory with an awkward name.
type editing struct {
	operator
	*client.Client
	temp string
}

func newEditing(t *testing.T) editing {
	o := newOperator(t, t.TempDir())
	cl, err := client.New(client.Config{
		Endpoints: []string{strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=")}, Timeout: time.Minute,
	})
	temp := filepath.Join(o.dir, "a'$b")
	check.Must(t, err, os.Mkdir(temp, 0o700))
	t.Cleanup(cl.Close)
	t.Setenv("TMPDIR", temp)
	return editing{o, cl, temp}
}

// with returns an operator whose editor is a script, in which $1 is the file.
func (e editing) with(script string) operator {
	path := filepath.Join(e.dir, "editor")
	check.Must(e.t, os.WriteFile(path, []byte(script), 0o600))
	o := e.operator
	o.env = append(slices.Clone(o.env), "EDITOR=sh "+path, "PATH="+os.Getenv("PATH"))
	return o
}

func (e editing) put(key, value string, o client.WriteOptions) *kv.Item {
	e.t.Helper()
	_, err := e.Put(e.t.Context(), key, []byte(value), o)
	check.Must(e.t, err)
	return e.want(key, value)
}

func (e editing) want(key, value string) *kv.Item {
	e.t.Helper()
	it, err := new(connection).storedItem(e.t.Context(), e.Client, key, kv.ReadOptions{})
	if err != nil || string(it.Value) != value {
		e.t.Fatalf("%s is %+v, %v; want %q", key, it, err, value)
	}
	return it
}

// wantKept checks the contents of the files that the edits have left, and deletes them.
func (e editing) wantKept(want ...string) {
	e.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(e.temp, "sett-edit-*"))
	check.Must(e.t, err)
	var got []string
	for _, dir := range dirs {
		value, err := os.ReadFile(filepath.Join(dir, "value"))
		check.Must(e.t, err, os.RemoveAll(dir))
		got = append(got, string(value))
	}
	if !slices.Equal(got, want) {
		e.t.Fatalf("the edits have left %q, want %q", got, want)
	}
}

func TestEditChangesOnlyTheValue(t *testing.T) {
	e := newEditing(t)
	lease, err := kv.ParseLeaseID(e.run("lease grant 1h -o raw", exitDone, `\w+`)[0])
	check.Must(t, err)
	for key, o := range map[string]client.WriteOptions{
		"plain": {}, "typed": {ContentType: "text/x"}, "leased": {Lease: lease}, "expiring": {TTL: time.Hour},
	} {
		old, start := e.put(key, "old\n", o), time.Now()
		e.with(`sed -i s/old/new/ "$1"`).run("edit "+key, exitDone, `^replaced at revision \d+\n$`)
		it := e.want(key, "new\n")
		moved := it.ExpiresAt.Sub(old.ExpiresAt).Abs()
		if it.ContentType != old.ContentType || it.Lease != old.Lease || moved > time.Since(start)+time.Second {
			t.Errorf("%+v has become %+v", old, it)
		}
	}
	for saved, want := range map[string]string{`6\n`: "6", `6\r\n`: "6", `6\n\n`: "6\n", `6`: "6"} {
		e.put("count", "5", client.WriteOptions{})
		e.with(`printf '` + saved + `' >"$1"`).do("edit count")
		e.want("count", want)
	}
	e.put("password", "pw\r", client.WriteOptions{})
	e.with(`echo >>"$1"`).run("edit password", exitDone, "^unchanged")
	old := e.put("../$(exit).yml", "a: 1", client.WriteOptions{})
	e.with(`echo >>"$1"; stat -c %a "${1%/*}" "$1"; basename "$1"`).run("edit "+old.Key, exitDone,
		fmt.Sprintf(`^unchanged at revision %d\n700\n600\nvalue.yml\n$`, old.ModRevision))
	e.with("exit 9").run("edit absent", exitNotFound, "no such key")
	e.with("exit 9").run("edit count", exitOther, `has failed: exit status 9\n$`)
	e.wantKept()
}

func TestEditLosesNobodysChange(t *testing.T) {
	e := newEditing(t)
	const kept = `; your version is in .*/value\n$`
	for other, theirs := range map[string]string{"put k theirs": "^k\ntheirs\n$", "del k": "no key"} {
		e.do("put k old")
		opened, closed := filepath.Join(t.TempDir(), "opened"), filepath.Join(t.TempDir(), "closed")
		o := e.with(fmt.Sprintf(`echo mine >"$1"; : >"%s"; until [ -e "%s" ]; do sleep 0.02; done`, opened, closed))
		ended := make(chan error, 1)
		go func() {
			code, _, err := o.try("edit k", "nothing was changed.*"+kept)
			if code != exitPrecondition {
				err = fmt.Errorf("exit code %d: %w", code, err)
			}
			ended <- err
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		check.Must(t, blackbox.Await(ctx, "the editor", func(context.Context) error { return os.Remove(opened) }))
		cancel()
		e.do(other)
		check.Must(t, os.WriteFile(closed, nil, 0o600))
		check.Must(t, <-ended)
		_, _, err := e.try("get --prefix k", theirs)
		check.Must(t, err)
		e.wantKept("mine\n")
	}
	e.do("put k old", "settings set max-value-bytes=64")
	e.with(`echo mine >"$1"; exit 1`).run("edit k", exitOther, "has failed.*"+kept)
	e.wantKept("mine\n")
	e.with(`printf %065d 0 >"$1"`).run("edit k", exitOther, "64.*"+kept)
	e.wantKept(strings.Repeat("0", 65))
	e.want("k", "old")
}

func TestEditAsksBeforeItBreaksJSON(t *testing.T) {
	e := newEditing(t)
	const valid, broken = "{\n\"on\":true}", "{\n\"on\":ture}"
	e.put("k", valid, client.WriteOptions{})
	e.with(`: >"$1"`).run("edit k", exitOther, "is empty.*--yes; your version")
	e.wantKept("")
	o := e.with(`sed -i 's/ture/false/; s/true/ture/' "$1"`)
	o.run("edit k", exitOther, `no longer valid JSON \(line 2: .*--yes; your version`)
	e.wantKept(broken)
	o.onTerminal("edit k", "n\n", exitOther, "JSON.*again.*Go on.*nothing was changed.*your version")
	e.wantKept(broken)
	e.want("k", valid)

	o.onTerminal("edit k", "", exitDone, "JSON.*again")
	e.want("k", "{\n\"on\":false}")
	e.put("k", valid, client.WriteOptions{})
	o.onTerminal("edit k", "n\ny", exitDone, "Go on")
	e.want("k", broken)
	e.with(`printf x >>"$1"`).do("edit k") // it was no JSON before
	e.put("k", valid, client.WriteOptions{})
	e.with(`sed -i s/true/ture/ "$1"`).do("edit k --yes")
	e.want("k", broken)
	e.wantKept()
}
