package client_test

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestTxSeesItsOwnWrites(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	s.write("gone=1")
	lease, err := s.Grant(t.Context(), time.Hour, client.OnceOptions{})
	check.Must(t, err)
	read := func(tx *client.Tx) error {
		if _, err := tx.Get("gone"); !errors.Is(err, kv.ErrNotFound) {
			t.Errorf("the deleted key: %v", err)
		}
		timed, badTimed := tx.Get("timed")
		if string(timed.Value) != "v" || timed.ContentType != "text/plain" || timed.ExpiresAt.IsZero() {
			t.Errorf("read %+v", timed)
		}
		leased, badLeased := tx.Get("leased")
		if leased.Lease != lease.ID || leased.ContentType != "application/octet-stream" {
			t.Errorf("read %+v", leased)
		}
		return errors.Join(badTimed, badLeased)
	}
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
		check.Must(t, tx.Set("gone", nil), tx.Delete("gone"), tx.Delete("absent"), tx.Delete("timed"),
			tx.SetWith("timed", []byte("v"), client.SetOptions{TTL: time.Hour + 1, ContentType: "text/plain"}),
			tx.SetWith("leased", nil, client.SetOptions{Lease: lease.ID}))
		s.has("gone=1")
		return read(tx)
	}), s.ViewFunc(t.Context(), read))
}

func TestTxSharesNoBytes(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	s.write("c=v")
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error {
		buf := []byte("v")
		nested := &kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "b", Value: buf}}}
		check.Must(t, tx.Set("a", buf), tx.Also(kv.Op{Kind: kv.OpTxn, Txn: nested}),
			tx.Require(kv.Cond{Key: "c", Target: kv.CondValue, Op: kv.CmpEqual, Value: buf}))
		clear(buf)
		for item := range tx.Scan(kv.Range{}, client.TxScanOptions{}) {
			clear(item.Value)
		}
		item, err := tx.Get("a")
		clear(item.Value)
		return err
	}))
	s.has("a=v b=v c=v")
}

func TestTxRejectsMisuse(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	var ended *client.Tx
	check.Must(t, s.Update(t.Context(), func(tx *client.Tx) error { ended = tx; return nil }))
	for _, write := range []func(*client.Tx) error{
		func(tx *client.Tx) error { return tx.Set("k", nil) },
		func(tx *client.Tx) error { return tx.Delete("k") },
		func(tx *client.Tx) error { return tx.Also(kv.Op{Kind: kv.OpIncr, Key: "k"}) },
		func(tx *client.Tx) error { return tx.Require(kv.Cond{Key: "k"}) },
	} {
		wantNotApplied(t, write(ended), kv.ErrInvalidArgument)
		ignored := s.ViewFunc(t.Context(), func(tx *client.Tx) error { _ = write(tx); return nil })
		wantNotApplied(t, ignored, kv.ErrInvalidArgument)
	}
	_, err := ended.Get("k")
	wantNotApplied(t, err, kv.ErrInvalidArgument)
	if got := scanned(ended, kv.Range{}, client.TxScanOptions{}, 0); got != string(kv.CodeInvalidArgument) {
		t.Errorf("a scan after the end: %q", got)
	}
	s.has("")
}

func TestTxCommitsFurtherOperationsAndConditions(t *testing.T) {
	t.Parallel()
	s := newLiveStore(t)
	runs := 0
	order := func(tx *client.Tx) error {
		check.Must(t, tx.Also(kv.Op{Kind: kv.OpEnqueue, Key: "mail"}), increment(tx, "orders"))
		runs++
		if runs == 2 {
			s.write("orders=5")
		}
		return tx.Require(kv.Cond{Key: "open", Target: kv.CondExists, Op: kv.CmpEqual, Number: 1})
	}
	wantNotApplied(t, s.Update(t.Context(), order), kv.ErrPreconditionFailed)
	s.has("")
	s.write("open=1")
	check.Must(t, s.Update(t.Context(), order))
	jobs, _, badJobs := s.Count(t.Context(), kv.PrefixRange("mail/"), kv.ReadOptions{})
	orders, _, badOrders := s.Get(t.Context(), "orders", kv.ReadOptions{})
	check.Must(t, badJobs, badOrders)
	if runs != 3 || jobs != 1 || string(orders.Value) != "6" {
		t.Errorf("%d runs, %d jobs, %s orders", runs, jobs, orders.Value)
	}
}
