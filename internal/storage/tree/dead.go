package tree

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/table"
)

// A tail is dead if the upper tables of a compaction hide each of its keys from all readers. The compaction would drop
// all its entries, so it does not read them. Values that were written together often end together.

// keySum is the SHA-256 of a keyList, or zero for an empty one.
type keySum [sha256.Size]byte

// keyList has distinct keys in order, without their versions.
type keyList []byte

func (l *keyList) add(versioned []byte) {
	key := y.ParseKey(versioned)
	*l = append(binary.AppendUvarint(*l, uint64(len(key))), key...)
}

// end returns the sum, and empties the list.
func (l *keyList) end() (sum keySum) {
	if len(*l) > 0 {
		sum = sha256.Sum256(*l)
	}
	*l = (*l)[:0]
	return sum
}

// withoutDead returns the tables of c that must be read.
func (in *opened) withoutDead(c compaction, scan *table.Scan) compaction {
	if len(c.upper) == 0 {
		return c
	}
	upper := compaction{upper: c.upper}.entries(scan)
	defer upper.Close()
	c.lower = slices.DeleteFunc(slices.Clone(c.lower), func(t *sst.Table) bool {
		keys := in.traitsOf(t).keys
		return keys != keySum{} && keys == hiddenKeys(upper, t, in.db.DiscardTS())
	})
	return c
}

// hiddenKeys sums the keys in the range of t of which upper has a version up to unseen.
func hiddenKeys(upper y.Iterator, t *sst.Table, unseen uint64) keySum {
	var hidden keyList
	var last []byte
	upper.Seek(newestOf(y.ParseKey(t.Smallest())))
	for ; upper.Valid() && bytes.Compare(y.ParseKey(upper.Key()), y.ParseKey(t.Biggest())) <= 0; upper.Next() {
		if key := upper.Key(); y.ParseTs(key) <= unseen && !y.SameKey(key, last) {
			hidden.add(key)
			last = append(last[:0], key...)
		}
	}
	return hidden.end()
}
