package httpapi_test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
	"github.com/settkv/sett/wire"
)

// streamLines reads a streamed response and returns its lines.
func streamLines(t testing.TB, body io.Reader) []string {
	t.Helper()
	var lines []string
	sc := bufio.NewScanner(body)
	sc.Buffer(nil, 64<<20)
	for sc.Scan() {
		lines = append(lines, sc.Text())
	}
	if err := sc.Err(); err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Fatal(err)
	}
	return lines
}

func TestStream(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	put(t, f, "a/1", "a/2", "b/1", "\xffx/1")
	big := bytes.Repeat([]byte("é\"\n\x01"), 100000)
	blob := append(bytes.Repeat([]byte{0xff, 0, 1}, 100000), 7)
	f.store.set(kv.Item{Key: "big", Value: big, ContentType: "text/x"}, kv.Item{Key: "blob", Value: blob})
	w := f.do(t, "GET", "/v1/kv", "", "Accept: application/x-ndjson")
	if w.Code != 200 || w.Header().Get("Content-Type") != "application/x-ndjson" || w.Header().Get("Sett-Revision") != "6" {
		t.Fatalf("%d %v", w.Code, w.Header())
	}
	lines := streamLines(t, w.Body)
	if len(lines) != 7 || lines[6] != `{"end":true,"count":6,"revision":6}` {
		t.Fatalf("%d lines, the last %s", len(lines), lines[len(lines)-1])
	}
	for i, want := range []struct {
		key   string
		value []byte
	}{{"a/1", []byte("v-a/1")}, {"a/2", []byte("v-a/2")}, {"b/1", []byte("v-b/1")}, {"big", big}, {"blob", blob}, {"\xffx/1", []byte("v-\xffx/1")}} {
		if got := parseForm(t, []byte(lines[i])); got.key() != want.key || got.value() != string(want.value) || got.ModRevision == 0 {
			t.Errorf("line %d is not %q", i, want.key)
		}
	}
	for query, want := range map[string][]string{
		"prefix=a/&reverse=1&keys_only=1": {`{"key":"a/2","create_revision":3,"mod_revision":3,"version":1}`, `{"key":"a/1","create_revision":2,"mod_revision":2,"version":1}`, `{"end":true,"count":2,"revision":6}`},
		"delimiter=/&keys_only=1&end=big": {`{"common_prefix":"a/"}`, `{"common_prefix":"b/"}`, `{"end":true,"count":2,"revision":6}`},
		"delimiter=/&start=z":             {`{"common_prefix_base64":"/3gv"}`, `{"end":true,"count":1,"revision":6}`},
		"revision=2":                      {`{"key":"a/1","value":"v-a/1","create_revision":2,"mod_revision":2,"version":1}`, `{"end":true,"count":1,"revision":2}`},
		"prefix=none":                     {`{"end":true,"count":0,"revision":6}`},
	} {
		w := f.do(t, "GET", "/v1/kv?"+query, "", "Accept: text/html, application/x-ndjson;q=0.5")
		if got := streamLines(t, w.Body); !slices.Equal(got, want) {
			t.Errorf("%s: %q", query, got)
		}
	}
	if w := f.do(t, "HEAD", "/v1/kv", "", "Accept: application/x-ndjson"); w.Code != 200 || w.Body.Len() != 0 {
		t.Errorf("HEAD: %d, %d bytes", w.Code, w.Body.Len())
	}
	if w := f.do(t, "GET", "/v1/kv?prefix=a", "", "Accept: application/x-ndjson;q=0"); w.Header().Get("Content-Type") != "application/json" {
		t.Errorf("q=0: %s", w.Header().Get("Content-Type"))
	}
	wantProblem(t, f.do(t, "GET", "/v1/kv?revision=100", "", "Accept: application/x-ndjson"), 400, kv.CodeInvalidArgument)
}

// A stream that fails names the error in its last line, and the connection is aborted.
func TestFailedStreamAbortsTheConnection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		entries int
		fail    error
		want    kv.Code
	}{
		"compacted": {5000, &kv.Error{Code: kv.CodeCompacted, Msg: "took too long", OldestRevision: 9}, kv.CodeCompacted},
		"at once":   {0, errSecret, kv.CodeInternal},
	} {
		t.Run(name, func(t *testing.T) {
			f := sharedFixture(t)
			f.store.onScan = func(context.Context, kv.Scan, kv.ReadOptions) (request.Scanner, error) {
				return &failingScanner{endlessScanner{[]byte("some value")}, c.entries, c.fail}, nil
			}
			req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+f.listen(t)+"/v1/kv", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Accept", ndjson)
			resp, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			body, err := io.ReadAll(resp.Body)
			_ = resp.Body.Close()
			if err == nil {
				t.Error("the body ends as if it were complete")
			}
			lines := strings.Split(strings.TrimSuffix(string(body), "\n"), "\n")
			var last struct{ Error problem }
			strictJSON(t, []byte(lines[len(lines)-1]), &last)
			if len(lines) != c.entries+1 || last.Error.Code != c.want || last.Error.Outcome != "" || strings.Contains(string(body), "secret") {
				t.Errorf("%d lines, the last %s", len(lines), lines[len(lines)-1])
			}
		})
	}
}

// The scan ends when the client disconnects or the server stops. A stream may last longer than the request's timeout.
func TestStreamEnds(t *testing.T) {
	t.Parallel()
	closed := make(chan struct{}, 4)
	f := sharedFixture(t)
	f.store.onScan = func(context.Context, kv.Scan, kv.ReadOptions) (request.Scanner, error) {
		return &closingScanner{endlessScanner{bytes.Repeat([]byte("x"), 1000)}, closed}, nil
	}
	addr := f.listen(t)
	get := func() *http.Response {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+"/v1/kv?timeout=20ms", nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", ndjson)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	resp := get()
	if _, err := io.CopyN(io.Discard, resp.Body, 64<<20); err != nil { // takes longer than the request's timeout
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	<-closed
	resp = get()
	if _, err := io.CopyN(io.Discard, resp.Body, 1<<20); err != nil {
		t.Fatal(err)
	}
	f.srv.Drain()
	rest, err := io.ReadAll(resp.Body)
	_ = resp.Body.Close()
	if err == nil || !strings.Contains(string(rest[max(0, len(rest)-500):]), `{"error":{`) || !strings.Contains(string(rest[max(0, len(rest)-500):]), `"code":"not-ready"`) {
		t.Errorf("the stream ended with %v and %q", err, rest[max(0, len(rest)-500):])
	}
	<-closed
}

type closingScanner struct {
	endlessScanner
	closed chan struct{}
}

func (s *closingScanner) Close() { s.closed <- struct{}{} }

// BenchmarkStream measures a scan over a loopback connection, including its reader.
func BenchmarkStream(b *testing.B) {
	for _, size := range []int{100, 1024, 65536} {
		b.Run(strconv.Itoa(size), func(b *testing.B) {
			f := newFixture(b)
			n := (64 << 20) / size
			value := bytes.Repeat([]byte("0123456789abcde "), size/16+1)[:size]
			f.store.onScan = func(context.Context, kv.Scan, kv.ReadOptions) (request.Scanner, error) {
				return &countedScanner{endlessScanner: endlessScanner{value}, n: n}, nil
			}
			addr := f.listen(b)
			b.SetBytes(int64(n * size))
			for b.Loop() {
				req, err := http.NewRequestWithContext(b.Context(), http.MethodGet, "http://"+addr+"/v1/kv", nil)
				if err != nil {
					b.Fatal(err)
				}
				req.Header.Set("Accept", ndjson)
				resp, err := http.DefaultClient.Do(req)
				if err != nil {
					b.Fatal(err)
				}
				if _, err := io.Copy(io.Discard, resp.Body); err != nil {
					b.Fatal(err)
				}
				_ = resp.Body.Close()
			}
		})
	}
}

type countedScanner struct {
	endlessScanner
	n int
}

func (s *countedScanner) Next() bool { s.n--; return s.n >= 0 }

func TestStreamOfControlCharactersLoadsWithTheDefaultLimits(t *testing.T) {
	long.Test(t)
	f := fixtureOf(t, testnode.Start(t))
	zeros := make([]byte, f.store.Settings().MaxValueBytes)
	f.store.set(kv.Item{Key: "few", Value: zeros[:1]}, kv.Item{Key: "many", Value: zeros})
	export := f.do(t, "GET", "/v1/kv", "", "Accept: "+ndjson).Body.String()
	if !strings.HasPrefix(export, `{"key":"few","value":"\u0000",`) {
		t.Errorf("a short text is exported as %.60s", export)
	}
	put := wire.AppendPut(nil, &kv.Item{Key: "many", Value: zeros})
	for name, lines := range map[string]string{"stream": export, "put": string(put)} {
		f.store.reset()
		if w := f.do(t, "POST", "/v1/kv", lines, "Content-Type: "+ndjson); w.Code != http.StatusOK {
			t.Errorf("%s: %d %s", name, w.Code, w.Body)
		} else if !bytes.Equal(f.store.item("many").Value, zeros) {
			t.Errorf("%s: the value has changed", name)
		}
	}
}
