package target

import (
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/settkv/sett/test/check"
)

func TestFileOfOnePartTakesOneRequest(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	target := s.open(t, "s3://backups")
	target.(*bucket).partBytes = 4
	var writes atomic.Int32
	s.fail(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodPut && r.Header.Get("Content-Md5") == "" {
			t.Error("an upload has no checksum")
		}
		if r.Method == http.MethodPut || r.Method == http.MethodPost {
			writes.Add(1)
		}
		return false
	})
	for content, want := range map[string]int32{"": 1, "1": 1, "1234": 1, "12345": 4} {
		writes.Store(0)
		check.Must(t, target.Put(t.Context(), "x", text(content)))
		if got := read(t, target, "x"); string(got) != content || writes.Load() != want {
			t.Errorf("read %q after %d requests, want %q after %d", got, writes.Load(), content, want)
		}
	}
}

func TestSmallUploadIsRetried(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	var failed atomic.Bool
	s.fail(func(w http.ResponseWriter, _ *http.Request) bool {
		first := !failed.Swap(true)
		if first {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		return first
	})
	target := s.open(t, "s3://backups")
	check.Must(t, target.Put(t.Context(), "x", text("content")))
	if got := read(t, target, "x"); string(got) != "content" {
		t.Errorf("read %q", got)
	}
}

func TestServerSideEncryption(t *testing.T) {
	t.Parallel()
	const header = "X-Amz-Server-Side-Encryption"
	for _, tt := range []struct{ kind, key, demanded, problem string }{
		{"aes256", "", "AES256", ""},
		{"aws:kms", "", "aws:kms", ""},
		{"", "alias/k", "aws:kms", ""},
		{"", "", "AES256", "check SETT_S3_SSE"},
		{"yes", "", "", "want AES256 or aws:kms"},
		{"AES256", "alias/k", "", "needs SETT_S3_SSE=aws:kms"},
	} {
		s := startServer(t)
		s.fail(func(w http.ResponseWriter, r *http.Request) bool {
			asks := r.Header.Get(header) == tt.demanded && r.Header.Get(header+"-Aws-Kms-Key-Id") == tt.key
			denied := asks == r.URL.Query().Has("uploadId") // only the first request of a file may ask
			if denied {
				w.WriteHeader(http.StatusForbidden)
			}
			return denied
		})
		for _, content := range []string{"one", "several parts"} {
			target, err := Open("s3://backups", environment(map[string]string{
				"AWS_ENDPOINT_URL": s.URL, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden",
				"AWS_REGION": "us-east-1", encryptionVariable: tt.kind, kmsKeyVariable: tt.key,
			}))
			if err == nil {
				target.(*bucket).partBytes = 4
				err = target.Put(t.Context(), "x", text(content))
			}
			if (err == nil) != (tt.problem == "") || err != nil && !strings.Contains(err.Error(), tt.problem) {
				t.Errorf("%+v, %s: %v", tt, content, err)
			}
		}
	}
}
