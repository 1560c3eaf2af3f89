package faulttest

import (
	"bytes"
	"fmt"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/testing/long"
)

// The disk is not nearly full, so it accepts growth. The request is tiny, but writes more than is free.
func TestFaultMixedTransactionOnASmallDisk(t *testing.T) {
	long.Test(t)
	t.Parallel()
	f := newFullNode(t)
	f.must(unix.Mount("tmpfs", f.disk, "tmpfs", unix.MS_REMOUNT, "size=1600m"))
	f.awaitStatus("growth is accepted", http.StatusCreated, http.MethodPut, "/v1/kv/first", []byte("v"))
	for batch := range 12 {
		var lines bytes.Buffer
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"key":"cache/%02d%04d%s","value":"v","ttl":"24h"}`+"\n", batch, i, strings.Repeat("k", 4000))
		}
		f.awaitStatus("long keys are loaded", http.StatusOK, http.MethodPost, "/v1/kv", lines.Bytes())
	}
	f.settle()
	f.crowd(filepath.Join(f.disk, "filler"), 400<<20)
	f.awaitStatus("a put is accepted", http.StatusCreated, http.MethodPut, "/v1/kv/second", []byte("v"))
	const replace = `{"then":[{"delete":{"prefix":"cache/"}},{"put":{"key":"cache/generation","value":"2"}}]}`
	if status, response := f.ask(http.MethodPost, "/v1/txn?timeout=40s", []byte(replace)); status != http.StatusInsufficientStorage {
		t.Fatalf("the response is %d %s", status, response)
	}
	f.awaitStatus("the node serves", http.StatusCreated, http.MethodPut, "/v1/kv/third", []byte("v"))
}
