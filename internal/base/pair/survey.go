package pair

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// Role is a source's own part in a pair. Its fields are those of a kv.StandbyStatus.
type Role struct {
	Phase              kv.StandbyPhase
	SourceID, WriterID string
	Lag                time.Duration
	Fork               kv.StandbyFork
}

// RoleSource is a Source that can be a standby itself.
type RoleSource interface {
	// HeadWithRole is like Head, and also sets the Role of a cluster that takes writes.
	HeadWithRole(ctx context.Context) (Head, error)
}

// Traits has the settings of a node that a standby can't copy, and needs in order to replace that node.
type Traits struct {
	// Features is nil for a node of version 0.2.0.
	Features *kv.NodeFeatures `json:"features,omitzero"`
	// Closed is set if clients must log in.
	Closed           bool `json:"closed,omitzero"`
	NeedsCertificate bool `json:"needs_certificate,omitzero"`
	Backups          bool `json:"backups,omitzero"`
	EncryptedBackups bool `json:"encrypted_backups,omitzero"`
	// DiskFull is set only for the members of a standby, and is not stored.
	DiskFull bool `json:"-"`
}

// TraitsOf returns the traits of a node of Sett.
func TraitsOf(s *kv.Status, closed bool) Traits {
	return Traits{
		Features: s.Features, Closed: closed, NeedsCertificate: s.NeedsCertificate,
		Backups: s.Backup.Scheduled, EncryptedBackups: s.Backup.Scheduled && s.Backup.Encrypted,
	}
}

// Survey has the facts about a source that change seldom.
type Survey struct {
	Traits Traits
	// Erased is kv.Status.ErasedRevision.
	Erased kv.Revision
	// Level is the feature level of a source of the kind Sett.
	Level uint64
	// Emulated is set if a source of the kind etcd is a cluster of Sett.
	Emulated bool
}

// LogSource is a Source whose Raft log reveals a restore, which its ErrGap does not name.
type LogSource interface {
	// WasRestored reports whether the source was restored since it had the revision rev.
	WasRestored(ctx context.Context, rev kv.Revision) (bool, error)
}
