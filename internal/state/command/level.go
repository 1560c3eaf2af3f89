package command

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/author"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

// The feature level says which commands and formats every member of a cluster supports. It is replicated and never
// falls. No node writes anything that needs a higher level than the cluster's.
const (
	FirstLevel = 1
	// SecondLevel adds leases, nested transactions, queries, and conditions over ranges (ADR 0039).
	SecondLevel = 2
	// ThirdLevel adds the setting of the keys in a revision, aliases of idempotency keys, and the list of terms
	// (ADR 0044). It also adds users, several policies for a token, ranges in policies, numbered writes (ADR 0046),
	// authors and the undo window (ADR 0049), and quotas of deep directories (ADR 0035).
	ThirdLevel = 3
	// FourthLevel adds the commands and the state of version 0.2.0. docs/reference/versions.md lists them.
	FourthLevel = 4
	// MaxLevel is the highest level that this version knows.
	MaxLevel = FourthLevel
)

// The feature levels of the parts of a transaction. A kind, target or comparison without a level is invalid.
var (
	opLevels = [256]uint8{
		kv.OpPut: 1, kv.OpDelete: 1, kv.OpIncr: 1, kv.OpAppend: 1, kv.OpTouch: 1, kv.OpGet: 1, kv.OpRange: 1, kv.OpDeleteRange: 1, kv.OpTxn: 2,
		kv.OpEnqueue: 4, kv.OpTake: 4,
	}
	opFlagLevels     = [256]uint8{opPrevious: 1, opReverse: 1, opKeysOnly: 1, opExpiresAt: 1, opLease: 2, opKeepValue: 2, opKeepLease: 2, opQuery: 2}
	condTargetLevels = [256]uint8{
		kv.CondModRevision: 1, kv.CondCreateRevision: 1, kv.CondVersion: 1, kv.CondExists: 1, kv.CondValue: 1,
		kv.CondLease: 2, kv.CondInteger: 4,
	}
	condOpLevels = [256]uint8{
		kv.CmpEqual: 1, kv.CmpNotEqual: 1, kv.CmpLess: 1, kv.CmpGreater: 1, kv.CmpLessEqual: 1, kv.CmpGreaterEqual: 1,
	}
)

// Level returns the feature level that a valid command needs, with all conditions, operations and flags of a
// transaction. The command must not be proposed while the cluster's level is lower.
func Level(cmd []byte) uint64 {
	c, err := Parse(cmd)
	if err != nil {
		return FirstLevel
	}
	level := c.level
	if c.Aliased || c.Numbered || c.Author != (author.Author{}) {
		level = max(level, ThirdLevel)
	}
	// Decoding a transaction is expensive, and none of its parts needs more than maxTxnLevel.
	isTxn := c.Kind == KindTxn || c.Kind == KindPastTxn
	if c.contentLevel == nil || isTxn && level >= maxTxnLevel {
		return level
	}
	return max(level, c.contentLevel(c.Body))
}

// maxTxnLevel is the highest level of a part of a transaction.
var maxTxnLevel = uint64(slices.Max(slices.Concat(opLevels[:], opFlagLevels[:], condTargetLevels[:], condOpLevels[:])))

func txnLevel(body []byte) uint64 {
	t, _ := checkTxn(body) // EncodeTxn or Check has validated it
	var level uint8
	for c, op := range t.Parts {
		// At the first level, a condition has a key, values compare for equality, and a delete range returns no items.
		newCondition := c != nil && (c.Range != nil || c.Target == kv.CondValue && c.Op != kv.CmpEqual)
		if newCondition || op != nil && op.Kind == kv.OpDeleteRange && op.Previous {
			level = max(level, SecondLevel)
		}
		if c != nil {
			level = max(level, condTargetLevels[c.Target], condOpLevels[c.Op])
			continue
		}
		level = max(level, opLevels[op.Kind])
		if op.Counter != nil {
			level = max(level, FourthLevel)
		}
		for flags := flagsOf(op); flags != 0; flags &= flags - 1 {
			level = max(level, opFlagLevels[flags&-flags]) // the lowest bit
		}
	}
	return uint64(level)
}

func accessLevel(body []byte) uint64 {
	c := codec.FromJSON[kv.AccessChange](&codec.Decoder{Buf: body})
	p, t := c.SetPolicy, c.SetToken
	switch {
	case c.Edit != nil || c.KeepSecret,
		p != nil && (len(p.Ranges) > 0 || !kv.ValidName(p.Name) || slices.Contains(p.Cluster, kv.PermissionAudit)),
		t != nil && (t.User || t.MorePolicies != "" || t.Since != 0 || !kv.ValidName(t.Name) || !kv.ValidName(t.Policy)):
		return ThirdLevel
	case p != nil && slices.Contains(p.Cluster, kv.PermissionCompact):
		return SecondLevel
	}
	return FirstLevel
}

func initLevel(body []byte) uint64 {
	c := codec.FromJSON[Init](&codec.Decoder{Buf: body})
	if c.EtcdEnd != (EtcdEntry{}) {
		return FourthLevel
	}
	if s := c.Settings; s.MaxRevisionKeys != 0 || s.UndoWindow != 0 || s.UndoWindowBytes != 0 || c.EtcdID != 0 {
		return ThirdLevel
	}
	return FirstLevel
}

func settingsLevel(body []byte) uint64 {
	if c := codec.FromJSON[kv.SettingsChange](&codec.Decoder{Buf: body}); c.MaxRevisionKeys != nil || c.UndoWindow != nil || c.UndoWindowBytes != nil {
		return ThirdLevel
	}
	return FirstLevel
}

func quotaLevel(body []byte) uint64 {
	if strings.Count(DecodeQuota(&codec.Decoder{Buf: body}).Directory, "/") > kv.MaxDirectoryLevels {
		return ThirdLevel
	}
	return FirstLevel
}

func memberLevel(body []byte) uint64 {
	if r := codec.FromJSON[kv.MemberRecord](&codec.Decoder{Buf: body}); r.Number != 0 || r.PeerURLs != "" || r.Learner || r.EtcdURL != "" {
		return ThirdLevel
	}
	return FirstLevel
}
