package compat

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/client"
)

func TestDelayedJobsStayOutOfAnOlderCluster(t *testing.T) {
	needCompat(t)
	t.Parallel()
	this := pathOf(t, thisVersion.binary)
	newer, n := startSingle(t, this)
	newer.awaitLevel(n, thisLevel)
	newer.sett("put", "data/key", "v")
	newer.sett("queue", "add", "mail", "job", "--delay", "1h")
	saved, exported := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "export")
	newer.sett("backup", saved)
	lines := newer.sett("export")
	must(t, os.WriteFile(exported, []byte(lines+"\n"), 0o600))
	indented := exported + ".indented"
	badger, etcd := exported+".bak", exported+".db"
	must(t, os.WriteFile(indented, []byte(strings.ReplaceAll(lines, `,"`, ",\n  \"")), 0o600))
	newer.sett("export", "--format", "badger", badger)
	newer.sett("export", "--format", "etcd", etcd)

	release, _ := startSingle(t, pathOf(t, lastRelease.binary))
	held, h := startSingle(t, this, holdFlags...)
	for _, c := range []*cluster{release, held} {
		c.client = this
		for _, args := range [][]string{
			{"restore", saved}, {"import", saved}, {"restore", "--prefix", "mail/", saved},
			{"import", exported}, {"restore", exported}, {"import", indented}, {"import", badger}, {"restore", etcd},
		} {
			if _, err := output(c.command(args...)); err == nil || !strings.Contains(err.Error(), "has delayed jobs") {
				t.Errorf("sett %q: %v", args, err)
			}
		}
		c.sett("restore", "--prefix", "data/", saved)
		if r := c.request(http.MethodPost, c.Nodes[0].URL+"/v1/queues/mail/take?timeout=0s", ""); r.Has("job") {
			t.Errorf("the job came early: %v", r)
		}
	}
	file, err := os.ReadFile(saved)
	must(t, err)
	if r := held.request(http.MethodPut, h.URL+"/v1/snapshot", string(file)); !r.Has("has delayed jobs") {
		t.Errorf("a restore without the command: %v", r)
	}
	must(t, loadOverHTTP(t, n.URL, lines))
	if err := loadOverHTTP(t, h.URL, lines); err == nil || !strings.Contains(err.Error(), "has delayed jobs") {
		t.Errorf("a bulk load without the command: %v", err)
	}
	newer.sett("restore", saved)
	newer.sett("import", exported)
	if _, err := output(newer.command("import", etcd)); err == nil || !strings.Contains(err.Error(), "are leases") {
		t.Errorf("an import that would skip the delay: %v", err)
	}
}

func loadOverHTTP(t *testing.T, url, lines string) error {
	t.Helper()
	c, err := client.New(client.Config{Endpoints: []string{url}})
	must(t, err)
	defer c.Close()
	_, err = c.Load(t.Context(), strings.NewReader(lines))
	return err
}

func TestForcedSwitchFreesDelayedJobsOnlyOnRequest(t *testing.T) {
	needCompat(t)
	t.Parallel()
	this := pathOf(t, thisVersion.binary)
	east, e := startSingle(t, this)
	east.awaitLevel(e, thisLevel)
	east.sett("queue", "add", "mail", "job", "--delay", "1h")
	west, w := startSingle(t, this, holdFlags...)
	west.awaitLevel(w, lastRelease.level)
	west.sett("standby", "follow", "--from", e.URL)
	east.stop(e)
	force := []string{"standby", "switch", "--force", "--yes"}
	if _, err := output(west.command(force...)); err == nil || !strings.Contains(err.Error(), "has delayed jobs") {
		t.Fatalf("sett %q: %v", force, err)
	}
	west.sett(append(force, "--allow-unfit")...)
	west.sett("put", "k", "v")
}

func TestDeepQueueOfTheLastReleaseIsListed(t *testing.T) {
	needCompat(t)
	t.Parallel()
	c, m := startSingle(t, pathOf(t, lastRelease.binary))
	c.sett("put", "shop/eu/mail/_dead/1", "job")
	c.stop(m)
	c.start(pathOf(t, thisVersion.binary), c.Nodes)
	c.awaitText("/v1/queues", `"name":"shop/eu/mail"`)
}
