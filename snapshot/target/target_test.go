package target

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/test/long"
)

// testPartBytes is the part size of the tests' buckets. S3 allows no less than 5 MiB.
var testPartBytes = long.Size(5<<20, partBytes)

// server is an S3-compatible server with one bucket, "backups". fault, if not nil, sees each request first, and returns
// true if it has handled the request.
type server struct {
	*httptest.Server
	fault atomic.Pointer[func(http.ResponseWriter, *http.Request) bool]
}

func startServer(t *testing.T) *server {
	t.Helper()
	backend := s3mem.New()
	if err := backend.CreateBucket("backups"); err != nil {
		t.Fatal(err)
	}
	s := &server{}
	h := gofakes3.New(backend).Server()
	s.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if f := s.fault.Load(); f == nil || !(*f)(w, r) {
			h.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *server) fail(f func(http.ResponseWriter, *http.Request) bool) { s.fault.Store(&f) }

func (s *server) open(t *testing.T, address string) Target {
	t.Helper()
	out, err := Open(address, environment(map[string]string{
		"AWS_ENDPOINT_URL": s.URL, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden", "AWS_REGION": "us-east-1",
	}))
	if err != nil {
		t.Fatal(err)
	}
	out.(*bucket).partBytes = uint64(testPartBytes)
	return out
}

func environment(m map[string]string) func(string) string {
	return func(name string) string { return m[name] }
}

func text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

func mustList(t *testing.T, target Target, prefix string, want ...string) {
	t.Helper()
	if names, err := target.List(t.Context(), prefix); err != nil || !slices.Equal(names, want) {
		t.Errorf("files with prefix %q: %q, %v; want %q", prefix, names, err, want)
	}
}

func read(t *testing.T, target Target, name string) []byte {
	t.Helper()
	f, err := target.Open(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	b, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// targets returns a directory and a prefix in a bucket.
func targets(t *testing.T) map[string]Target {
	return map[string]Target{"directory": directory(t.TempDir()), "bucket": startServer(t).open(t, "s3://backups/some/prefix/")}
}

func TestTargets(t *testing.T) {
	t.Parallel()
	for kind, target := range targets(t) {
		t.Run(kind, func(t *testing.T) {
			ctx := t.Context()
			mustList(t, target, "")
			big := make([]byte, testPartBytes*2+5)
			seed := long.Seed(t)
			t.Log("seed", seed)
			rng := rand.New(rand.NewPCG(seed, 0))
			for i := 0; i < len(big); i += 1000 {
				big[i] = byte(rng.Uint32())
			}
			for _, name := range []string{"a1", "a2", "b"} {
				if err := target.Put(ctx, name, text("first "+name)); err != nil {
					t.Fatal(err)
				}
			}
			err := target.Put(ctx, "a2", func(w io.Writer) error {
				_, err := io.Copy(w, bytes.NewReader(big))
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			mustList(t, target, "a", "a1", "a2")
			if !bytes.Equal(read(t, target, "a2"), big) || string(read(t, target, "b")) != "first b" {
				t.Error("the content differs from what was written")
			}
			if err := target.Delete(ctx, "a1"); err != nil {
				t.Error(err)
			}
			mustList(t, target, "", "a2", "b")
			if _, err := target.Open(ctx, "a1"); err == nil {
				t.Error("a deleted file was opened")
			}
		})
	}
}

// A writer that fails leaves the old file, or none.
func TestFailedWriterLeavesNothing(t *testing.T) {
	t.Parallel()
	for kind, target := range targets(t) {
		t.Run(kind, func(t *testing.T) {
			if err := target.Put(t.Context(), "old", text("old")); err != nil {
				t.Fatal(err)
			}
			for _, failure := range []error{errors.New("broken"), io.ErrUnexpectedEOF, io.EOF} {
				for _, size := range []int{5, testPartBytes + 5} {
					for _, name := range []string{"old", "new"} {
						err := target.Put(t.Context(), name, func(w io.Writer) error {
							if _, err := w.Write(make([]byte, size)); err != nil {
								t.Error(err)
							}
							return failure
						})
						if !errors.Is(err, failure) {
							t.Errorf("%v after %d bytes: Put returned %v", failure, size, err)
						}
					}
				}
			}
			mustList(t, target, "", "old")
			if got := read(t, target, "old"); string(got) != "old" {
				t.Errorf("the old file is %.20q", got)
			}
		})
	}
}

func TestBucketFaults(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	target := s.open(t, "s3://backups")
	big := func(w io.Writer) error {
		_, err := w.Write(make([]byte, 3*testPartBytes))
		return err
	}

	s.fail(func(w http.ResponseWriter, _ *http.Request) bool {
		w.WriteHeader(http.StatusForbidden)
		_, _ = io.WriteString(w, `<Error><Code>InvalidAccessKeyId</Code><Message>no such key</Message></Error>`)
		return true
	})
	_, err := target.List(t.Context(), "")
	for _, err := range []error{err, target.Put(t.Context(), "x", big), target.Delete(t.Context(), "x")} {
		if err == nil || !strings.Contains(err.Error(), "check AWS_ACCESS_KEY_ID") || strings.Contains(err.Error(), "hidden") {
			t.Errorf("a bucket that rejects the credentials: %v", err)
		}
	}

	// The second part is rejected; the first one is discarded.
	var aborted atomic.Bool
	s.fail(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method == http.MethodDelete {
			aborted.Store(true)
		}
		if r.URL.Query().Get("partNumber") != "2" {
			return false
		}
		w.WriteHeader(http.StatusBadRequest)
		return true
	})
	if err := target.Put(t.Context(), "x", big); !strings.Contains(fmt.Sprint(err), "s3://backups/x") || !aborted.Load() {
		t.Errorf("a bucket that fails in the middle: %v, the upload was aborted: %v", err, aborted.Load())
	}
	mustList(t, target, "")

	// Put returns at the end of its context, even if the server never responds, not even to the abort.
	ctx, cancel := context.WithCancelCause(t.Context())
	release := make(chan struct{})
	defer close(release)
	s.fail(func(http.ResponseWriter, *http.Request) bool {
		cancel(errors.New("tired of waiting"))
		<-release
		return true
	})
	if err := target.Put(ctx, "x", big); err == nil || !strings.Contains(err.Error(), "tired of waiting") {
		t.Errorf("a bucket that hangs: %v", err)
	}
	s.fail(func(http.ResponseWriter, *http.Request) bool { return false })
	mustList(t, target, "")
}

func TestDirectoryErrorsSayWhatToDo(t *testing.T) {
	missing := directory(filepath.Join(t.TempDir(), "missing"))
	if err := missing.Put(t.Context(), "x", text("x")); err == nil || !strings.Contains(err.Error(), "create or mount") {
		t.Errorf("a missing directory: %v", err)
	}
	dir := t.TempDir()
	full := directory(dir)
	if err := full.Put(t.Context(), "x", func(io.Writer) error { return syscall.ENOSPC }); err == nil || !strings.Contains(err.Error(), "free space") {
		t.Errorf("a full disk: %v", err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 0 {
		t.Errorf("left on the full disk: %v, %v", left, err)
	}
}

// Put deletes the temporary files of killed processes, and leaves those of running ones and of other programs.
func TestAbandonedFilesAreDeleted(t *testing.T) {
	dir := t.TempDir()
	old, fresh, foreign := filepath.Join(dir, ".x.1"+files.PartialSuffix), filepath.Join(dir, ".x.2"+files.PartialSuffix), filepath.Join(dir, ".film.partial")
	for _, path := range []string{old, fresh, foreign} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	past := time.Now().Add(-2 * time.Hour)
	if err := errors.Join(os.Chtimes(old, past, past), os.Chtimes(foreign, past, past)); err != nil {
		t.Fatal(err)
	}
	if err := directory(dir).Put(t.Context(), "x", text("x")); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{old: false, fresh: true, foreign: true} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v; want it to exist: %t", path, err, want)
		}
	}
	mustList(t, directory(dir), "", "x")
}

func TestAddresses(t *testing.T) {
	env := map[string]string{"AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden"}
	for _, tt := range []struct{ address, endpoint, want string }{
		{"s3://backups/x", "", ""},
		{"s3://backups/x", "http://127.0.0.1:9000/", ""},
		{"s3://backups/x", "127.0.0.1:9000", "AWS_ENDPOINT_URL is not the address"},
		{"s3://backups/x", "https://key:hidden@host", "AWS_ENDPOINT_URL is not the address"},
		{"s3://key:hidden@backups/x", "", "does not name a bucket"},
		{"s3://", "", "does not name a bucket"},
		{"s3:///x", "", "does not name a bucket"},
		{"gs://b/x", "", "use a directory or s3://"},
	} {
		env["AWS_ENDPOINT_URL"] = tt.endpoint
		_, err := Open(tt.address, environment(env))
		if (err == nil) != (tt.want == "") || err != nil && (!strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hidden")) {
			t.Errorf("%s at %q: %v, want %q", tt.address, tt.endpoint, err, tt.want)
		}
	}
	if _, err := Open("s3://backups", environment(nil)); err == nil || !strings.Contains(err.Error(), "set AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials: %v", err)
	}
	for _, address := range []string{"s3://backups", "s3://backups/", "s3://backups/x/"} {
		if _, _, err := Locate(address, environment(env)); err == nil {
			t.Errorf("%s was taken for a file", address)
		}
	}
}

func TestRootsWithoutSystemCertificates(t *testing.T) {
	if pool, err := roots(x509.NewCertPool()); err != nil || pool.Equal(x509.NewCertPool()) {
		t.Errorf("no certificate authorities: %v", err)
	}
}
