package client

import (
	"iter"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// TxScanOptions are the options of Tx.Scan. They are as in ScanOptions.
type TxScanOptions struct{ Reverse, KeysOnly bool }

// Scan iterates over the keys of r in order. It shows the sets and deletes that the transaction has made before the
// loop begins. An error is the last element.
//
// Update guards the part of r that the loop has passed: a key that another client creates, changes or deletes there
// is a conflict.
func (tx *Tx) Scan(r kv.Range, o TxScanOptions) iter.Seq2[kv.Item, error] {
	return func(yield func(kv.Item, error) bool) {
		if err := tx.scan(r, o, yield); err != nil {
			yield(kv.Item{}, err)
		}
	}
}

func (tx *Tx) scan(r kv.Range, o TxScanOptions, yield func(kv.Item, error) bool) error {
	if err := tx.check(); err != nil {
		return err
	}
	s := &Scanner{c: tx.c, scan: kv.Scan{Range: r, Reverse: o.Reverse, KeysOnly: o.KeysOnly}}
	s.opts.Revision, s.cluster = tx.revision, tx.cluster
	defer s.Close()
	if err := s.start(tx.ctx); err != nil {
		return tx.fail(err)
	}
	tx.readAt(s.revision, s.cluster)
	passed := new(r)
	if tx.writable {
		tx.scanned = append(tx.scanned, passed)
	}
	for item := range tx.overlay(s, tx.writesIn(r, o), o) {
		if item.ModRevision != 0 { // the guard of the range can't detect that this key is deleted
			tx.see(item.Key, item.ModRevision)
		}
		if o.Reverse {
			passed.Start = item.Key
		} else {
			passed.End = KeyRange(item.Key).End
		}
		if !yield(item, nil) {
			return nil
		}
		if err := tx.check(); err != nil {
			return err
		}
	}
	if err := s.Err(); err != nil {
		return tx.fail(err)
	}
	*passed = r
	return nil
}

// compare orders two keys in the direction of the scan.
func (o TxScanOptions) compare(a, b string) int {
	if o.Reverse {
		return strings.Compare(b, a)
	}
	return strings.Compare(a, b)
}

// writesIn returns the transaction's writes to r, in the order of the scan.
func (tx *Tx) writesIn(r kv.Range, o TxScanOptions) (ops []kv.Op) {
	for key, op := range tx.writes {
		if r.Contains(key) {
			ops = append(ops, op)
		}
	}
	slices.SortFunc(ops, func(a, b kv.Op) int { return o.compare(a.Key, b.Key) })
	return ops
}

// overlay iterates over the items of s as they are after the writes. It ends early if s fails.
func (tx *Tx) overlay(s *Scanner, writes []kv.Op, o TxScanOptions) iter.Seq[kv.Item] {
	return func(yield func(kv.Item) bool) {
		stored := s.Next(tx.ctx)
		for s.Err() == nil && (stored || len(writes) > 0) {
			if len(writes) == 0 || stored && o.compare(s.Item().Key, writes[0].Key) < 0 {
				if !yield(s.Item()) {
					return
				}
				stored = s.Next(tx.ctx)
				continue
			}
			op := writes[0]
			writes = writes[1:]
			if op.Kind == kv.OpPut && !yield(pendingItem(op, o.KeysOnly)) {
				return
			}
			if stored && s.Item().Key == op.Key {
				stored = s.Next(tx.ctx)
			}
		}
	}
}
