package client_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

// scanned returns the items of a scan and the code of its error as text. It stops after limit items, unless that is 0.
func scanned(tx *client.Tx, r kv.Range, o client.TxScanOptions, limit int) string {
	var got []string
	for item, err := range tx.Scan(r, o) {
		text := item.Key + "=" + string(item.Value)
		if err != nil {
			text = string(kv.AsError(err).Code)
		}
		got = append(got, text)
		if len(got) == limit {
			break
		}
	}
	return strings.Join(got, " ")
}

func scanning(r kv.Range, reverse bool, limit int) func(*client.Tx) {
	return func(tx *client.Tx) { scanned(tx, r, client.TxScanOptions{Reverse: reverse}, limit) }
}

func TestUpdateGuardsRanges(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	prefix := kv.PrefixRange("p/")
	all := scanning(prefix, false, 0)
	first, last := scanning(prefix, false, 1), scanning(prefix, true, 1)
	for _, c := range []struct {
		name             string
		read             func(*client.Tx)
		conflicts, other string
	}{
		{"all", all, "p/1=n p/3=n p/5=n p/2=n p/4=n p/2 p/4", "p=n p0=n"},
		{"backwards", scanning(prefix, true, 0), "p/1=n p/3=n p/5=n p/2=n p/2", "p=n p0=n"},
		{"the first", first, "p/1=n p/2=n p/2", "p/3=n p/4=n p/4"},
		{"the last", last, "p/5=n p/4=n p/4", "p/3=n p/2=n p/2"},
		{"no keys", scanning(kv.PrefixRange("p/3"), false, 0), "p/3=n", "p/2"},
		{"the store", scanning(kv.Range{}, false, 0), "p/5=n p/4", ""},
		{"up to its own key", func(tx *client.Tx) { _ = tx.Set("p/1", nil); first(tx) }, "p/=n", "p/2"},
	} {
		for want, changes := range map[int]string{1: c.other, 2: c.conflicts} {
			for change := range strings.FieldsSeq(changes) {
				_, err := s.DeleteRange(t.Context(), kv.AllKeys, client.DeleteRangeOptions{})
				check.Must(t, err)
				s.write("p/2=o p/4=o")
				if n := s.runs(c.read, func() { s.write(change) }); n != want {
					t.Errorf("%s, then %s: %d runs, want %d", c.name, change, n, want)
				}
			}
		}
	}
}

func TestTxScanShowsOwnWritesAtOneRevision(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	s.write("b=old c=old d=old f=old")
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
		_, _ = tx.Get("b")
		s.write("z=late")
		own := []byte("own")
		check.Must(t, tx.Set("a", own), tx.Set("c", own), tx.Delete("d"), tx.Delete("e"), tx.Set("g", own))
		for _, c := range []struct {
			r    kv.Range
			o    client.TxScanOptions
			want string
		}{
			{kv.Range{End: "h"}, client.TxScanOptions{}, "a=own b=old c=own f=old g=own"},
			{kv.Range{End: "h"}, client.TxScanOptions{Reverse: true}, "g=own f=old c=own b=old a=own"},
			{kv.Range{Start: "b", End: "g"}, client.TxScanOptions{KeysOnly: true}, "b= c= f="},
		} {
			if got := scanned(tx, c.r, c.o, 0); got != c.want {
				t.Errorf("%+v: got %s", c, got)
			}
		}
		for item := range tx.Scan(kv.Range{End: "h"}, client.TxScanOptions{}) { // the loop does not see these writes
			check.Must(t, tx.Delete(item.Key), tx.Set(item.Key+"2", item.Value))
		}
		return nil
	}))
	s.has("a2=own b2=old c2=own f2=old g2=own z=late")
	check.Must(t, s.ViewFunc(t.Context(), func(tx *client.Tx) error {
		before := scanned(tx, kv.Range{}, client.TxScanOptions{}, 0)
		s.write("a2 y=late")
		if after := scanned(tx, kv.Range{}, client.TxScanOptions{}, 0); after != before {
			t.Errorf("scanned %s, and then %s", before, after)
		}
		return nil
	}))
}

func TestIncompleteScanFailsUpdate(t *testing.T) {
	t.Parallel()
	const lines = `{"key":"a","value":"1","create_revision":2,"mod_revision":2,"version":1}
{"end":true,"count":2,"revision":2}
`
	n := newNode(t, respondWith(http.StatusOK, lines, "Sett-Revision", "2"))
	wantNotApplied(t, dial(t, patience, n.URL).Update(t.Context(), func(tx *client.Tx) error {
		check.Must(t, tx.Set("z", nil))
		if got := scanned(tx, kv.Range{}, client.TxScanOptions{}, 0); got != "a=1 internal" {
			t.Errorf("scanned %s", got)
		}
		return nil
	}), kv.ErrInternal)
}
