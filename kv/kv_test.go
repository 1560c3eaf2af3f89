package kv

import "testing"

func TestReadOnly(t *testing.T) {
	reads := []Op{{Kind: OpGet}, {Kind: OpRange}}
	if !(Txn{}).ReadOnly() || !(Txn{If: []Cond{{Key: "a"}}, Then: reads, Else: reads}).ReadOnly() {
		t.Error("a transaction of reads is not read-only")
	}
	for _, kind := range []OpKind{OpPut, OpDelete, OpIncr, OpAppend, OpTouch, OpDeleteRange} {
		op := Op{Kind: kind}
		if (Txn{Then: append(reads, op)}).ReadOnly() || (Txn{Then: reads, Else: []Op{op}}).ReadOnly() {
			t.Errorf("%s is read-only", kind)
		}
	}
}

func TestPartsVisitsConditionsAndBothBranches(t *testing.T) {
	txn := Txn{If: []Cond{{Key: "a"}, {Key: "b"}}, Then: []Op{{Key: "c"}, {Key: "d"}}, Else: []Op{{Key: "e"}}}
	for _, want := range []string{"a", "abc", "abcde"} { // the loop may end anywhere
		got := ""
		for c, op := range txn.Parts {
			if c != nil {
				got += c.Key
			}
			if op != nil {
				got += op.Key
			}
			if len(got) == len(want) {
				break
			}
		}
		if got != want {
			t.Errorf("visited %q, want %q", got, want)
		}
	}
	ops := ""
	for op := range txn.Ops {
		ops += op.Key
	}
	if ops != "cde" {
		t.Errorf("the operations are %q", ops)
	}
	limits := ClusterSettings{MaxKeyBytes: 1, MaxRequestBytes: 5}
	if n := testing.AllocsPerRun(10, func() {
		if txn.ReadOnly() || limits.CheckTxn(txn) != nil {
			t.Error("the transaction is read-only or invalid")
		}
	}); n != 0 {
		t.Errorf("walking a transaction allocates %v times", n)
	}
}
