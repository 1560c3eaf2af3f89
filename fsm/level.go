package fsm

import (
	"fmt"
	"slices"

	"github.com/settkv/sett/kv"
)

// The feature level says which commands and formats every member of a cluster supports. It is replicated and never
// falls. No node writes anything that needs a higher level than the cluster's.
const (
	firstLevel = 1
	// secondLevel adds leases, nested transactions, queries, and conditions over ranges (ADR 0039).
	secondLevel = 2
	// thirdLevel adds the setting of the keys in a revision, aliases of idempotency keys, and the list of terms
	// (ADR 0044).
	thirdLevel = 3
)

// Level is the highest feature level that this version knows.
const Level = thirdLevel

// The feature levels of the parts of a transaction. A kind, target or comparison without a level is invalid.
var (
	opLevels = [256]uint8{
		kv.OpPut: 1, kv.OpDelete: 1, kv.OpIncr: 1, kv.OpAppend: 1, kv.OpTouch: 1, kv.OpGet: 1, kv.OpRange: 1, kv.OpDeleteRange: 1, kv.OpTxn: 2,
	}
	opFlagLevels     = [256]uint8{opPrevious: 1, opReverse: 1, opKeysOnly: 1, opExpiresAt: 1, opLease: 2, opKeepValue: 2, opKeepLease: 2, opQuery: 2}
	condTargetLevels = [256]uint8{kv.CondModRevision: 1, kv.CondCreateRevision: 1, kv.CondVersion: 1, kv.CondExists: 1, kv.CondValue: 1, kv.CondLease: 2}
	condOpLevels     = [256]uint8{kv.CmpEqual: 1, kv.CmpNotEqual: 1, kv.CmpLess: 1, kv.CmpGreater: 1, kv.CmpLessEqual: 1, kv.CmpGreaterEqual: 1}
)

// CommandLevel returns the feature level that a valid command needs, with all conditions, operations and flags of a
// transaction. The command must not be proposed while the cluster's level is lower.
func CommandLevel(cmd []byte) uint64 {
	c, err := parseCommand(cmd)
	switch {
	case err != nil:
		return firstLevel
	case c.aliased:
		return thirdLevel
	case c.contentLevel != nil:
		return max(c.level, c.contentLevel(c.body))
	}
	return c.level
}

func txnLevel(body []byte) uint64 {
	t, _ := checkTxn(body) // EncodeTxn or Check has validated it
	var level uint8
	for c, op := range t.Parts {
		// At the first level, a condition has a key, values compare for equality, and a delete range returns no items.
		if c != nil && (c.Range != nil || c.Target == kv.CondValue && c.Op != kv.CmpEqual) || op != nil && op.Kind == kv.OpDeleteRange && op.Previous {
			level = max(level, secondLevel)
		}
		if c != nil {
			level = max(level, condTargetLevels[c.Target], condOpLevels[c.Op])
			continue
		}
		level = max(level, opLevels[op.Kind])
		for flags := flagsOf(op); flags != 0; flags &= flags - 1 {
			level = max(level, opFlagLevels[flags&-flags]) // the lowest bit
		}
	}
	return uint64(level)
}

func accessLevel(body []byte) uint64 {
	if p := fromJSON[kv.AccessChange](&decoder{b: body}).SetPolicy; p != nil && slices.Contains(p.Cluster, kv.PermissionCompact) {
		return secondLevel
	}
	return firstLevel
}

func initLevel(body []byte) uint64 {
	if fromJSON[initCommand](&decoder{b: body}).Settings.MaxRevisionKeys != 0 {
		return thirdLevel
	}
	return firstLevel
}

func settingsLevel(body []byte) uint64 {
	if fromJSON[kv.SettingsChange](&decoder{b: body}).MaxRevisionKeys != nil {
		return thirdLevel
	}
	return firstLevel
}

// EncodeLevel encodes the command that raises the cluster's feature level.
func EncodeLevel(level uint64) []byte { return encodeNumbers(cmdLevel, level) }

func (b *batch) raiseLevel(d *decoder) (Result, error) {
	level, err := d.uvarint(), d.end()
	if err == nil && level > b.f.state.level {
		if err = b.f.enter(level); err == nil {
			b.f.state.level, b.changed = level, true
		}
	}
	return Result{Txn: kv.TxnResult{Succeeded: true}}, err
}

// CheckLevel returns an error that matches kv.ErrUnknownVersion if this version does not support the feature level of a
// cluster.
func CheckLevel(level uint64) error {
	if level > Level {
		return fmt.Errorf("the cluster is at feature level %d and this version of sett knows levels up to %d; the data was %w", level, Level, kv.ErrUnknownVersion)
	}
	return nil
}

// enter must be called before anything that needs the feature level is written to the data store.
func (f *FSM) enter(level uint64) error {
	if err := f.onLevel(level); err != nil {
		return fmt.Errorf("record feature level %d: %w", level, err)
	}
	return CheckLevel(level)
}
