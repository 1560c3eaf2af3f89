//go:build linux

package soak

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/procs"
)

// emptyBackup is a backup that has only a header.
type emptyBackup kv.BackupHeader

func (b emptyBackup) Header() kv.BackupHeader { return kv.BackupHeader(b) }
func (emptyBackup) Next() bool                { return false }
func (emptyBackup) Entry() *kv.BackupEntry    { return nil }
func (emptyBackup) Err() error                { return nil }
func (emptyBackup) Close()                    {}

func TestBackupAfterLateWrite(t *testing.T) {
	for _, c := range []struct {
		name      string
		outcome   blackbox.Outcome
		checked   uint64 // the revision of the last check
		garbage   string // in front of the backup
		complaint string
	}{
		{"unknown outcome", blackbox.Unknown, 5, "", ""},
		{"refused write", blackbox.NotApplied, 5, "", "old/late"},
		{"write that the last check missed", blackbox.Unknown, 6, "", "old/late"},
		{"stale backup", blackbox.Unknown, 8, "", "went back"},
		{"corrupt backup", blackbox.Unknown, 5, "x", "corrupt backup"},
	} {
		t.Run(c.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				if req.URL.Path == "/v1/snapshot" {
					fmt.Fprint(w, c.garbage)
					if _, err := backup.Write(w, emptyBackup{Revision: 7}); err != nil {
						t.Error(err)
					}
					return
				}
				if got := req.FormValue("revision"); got != "7" {
					t.Errorf("the listing is at revision %q, want the backup's", got)
				}
				fmt.Fprintln(w, `{"key":"old/late","value":"old/late#1;","mod_revision":6,"version":1}`)
				fmt.Fprintln(w, `{"end":true,"revision":7}`)
			}))
			defer server.Close()
			old := &load{prefix: "old/", ledger: blackbox.NewLedger(nil)}
			old.ledger.Add(blackbox.Record{Outcome: c.outcome, Key: "old/late", Seq: 1})
			r := &run{
				mode: mode{voters: 1}, nodes: []*node{{Node: &procs.Node{URL: server.URL}}}, clock: &clock{},
				content: content{listing{revision: c.checked}, []*load{old}},
			}

			err := r.saveBackup(t.Context())
			if (err == nil) != (c.complaint == "") || err != nil && !strings.Contains(err.Error(), c.complaint) {
				t.Fatalf("got %v, want the complaint %q", err, c.complaint)
			}
			if err == nil && !r.restoring.saved.keys["old/late"].Exists {
				t.Error("the content that a restore must give lacks the late write")
			}
		})
	}
}
