package node

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/logging"
)

// auditFile is the file of the audit log. It reports lines that it can't write, because slog ignores errors. The file stays
// open until the process ends, so that no late request is missing.
type auditFile struct {
	path   string // "-" is standard output
	log    *slog.Logger
	alarms logging.Limiter
	lost   atomic.Uint64 // lines

	mu   sync.Mutex
	file *os.File
	torn bool // the file ends within a line
}

// openAudit opens the audit log, if one is configured.
func (n *Node) openAudit() error {
	if n.cfg.AuditLog == "" {
		return nil
	}
	n.audit = &auditFile{path: n.cfg.AuditLog, log: n.log, alarms: logging.Limiter{Every: time.Minute}, file: os.Stdout}
	if err := n.audit.open(); err != nil {
		return err
	}
	var out io.Writer = n.audit
	if info, err := n.audit.file.Stat(); err != nil || !info.Mode().IsRegular() {
		out = &logging.Writer{Out: n.audit, Dropped: func() { n.audit.lost.Add(1) }, Resumed: func(dropped int) {
			n.log.Error("the reader of the audit log had stalled", "lost_lines", dropped)
		}}
	}
	n.auditLog = slog.New(slog.NewJSONHandler(out, nil)).With("node", n.cfg.ID)
	return nil
}

// open reopens the path, so that the former file can be rotated. After an error the former file stays in use.
func (a *auditFile) open() error {
	if a == nil || a.path == "-" {
		return nil
	}
	f, err := os.OpenFile(a.path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return fmt.Errorf("open audit-log: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.file, f = f, a.file
	if f == os.Stdout {
		return nil
	}
	return f.Close()
}

// Write writes one line.
func (a *auditFile) Write(line []byte) (int, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.torn {
		_, err := a.file.WriteString("\n")
		a.torn = err != nil
	}
	n, err := a.file.Write(line)
	if err != nil {
		a.torn = a.torn || n > 0
		lost := a.lost.Add(1)
		if a.alarms.Allow("") {
			a.log.Error("the audit log can't be written, and requests continue without it; free space for it", "error", err, "lost_lines", lost)
		}
	}
	return n, err
}

func (a *auditFile) lostLines() uint64 {
	if a == nil {
		return 0
	}
	return a.lost.Load()
}
