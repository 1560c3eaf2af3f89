// Package feature names the features that every member of a cluster must know before any member uses them.
//
// A cluster's feature level is the lowest one that its members support. It is replicated, and never falls. Each
// constant below is the level that brings a feature, so code asks `level >= Queues`. No node writes anything
// that needs a higher level than the cluster's.
//
// The values are part of the stored format: Apply compares them when it replays an old log. Levels up to 5 are
// released, and never change. A new command belongs to level 6.
package feature

// The levels. Code names a feature instead; tests use these to act as a release.
const (
	Level1 = 1 // version 0.0.2
	Level2 = 2 // version 0.0.3 (docs/design/data.md)
	Level3 = 3 // version 0.1.0 (docs/design/data.md)
	Level4 = 4 // version 0.2.0
	Level5 = 5 // version 0.3.0
	Level6 = 6 // version 0.4.0

	// Floor is the lowest level at which a cluster serves. A leader raises an older cluster to it before any request, so
	// only Apply, which replays old logs, asks for the features up to here.
	Floor = Level5
	// Highest is the highest level that this version knows.
	Highest = Level6
)

// The features. ExtendedTxns adds flags to the existing encoding of a transaction, so that one decoder reads all.
const (
	Base = Level1 // and all that Apply never asks for

	Leases       = Level2 // also in restores
	ExtendedTxns = Level2 // nested transactions, queries, past revisions, and conditions over ranges
	EtcdCompact  = Level2 // etcd's Compact, and the permission for it
	ErrorReasons = Level2 // a stored rejection can have a reason

	Authors      = Level3 // the history has authors and exact times, and names undos (docs/design/data.md)
	UndoWindow   = Level3 // the settings undo-window and undo-window-bytes
	KeyAliases   = Level3 // idempotency keys that survive a change of their token
	ResultShares = Level3 // each token has a share of the stored results
	Terms        = Level3 // the list of terms, by which a node checks a snapshot
	Users        = Level3 // users, several policies for a token, and ranges in policies
	Roster       = Level3 // members have etcd's numbers and URLs, and can be added before they start
	EtcdID       = Level3 // a cluster keeps the id of the etcd that it continues
	EndedLeases  = Level3 // a restore drops the leases that have lost their keys

	Standby           = Level4 // a cluster can follow a source, and be fenced as one (docs/design/standby.md)
	Queues            = Level4 // work queues (docs/design/data.md)
	UndoOfRestore     = Level4 // the data that a restore replaces is kept (docs/design/backup.md)
	NamedPins         = Level4 // pins whose id the proposer chooses
	Erase             = Level4 // a compaction that includes the values which the newest revision has replaced
	TimeOfDay         = Level4 // corrections of the cluster's time
	BackupRecord      = Level4 // the cluster records its backup target and keys, and the leader checks them
	EndedLogins       = Level4 // logins stay ended after a restore
	ConditionalAccess = Level4 // conditional changes of policies and quotas
	TakeoverEnd       = Level4 // a takeover records the end of etcd's log, and ends its copies (docs/design/etcd.md)
	OwnerlessLeases   = Level4 // leases outlive their user
	OneLog            = Level4 // the data store has no write-ahead log of its own (docs/design/log.md)

	Watches         = Level5 // a standby records its source's members, and watches and fences old sides (docs/design/standby.md)
	BigMetadata     = Level5 // policies, tokens and other records that exceed one value of the data store
	UsersWithSwitch = Level5 // the last command of a restore can also change tokens and policies (docs/design/backup.md)
	NewSources      = Level5 // a standby can move to the cluster that has replaced its source
	KeptCopies      = Level5 // a standby keeps the data that a new copy replaces
	FencedTokens    = Level5 // the bearer of the cluster secret can make tokens at a fenced source
	RollingRecord   = Level5 // the cluster records the progress of a rolling restore, and its last undo
	Origins         = Level5 // a restore and a forced switch record which revision of another cluster they continue

	Delays      = Level5 // a job can wait (docs/design/data.md)
	PutVersions = Level5 // only takes count as the attempts of a job
	TimedJobIDs = Level5 // the id of a job begins with the cluster's time
	DeepQueues  = Level5 // the cluster records the queues whose directories it does not count

	ActiveBit   = Level6 // the record says whether the cluster passes /readyz?active (docs/design/standby.md)
	ExpiryLanes = Level6 // the leader can name the expired keys that a command deletes
)
