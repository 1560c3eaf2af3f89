package role

import (
	"context"

	"github.com/settkv/sett/kv"
)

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
	// Emulated is set if a source of the kind etcd is a cluster of Sett.
	Emulated bool
}

// LogSource is a Source whose Raft log reveals a restore, which its ErrGap does not name.
type LogSource interface {
	// WasRestored reports whether the source was restored since it had the revision rev.
	WasRestored(ctx context.Context, rev kv.Revision) (bool, error)
}
