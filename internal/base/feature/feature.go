// Package feature names the features that every member of a cluster must know before any member uses them.
//
// A cluster's feature level is the lowest one that its members support. It is replicated, and never falls. Each
// constant below is the level that brings a feature, so code asks `level >= feature.Queues`. No node writes anything
// that needs a higher level than the cluster's.
//
// The values are part of the stored format: Apply compares them when it replays an old log. A new feature gets the
// level Highest. The first new feature after a release begins a new level.
package feature

// The levels. Code names a feature instead; tests use these to act as a release.
const (
	Level1 = 1 // version 0.0.2
	Level2 = 2 // version 0.0.3 (ADR 0039)
	Level3 = 3 // version 0.1.0 (ADR 0044)
	Level4 = 4 // version 0.2.0
	Level5 = 5 // version 0.3.0

	// Highest is the highest level that this version knows.
	Highest = Level5
)

// The features.
const (
	Base = Level1 // all that has no other row

	Leases        = Level2 // also in restores
	ExtendedTxns  = Level2 // nested transactions, queries, past revisions, and conditions over ranges
	EtcdCompact   = Level2 // etcd's Compact, and the permission for it
	ExactRestores = Level2 // restores that keep revisions
	ErrorReasons  = Level2 // a stored rejection can have a reason

	Authors        = Level3 // the history has authors and exact times, and names undos (ADR 0049)
	UndoWindow     = Level3 // the settings undo-window and undo-window-bytes
	RevisionKeys   = Level3 // the setting max-revision-keys
	NumberedWrites = Level3 // numbered idempotency keys (ADR 0046)
	KeyAliases     = Level3 // idempotency keys that survive a change of their token
	ResultShares   = Level3 // each token has a share of the stored results
	Terms          = Level3 // the list of terms, by which a node checks a snapshot
	Users          = Level3 // users, several policies for a token, and ranges in policies
	DeepQuotas     = Level3 // quotas of deep directories (ADR 0035)
	Roster         = Level3 // members have etcd's numbers and URLs, and can be added before they start
	EtcdID         = Level3 // a cluster keeps the id of the etcd that it continues
	NamedCursors   = Level3 // cursors that name their cluster between any two keys
	EndedLeases    = Level3 // a restore drops the leases that have lost their keys

	Standby           = Level4 // a cluster can follow a source, and be fenced as one (ADR 0069)
	Queues            = Level4 // work queues (ADR 0068)
	Integers          = Level4 // the options of an increment, and conditions that compare integers
	UndoOfRestore     = Level4 // the data that a restore replaces is kept (ADR 0032)
	NamedPins         = Level4 // pins whose id the proposer chooses
	Erase             = Level4 // a compaction that includes the values which the newest revision has replaced
	TimeOfDay         = Level4 // corrections of the cluster's time
	BackupRecord      = Level4 // the cluster records its backup target and keys, and the leader checks them
	EndedLogins       = Level4 // logins stay ended after a restore
	ConditionalAccess = Level4 // conditional changes of policies and quotas
	TakeoverEnd       = Level4 // a takeover records the end of etcd's log, and ends its copies (ADR 0061)
	OwnerlessLeases   = Level4 // leases outlive their user
	OneLog            = Level4 // the data store has no write-ahead log of its own (ADR 0066)
	LoneMarks         = Level4 // cluster.json marks a restored or recovered node

	CommitCheck     = Level5 // every leader confirms a quorum only if it can commit (ADR 0070)
	Watches         = Level5 // a standby records its source's members, and watches and fences old sides (ADR 0069)
	BigMetadata     = Level5 // policies, tokens and other records that exceed one value of the data store
	UsersWithSwitch = Level5 // the last command of a restore can also change tokens and policies (ADR 0071)
	NewSources      = Level5 // a standby can move to the cluster that has replaced its source
	KeptCopies      = Level5 // a standby keeps the data that a new copy replaces
	SourceSurveys   = Level5 // a standby records the traits of its source, and repeats its erasures
	FencedTokens    = Level5 // the bearer of the cluster secret can make tokens at a fenced source
	RollingRecord   = Level5 // the cluster records the progress of a rolling restore, and its last undo
	Origins         = Level5 // a restore and a forced switch record which revision of another cluster they continue

	PreferredLeaders = Level5 // the setting preferred-leaders

	Delays      = Level5 // a job can wait (ADR 0068)
	PutVersions = Level5 // only takes count as the attempts of a job
	TimedJobIDs = Level5 // the id of a job begins with the cluster's time
	DeepQueues  = Level5 // the cluster records the queues whose directories it does not count
)
