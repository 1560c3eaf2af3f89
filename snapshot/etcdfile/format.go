package etcdfile

import "encoding/binary"

// The buckets of etcd's database.
const (
	// KeyBucket has every change that was not compacted, under its ChangeKey.
	KeyBucket = "key"
	// LeaseBucket has the leases under their ids, as big-endian u64.
	LeaseBucket   = "lease"
	MetaBucket    = "meta"
	MembersBucket = "members"
	AuthBucket    = "auth"
	UsersBucket   = "authUsers"
	RolesBucket   = "authRoles"
)

// The keys of MetaBucket and of AuthBucket. A compaction is a ChangeKey, and a number is a big-endian u64.
const (
	ConsistentIndex     = "consistent_index"
	Term                = "term"
	FinishedCompaction  = "finishedCompactRev"
	ScheduledCompaction = "scheduledCompactRev"
	// ConfState is Raft's configuration, in JSON.
	ConfState = "confState"
	// AuthEnabled is one byte, which is 1 if clients must log in.
	AuthEnabled = "authEnabled"
	// AuthRevision counts the changes of users and roles.
	AuthRevision = "authRevision"
)

const (
	// ChangeKeyBytes is the length of a ChangeKey.
	ChangeKeyBytes = 17
	// Tombstone follows the key of a deletion.
	Tombstone = 't'
)

// ChangeKey returns the key of a change: its revision, '_' and its position within the revision.
func ChangeKey(rev, position uint64) []byte {
	key := binary.BigEndian.AppendUint64(make([]byte, 0, ChangeKeyBytes+1), rev)
	return binary.BigEndian.AppendUint64(append(key, '_'), position)
}

// A page of bbolt begins with its number u64, its flags u16, the number of its elements u16, and the number of further pages
// that it fills u32. An element of a branch has the distance to its key u32, the key's length u32 and the number of its child
// u64. An element of a leaf has flags, the distance to its key, and the lengths of key and value, u32 each. All are little-endian.
const (
	PageHeadBytes = 16
	ElementBytes  = 16
	BranchPage    = 1
	LeafPage      = 2
	metaPage      = 4
	freelistPage  = 16
	// Magic follows the head of the first page.
	Magic = "\xed\xda\x0c\xed"
)
