package main

import (
	"bytes"
	"errors"
	"io"
	"maps"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/wire"
)

// requests sends a request as curl would, with each of the headers set to true. It checks and returns the response.
func (o operator) requests(line string, body []byte, status int, says string, headers ...string) []byte {
	o.t.Helper()
	method, path, _ := strings.Cut(line, " ")
	url := "http://" + strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=") + path
	r, err := http.NewRequestWithContext(o.t.Context(), method, url, bytes.NewReader(body))
	check.Must(o.t, err)
	switch {
	case method == http.MethodPost:
		r.Header.Set("Content-Type", wire.NDJSON)
	case strings.HasPrefix(path, "/v1/kv/") || strings.Contains(path, "limit="):
		r.Header.Set("Accept", "application/json")
	case method == http.MethodGet:
		r.Header.Set("Accept", wire.NDJSON)
	}
	if token, ok := strings.CutPrefix(o.env[len(o.env)-1], "SETT_TOKEN="); ok {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	for _, name := range headers {
		r.Header.Set(name, "true")
	}
	resp, err := http.DefaultClient.Do(r)
	check.Must(o.t, err)
	defer resp.Body.Close()
	got, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != status || !bytes.Contains(got, []byte(says)) {
		o.t.Errorf("%s: %d %.400q, %v; want %d and %q", line, resp.StatusCode, got, err, status, says)
	}
	return got
}

func TestRawRestoreRaisesTheObjectionsOfTheCommand(t *testing.T) {
	t.Parallel()
	const put = "PUT /v1/snapshot"
	o := newOperator(t, t.TempDir())
	o.do("backup DIR/empty", "put a 1", "backup DIR/early", "settings set undo-window=1h undo-window-bytes=1MiB")
	o.requests(put, o.file("empty"), http.StatusConflict, "had no keys yet")
	o.run("get a", exitDone, "1")

	o.do("put b "+strings.Repeat("v", 700<<10), "put c "+strings.Repeat("v", 700<<10))
	o.requests(put, o.file("early"), http.StatusOK, `"keys":1`)
	o.await("status", "kept for the undo")
	o.do("put later 1")
	o.requests(put, o.file("early"), http.StatusConflict, "an earlier one has replaced")
	o.run("get later", exitDone, "1")
	o.requests(put, o.file("early"), http.StatusOK, `"keys":1`, "Sett-Force")
}

func TestEtcdExportOfAnUnusedClusterEmptiesNoOther(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("export --format etcd DIR/unused", "put a 1", "export --format etcd DIR/used", "put b 2")
	o.run("restore DIR/unused", exitOther, "had no keys yet")
	o.run("get a", exitDone, "1")
	o.do("restore DIR/used")
}

func TestRawLoadRaisesTheObjectionsOfTheCommand(t *testing.T) {
	t.Parallel()
	const load, key, end = "POST /v1/kv", `{"key":"a","value":"1"}` + "\n", `{"end":true,"count":1}`
	const begin, protected = `{"begin":true,"revision":2}` + "\n", `{"begin":true,"requires_tokens":true}` + "\n"
	o := newOperator(t, t.TempDir())
	writeBackupFile(t, o.dir, "protected", []byte(protected+key+end))
	o.requests(load, o.file("protected"), http.StatusConflict, "Sett-Keys-Only", "Sett-Force")
	o.run("get a", exitNotFound, "")
	o.requests(load, o.file("protected"), http.StatusOK, `"applied":1`, "Sett-Keys-Only")
	o.do("import --keys-only DIR/protected")

	o.requests(load, []byte(begin+key), http.StatusBadRequest, "not whole")
	o.requests(load, []byte(begin+key), http.StatusOK, `"applied":1`, "Sett-Partial")
	o.requests(load, []byte(begin+key+end), http.StatusOK, `"applied":1`)
	o.requests(load, []byte(`{"begin":true}`+"\n"+key), http.StatusOK, `"applied":1`)
}

func TestStreamOfProtectedDataEntersNoOpenCluster(t *testing.T) {
	t.Parallel()
	const load = "POST /v1/kv"
	old := newOperator(t, t.TempDir())
	old.do("put big "+strings.Repeat("v!", 100<<10), "put pw secret!", "put public 1")
	open := old.requests("GET /v1/kv?prefix=public", nil, http.StatusOK, `"version":1}`)
	// outputs returns the other outputs that an import accepts.
	outputs := func() map[string][]byte {
		old.requests("PUT /v1/kv/wide", bytes.Repeat([]byte{1}, 1400<<10), http.StatusCreated, "") // exceeds a page
		all := map[string][]byte{
			"page":     old.requests("GET /v1/kv?prefix=p&limit=9", nil, http.StatusOK, `"count":2`),
			"lone":     old.requests("GET /v1/kv?prefix=wide&limit=9", nil, http.StatusOK, `"count":1`),
			"previous": old.requests("PUT /v1/kv/wide?previous=true", []byte("small!"), http.StatusOK, `"value"`),
			"item":     old.requests("GET /v1/kv/pw", nil, http.StatusOK, "secret!"),
			"snapshot": old.requests("GET /v1/snapshot?format=badger", nil, http.StatusOK, "secret!"),
		}
		old.do("del wide", "export --force --format badger DIR/exported")
		all["badger"] = old.file("exported")
		for name, line := range map[string]string{
			"ls": "ls p", "get": "get pw", "prefix": "get --prefix p", "del": "del --dry-run --prefix p",
		} {
			all[name] = []byte(old.run(line+" -o json", exitDone, `(?s)\{.*secret!.*\}\n`)[0])
		}
		return all
	}
	old.env = append(old.env, "SETT_TOKEN=sett_stale") // an open cluster ignores it
	unmarked := outputs()
	old.env = old.env[:len(old.env)-1]
	old = old.closed()
	small := old.requests("GET /v1/kv?prefix=p", nil, http.StatusOK, `"count":2`)
	streams := map[string][]byte{
		"small": small,
		"big":   old.requests("GET /v1/kv", nil, http.StatusOK, `"count":3`), // the command peeks at less than a line
		"array": []byte("[" + strings.ReplaceAll(strings.TrimSpace(string(small)), "\n", ",") + "]"),
	}
	o := newOperator(t, old.dir)
	for _, name := range []string{"small", "big"} {
		o.requests(load, streams[name], http.StatusConflict, "Sett-Keys-Only")
	}
	maps.Copy(streams, outputs())
	for name, stream := range streams {
		writeBackupFile(t, o.dir, name, stream)
		t.Run(name, func(t *testing.T) {
			o := o
			o.t = t
			for _, command := range []string{"import", "import --force", "import --prefix p", "restore"} {
				o.run(command+" DIR/"+name, exitOther, "required tokens.*--keys-only")
			}
		})
	}
	o.run("ls --count", exitDone, `^0\n`)

	o.requests(load, open, http.StatusOK, `"applied":1`)
	o.requests(load, small, http.StatusOK, `"applied":2`, "Sett-Keys-Only")
	old.requests(load, small, http.StatusOK, `"applied":2`)
	for name := range streams {
		o.do("import --keys-only DIR/" + name)
		old.do("import DIR/" + name)
	}
	for name, output := range unmarked {
		writeBackupFile(t, o.dir, "open-"+name, output)
		o.do("import DIR/open-" + name)
	}
	old.do("export DIR/export")
	if _, items, _ := bytes.Cut(old.file("export"), []byte("\n")); bytes.Contains(items, []byte("requires_tokens")) {
		t.Error("an item of the export has a field that 0.3.0 rejects")
	}
}

func TestNoLoadBringsAFinishedJobBack(t *testing.T) {
	t.Parallel()
	const load, refusal = "POST /v1/kv", "would come back.*--force"
	o := newOperator(t, t.TempDir())
	o.do("queue add q first", "queue add q second", "export DIR/json", "export --format badger DIR/badger")
	imports := []string{"import DIR/json", "import --format sett DIR/json", "import DIR/badger"}
	for _, line := range append(imports, "import --prefix q DIR/json") {
		o.do(line) // it has the jobs
		other := newOperator(t, o.dir)
		other.do("put used 1", line) // it never had them
		other.run("ls --count q/", exitDone, `^2\n`)
	}

	cl, err := client.New(client.Config{Endpoints: []string{strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=")}})
	check.Must(t, err)
	defer cl.Close()
	job := o.run("ls q/ -o raw", exitDone, `q/_jobs/\w+`)[0]
	put := func(yield func(client.Change, error) bool) { yield(client.Change{Item: kv.Item{Key: job}}, nil) }
	for _, step := range []string{"del " + job, "compact now"} {
		o.do(step)
		for _, line := range imports {
			o.run(line, exitOther, refusal)
		}
		o.run("import --dry-run DIR/json", exitDone, "needs --force: 1 jobs")
		o.requests(load, o.file("json"), http.StatusConflict, "Sett-Force", "Sett-Partial", "Sett-Keys-Only")
		_, ofImport := cl.Import(t.Context(), bytes.NewReader(o.file("json")), client.ImportOptions{Partial: true})
		_, ofChanges := cl.LoadChanges(t.Context(), put)
		if !errors.Is(ofImport, kv.ErrConflict) || !errors.Is(ofChanges, kv.ErrConflict) {
			t.Errorf("after %s: Import: %v; LoadChanges: %v", step, ofImport, ofChanges)
		}
		o.run("get "+job, exitNotFound, "")
	}
	for _, line := range imports {
		o.do(line+" --force", "get "+job, "del "+job)
	}
	o.requests(load, o.file("json"), http.StatusOK, `"applied":2`, "Sett-Force")
}

func TestFileWithAFinishedJobChangesNoKey(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	big := strings.Repeat("v!", 350<<10) // so the job is not in the first batch
	o.do("put a "+big, "put b "+big, "put q/_jobs/1 job", "export DIR/json", "export --format badger DIR/badger")
	o.do("put a newer", "del q/_jobs/1")
	for _, file := range []string{"json", "badger"} {
		o.run("import DIR/"+file, exitOther, "would come back")
		o.run("get a", exitDone, "^newer")
	}
}
