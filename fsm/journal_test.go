package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

func TestJournalHasEveryHeldChange(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	since := m.mustTxn(put("a", "1")).Revision
	release := m.Hold(since, time.Hour)
	m.mustTxn(put("a", strings.Repeat("x", 100_000)), put("b", "22"))
	m.mustTxn(kv.Op{Kind: kv.OpDelete, Key: "a"})
	m.mustTxn(put("a", "333"))
	m.apply(EncodeCompact(m.mustTxn(put("b", "4444")).Revision))
	read := func() (text string, err error) {
		if _, err := m.Trim(t.Context()); err != nil {
			t.Fatal(err)
		}
		b, _, err := m.Journal(since, "n1")
		if err != nil {
			return "", err
		}
		defer b.Close()
		for b.Next() {
			e := b.Entry()
			text += fmt.Sprintln(e.Item.ModRevision, e.Item.Key, len(e.Item.Value), e.Deleted)
		}
		return text, b.Err()
	}
	if got, err := read(); err != nil || got != "3 a 100000 false\n3 b 2 false\n4 a 0 true\n5 a 3 false\n6 b 4 false\n" {
		t.Errorf("%s%v", got, err)
	}
	release()
	if _, err := read(); !errors.Is(err, kv.ErrCompacted) {
		t.Errorf("without the hold: %v", err)
	}
	since = m.Info().Revision
	m.restore(1, kv.Item{Key: "c", Version: 1})
	if _, err := read(); !errors.Is(err, kv.ErrCompacted) || len(m.holds.revs) != 0 {
		t.Errorf("across a restore: %v, and %d holds are left", err, len(m.holds.revs))
	}
}

func TestRestoreDropsLeasesThatLostTheirKeys(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(feature.Level3))
	leased := func(key string, id kv.LeaseID) kv.BackupEntry {
		return kv.BackupEntry{Item: kv.Item{Key: key, Version: 1, Lease: id}, LeaseTTL: time.Hour}
	}
	m.restoreAt(t, 0, leased("a", 1), leased("b", 2), leased("", 3), leased("b", 4), kv.BackupEntry{Item: kv.Item{Key: "a"}, Deleted: true})
	m.checkSpace()
	for id, kept := range map[kv.LeaseID]bool{1: false, 2: false, 3: true, 4: true} {
		if err := m.apply(EncodeRevoke(id))[0].Err; (err == nil) != kept {
			t.Errorf("revoke %d: %v", id, err)
		}
	}
}

func TestManifestCannotSignLogins(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	user := kv.Token{Name: "root", User: true, Password: "$2a$04$" + strings.Repeat("a", 53), Hash: kv.HashToken("random")}
	m.apply(EncodeLevel(feature.Level3), EncodeAccess(kv.AccessChange{SetToken: &user}))
	b, _, err := m.Journal(m.Info().Revision, "n1")
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if got := b.Manifest.Setup.Tokens; len(got) != 1 || got[0].Password != user.Password || got[0].Hash == user.Hash {
		t.Errorf("%+v", got)
	}
}
