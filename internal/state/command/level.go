package command

import (
	"slices"
	"strings"

	"github.com/settkv/sett/internal/base/author"
	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

// The feature levels of the parts of a transaction. A kind, target or comparison without a level is invalid.
var (
	opLevels = [256]uint8{
		kv.OpPut: feature.Base, kv.OpDelete: feature.Base, kv.OpIncr: feature.Base, kv.OpAppend: feature.Base,
		kv.OpTouch: feature.Base, kv.OpGet: feature.Base, kv.OpRange: feature.Base, kv.OpDeleteRange: feature.Base,
		kv.OpTxn: feature.ExtendedTxns, kv.OpEnqueue: feature.Queues, kv.OpTake: feature.Queues,
	}
	opFlagLevels = [256]uint8{
		opPrevious: feature.Base, opReverse: feature.Base, opKeysOnly: feature.Base, opExpiresAt: feature.Base,
		opLease: feature.Leases, opKeepLease: feature.Leases,
		opKeepValue: feature.ExtendedTxns, opQuery: feature.ExtendedTxns,
	}
	condTargetLevels = [256]uint8{
		kv.CondModRevision: feature.Base, kv.CondCreateRevision: feature.Base, kv.CondVersion: feature.Base,
		kv.CondExists: feature.Base, kv.CondValue: feature.Base,
		kv.CondLease: feature.Leases, kv.CondInteger: feature.Integers,
	}
	condOpLevels = [256]uint8{
		kv.CmpEqual: feature.Base, kv.CmpNotEqual: feature.Base, kv.CmpLess: feature.Base, kv.CmpGreater: feature.Base,
		kv.CmpLessEqual: feature.Base, kv.CmpGreaterEqual: feature.Base,
	}
)

// Level returns the feature level that a valid command needs, with all conditions, operations and flags of a
// transaction. The command must not be proposed while the cluster's level is lower.
func Level(cmd []byte) uint64 {
	c, err := Parse(cmd)
	if err != nil {
		return feature.Base
	}
	level := c.level
	if c.Aliased || c.Numbered || c.Author != (author.Author{}) {
		level = max(level, feature.KeyAliases, feature.NumberedWrites, feature.Authors)
	}
	// Decoding a transaction is expensive, and none of its parts needs more than maxTxnLevel.
	isTxn := c.Kind == KindTxn || c.Kind == KindPastTxn
	if c.contentLevel == nil || isTxn && level >= maxTxnLevel {
		return level
	}
	return max(level, c.contentLevel(c.Body))
}

// maxTxnLevel is the highest level of a part of a transaction.
var maxTxnLevel = uint64(max(feature.Delays,
	slices.Max(slices.Concat(opLevels[:], opFlagLevels[:], condTargetLevels[:], condOpLevels[:]))))

func txnLevel(body []byte) uint64 {
	t, _ := checkTxn(body) // EncodeTxn or Check has validated it
	var level uint8
	for c, op := range t.Parts {
		// At the first level, a condition has a key, values compare for equality, and a delete range returns no items.
		newCondition := c != nil && (c.Range != nil || c.Target == kv.CondValue && c.Op != kv.CmpEqual)
		if newCondition || op != nil && op.Kind == kv.OpDeleteRange && op.Previous {
			level = max(level, feature.ExtendedTxns)
		}
		if c != nil {
			level = max(level, condTargetLevels[c.Target], condOpLevels[c.Op])
			continue
		}
		level = max(level, opLevels[op.Kind])
		if op.Counter != nil {
			level = max(level, feature.Integers)
		}
		if op.Delay != 0 {
			level = max(level, feature.Delays)
		}
		for flags := flagsOf(op); flags != 0; flags &= flags - 1 {
			level = max(level, opFlagLevels[flags&-flags]) // the lowest bit
		}
	}
	return uint64(level)
}

// MaxMetadataBytes is the size of the biggest record that takes only one value of the data store.
const MaxMetadataBytes = 256 << 10

// IsBig reports whether a record, which may be nil, needs feature.BigMetadata.
func IsBig[T kv.Policy | kv.Token](record *T) bool {
	return len(codec.EncodeJSON(record)) > MaxMetadataBytes
}

func standbyLevel(body []byte) uint64 {
	d := codec.Decoder{Buf: body}
	step := DecodeStandby(&d).Step
	if step == StandbyChange {
		r := codec.FromJSON[pair.Record](&d)
		marked := r.Enrolled || r.Unconfirmed || r.Restored || r.Vouched
		if len(r.Members)+len(r.Watches)+len(r.Family()) > 0 || r.Traits != nil || marked {
			return max(feature.Watches, feature.SourceSurveys)
		}
	}
	if step == StandbyErase {
		return feature.SourceSurveys
	}
	if step != StandbyAccess {
		return feature.Standby
	}
	m := codec.FromJSON[Mirror](&d)
	if hasBig(m.Policies) || hasBig(m.Tokens) {
		return feature.BigMetadata
	}
	return feature.Standby
}

func hasBig[T kv.Policy | kv.Token](list []Mirrored[T]) bool {
	return slices.ContainsFunc(list, func(m Mirrored[T]) bool { return IsBig(&m.Entry) })
}

func backupsLevel(body []byte) uint64 {
	if len(body) > MaxMetadataBytes {
		return feature.BigMetadata
	}
	return feature.BackupRecord
}

func accessLevel(body []byte) uint64 {
	c := codec.FromJSON[kv.AccessChange](&codec.Decoder{Buf: body})
	p, t := c.SetPolicy, c.SetToken
	switch {
	case IsBig(p) || IsBig(t):
		return feature.BigMetadata
	case c.Edit != nil || c.KeepSecret,
		p != nil && (len(p.Ranges) > 0 || !kv.ValidName(p.Name) || slices.Contains(p.Cluster, kv.PermissionAudit)),
		t != nil && (t.User || t.MorePolicies != "" || t.Since != 0 || !kv.ValidName(t.Name) || !kv.ValidName(t.Policy)):
		return feature.Users
	case p != nil && slices.Contains(p.Cluster, kv.PermissionCompact):
		return feature.EtcdCompact
	}
	return feature.Base
}

func initLevel(body []byte) uint64 {
	c := codec.FromJSON[Init](&codec.Decoder{Buf: body})
	if c.EtcdEnd != (EtcdEntry{}) {
		return feature.TakeoverEnd
	}
	if s := c.Settings; s.MaxRevisionKeys != 0 || s.UndoWindow != 0 || s.UndoWindowBytes != 0 || c.EtcdID != 0 {
		return max(feature.RevisionKeys, feature.UndoWindow, feature.EtcdID)
	}
	return feature.Base
}

func settingsLevel(body []byte) uint64 {
	c := codec.FromJSON[kv.SettingsChange](&codec.Decoder{Buf: body})
	if c.PreferredLeaders != nil {
		return feature.PreferredLeaders
	}
	if c.MaxRevisionKeys != nil || c.UndoWindow != nil || c.UndoWindowBytes != nil {
		return max(feature.RevisionKeys, feature.UndoWindow)
	}
	return feature.Base
}

func quotaLevel(body []byte) uint64 {
	if strings.Count(DecodeQuota(&codec.Decoder{Buf: body}).Directory, "/") > kv.MaxDirectoryLevels {
		return feature.DeepQuotas
	}
	return feature.Base
}

func memberLevel(body []byte) uint64 {
	if r := codec.FromJSON[kv.MemberRecord](&codec.Decoder{Buf: body}); r.Number != 0 || r.PeerURLs != "" || r.Learner || r.EtcdURL != "" {
		return feature.Roster
	}
	return feature.Base
}
