package httpapi_test

import (
	"errors"
	"io"
	"net/http"
	"testing"

	"github.com/settkv/sett/backup"
)

// A backup is sent as it is, or compressed to a client that accepts it. If it fails after its start, the connection
// breaks, so that the client sees an error.
func TestBackupResponse(t *testing.T) {
	t.Parallel()
	for _, encoding := range []string{"identity", "zstd"} {
		for _, fails := range []error{nil, errors.New("disk broke")} {
			f := newFixture(t)
			put(t, f, "a", "a", "a", "a")
			f.store.breakBackup = fails
			addr := f.listen(t)
			req, err := http.NewRequest(http.MethodGet, "http://"+addr+"/v1/snapshot", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept-Encoding", encoding)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				if fails == nil {
					t.Errorf("%s: %v", encoding, err)
				}
				continue // the connection broke before the headers were sent
			}
			if compressed := resp.Header.Get("Content-Encoding") == "zstd"; compressed != (encoding == "zstd") || resp.Header.Get("Sett-Revision") != "5" {
				t.Errorf("%s: headers %v", encoding, resp.Header)
			}
			entries := 0
			plain, err := backup.Unwrap(resp.Body, nil)
			if err == nil {
				var b *backup.Reader
				if b, err = backup.NewReader(plain); err == nil {
					for b.Next() {
						entries++
					}
					err = b.Err()
				}
			}
			if _, rest := io.Copy(io.Discard, resp.Body); fails != nil && err == nil && rest == nil {
				t.Errorf("%s: a backup that failed was taken for complete", encoding)
			}
			if fails == nil && (err != nil || entries != 1) {
				t.Errorf("%s: %d entries, %v", encoding, entries, err)
			}
			resp.Body.Close()
		}
	}
}
