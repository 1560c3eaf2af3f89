package kv

import (
	"crypto/sha256"
	"time"
)

// MaxRestoredCount is the highest revision, and the highest version of a key, from which a restored store goes on. A backup
// could name any number.
const MaxRestoredCount = 1 << 62

// LostRevisions is the least number of revisions that a cluster skips after it may have lost changes. It exceeds the
// number by which a standby, the survivor of a lost quorum, or the last backup of a lost cluster can be behind.
const LostRevisions = 1_000_000_000

// BackupHeader describes a backup of the data.
type BackupHeader struct {
	ClusterID string
	Node      string // name of the node that wrote the backup
	CreatedAt time.Time
	// Base is the revision of the backup that this one continues. It is 0 for a full backup.
	Base Revision
	// Revision is the revision of the content.
	Revision Revision
	// Keys and Bytes estimate the number of entries and the size of their keys and values. They are 0 if nothing is known.
	Keys, Bytes uint64
	// RequiresTokens is set if the cluster required tokens. The backups of versions before 0.4.0 don't record that.
	RequiresTokens bool
}

// BackupEntry is a key in a backup. If Deleted is set, only the Item's Key and ModRevision are set, and the backup that
// this one continues may contain the key.
//
// An entry without a key is a lease without keys. Only Item.Lease, LeaseTTL and LeaseOwner are set then. Imports from etcd have such
// entries; a cluster's own backups don't.
type BackupEntry struct {
	Item    Item
	Deleted bool
	// LeaseTTL and LeaseOwner describe Item.Lease, if that is not 0.
	LeaseTTL   time.Duration
	LeaseOwner string
}

// Backup iterates over the content of a backup. A full backup has each key once; in an incremental one, the last entry of a key
// counts. Only one goroutine may use it.
type Backup interface {
	Header() BackupHeader
	// Next moves to the next entry and reports whether there is one.
	Next() bool
	// Entry returns the current entry. Its value is valid until the next call of Next.
	Entry() *BackupEntry
	// Err returns the error that ended the iteration, or nil at the end of the content.
	Err() error
	Close()
}

// BackupFiles is a backup that is read from files.
type BackupFiles interface {
	Backup
	// SHA256 returns a hash that identifies the files. It is valid after Next has returned false without an error.
	SHA256() [sha256.Size]byte
}

// BackupQuery selects the content of a backup.
type BackupQuery struct {
	// Since, if not 0, limits the backup to the changes after that revision, deletions included.
	Since Revision
	// Replaced, if not 0, selects the data that a restore or a standby's new copy has replaced, by its last revision.
	// Since and Revision must then be 0.
	Replaced Revision
	ReadOptions
}

// CheckKeptRevision returns an error unless a cluster at revision current can continue at a backup's revision rev. Revisions
// never fall or repeat, because clients may have seen them.
func CheckKeptRevision(rev, current Revision) *Error {
	switch {
	case rev <= current:
		return NotApplied(CodeConflict, "the data is of revision %d, but this cluster has reached revision %d, and revisions can only rise: use a new cluster", rev, current)
	case rev > MaxRestoredCount:
		return NotApplied(CodeInvalidArgument, "the data is of revision %d, and a cluster can continue at %d at most", rev, uint64(MaxRestoredCount))
	}
	return nil
}

// Restored is the result of a restore.
type Restored struct {
	// Revision is the revision at which the restored data replaced the old data.
	Revision Revision
	Keys     uint64
	SHA256   [sha256.Size]byte // identifies the restored files
	// Repeated reports that the data was already there, because this restore repeats the one before it.
	Repeated bool
}
