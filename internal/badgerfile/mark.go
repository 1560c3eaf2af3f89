package badgerfile

// Each frame of a Writer ends with a mark, which says whether more frames follow. A mark is a value of the list's field
// alloc_ref, which DB.Load ignores.
const (
	markMore  = "\x50\xd3\xe5\xf4\xf4\x01"
	markLast  = "\x50\xd3\xe5\xf4\xf4\x02"
	markBytes = len(markMore)
	// markProtected follows the first record if the cluster required tokens.
	markProtected = "\x50\xd3\xe5\xf4\xf4\x03"
)
