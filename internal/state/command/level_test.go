package command

import (
	"fmt"
	"math/bits"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/author"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

func TestCommandLevel(t *testing.T) {
	kinds[KindPin].level = 2
	defer func() { kinds[KindPin].level = feature.Level1 }()
	pin := EncodePin(1, time.Minute)
	for _, c := range []struct {
		cmd  []byte
		want uint64
	}{
		{OfText(KindUnpin, "a"), feature.Level1}, {pin, 2},
		{EncodeOnce(kv.Idempotency{Key: "k"}, 0, pin), 2}, {EncodePermitted("*", pin), 2},
	} {
		if got := Level(c.cmd); got != c.want {
			t.Errorf("command of kind %d: level %d, want %d", c.cmd[0], got, c.want)
		}
	}
}

func TestCommandLevelSeesInsideTransactions(t *testing.T) {
	put, del := kv.Op{Kind: kv.OpPut, Key: "a"}, kv.Op{Kind: kv.OpDelete, Key: "b"}
	plain, err := EncodeTxn(kv.Txn{Then: []kv.Op{put}}, 0, author.Author{})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		level *uint8
		txn   kv.Txn
	}{
		"operation":    {&opLevels[kv.OpDelete], kv.Txn{Then: []kv.Op{put, del}}},
		"other branch": {&opLevels[kv.OpDelete], kv.Txn{Else: []kv.Op{del}, Once: kv.Idempotency{Key: "k"}}},
		"flag":         {&opFlagLevels[opExpiresAt], kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "a", Previous: true, ExpiresAt: codec.TimeOf(1)}}}},
		"target":       {&condTargetLevels[kv.CondVersion], kv.Txn{If: []kv.Cond{{Key: "a", Target: kv.CondVersion, Op: kv.CmpEqual}}}},
		"comparison":   {&condOpLevels[kv.CmpLess], kv.Txn{If: []kv.Cond{{Key: "a", Target: kv.CondVersion, Op: kv.CmpLess}}}},
	} {
		cmd, err := EncodeTxn(c.txn, 0, author.Author{})
		if err != nil {
			t.Fatal(err)
		}
		*c.level = 2
		if with, without := Level(cmd), Level(plain); with != 2 || without != feature.Level1 {
			t.Errorf("%s: level %d with it and %d without, want 2 and 1", name, with, without)
		}
		*c.level = feature.Level1
	}
}

// An older node stops at anything that it can't decode, so everything that a command can contain needs a level.
func TestEverythingInACommandHasALevel(t *testing.T) {
	check := func(what string, exists bool, level uint64) {
		if exists != (level != 0) || level > feature.Highest {
			t.Errorf("%s has the feature level %d; give it one from 1 to %d in level.go or command.go",
				what, level, feature.Highest)
		}
	}
	for kind, c := range kinds {
		check(fmt.Sprint("command ", kind), c.Name != "", c.level)
		if (c.Name == "") != (c.describe == nil) {
			t.Errorf("command %d has no name or no description", kind)
		}
	}
	for i := range 256 {
		check(fmt.Sprint("operation ", i), kv.OpKind(i).String() != "invalid", uint64(opLevels[i]))
		check(fmt.Sprint("flag ", i), bits.OnesCount(uint(i)) == 1 && i&opFlags != 0, uint64(opFlagLevels[i]))
	}
	for typ, fields := range map[reflect.Type]int{
		reflect.TypeFor[kv.Txn](): 5, reflect.TypeFor[kv.Cond](): 6, reflect.TypeFor[kv.Op](): 20,
		reflect.TypeFor[kv.Query](): 8, reflect.TypeFor[kv.Counter](): 3,
	} {
		if typ.NumField() != fields {
			t.Errorf("%v has %d fields; encode a new one behind a flag that has a level, then count it here", typ, typ.NumField())
		}
	}
}
