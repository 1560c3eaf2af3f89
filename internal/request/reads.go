package request

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Scanner iterates over the results of a scan. Only one goroutine may use it.
type Scanner interface {
	// Revision returns the revision of all results.
	Revision() kv.Revision
	// Next moves to the next result and reports whether there is one.
	Next() bool
	// Entry returns the current result. Its value is valid until the next call of Next.
	Entry() *kv.ScanEntry
	// Err returns the error that ended the scan, or nil at the end of the range. It returns ErrCompacted if the scan took
	// so long that its revision is no longer kept.
	Err() error
	Close()
}

// Listing is a Scanner that can also count its range. Unlike those of other scanners, its values stay valid after Next.
type Listing interface {
	Scanner
	// Newest returns the store's revision when the listing began.
	Newest() kv.Revision
	// Count returns the number of keys in the whole range. It must be called before Next has returned false.
	Count(ctx context.Context) (uint64, error)
}

// HistoryQuery asks for the changes of one key, the newest first.
type HistoryQuery struct {
	Key string
	// Limit is the largest number of changes, from 1 to MaxRangeLimit. Big values make a page end earlier.
	Limit int
	// Sizes cuts long values; see kv.Item.OmittedBytes.
	Sizes bool
	// The page begins with the last change at or before ReadOptions.Revision.
	kv.ReadOptions
}

// UsageQuery selects the directories in one directory, that included, down to Depth levels below it. They come in the order
// of their names.
type UsageQuery struct {
	Directory string
	Depth     int
	// From, if not empty, is the first directory of the response.
	From  string
	Limit int
	kv.ReadOptions
}
