// Package badger_test has the Go examples of docs/use/badger.md. They run against a real node.
package badger_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

var (
	c   *client.Client
	ctx = context.Background()
)

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "sett")
	must(err)
	defer os.RemoveAll(dir)
	n, err := testnode.Open(dir)
	must(err)
	defer n.Shutdown(ctx)
	c, err = client.New(client.Config{Endpoints: []string{"http://" + n.HTTPAddr()}, Timeout: time.Minute})
	must(err)
	defer c.Close()
	m.Run()
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func TestPageShowsTheExamples(t *testing.T) {
	page, badPage := os.ReadFile("../../docs/use/badger.md")
	source, badSource := os.ReadFile("example_test.go")
	check.Must(t, badPage, badSource)
	code := strings.ReplaceAll(string(source), "\n\t", "\n")
	blocks := regexp.MustCompile("(?s)```go\n(.*?)```").FindAllStringSubmatch(string(page), -1)
	if want := strings.Count(code, "\nfunc Example"); len(blocks) != want {
		t.Errorf("the page has %d examples, want %d", len(blocks), want)
	}
	for _, block := range blocks {
		if !strings.Contains(code, block[1]) {
			t.Errorf("no example has this code:\n%s", block[1])
		}
	}
}
