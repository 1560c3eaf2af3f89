package kv

// HistoryQuery asks for the changes of one key, the newest first.
type HistoryQuery struct {
	Key string
	// Limit is the largest number of changes, from 1 to MaxRangeLimit. Big values make a page end earlier.
	Limit int
	// The page begins with the last change at or before ReadOptions.Revision.
	ReadOptions
}

// History is a page of the changes of one key.
type History struct {
	// Revision is the revision at which the page was read. It has no later change.
	Revision Revision
	// Changes are sorted from the newest to the oldest. Their Previous is nil.
	Changes []*Event
	// More is true if older changes are kept. They are the page at the revision before the last of Changes.
	More bool
	// OldestRevision is the oldest revision that can be read. The history has every later change. Of the changes up
	// to it, only the put that was current at that revision is kept.
	OldestRevision Revision
}
