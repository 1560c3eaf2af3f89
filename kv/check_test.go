package kv

import (
	"errors"
	"strings"
	"testing"
	"time"
)

func TestChecksOfRequests(t *testing.T) {
	s := ClusterSettings{MaxKeyBytes: 4, MaxValueBytes: 8, MaxRequestBytes: 8}
	put := func(key string, bytes int) Op { return Op{Kind: OpPut, Key: key, Value: make([]byte, bytes)} }
	otherwise := func(ops ...Op) error { return s.CheckTxn(Txn{Else: ops}) }
	scans := make([]Op, MaxTouchedKeys+1)
	for i := range scans {
		scans[i] = Op{Kind: OpRange, Limit: 1}
	}
	for _, c := range []struct {
		name      string
		got, want error
	}{
		{"the biggest put", otherwise(put("abcd", 8)), nil},
		{"empty key", otherwise(put("", 0)), ErrInvalidArgument},
		{"long key", otherwise(put("abcde", 0)), ErrTooLarge},
		{"long value", s.CheckOp(new(put("a", 9))), ErrTooLarge},
		{"long key of a condition", s.CheckTxn(Txn{If: []Cond{{Key: "abcde"}}}), ErrTooLarge},
		{"long value of a condition", s.CheckCond(&Cond{Key: "a", Value: make([]byte, 9)}), ErrTooLarge},
		{"values in total", otherwise(put("a", 5), put("b", 4)), ErrTooLarge},
		{"keys in total", otherwise(put("abc", 0), put("def", 0), put("ghi", 0)), ErrTooLarge},
		{"page of a load", s.CheckTxn(Txn{Then: []Op{put("a", 5), put("b", 4)}, Patient: true}), nil},
		{"most operations", otherwise(scans[1:]...), nil},
		{"too many operations", otherwise(scans...), ErrTooLarge},
		{"shortest ttl", otherwise(Op{Kind: OpPut, Key: "a", TTL: MinTTL}), nil},
		{"short ttl", otherwise(Op{Kind: OpPut, Key: "a", TTL: MinTTL - 1}), ErrInvalidArgument},
		{"long ttl", otherwise(Op{Kind: OpPut, Key: "a", TTL: MaxTTL + 1}), ErrInvalidArgument},
		{"touch without a ttl", otherwise(Op{Kind: OpTouch, Key: "a"}), ErrInvalidArgument},
		{"content type", otherwise(Op{Kind: OpPut, Key: "a", ContentType: "a\n"}), ErrInvalidArgument},
		{"range without a limit", otherwise(Op{Kind: OpRange}), ErrInvalidArgument},
		{"backward range", otherwise(Op{Kind: OpDeleteRange, Range: Range{"b", "a"}}), ErrInvalidArgument},
		{"long bound", Range{End: strings.Repeat("a", MaxKeyBytesBound+2)}.Check(), ErrTooLarge},
		{"lowest setting", SettingsChange{MaxKeyBytes: new(uint64(MaxKeyBytesFloor))}.Check(), nil},
		{"high setting", SettingsChange{MaxValueBytes: new(uint64(MaxValueBytesBound + 1))}.Check(), ErrInvalidArgument},
		{"negative retention", SettingsChange{HistoryRetention: new(-time.Second)}.Check(), ErrInvalidArgument},
		{"member", MemberSpec{ID: "n1", RaftAddr: "[::1]:1", HTTPAddr: "a:2"}.Check(), nil},
		{"member id with a space", MemberSpec{ID: "n 1", RaftAddr: "a:1", HTTPAddr: "a:2"}.Check(), ErrInvalidArgument},
		{"member with port 0", MemberSpec{ID: "n1", RaftAddr: "a:1", HTTPAddr: "a:0"}.Check(), ErrInvalidArgument},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%s: got %v, want %v", c.name, c.got, c.want)
		}
	}
}

func TestUnmarshalStrictRejectsUnknownFieldsAndTrailingData(t *testing.T) {
	for text, ok := range map[string]bool{`{"keys":1}` + "\n": true, `{"other":1}`: false, `{} {}`: false, `{}}`: false, ``: false} {
		if err := UnmarshalStrict([]byte(text), &Quota{}); (err == nil) != ok {
			t.Errorf("%q: %v", text, err)
		}
	}
}
