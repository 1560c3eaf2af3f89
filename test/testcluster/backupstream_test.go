package testcluster

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/settkv/sett/backup"
)

// A node sends the frames of a backup while it admits and reads further values. The race detector watches the two.
func TestBackupIsSentWhileBigValuesAreRead(t *testing.T) {
	t.Parallel()
	c := Start(t, 1, 1)
	n, values := c.Nodes[0], map[string][]byte{}
	for i := range 16 {
		key, value := fmt.Sprint("k", i), make([]byte, (100+100*(i%4))<<10)
		rand.Read(value)
		values[key] = value
		put(t, c, n, key, string(value))
	}
	req, err := http.NewRequestWithContext(within(t, 2*time.Minute), http.MethodGet, n.url()+"/v1/snapshot", nil)
	must(t, err)
	req.Header.Set("Accept-Encoding", "zstd")
	resp, err := c.http.Do(req)
	must(t, err)
	defer resp.Body.Close()
	plain, err := backup.Unwrap(resp.Body, nil)
	must(t, err)
	b, err := backup.NewReader(plain)
	must(t, err)
	for b.Next() {
		if it := b.Entry().Item; bytes.Equal(it.Value, values[it.Key]) {
			delete(values, it.Key)
		}
	}
	if b.Err() != nil || len(values) > 0 {
		t.Errorf("%d values are missing or wrong: %v", len(values), b.Err())
	}
}
