package main

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestProtectedDataStaysProtected(t *testing.T) {
	t.Parallel()
	old := newOperator(t, t.TempDir())
	old.do("put public 1", "backup DIR/open")
	old = old.closed()
	old.do("put pw secret", "backup DIR/all", "backup --since DIR/open DIR/last", "export --format etcd DIR/db")
	old.do("export DIR/json")

	o := newOperator(t, old.dir)
	for _, line := range []string{
		"restore DIR/all", "restore DIR/all --force", "restore DIR/open DIR/last", "restore DIR/all --prefix p",
		"restore DIR/all --missing-only", "import DIR/all", "import DIR/last", "import DIR/db", "import testdata/target",
		"import --from-etcd-snapshot DIR/db --prefix p", "node restore --id n1 --data-dir DIR/node DIR/all",
		"node restore --id n1 --data-dir DIR/node DIR/open DIR/last",
		"restore DIR/json", "import DIR/json", "import --format sett DIR/json",
		"node restore --id n1 --data-dir DIR/node DIR/json",
	} {
		o.run(line, exitOther, "nothing was changed: .*required tokens.*--keys-only")
	}
	if r := runNoted(t, string(o.file("all")), o.env, "restore", "-"); !strings.Contains(r.stderr, "--keys-only") {
		t.Errorf("from a pipe: %+v", r)
	}
	o.run("get pw", exitNotFound, "")
	o.run("restore DIR/all --dry-run", exitDone, "would add 2(?s:.*)is refused")
	o.do("restore DIR/open", "import DIR/all --keys-only", "restore DIR/all --keys-only", "get pw")
	o.run(restoreOfLost, exitOther, "--with-setup.*--keys-only")
	o.do("import DIR/json --keys-only")
	o.closed().do("restore DIR/all", "import DIR/all", "restore DIR/json", "import DIR/json")

	o = newOperator(t, "")
	o.run(restoreOfLost, exitDone, "restored the settings, 2 tokens")
	o.run("get k", exitOther, "token")
}

func TestPartialInputDoesNotReplaceAllKeys(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	writeBackupFile(t, o.dir, "lines", []byte(`{"key":"shop/a","value":"1"}`+"\n"))
	o.do("restore DIR/lines", "put other 1", "export DIR/all", "export DIR/shop --prefix shop/",
		"export DIR/badger --prefix shop/ --format badger")
	writeBackupFile(t, o.dir, "stream", []byte(o.run("get --prefix shop/ -o json", exitDone, "(?s).*")[0]))
	for _, file := range []string{"lines", "shop", "badger", "stream"} {
		o.run("restore --yes DIR/"+file, exitOther, "nothing was changed: .*--prefix.*--force")
		o.do("restore --prefix shop/ DIR/"+file, "import DIR/"+file, "get other", "restore --force DIR/"+file)
		o.run("get other", exitNotFound, "")
		o.do("restore DIR/all")
	}
}

func TestTransferWithoutWorkFails(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("export DIR/nothing", "import DIR/nothing", "put shop/a 1", "backup DIR/all", "export DIR/json", "put new/a 1")
	writeBackupFile(t, o.dir, "empty", nil)
	for _, line := range []string{"import", "import DIR/empty", "import --format badger DIR/empty"} {
		o.run(line, exitOther, "is empty|no keys")
	}
	o.run("snapshot verify --format badger DIR/empty", exitOther, "no entry")
	for _, line := range []string{
		"restore DIR/all", "restore DIR/json", "restore DIR/all --missing-only", "restore DIR/all --dry-run",
		"import DIR/all", "import DIR/json", "export DIR/part", "node restore --id n1 --data-dir DIR/node DIR/all",
	} {
		o.run(line+" --prefix shop/*", exitNotFound, `no key .* prefix "shop/\*"`)
	}
	o.run("restore DIR/all --prefix new/", exitNotFound, "--force")
	o.do("get new/a", "export DIR/part --prefix shop/", "restore DIR/all --prefix new/ --force")
	o.run("get new/a", exitNotFound, "")
}

func TestSkippedLinesAreNotLoaded(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	writeBackupFile(t, o.dir, "old", []byte(`{"key":"a","value":"1","expires_at":"2001-01-01T00:00:00Z"}`))
	o.run("import DIR/old", exitDone, "loaded 0 lines.*skipped 1 whose keys have expired")
	writeBackupFile(t, o.dir, "etcd",
		[]byte(`{"header":{},"kvs":[{"key":"YQ==","value":"MQ==","lease":7},{"key":"Yg==","value":"MQ=="}]}`))
	o.run("import DIR/etcd -o json", exitDone, `"applied":1,.*"skipped_leased":1`)
	o.do("import DIR/etcd --prefix b", "get b")
	o.run("get a", exitNotFound, "")
}

func TestLeasedKeyExpiresInAnExportForBadger(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	lease := o.run("lease grant 1h -o raw", exitDone, `\S+`)[0]
	o.do("put a 1 --lease "+lease, "export --format badger DIR/client")
	res, err := http.Get("http://" + strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=") + "/v1/snapshot?format=badger")
	check.Must(t, err)
	defer res.Body.Close()
	file, err := io.ReadAll(res.Body)
	check.Must(t, err)
	writeBackupFile(t, o.dir, "route", file)
	for _, name := range []string{"client", "route"} {
		o.do("del a", "import DIR/"+name)
		var item struct {
			ExpiresAt string `json:"expires_at"`
		}
		check.Must(t, json.Unmarshal([]byte(o.run("get a -o json", exitDone, "(?s).*")[0]), &item))
		if item.ExpiresAt == "" {
			t.Errorf("the key of the %s never expires", name)
		}
	}
}

func TestRestoreRefusesTheEndpointsOfTwoClusters(t *testing.T) {
	t.Parallel()
	a := newOperator(t, t.TempDir())
	b := newOperator(t, a.dir)
	a.do("put k 1", "backup DIR/early", "put a 1")
	b.do("put b 1")
	at := func(o operator) string { return strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS=") }
	for _, command := range []string{"restore", "import"} {
		a.run(command+" DIR/early --endpoints "+at(a)+","+at(b), exitOther, "nothing was changed: .*two clusters")
	}
	b.run("ls", exitDone, "^b\n$")
	a.do("get a", "restore DIR/early --endpoints "+at(a)+","+strings.Replace(at(a), "127.0.0.1", "localhost", 1))
	a.run("ls", exitDone, "^k\n$")
}

func TestFileOfAnUnusedClusterEmptiesNoOther(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	o.do("backup DIR/backup")
	writeBackupFile(t, o.dir, "json", []byte(`{"begin":true}`+"\n"+`{"end":true,"count":0}`+"\n"))
	o.do("put k 1", "backup --since DIR/backup DIR/increment")
	o.run("restore DIR/backup", exitOther, "nothing was changed: .*no keys.*--force")
	o.run("restore DIR/json", exitOther, "nothing was changed: .*no keys.*--force")
	o.do("get k", "restore DIR/backup DIR/increment", "get k", "restore --force DIR/backup")
	o.run("get k", exitNotFound, "")
}
