package command

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/settkv/sett/internal/feature"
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

// An older node stops at anything that it can't decode, so everything that a command can contain needs a level.
func TestEverythingInACommandHasALevel(t *testing.T) {
	check := func(what string, exists bool, level uint64) {
		if exists != (level != 0) || level > feature.Highest {
			t.Errorf("%s has the feature level %d; give it one from 1 to %d in command.go",
				what, level, feature.Highest)
		}
	}
	for kind, c := range kinds {
		check(fmt.Sprint("command ", kind), c.Name != "", c.level)
		if (c.Name == "") != (c.describe == nil) {
			t.Errorf("command %d has no name or no description", kind)
		}
	}
	for typ, fields := range map[reflect.Type]int{
		reflect.TypeFor[kv.Txn](): 5, reflect.TypeFor[kv.Cond](): 6, reflect.TypeFor[kv.Op](): 20,
		reflect.TypeFor[kv.Query](): 8, reflect.TypeFor[kv.Counter](): 3,
	} {
		if typ.NumField() != fields {
			t.Errorf("%v has %d fields; a new one needs a kind of command with its level", typ, typ.NumField())
		}
	}
}
