package target

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestUploadToGoogleCloudStorage(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	var checked atomic.Int32
	s.fail(func(_ http.ResponseWriter, r *http.Request) bool {
		if r.Host != "backups.storage.googleapis.com" {
			t.Errorf("a request for host %s", r.Host)
		}
		if r.Method == http.MethodPut && r.Header.Get("Content-Md5") != "" {
			checked.Add(1)
		}
		r.URL.Path = "/backups" + r.URL.Path
		return false
	})
	target, err := Open("s3://backups", environment(map[string]string{
		"AWS_ENDPOINT_URL_S3": "https://storage.googleapis.com", "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden", "AWS_REGION": "auto",
	}))
	if err != nil {
		t.Fatal(err)
	}
	b := target.(*bucket)
	toMock := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.Listener.Addr().String())
	}
	b.transport.Proxy, b.transport.DialContext, b.transport.DialTLSContext, b.partBytes = nil, toMock, toMock, 4
	if err := target.Put(t.Context(), "x", text("12345678")); err != nil {
		t.Fatal(err)
	}
	if got := read(t, target, "x"); string(got) != "12345678" || checked.Load() != 2 {
		t.Errorf("read %q after %d parts with a checksum", got, checked.Load())
	}
}

// cutWriter breaks its connection after left bytes of the body.
type cutWriter struct {
	http.ResponseWriter
	left int
}

func (w *cutWriter) Write(p []byte) (int, error) {
	if len(p) <= w.left {
		w.left -= len(p)
		return w.ResponseWriter.Write(p)
	}
	_, _ = w.ResponseWriter.Write(p[:w.left])
	_ = http.NewResponseController(w.ResponseWriter).Flush()
	panic(http.ErrAbortHandler)
}

func TestBrokenDownloadResumes(t *testing.T) {
	t.Parallel()
	content := make([]byte, 10000)
	rand.Read(content)
	for name, tt := range map[string]struct {
		// resume may change each later request, and returns its ETag and the number of bytes before it breaks.
		resume func(*http.Request) (string, int)
		want   string // in the error
	}{
		"breaks often":  {func(*http.Request) (string, int) { return "a", 1000 }, ""},
		"ignores Range": {func(r *http.Request) (string, int) { r.Header.Del("Range"); return "a", len(content) }, ""},
		"replaced":      {func(*http.Request) (string, int) { return "b", len(content) }, "was replaced"},
		"replaced, ignores If-Match": {
			func(r *http.Request) (string, int) { r.Header.Del("If-Match"); return "b", len(content) }, "was replaced",
		},
		"no progress": {func(*http.Request) (string, int) { return "a", 0 }, "failed after 1000 bytes"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startServer(t)
			var requests atomic.Int32
			s.fail(func(w http.ResponseWriter, r *http.Request) bool {
				etag, left := "a", 1000
				if requests.Add(1) > 1 {
					if r.Header.Get("If-Match") != `"a"` || r.Header.Get("Range") == "" {
						t.Errorf("a later request has the headers %v", r.Header)
					}
					etag, left = tt.resume(r)
				}
				w.Header().Set("ETag", `"`+etag+`"`)
				http.ServeContent(&cutWriter{w, left}, r, "", time.Now(), bytes.NewReader(content))
				return true
			})
			f, err := s.open(t, "s3://backups").Open(t.Context(), "x")
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			got, err := io.ReadAll(f)
			if tt.want == "" && (err != nil || !bytes.Equal(got, content)) || tt.want != "" && (err == nil || !strings.Contains(err.Error(), tt.want)) {
				t.Errorf("%d bytes, %v; want error %q", len(got), err, tt.want)
			}
		})
	}
}

func TestBucketInAnotherRegion(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.fail(func(w http.ResponseWriter, r *http.Request) bool {
		if strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/") {
			return false
		}
		w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
		w.WriteHeader(http.StatusMovedPermanently)
		return true
	})
	if err := s.open(t, "s3://backups").Put(t.Context(), "x", text("x")); err != nil {
		t.Fatal(err)
	}
	mustList(t, s.open(t, "s3://backups"), "", "x")
	if size, err := s.open(t, "s3://backups").Size(t.Context(), "x"); size != 1 || err != nil {
		t.Errorf("size %d, %v", size, err)
	}
}

// The server denies the lookup of the region.
func TestBucketOfUnknownRegion(t *testing.T) {
	t.Parallel()
	s := startServer(t)
	s.fail(func(w http.ResponseWriter, r *http.Request) bool {
		switch {
		case strings.Contains(r.Header.Get("Authorization"), "/eu-west-3/"):
			return false
		case !r.URL.Query().Has("location"):
			w.Header().Set("X-Amz-Bucket-Region", "eu-west-3")
			w.WriteHeader(http.StatusMovedPermanently)
		default:
			w.WriteHeader(http.StatusForbidden)
		}
		return true
	})
	target, err := Open("s3://backups", environment(map[string]string{"AWS_ENDPOINT_URL": s.URL, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden"}))
	if err != nil {
		t.Fatal(err)
	}
	mustList(t, target, "")
}

func TestOwnCertificateAuthority(t *testing.T) {
	t.Parallel()
	s, path := httptest.NewTLSServer(startServer(t).Config.Handler), filepath.Join(t.TempDir(), "ca.pem")
	defer s.Close()
	if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, bundle := range []string{"", path} {
		target, err := Open("s3://backups", environment(map[string]string{
			"AWS_ENDPOINT_URL": s.URL, "AWS_ACCESS_KEY_ID": "key", "AWS_SECRET_ACCESS_KEY": "hidden", "AWS_CA_BUNDLE": bundle,
		}))
		if err != nil {
			t.Fatal(err)
		}
		if _, err = target.List(t.Context(), ""); (err == nil) != (bundle != "") || err != nil && !strings.Contains(err.Error(), "AWS_CA_BUNDLE") {
			t.Errorf("with the bundle %q: %v", bundle, err)
		}
	}
}

func TestKeyIsRotatedDuringUpload(t *testing.T) {
	t.Parallel()
	s, path := startServer(t), filepath.Join(t.TempDir(), "credentials")
	rotate := func(id string) {
		if err := os.WriteFile(path, fmt.Appendf(nil, "[default]\naws_access_key_id=%s\naws_secret_access_key=hidden\n", id), 0o600); err != nil {
			t.Fatal(err)
		}
		s.fail(func(w http.ResponseWriter, r *http.Request) bool {
			if strings.Contains(r.Header.Get("Authorization"), "Credential="+id+"/") {
				return false
			}
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Error><Code>InvalidAccessKeyId</Code></Error>")
			return true
		})
	}
	rotate("old")
	target, err := Open("s3://backups", environment(map[string]string{"AWS_ENDPOINT_URL": s.URL, "AWS_SHARED_CREDENTIALS_FILE": path}))
	if err != nil {
		t.Fatal(err)
	}
	if err := target.Put(t.Context(), "x", func(w io.Writer) error {
		rotate("new")
		return text("content")(w)
	}); err != nil {
		t.Fatal(err)
	}
	if got := read(t, target, "x"); string(got) != "content" {
		t.Errorf("read %q", got)
	}
}
