package httpapi_test

import (
	"bufio"
	"net/http"
	"testing"

	"github.com/settkv/sett/kv"
)

// The first line of HTTP/2's preface is also a valid request of HTTP/1, which then claims to be HTTP/2 on a connection that
// has no frames.
func TestRequestThatOnlyBeginsLikeHTTP2(t *testing.T) {
	t.Parallel()
	const ordinary = "GET /livez HTTP/1.1\r\nHost: h\r\n\r\n"
	for name, c := range map[string]struct{ before, after string }{
		"wrong rest":      {"", "XX\r\n\r\n"},
		"after a request": {ordinary, "SM\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			f := sharedFixture(t)
			conn := dial(t, f.listen(t))
			r := bufio.NewReader(conn)
			if c.before != "" {
				send(t, conn, c.before)
				readResponse(t, r)
			}
			send(t, conn, "PRI * HTTP/2.0\r\n\r\n"+c.after)
			resp, text := readResponse(t, r)
			parseProblem(t, resp.Header, []byte(text), http.StatusNotFound, kv.CodeNotFound)
			if !resp.Close {
				t.Error("the connection stays open")
			}
			stopSending(conn)
			pool := f.srv.Conns()
			eventually(t, "the connection returns all that it holds", func() bool {
				return pool.Open() == 0 && pool.Headers.Used() == 0 && pool.Ledgers.Used() == 0
			})
		})
	}
}
