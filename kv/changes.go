package kv

import (
	"slices"
	"strings"
	"time"
)

// Cause says what has made a revision. The numbers are part of the stored format.
type Cause uint8

// The causes.
const (
	CauseRequest  Cause = iota // an ordinary write, or a revision whose cause is unknown
	CauseExpiry                // the TTL of keys has run out
	CauseLeaseEnd              // a lease has expired, or its author has revoked it
	CauseRestore
	CauseUndo
)

var causeNames = []string{CauseRequest: "request", CauseExpiry: "expiry", CauseLeaseEnd: "lease-end", CauseRestore: "restore", CauseUndo: "undo"}

// String returns the cause as the HTTP API spells it.
func (c Cause) String() string { return nameOf(causeNames, int(c)) }

// ParseCause is the inverse of Cause.String. It returns CauseRequest for an unknown name.
func ParseCause(name string) Cause { return Cause(max(0, slices.Index(causeNames, name))) }

// Attribution says when a revision was made, and by whom.
type Attribution struct {
	// Time is a time of day with millisecond resolution. It is zero if it is unknown.
	Time time.Time
	// Approximate marks a revision that was made below feature level 3. Its Time may be up to five seconds late, and it has no
	// Author and no Cause.
	Approximate bool
	// Author is the name of the token or the user, or else the client's address. It is empty if the cluster made the revision by
	// itself, or if the caller lacks PermissionAudit.
	Author string
	Cause  Cause
}

// Selection selects changes from the history. A change must meet all fields that are set.
type Selection struct {
	// From and To are the first and the last revision.
	From, To Revision
	// Since and Until are the first and the last time of day. They replace From and To.
	Since, Until time.Time
	// A key must have one of the Prefixes, and match one of the Patterns. In a pattern, * stands for any bytes, slashes
	// included, and a backslash makes the next byte literal.
	Prefixes, Patterns []string
	// Author needs PermissionAudit.
	Author string
}

// maxSelectors bounds the prefixes and patterns of a Selection together, because each is tried on every change.
const maxSelectors = 1000

// Check rejects a selection that contradicts itself. It also rejects an empty prefix, which is more likely an unset
// variable than the wish to select all keys.
func (s *Selection) Check() error {
	var problem string
	switch {
	case s.From != 0 && !s.Since.IsZero() || s.To != 0 && !s.Until.IsZero():
		problem = "a bound is given as a revision and as a time; give one of them"
	case s.To != 0 && s.From > s.To || !s.Until.IsZero() && s.Since.After(s.Until):
		problem = "the changes end before they begin; swap the bounds"
	case slices.Contains(s.Prefixes, "") || slices.Contains(s.Patterns, ""):
		problem = "a prefix or a pattern is empty; give it a value (is a shell variable unset?)"
	case len(s.Prefixes)+len(s.Patterns) > maxSelectors:
		return Errorf(CodeInvalidArgument, "there may be %d prefixes and patterns at most", maxSelectors)
	default:
		return nil
	}
	return Errorf(CodeInvalidArgument, "%s", problem)
}

// Matcher returns a function that reports whether a key meets the Prefixes and the Patterns.
func (s *Selection) Matcher() func(key string) bool {
	prefixes, patterns := s.Prefixes, Match(s.Patterns...)
	return func(key string) bool {
		return (len(prefixes) == 0 || slices.ContainsFunc(prefixes, func(p string) bool { return strings.HasPrefix(key, p) })) &&
			patterns.Matches(key)
	}
}

// ChangeKind says how a revision has changed a key.
type ChangeKind string

// The kinds of change, as the HTTP API spells them.
const (
	ChangeCreate ChangeKind = "create"
	ChangeUpdate ChangeKind = "update"
	ChangeDelete ChangeKind = "delete"
	ChangeExpire ChangeKind = "expire"
)

// ChangesQuery asks for the revisions that have selected changes, the newest first.
type ChangesQuery struct {
	Selection
	// Kinds, if not empty, has the kinds of change to select.
	Kinds []ChangeKind
	// Limit is the largest number of revisions, and Keys that of the keys that each of them names. Both are at most
	// MaxRangeLimit.
	Limit, Keys int
}

// Check rejects an invalid query.
func (q *ChangesQuery) Check() error {
	for _, k := range q.Kinds {
		if k != ChangeCreate && k != ChangeUpdate && k != ChangeDelete && k != ChangeExpire {
			return Errorf(CodeInvalidArgument, "the kind %+.64q is unknown; use create, update, delete or expire", k)
		}
	}
	if q.Limit < 1 || q.Keys < 0 || max(q.Limit, q.Keys) > MaxRangeLimit {
		return Errorf(CodeInvalidArgument, "a page has 1 to %d revisions, and names 0 to %[1]d keys of each", MaxRangeLimit)
	}
	return q.Selection.Check()
}

// Changes is a page of revisions. It has only the changes of keys that the caller may read.
type Changes struct {
	// Revision is the store's newest revision.
	Revision Revision
	// The history has the changes after OldestRevision. OldestTime is the time of that revision, or zero if it has none.
	OldestRevision Revision
	OldestTime     time.Time
	Revisions      []RevisionSummary
	// Next, if not 0, is the Selection.To of the next page. The work for a page is bounded, so even an empty one may have a next.
	Next Revision
}

// RevisionSummary describes the selected changes of one revision. That of a restore has no counts and no keys.
type RevisionSummary struct {
	Revision Revision
	Attribution
	Created, Updated, Deleted, Expired uint64
	// Prefix is the longest prefix of all keys that is empty or ends in a slash.
	Prefix string
	// Keys has the first keys, and at most 1 MiB of them.
	Keys []ChangedKey
	// OnlyClaims is set if all keys are claims of locks or elections, which an undo skips.
	OnlyClaims bool
}

// Add counts a change, and shortens Prefix to fit its key. It leaves Keys to the caller.
func (r *RevisionSummary) Add(k ChangedKey) {
	directoryOf := func(key string) string { return key[:strings.LastIndexByte(key, '/')+1] }
	if r.Count() == 0 {
		r.Prefix = directoryOf(k.Key)
	}
	for !strings.HasPrefix(k.Key, r.Prefix) {
		r.Prefix = directoryOf(r.Prefix[:len(r.Prefix)-1])
	}
	switch k.Kind {
	case ChangeCreate:
		r.Created++
	case ChangeUpdate:
		r.Updated++
	case ChangeDelete:
		r.Deleted++
	case ChangeExpire:
		r.Expired++
	}
}

// Count returns the number of changed keys.
func (r *RevisionSummary) Count() uint64 { return r.Created + r.Updated + r.Deleted + r.Expired }

// ChangedKey is the change of one key.
type ChangedKey struct {
	Key  string
	Kind ChangeKind
}
