//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// tree has the contents of files by their paths, or the values of keys by their part after p/.
type tree map[string]string

// syncRig is a node, a source directory, and the path of a target.
type syncRig struct {
	t testing.TB
	*client.Client
	addr, from, to string
	env            []string
}

func newSyncRig(t testing.TB, change ...func(*config.Config, *node.Options)) *syncRig {
	addr := testnode.Start(t, change...).HTTPAddr()
	cl, err := client.New(client.Config{Endpoints: []string{addr}, Timeout: time.Minute})
	check.Must(t, err)
	t.Cleanup(cl.Close)
	return &syncRig{t, cl, addr, t.TempDir(), filepath.Join(t.TempDir(), "conf"), []string{"SETT_TIMEOUT=1m"}}
}

const (
	pushLine = "sync --prefix p/ --from FROM"
	pullLine = "sync --prefix p/ --to TO"
)

func (r *syncRig) args(line string, more ...string) []string {
	line = strings.NewReplacer(" FROM", " "+r.from, " TO", " "+r.to).Replace(line)
	return slices.Concat(strings.Fields(line), more, []string{"--endpoints", r.addr})
}

// run checks the exit code of a line, and returns the matches of a pattern in its output and its messages.
func (r *syncRig) run(line string, code int, pattern string, more ...string) []string {
	r.t.Helper()
	var out bytes.Buffer
	a := &app{in: strings.NewReader(""), out: &out, err: &out, environ: r.env}
	got := a.run(r.t.Context(), r.args(line, more...))
	found := regexp.MustCompile(pattern).FindStringSubmatch(out.String())
	if got != code || found == nil {
		r.t.Fatalf("%s: exit code %d and %.2000q, want %d and %s", line, got, out.String(), code, pattern)
	}
	return found
}

// refuses is run for a line that must not change the cluster.
func (r *syncRig) refuses(line string, code int, pattern string, more ...string) {
	r.t.Helper()
	before := r.revision()
	r.run(line, code, pattern, more...)
	if now := r.revision(); now != before {
		r.t.Fatalf("%s has moved the revision from %d to %d", line, before, now)
	}
}

func (r *syncRig) revision() kv.Revision {
	_, rev, err := r.Count(r.t.Context(), kv.PrefixRange("p/"), kv.ReadOptions{})
	check.Must(r.t, err)
	return rev
}

// set writes keys below p/ in one revision. It deletes those with the value "-".
func (r *syncRig) set(keys tree) kv.Revision {
	var txn kv.Txn
	for name, value := range keys {
		op := kv.Op{Kind: kv.OpPut, Key: "p/" + name, Value: []byte(value)}
		if value == "-" {
			op = kv.Op{Kind: kv.OpDelete, Key: op.Key}
		}
		txn.Then = append(txn.Then, op)
	}
	res, err := r.Txn(r.t.Context(), txn)
	check.Must(r.t, err)
	return res.Revision
}

func (r *syncRig) hasKeys(want tree) {
	r.t.Helper()
	page, err := r.List(r.t.Context(), kv.PrefixRange("p/"), client.ListOptions{})
	check.Must(r.t, err)
	got := tree{}
	for _, item := range page.Items {
		got[item.Key[len("p/"):]] = string(item.Value)
	}
	if !maps.Equal(got, want) {
		r.t.Fatalf("the keys are %q, want %q", got, want)
	}
}

func writeTree(t testing.TB, dir string, files tree) {
	for name, content := range files {
		path := filepath.Join(dir, name)
		check.Must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600))
	}
}

// readTree reads the files below dir, which it resolves once.
func readTree(dir string) (tree, error) {
	root, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return nil, err
	}
	files := tree{}
	return files, filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		files[path[len(root)+1:]] = string(content)
		return err
	})
}

// manyFiles returns n files in directories of 100, each with the content.
func manyFiles(n int, content string) tree {
	files := tree{}
	for i := range n {
		files[fmt.Sprintf("dir%d/file%d.conf", i/100, i)] = content
	}
	return files
}

// through sends the requests of later commands through a proxy. They pass if allow returns true.
func (r *syncRig) through(allow func(*http.Request) bool) *httptest.Server {
	forward := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: r.addr})
	forward.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if !allow(req) {
			panic(http.ErrAbortHandler)
		}
		forward.ServeHTTP(w, req)
	}))
	r.t.Cleanup(proxy.Close)
	r.addr = proxy.URL
	return proxy
}

func TestSyncWritesTheDifferenceInOneRevisionThatUndoTakesBack(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.run("put p-old/neighbour v", exitDone, "")
	before := tree{"same": "1", "sub/changed": "old", "gone": "2", "turns": "file"}
	first := r.set(before)
	after := tree{"same": "1", "sub/changed": "new", ".gitignore": "", "turns/dir": "3"}
	writeTree(t, r.from, after)
	writeTree(t, r.from, tree{".git/config": "secret", "sub/.git": "gitdir: elsewhere"})

	rev := fmt.Sprint(first + 1)
	r.run(pushLine, exitDone, "(?s)^added 2, changed 1 and deleted 2 keys at revision "+rev+"\n.*sett undo "+rev+"\n$")
	r.hasKeys(after)
	r.run("get p/same -o json", exitDone, fmt.Sprintf(`"mod_revision":%d,`, first))
	r.run("get p-old/neighbour", exitDone, "v")
	r.refuses(pushLine, exitDone, "^nothing to do: .* "+rev+"\n$")
	r.refuses(pushLine+" -o json", exitDone, `^{"added":0,"changed":0,"deleted":0,"revision":`+rev+"}\n$")
	r.run("undo --yes "+rev, exitDone, "")
	r.hasKeys(before)
}

func TestSyncDryRunPrintsADiff(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "one\ntwo\n", "bin": "\x00", "gone": "x\n", "same": "1"})
	writeTree(t, r.from, tree{"a": "one\n2\n", "bin": "\xff\xfe", "empty": "", "same": "1"})
	r.refuses(pushLine+" --dry-run", exitDone, "^"+regexp.QuoteMeta(`change  p/a
--- a/a
+++ b/a
@@ -1,2 +1,2 @@
 one
-two
+2
change  p/bin
binary: 1 bytes before, 2 after
delete  p/gone
--- a/gone
+++ b/gone
@@ -1 +0,0 @@
-x
add     p/empty
would add 1, change 2 and delete 1 keys
`)+"$")
	r.refuses(pushLine+" --dry-run -o json", exitDone, `^({"action":"\w+","key":"p/\w+"}\n){4}{"added":1,.*}\n$`)
}

func TestSyncRefusesWrongUsage(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	writeTree(t, r.from, tree{"a": "1"})
	for line, pattern := range map[string]string{
		"sync --from FROM":               "takes --prefix",
		"sync --prefix p/":               "either --from DIR or --to DIR",
		pushLine + " --to TO":            "either --from DIR or --to DIR",
		"sync --from FROM --prefix=":     "shell variable",
		"sync --from= --prefix p/":       "shell variable",
		"sync --to= --prefix p/":         "shell variable",
		"sync --from FROM --prefix /":    "shell variable",
		"sync --from FROM --prefix p//":  "shell variable",
		"sync --from FROM --prefix p":    `must end with a slash, as in "p/"`,
		"sync --to TO --prefix p":        `must end with a slash, as in "p/"`,
		pushLine + " --watch":            "need --to",
		pushLine + " --exec true":        "need --to",
		pullLine + " --dry-run":          "needs --from",
		pullLine + " --mode 4755":        "octal",
		pullLine + " --mode 0044":        "owner",
		"sync --prefix p/ --to s3://a/b": "bucket",
	} {
		r.refuses(line, exitUsage, pattern)
	}
}

func TestSyncRefusesAnEmptyDirectory(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1"})
	r.refuses(pushLine, exitOther, "has no files.*--allow-empty")
	writeTree(t, r.from, tree{".git/HEAD": "x", "sub/.git": "x"})
	r.refuses(pushLine, exitOther, "has no files")
	r.refuses(pushLine+"/absent --allow-empty", exitOther, "no such file")
	r.refuses(pushLine+"/.git/HEAD --allow-empty", exitOther, "is no directory")
	r.refuses(pushLine+"/sub/.git --allow-empty", exitOther, "is no directory")
	r.run(pushLine+" --allow-empty", exitDone, "deleted 1 keys")
}

func TestSyncFollowsOnlyLinksToFilesInTheDirectory(t *testing.T) {
	t.Parallel()
	r, outside := newSyncRig(t), t.TempDir()
	writeTree(t, outside, tree{"secret": "s"})
	writeTree(t, r.from, tree{"available/site": "1", ".git/config": "token"})
	link := filepath.Join(r.from, "link")
	up, err := filepath.Rel(r.from, outside)
	must(t, err)
	for _, target := range []string{outside + "/secret", up + "/secret", ".git/config", "absent", "link", "available"} {
		must(t, os.Symlink(target, link))
		r.refuses(pushLine, exitOther, regexp.QuoteMeta(`/link"`))
		must(t, os.Remove(link))
	}
	must(t, syscall.Mkfifo(link, 0o600))
	r.refuses(pushLine, exitOther, `/link" is neither a file`)
	check.Must(t, os.Remove(link), os.Symlink("available/site", link), os.Symlink(r.from, outside+"/checkout"))
	r.run("sync --prefix p/ --from "+outside+"/checkout", exitDone, "")
	r.hasKeys(tree{"available/site": "1", "link": "1"})
}

func TestSyncKeepsOddNamesAndBytes(t *testing.T) {
	t.Parallel()
	r, files := newSyncRig(t), tree{}
	for _, name := range []string{
		"a b", " lead", "-rf", "%2e%2e/%2F", `back\..\slash`, "line\nend", "$(id)*?", "..a/b..", "...", "日本/語", "\x1b[2J",
		"q?x=1&y#z", "written", "files/pending", strings.Repeat("n", 255),
	} {
		files[name] = "\xef\xbb\xbf\x00\xff\r\n" + name
	}
	writeTree(t, r.from, files)
	r.run(pushLine, exitDone, "")
	r.hasKeys(files)
	r.run(pullLine, exitDone, "")
	r.hasFiles(files)
	r.run(pullLine, exitDone, "^nothing to do")
	if os.WriteFile(r.from+"/\xff", nil, 0o600) == nil { // macOS has no such names
		r.refuses(pushLine, exitOther, `"\\xff" is no path.*UTF-8`)
	}
}

func TestSyncRemovesExpiriesKeepsContentTypesAndRefusesLeases(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.run("put p/expires 1 --ttl 1h", exitDone, "")
	r.run("put p/typed 1 --content-type application/json", exitDone, "")
	writeTree(t, r.from, tree{"expires": "1", "typed": "2"})
	r.refuses(pushLine+" --dry-run", exitDone, "p/expires\nonly its expiry")
	rev := r.run(pushLine, exitDone, `changed 2 .* revision (\d+)`)[1]
	r.run("get p/typed -o json", exitDone, "application/json")
	if item, _, err := r.Get(t.Context(), "p/expires", kv.ReadOptions{}); err != nil || !item.ExpiresAt.IsZero() {
		t.Errorf("the key has kept its expiry: %+v, %v", item, err)
	}
	r.run("undo --yes "+rev, exitDone, "")
	r.run("get p/expires -o json", exitDone, "expires_at")

	session, err := r.NewSession(t.Context(), client.SessionOptions{TTL: 4 * time.Minute})
	must(t, err)
	defer session.Close(context.Background())
	_, err = r.Put(t.Context(), "p/held", nil, client.WriteOptions{Lease: session.Lease()})
	must(t, err)
	r.refuses(pushLine, exitOther, `"p/held" has a lease`)
}

func TestSyncComparesAgainAfterAConcurrentWrite(t *testing.T) {
	t.Parallel()
	for name, meanwhile := range map[string]tree{
		"add": {"stranger": "x"}, "change": {"same": "x"}, "delete": {"same": "-"}, "same key": {"changed": "x"},
	} {
		t.Run(name, func(t *testing.T) {
			r, want := newSyncRig(t), tree{"same": "1", "changed": "new"}
			r.set(tree{"same": "1", "changed": "old"})
			writeTree(t, r.from, want)
			var once sync.Once
			r.through(func(req *http.Request) bool {
				if req.URL.Path == "/v1/txn" {
					once.Do(func() { r.set(meanwhile) })
				}
				return true
			})
			r.run(pushLine, exitDone, fmt.Sprint("at revision ", r.revision()+2, "\n"))
			r.hasKeys(want)
		})
	}
}

func TestSyncRefusesWhatDoesNotFitOneTransaction(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.run("settings set max-value-bytes=512KiB max-request-bytes=1MiB max-key-bytes=64", exitDone, "")
	half := strings.Repeat("\x00", 512<<10)
	for pattern, files := range map[string]tree{
		`the file "big": .*value`:           {"a": "1", "big": half + "x"},
		`the file "n+": .*key`:              {"a": "1", strings.Repeat("n", 63): "1"},
		`at "c" it exceeds .*max-request`:   {"a": half, "b": half, "c": "1"},
		"does not fit one transaction: .*.": {"a": half, "b": half}, // only the encoded request is too big
	} {
		r.from = t.TempDir()
		writeTree(t, r.from, files)
		r.refuses(pushLine, exitOther, "nothing was changed.*"+pattern)
	}
}

func TestSyncNeedsOnlyThePermissionsOfItsPrefix(t *testing.T) {
	t.Parallel()
	r := newSyncRig(t)
	r.set(tree{"a": "1", "gone": "1"})
	admin := r.run("auth enable -o raw", exitDone, `sett_\S+`)[0]
	token := func(name, rights string) string {
		r.run("policy put "+name+" --allow p/="+rights+" --token "+admin, exitDone, "")
		return " --token " + r.run("token create "+name+" --policy "+name+" --token "+admin, exitDone, `sett_\S+`)[0]
	}
	reader := token("reader", "read")
	writeTree(t, r.from, tree{"a": "2"})
	r.run(pushLine+" --dry-run"+reader, exitDone, "would add 0, change 1 and delete 1")
	r.run(pushLine+reader, exitOther, `write.*p/a`)
	r.run(pushLine+token("writer", "read,write"), exitOther, `delete.*p/gone`)
	r.run(pullLine+reader, exitDone, "")
	r.hasFiles(tree{"a": "1", "gone": "1"})
	r.run(pullLine+" --watch"+reader, exitOther, "watch")
	r.run(pushLine+token("ci", "read,write,delete"), exitDone, "changed 1 and deleted 1")

	watcher := r.watch(token("host", "read,watch"))
	r.awaitFiles(tree{"a": "2"})
	r.run("token revoke host --token "+admin, exitDone, "")
	if err := watcher.Wait(); err == nil || !strings.Contains(watcher.Output(), "token") {
		t.Errorf("the watch with a revoked token ended with %v: %s", err, watcher.Output())
	}
	r.hasFiles(tree{"a": "2"})
}
