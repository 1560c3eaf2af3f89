package wire

import (
	"fmt"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/settkv/sett/kv"
)

// AppendTxnResult appends the response to t, with one result for each executed operation. r must be a result of
// t. After each part AppendTxnResult calls next with the buffer. next returns the buffer for the following
// part.
func AppendTxnResult(dst []byte, t *kv.Txn, r *kv.TxnResult, next func([]byte) []byte) []byte {
	dst = strconv.AppendBool(append(dst, `{"succeeded":`...), r.Succeeded)
	dst = appendUint(dst, `,"revision":`, uint64(r.Revision))
	return appendResults(dst, t, r, next)
}

// appendResults appends the last field of the result of a transaction.
func appendResults(dst []byte, t *kv.Txn, r *kv.TxnResult, next func([]byte) []byte) []byte {
	dst = append(dst, `,"results":[`...)
	for i, op := range t.Branch(r.Succeeded) {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(append(append(dst, `{"`...), op.Kind.String()...), `":`...)
		dst = next(append(appendOpResult(dst, &op, &r.Ops[i], next), '}'))
	}
	return append(dst, "]}"...)
}

func appendOpResult(dst []byte, op *kv.Op, r *kv.OpResult, next func([]byte) []byte) []byte {
	switch op.Kind {
	case kv.OpPut, kv.OpAppend:
		dst = strconv.AppendBool(append(dst, `{"created":`...), r.Created)
		dst = appendUint(dst, `,"mod_revision":`, uint64(r.ModRevision))
	case kv.OpEnqueue:
		dst = appendUint(appendJobID(dst, r.JobID()), `,"mod_revision":`, uint64(r.ModRevision))
	case kv.OpTouch:
		dst = appendUint(dst, `{"mod_revision":`, uint64(r.ModRevision))
	case kv.OpIncr:
		dst = strconv.AppendInt(append(dst, `{"value":`...), r.Number, 10)
	case kv.OpDelete, kv.OpDeleteRange:
		dst = appendUint(dst, `{"deleted":`, r.Deleted)
	case kv.OpTxn:
		return appendResults(strconv.AppendBool(append(dst, `{"succeeded":`...), r.Txn.Succeeded), op.Txn, r.Txn, next)
	case kv.OpRange:
		dst = append(dst, `{"items":[`...)
		for i := range r.Items {
			if i > 0 {
				dst = append(dst, ',')
			}
			if op.KeysOnly {
				dst = next(AppendBareItem(dst, &r.Items[i]))
			} else {
				dst = AppendItem(dst, &r.Items[i], next)
			}
		}
		count := uint64(len(r.Items))
		if counts(op) {
			count = r.Count
		}
		dst = appendUint(dst, `],"count":`, count)
		dst = strconv.AppendBool(append(dst, `,"more":`...), r.More)
	default:
		return AppendItem(dst, r.Item, next)
	}
	return append(dst, '}')
}

// counts reports whether the "count" of op's result is that of its whole range.
func counts(op *kv.Op) bool { return op.Query != nil && (op.Query.Count || op.Query.CountOnly) }

// ParseTxnResult parses the response to t.
func ParseTxnResult(data []byte, t *kv.Txn) (r kv.TxnResult, err error) {
	var f struct {
		Succeeded bool                        `json:"succeeded"`
		Revision  kv.Revision                 `json:"revision"`
		Results   []map[string]jsontext.Value `json:"results"`
	}
	if err := Unmarshal(data, &f); err != nil {
		return r, err
	}
	ops := t.Branch(f.Succeeded)
	if len(f.Results) != len(ops) {
		return r, fmt.Errorf("%d results of %d operations", len(f.Results), len(ops))
	}
	r = kv.TxnResult{Succeeded: f.Succeeded, Revision: f.Revision, Ops: make([]kv.OpResult, len(ops))}
	for i, op := range ops {
		if err := parseOpResult(f.Results[i][op.Kind.String()], &op, &r.Ops[i]); err != nil {
			return r, fmt.Errorf("result %d, of %s: %w", i+1, op.Kind, err)
		}
	}
	return r, nil
}

func parseOpResult(data []byte, op *kv.Op, r *kv.OpResult) error {
	r.Kind = op.Kind
	switch op.Kind {
	case kv.OpGet:
		return Unmarshal(data, &r.Item)
	case kv.OpTxn:
		nested, err := ParseTxnResult(data, op.Txn)
		r.Txn = &nested
		return err
	}
	var f struct {
		idForm
		Created     bool        `json:"created"`
		ModRevision kv.Revision `json:"mod_revision"`
		Deleted     uint64      `json:"deleted"`
		Value       int64       `json:"value"`
		Items       []kv.Item   `json:"items"`
		Count       uint64      `json:"count"`
		More        bool        `json:"more"`
	}
	if err := Unmarshal(data, &f); err != nil {
		return err
	}
	r.Created, r.ModRevision, r.Deleted, r.Number, r.More = f.Created, f.ModRevision, f.Deleted, f.Value, f.More
	r.Items = append(r.Items, f.Items...) // nil if there are none
	if op.Kind == kv.OpEnqueue {
		f.setJobID(r)
	}
	if counts(op) {
		r.Count = f.Count
	}
	return nil
}
