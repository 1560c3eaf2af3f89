//go:build linux

package soak

import (
	"maps"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
)

func TestContentCheck(t *testing.T) {
	seen := func(value string, revision uint64) blackbox.Seen {
		return blackbox.Seen{Exists: true, Value: []byte(value), Revision: revision, Version: 1}
	}
	old, current := &load{prefix: "old/", ledger: blackbox.NewLedger(nil)}, &load{prefix: "new/", ledger: blackbox.NewLedger(nil)}
	old.ledger.Add(blackbox.Record{Outcome: blackbox.Acked, Key: "old/acked", Seq: 1, Revision: 3})
	old.ledger.Add(blackbox.Record{Outcome: blackbox.Unknown, Key: "old/doubt", Seq: 2})
	current.ledger.Add(blackbox.Record{Outcome: blackbox.Acked, Key: "new/acked", Seq: 1, Revision: 6})
	before := content{listing{5, map[string]blackbox.Seen{"still": seen("a", 2), "old/acked": seen("old/acked#1;", 3)}}, []*load{old}}

	for _, c := range []struct {
		name, key string
		now       blackbox.Seen
		right     bool
	}{
		{"loose key", loosePrefix + "x", seen("x", 7), true},
		{"late write of unknown outcome", "old/doubt", seen("old/doubt#2;", 7), true},
		{"write that appears in the past", "old/doubt", seen("old/doubt#2;", 4), false},
		{"lost write of this round", "new/acked", blackbox.Seen{}, false},
		{"lost write of an earlier round", "old/acked", blackbox.Seen{}, false},
		{"lost key without a ledger", "still", blackbox.Seen{}, false},
		{"changed value", "still", seen("b", 2), false},
		{"changed revision", "still", seen("a", 7), false},
		{"invented key", "stilm", seen("a", 2), false},
		{"invented key of this round", "new/other", seen("a", 7), false},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := listing{7, maps.Clone(before.keys)}
			got.keys["new/acked"] = seen("new/acked#1;", 6)
			if got.keys[c.key] = c.now; !c.now.Exists {
				delete(got.keys, c.key)
			}
			if _, err := before.after(current, got); (err == nil) != c.right || err != nil && !strings.Contains(err.Error(), c.key) {
				t.Errorf("the check returned %v", err)
			}
		})
	}
}
