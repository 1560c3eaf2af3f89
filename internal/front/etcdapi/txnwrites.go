package etcdapi

import (
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// write is a put of the key keys.Start, or a delete of keys.
type write struct {
	keys kv.Range
	put  bool
	// op is the position of the write, or of the nested transaction that has it, in the branch that is being checked.
	op int
}

// writesOf returns the writes of t and its nested transactions. ok is false if one execution of t could put a key twice, or both
// put and delete it. Deletes may overlap. It sorts the writes once for each level.
func writesOf(t *kv.Txn) (all []write, ok bool) {
	for _, branch := range [...][]kv.Op{t.Then, t.Else} {
		first := len(all)
		for i := range branch {
			switch op := &branch[i]; op.Kind {
			case kv.OpPut, kv.OpDelete:
				all = append(all, write{kv.Range{Start: op.Key, End: op.Key + "\x00"}, op.Kind == kv.OpPut, i})
			case kv.OpDeleteRange:
				all = append(all, write{op.Range, false, i})
			case kv.OpTxn:
				nested, ok := writesOf(op.Txn)
				if !ok {
					return nil, false
				}
				for _, w := range nested {
					all = append(all, write{w.keys, w.put, i})
				}
			}
		}
		if overlap(all[first:]) {
			return nil, false
		}
	}
	return all, true
}

// overlap reports whether a put has a key that another op writes too. It sorts writes.
func overlap(writes []write) bool {
	slices.SortFunc(writes, func(a, b write) int {
		if order := strings.Compare(a.keys.Start, b.keys.Start); order != 0 || a.put == b.put {
			return order
		}
		if a.put {
			return 1
		}
		return -1
	})
	endsAfter := func(a, b *write) bool {
		return b == nil || b.keys.End != "" && (a.keys.End == "" || a.keys.End > b.keys.End)
	}
	// Of the writes so far, last ends last, and other ends last among those of other ops.
	var last, other *write
	for i := range writes {
		w := &writes[i]
		rival := last
		if last != nil && last.op == w.op {
			rival = other
		}
		switch {
		case w.put && rival != nil && rival.keys.Contains(w.keys.Start):
			return true
		case endsAfter(w, last):
			last, other = w, rival
		case w.op != last.op && endsAfter(w, other):
			other = w
		}
	}
	return false
}
