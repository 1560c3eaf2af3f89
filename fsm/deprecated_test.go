package fsm

import (
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/kv"
)

func TestReleasedOpenersPassTheirOptions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(Level), EncodeGrant(7, 0, time.Hour, ""))
	m.mustTxn(put("a", "1"), put("b", "1"))
	describe := func(b kv.Backup, err error) string {
		check.Must(t, err)
		defer b.Close()
		text := b.Header().Node
		for b.Next() {
			text += "[" + b.Entry().Item.Key + "]"
		}
		check.Must(t, b.Err())
		return text
	}
	file, _, err := m.Supply(pair.Query{Part: pair.PartKeys}, "n2", nil).Next(t.Context())
	for want, got := range map[string]string{
		"n1[][a][b]": describe(m.BackupWithLeases("n1", nil)),
		"[b]":        describe(m.KeysFrom("b")),
		"n2[a][b]":   describe(file, err),
	} {
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
