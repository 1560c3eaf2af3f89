package httpapi_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/testnode"
)

// BenchmarkPut sends puts to a node's own server. Its figures include the client.
func BenchmarkPut(b *testing.B) {
	var batch strings.Builder
	for i := range 100 {
		fmt.Fprintf(&batch, `{"method":"PUT","path":"/v1/kv/k%d","body":"value"}`+"\n", i)
	}
	for _, c := range []struct {
		name, method, path, body string
		results                  int
	}{
		{"alone", http.MethodPut, "/v1/kv/k", "value", 0},
		{"batch of 100", http.MethodPost, "/v1/batch", batch.String(), 100},
	} {
		b.Run(c.name, func(b *testing.B) {
			url := "http://" + testnode.Start(b).HTTPAddr() + c.path
			b.ReportAllocs()
			for b.Loop() {
				req, err := http.NewRequestWithContext(b.Context(), c.method, url, strings.NewReader(c.body))
				check.Must(b, err)
				resp, err := http.DefaultClient.Do(req)
				check.Must(b, err)
				body, err := io.ReadAll(resp.Body)
				resp.Body.Close()
				if err != nil || resp.StatusCode/100 != 2 || bytes.Count(body, []byte(`"status":20`)) != c.results {
					b.Fatalf("%s %s: %v", resp.Status, body, err)
				}
			}
		})
	}
}
