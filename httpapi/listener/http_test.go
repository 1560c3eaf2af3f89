package listener

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestUnreadBodyOfAStreamIsFreedWithItsHandler(t *testing.T) {
	t.Parallel()
	s := httptest.NewUnstartedServer(nil)
	bodies := make(chan io.Reader, 1)
	handler := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = r.Body.Read(make([]byte, 1)) // the rest has come in the same frame
		bodies <- r.Body
	})
	s.Config = NewServer(handler, 1, slog.New(slog.DiscardHandler))
	s.Start()
	defer s.Close()
	via := &http.Transport{Protocols: new(http.Protocols)}
	via.Protocols.SetUnencryptedHTTP2(true)
	defer via.CloseIdleConnections()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPut, s.URL, strings.NewReader("unread"))
	if err != nil {
		t.Fatal(err)
	}
	resp, err := via.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if kept, _ := io.ReadAll(<-bodies); len(kept) > 0 {
		t.Errorf("the stream keeps %q", kept)
	}
}
