package kv

// Undo asks to take the selected changes back. Each key gets the value, the content type, the expiry and the lease that it had
// before them. If another author wrote it between two selected changes, only the changes after that write are taken back.
type Undo struct {
	// Selection must have From or Since.
	Selection
	// Overwrite also discards the changes of those keys that came after their first selected one.
	Overwrite bool
	// DryRun reports the keys, and changes nothing.
	DryRun bool
	// Partial lets the undo skip keys, and take back a part of a revision. Without it, such an undo fails with
	// ErrPreconditionFailed and changes nothing. If a key is written while an undo of several revisions runs, that undo
	// stops, and its earlier revisions stay.
	Partial bool
	// Strict makes a dry run fail where the undo would. Otherwise it reports UndoResult.Skipped and UndoResult.Torn.
	Strict bool
}

// Check rejects an invalid undo.
func (u *Undo) Check() error {
	if u.From == 0 && u.Since.IsZero() {
		return Errorf(CodeInvalidArgument, "name the changes to undo: a revision, or the revision or the time at which they begin")
	}
	if u.Strict && u.Partial {
		return Errorf(CodeInvalidArgument, "an undo is strict or partial, not both")
	}
	return u.Selection.Check()
}

// MaxUndoKeys is the number of keys that an undo changes in one revision. Each takes three parts of a transaction.
const MaxUndoKeys = MaxTouchedKeys / 3

// UndoAction is the effect of an undo on one key.
type UndoAction string

// The actions, as the HTTP API spells them.
const (
	UndoReturn UndoAction = "return" // a deleted key comes back
	UndoRevert UndoAction = "revert" // a key gets its earlier value
	UndoRemove UndoAction = "remove" // a created key is deleted
	UndoSkip   UndoAction = "skip"   // the key stays as it is
)

// SkipReason says why an undo leaves a key as it is.
type SkipReason string

// The reasons, as the HTTP API spells them.
const (
	SkipChanged      SkipReason = "changed"       // it was written or deleted again since
	SkipLeaseEnded   SkipReason = "lease-ended"   // its earlier value had a lease that has ended
	SkipExpired      SkipReason = "expired"       // its earlier value had a TTL that has run out
	SkipForeignLease SkipReason = "foreign-lease" // its earlier value had a lease that the caller may not use
	SkipTooLarge     SkipReason = "too-large"     // the cluster's limits were lowered below the size of the key or its earlier value
	SkipClaim        SkipReason = "claim"         // it is or was the claim of a lock or an election
)

// UndoKey reports the effect of an undo on one key.
type UndoKey struct {
	Key    string
	Action UndoAction
	Reason SkipReason // of UndoSkip
	// StateAt is the revision as of which the key gets its state back. 0 means the one before UndoResult.From. Only a
	// selection with an Author has others.
	StateAt Revision
}

// UndoResult counts the effects of an undo.
type UndoResult struct {
	// From and To are the revisions that the selection covers. From is above To if there are none.
	From, To                             Revision
	Returned, Reverted, Removed, Skipped uint64
	// Revisions are those that the undo has made, in order.
	Revisions []Revision
	// Torn is the first revision of which the undo selects only a part, or 0. The other part lies outside its prefixes,
	// its patterns or the keys that the caller may read, or another author has written over it.
	Torn Revision
}

// Changed returns the number of keys that the undo changes.
func (r *UndoResult) Changed() uint64 { return r.Returned + r.Reverted + r.Removed }

// Add counts a key with the action a.
func (r *UndoResult) Add(a UndoAction) {
	switch a {
	case UndoReturn:
		r.Returned++
	case UndoRevert:
		r.Reverted++
	case UndoRemove:
		r.Removed++
	case UndoSkip:
		r.Skipped++
	}
}
