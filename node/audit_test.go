package node

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAuditLogReportsLossAndRotates(t *testing.T) {
	var log strings.Builder
	n := &Node{log: slog.New(slog.NewTextHandler(&log, nil))}
	n.cfg.AuditLog = filepath.Join(t.TempDir(), "audit")
	if err := n.openAudit(); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(n.cfg.AuditLog); err != nil {
		t.Fatal(err)
	}
	n.Reload()
	n.auditLog.Info("rotated")
	if b, err := os.ReadFile(n.cfg.AuditLog); !strings.Contains(string(b), "rotated") {
		t.Errorf("the new file has %q: %v", b, err)
	}
	_ = n.audit.file.Close()
	n.auditLog.Info("lost")
	n.auditLog.Info("lost")
	if n.audit.lostLines() != 2 || strings.Count(log.String(), "ERROR") != 1 {
		t.Errorf("%d lines were lost, and the node logs %q", n.audit.lostLines(), &log)
	}
}
