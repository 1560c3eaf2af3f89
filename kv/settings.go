package kv

import (
	"cmp"
	"strings"
	"time"
)

// ClusterSettings are the settings whose effect a client can observe. They are replicated
// and equal on every node. Sizes are in bytes. HistoryRetentionBytes 0 means no bound.
//
// The JSON names are part of the log and of the data store, and must never change.
type ClusterSettings struct {
	HistoryRetention      time.Duration `json:"HistoryRetention"`
	HistoryRetentionBytes uint64        `json:"HistoryRetentionBytes"`
	MaxKeyBytes           uint64        `json:"MaxKeyBytes"`
	MaxValueBytes         uint64        `json:"MaxValueBytes"`
	MaxRequestBytes       uint64        `json:"MaxRequestBytes"`
	// MaxRevisionKeys is the number of keys that the delete of a range may remove. Other writes and a lease may have a
	// tenth of it, and at least MaxTouchedKeys. It is 0 until the cluster has feature level 3; see RevisionKeys.
	MaxRevisionKeys uint64 `json:"MaxRevisionKeys,omitempty"`
	// UndoWindow is how long the history outlasts HistoryRetention and the compactions of etcd's clients, counted from each change.
	// UndoWindowBytes bounds the keys and values that were written within it. Both are 0 until the cluster has feature level 3.
	UndoWindow      time.Duration `json:"UndoWindow,omitempty"`
	UndoWindowBytes uint64        `json:"UndoWindowBytes,omitempty"`
	// PreferredLeaders has the ids of the nodes that should lead, separated by commas. It needs feature level 5.
	PreferredLeaders string `json:"PreferredLeaders,omitempty"`
}

// PreferredLeaderIDs returns the ids in PreferredLeaders.
func (s ClusterSettings) PreferredLeaderIDs() []string {
	return strings.FieldsFunc(s.PreferredLeaders, func(c rune) bool { return c == ',' || c == ' ' })
}

// Portable returns s without the settings that name nodes. Backups and standbys get only the rest.
func (s ClusterSettings) Portable() ClusterSettings {
	s.PreferredLeaders = ""
	return s
}

// UndoBudget returns the bytes that the undo window may have, or 0 if there is none. HistoryRetentionBytes bounds it too.
func (s ClusterSettings) UndoBudget() uint64 {
	if s.UndoWindow == 0 {
		return 0
	}
	return min(cmp.Or(s.UndoWindowBytes, DefaultUndoWindowBytes), cmp.Or(s.HistoryRetentionBytes, HistoryBytesBound))
}

// ReplacedBudget returns the bytes that the history and the data of all restores but the newest may have together.
func (s ClusterSettings) ReplacedBudget() uint64 {
	return cmp.Or(s.UndoBudget(), s.HistoryRetentionBytes, s.UndoWindowBytes, DefaultUndoWindowBytes)
}

// RestoreUndoWindow returns how long a cluster keeps the data that its newest restore has replaced. An endless
// retention does not count: it leaves compaction to a client of etcd's API, which can't discard that data.
func (s ClusterSettings) RestoreUndoWindow() time.Duration {
	if s.HistoryRetention >= HistoryRetentionBound {
		return s.UndoWindow
	}
	return max(s.UndoWindow, s.HistoryRetention)
}

// DefaultUndoWindowBytes is the default of ClusterSettings.UndoWindowBytes.
const DefaultUndoWindowBytes = 1 << 30

// RevisionKeys returns the limit that MaxRevisionKeys sets.
func (s ClusterSettings) RevisionKeys() int {
	return int(min(max(s.MaxRevisionKeys, MaxRevisionKeysFloor), MaxRevisionKeysBound))
}

// SettingsChange changes the cluster settings whose fields are not nil.
type SettingsChange struct {
	HistoryRetention      *time.Duration `json:"history_retention,omitempty"`
	HistoryRetentionBytes *uint64        `json:"history_retention_bytes,omitempty"`
	MaxKeyBytes           *uint64        `json:"max_key_bytes,omitempty"`
	MaxValueBytes         *uint64        `json:"max_value_bytes,omitempty"`
	MaxRequestBytes       *uint64        `json:"max_request_bytes,omitempty"`
	MaxRevisionKeys       *uint64        `json:"max_revision_keys,omitempty"`
	UndoWindow            *time.Duration `json:"undo_window,omitempty"`
	UndoWindowBytes       *uint64        `json:"undo_window_bytes,omitempty"`
	PreferredLeaders      *string        `json:"preferred_leaders,omitzero"` // "" prefers no node
}

// Apply returns s with the change applied. A change that lowers HistoryRetention lowers UndoWindow to the same, unless it sets that
// too: its sender wants the older history to go.
func (c SettingsChange) Apply(s ClusterSettings) ClusterSettings {
	if c.HistoryRetention != nil {
		if *c.HistoryRetention < s.HistoryRetention {
			s.UndoWindow = min(s.UndoWindow, *c.HistoryRetention)
		}
		s.HistoryRetention = *c.HistoryRetention
	}
	if c.UndoWindow != nil {
		s.UndoWindow = *c.UndoWindow
	}
	if c.PreferredLeaders != nil {
		s.PreferredLeaders = *c.PreferredLeaders
		s.PreferredLeaders = strings.Join(s.PreferredLeaderIDs(), ",")
	}
	for _, f := range []struct{ to, from *uint64 }{
		{&s.HistoryRetentionBytes, c.HistoryRetentionBytes}, {&s.MaxKeyBytes, c.MaxKeyBytes},
		{&s.MaxValueBytes, c.MaxValueBytes}, {&s.MaxRequestBytes, c.MaxRequestBytes},
		{&s.MaxRevisionKeys, c.MaxRevisionKeys}, {&s.UndoWindowBytes, c.UndoWindowBytes},
	} {
		if f.from != nil {
			*f.to = *f.from
		}
	}
	return s
}

// Upper bounds of the cluster settings. They follow from the store's design.
//
// Invariant (bounded apply): a transaction touches at most 64 MiB, so a bigger request can't
// be applied. The engine adds bytes to each key, so a key must be shorter than its limit.
// That limit is below 64 KiB, and the history needs up to two bytes for each byte of a key. Hashing
// longer keys would lose their order.
const (
	MaxKeyBytesBound      = 28 << 10
	MaxValueBytesBound    = 32 << 20
	MaxRequestBytesBound  = 64 << 20
	MaxRevisionKeysBound  = 10_000_000
	HistoryRetentionBound = 100 * 365 * 24 * time.Hour
	HistoryBytesBound     = 1 << 50
)

// Lower bounds of the cluster settings. With lower values clients could hardly write
// anything to the store.
const (
	MaxKeyBytesFloor     = 64
	MaxValueBytesFloor   = 64
	MaxRequestBytesFloor = 1 << 20
	MaxRevisionKeysFloor = MaxTouchedKeys
	UndoWindowBytesFloor = 1 << 20
)
