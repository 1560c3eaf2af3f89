package consensus

import (
	"io"
	"log/slog"
	"net"
	"strings"
	"testing"
)

func TestOwnCloseIsNoWarning(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	b := newLogBridge(slog.New(slog.NewTextHandler(&log, nil)))
	b.Error("failed to accept connection", "error", net.ErrClosed)
	b.Error("failed to decode incoming command", "error", &net.OpError{Op: "read", Err: net.ErrClosed})
	b.Error("failed to decode incoming command", "error", io.ErrUnexpectedEOF)
	if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "level=WARN") || !strings.Contains(got, "unexpected EOF") {
		t.Errorf("want only a warning about the unexpected EOF, got:\n%s", got)
	}
}
