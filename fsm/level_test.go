package fsm

import (
	"errors"
	"fmt"
	"math/bits"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestCommandLevel(t *testing.T) {
	commandTypes[cmdPin].level = 2
	defer func() { commandTypes[cmdPin].level = firstLevel }()
	pin := EncodePin(1, time.Minute)
	for _, c := range []struct {
		cmd  []byte
		want uint64
	}{{EncodeUnpin("a"), firstLevel}, {pin, 2}, {EncodeOnce(kv.Idempotency{Key: "k"}, 0, pin), 2}, {EncodePermitted(PermitAlways, pin), 2}} {
		if got := CommandLevel(c.cmd); got != c.want {
			t.Errorf("command of kind %d: level %d, want %d", c.cmd[0], got, c.want)
		}
	}
}

func TestCommandLevelSeesInsideTransactions(t *testing.T) {
	for name, c := range map[string]struct {
		level *uint8
		txn   kv.Txn
	}{
		"operation":    {&opLevels[kv.OpDelete], kv.Txn{Then: []kv.Op{put("a", "1"), del("b")}}},
		"other branch": {&opLevels[kv.OpDelete], kv.Txn{Else: []kv.Op{del("b")}, Once: kv.Idempotency{Key: "k"}}},
		"flag":         {&opFlagLevels[opExpiresAt], kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "a", Previous: true, ExpiresAt: timeOf(1)}}}},
		"target":       {&condTargetLevels[kv.CondVersion], kv.Txn{If: []kv.Cond{{Key: "a", Target: kv.CondVersion, Op: kv.CmpEqual}}}},
		"comparison":   {&condOpLevels[kv.CmpLess], kv.Txn{If: []kv.Cond{{Key: "a", Target: kv.CondVersion, Op: kv.CmpLess}}}},
	} {
		cmd, err := EncodeTxn(c.txn, 0)
		if err != nil {
			t.Fatal(err)
		}
		*c.level = 2
		if with, without := CommandLevel(cmd), CommandLevel(mustTxnCommand(t, put("a", "1"))); with != 2 || without != firstLevel {
			t.Errorf("%s: level %d with it and %d without, want 2 and 1", name, with, without)
		}
		*c.level = firstLevel
	}
}

func TestAdditionsOfTheSecondLevelNeedIt(t *testing.T) {
	policy := func(p kv.Permission) []byte {
		return EncodeAccess(kv.AccessChange{SetPolicy: &kv.Policy{Name: "p", Cluster: []kv.Permission{p}}})
	}
	op := func(op kv.Op) []byte { return mustEncode(t, kv.Txn{Else: []kv.Op{op}}) }
	cond := func(c kv.Cond) []byte { return mustEncode(t, kv.Txn{If: []kv.Cond{c}}) }
	for want, cmds := range map[uint64][][]byte{
		firstLevel: {mustEncode(t, goldenTxn()), policy(kv.PermissionMembers), EncodeCompact(1)},
		secondLevel: {
			op(kv.Op{Kind: kv.OpPut, Key: "a", Lease: 1}), op(kv.Op{Kind: kv.OpPut, Key: "a", KeepLease: true}), op(kv.Op{Kind: kv.OpPut, Key: "a", KeepValue: true}),
			op(kv.Op{Kind: kv.OpRange, Query: &kv.Query{}}), op(kv.Op{Kind: kv.OpRange, Query: &kv.Query{Revision: 1}}),
			op(kv.Op{Kind: kv.OpDeleteRange, Previous: true}), op(nested(kv.Txn{})),
			cond(kv.Cond{Range: &kv.Range{}, Target: kv.CondVersion, Op: kv.CmpEqual}), cond(kv.Cond{Key: "a", Target: kv.CondLease, Op: kv.CmpEqual}),
			cond(kv.Cond{Key: "a", Target: kv.CondValue, Op: kv.CmpNotEqual}), policy(kv.PermissionCompact), EncodeCompactOnce(1),
		},
	} {
		for _, cmd := range cmds {
			if got := CommandLevel(cmd); got != want {
				t.Errorf("%s: level %d, want %d", describeCommand(cmd), got, want)
			}
		}
	}
}

// A node of the second level stops at metadata that it does not know.
func TestSecondLevelStoresNoLaterMetadata(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.apply(EncodeLevel(secondLevel), EncodeLead(timeOf(5)), EncodeAccess(kv.AccessChange{
		Enable: true, SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken: &kv.Token{Name: "admin", Policy: "admin"},
	}))
	if got := string(encodeJSON(m.metadata.access.accessJSON)); got != `{"enabled":true}` || m.metadata.terms != nil {
		t.Errorf("the metadata has %s and the terms %v", got, m.metadata.terms)
	}
}

// An older node stops at anything that it can't decode, so everything that a command can contain needs a level.
func TestEverythingInACommandHasALevel(t *testing.T) {
	check := func(what string, exists bool, level uint64) {
		if exists != (level != 0) || level > Level {
			t.Errorf("%s has the feature level %d; give it one from 1 to %d in level.go or command.go", what, level, Level)
		}
	}
	for kind, c := range commandTypes {
		check(fmt.Sprint("command ", kind), c.apply != nil, c.level)
		if c.apply != nil && (c.name == "" || c.describe == nil) {
			t.Errorf("command %d has no name or no description", kind)
		}
	}
	for i := range 256 {
		check(fmt.Sprint("operation ", i), kv.OpKind(i).String() != "invalid", uint64(opLevels[i]))
		check(fmt.Sprint("flag ", i), bits.OnesCount(uint(i)) == 1 && i&opFlags != 0, uint64(opFlagLevels[i]))
	}
	for typ, fields := range map[reflect.Type]int{reflect.TypeFor[kv.Txn](): 5, reflect.TypeFor[kv.Cond](): 6, reflect.TypeFor[kv.Op](): 17, reflect.TypeFor[kv.Query](): 8} {
		if typ.NumField() != fields {
			t.Errorf("%v has %d fields; encode a new one behind a flag that has a level, then count it here", typ, typ.NumField())
		}
	}
}

// TestHigherLevelStopsBeforeTheData receives an unknown feature level from the log and from a snapshot. In both cases
// the level must be recorded, the machine must fail, and its data must be unchanged.
func TestHigherLevelStopsBeforeTheData(t *testing.T) {
	t.Parallel()
	for name, receive := range map[string]func(t *testing.T, m *machine){
		"log": func(_ *testing.T, m *machine) { m.apply(EncodeLevel(Level + 1)) },
		"snapshot": func(t *testing.T, m *machine) {
			newer := newMachine(t)
			newer.mustTxn(put("newer", "1"))
			newer.state.level = Level + 1
			newer.snapshot()
			if err := m.receive(newer); !errors.Is(err, kv.ErrUnknownVersion) {
				t.Errorf("install: %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.mustTxn(put("older", "1"))
			before := m.store.Engine().State()
			var reported uint64
			var failed error
			m.onLevel = func(level uint64) error { reported = level; return nil }
			m.onFatal = func(err error) { failed = err }
			receive(t, m)
			if reported != Level+1 {
				t.Errorf("level %d was recorded, want %d", reported, Level+1)
			}
			if !errors.Is(failed, kv.ErrUnknownVersion) || !strings.Contains(failed.Error(), fmt.Sprintf("is at feature level %d and this version of sett knows levels up to %d;", Level+1, Level)) {
				t.Errorf("the machine failed with %v", failed)
			}
			if after := m.store.Engine().State(); string(after) != string(before) {
				t.Errorf("the data went from %x to %x", before, after)
			}
		})
	}
}

func TestOlderStateIsNotCorrupt(t *testing.T) {
	t.Parallel()
	if _, err := decodeState([]byte{stateVersion - 1}); !errors.Is(err, kv.ErrUnknownVersion) || !strings.Contains(err.Error(), "older") {
		t.Errorf("%v", err)
	}
}
