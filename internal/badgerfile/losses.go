package badgerfile

import (
	"fmt"
	"strings"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// isReserved reports whether Badger keeps a key for itself. DB.Load doesn't check that, and such a key can replace the
// position from which Badger replays its log.
func isReserved(key string) bool { return strings.HasPrefix(key, "!badger!") }

// losses counts the keys that Badger can't hold as they are. No key of Sett is too long for Badger.
type losses struct{ claims, typed loss }

type loss struct {
	keys  uint64
	first string
}

// keeps counts what Badger loses of an item, and reports whether the item is written at all.
func (l *losses) keeps(item *kv.Item) bool {
	// After an import, no worker would get the job, and the claim of a lock would lose its lease but keep its fence.
	_, claimant := kv.ParseClaimKey(item.Key)
	if item.Lease != 0 && (item.ContentType == jobkey.ClaimType || claimant == item.Lease) {
		l.claims.add(item.Key)
		return false
	}
	if !keepsType(item.ContentType) {
		l.typed.add(item.Key)
	}
	return true
}

// keepsType reports whether a content type says no more than the byte of user metadata.
func keepsType(contentType string) bool {
	return contentType == "application/octet-stream" || contentType == ContentType(UserMeta(contentType))
}

func (l *losses) notes() []string {
	notes := l.claims.appendNote(nil, "claims that end with a lease are left out, so their jobs and locks are free")
	return l.typed.appendNote(notes, "keys lose their content type, of which Badger keeps only "+userMetaParameter)
}

func (l *loss) add(key string) {
	if l.keys == 0 {
		l.first = key
	}
	l.keys++
}

// appendNote shortens and quotes the key, because a note may become a header of HTTP.
func (l *loss) appendNote(notes []string, text string) []string {
	if l.keys == 0 {
		return notes
	}
	return append(notes, fmt.Sprintf("%s: %d, such as %+.64q", text, l.keys, l.first))
}
