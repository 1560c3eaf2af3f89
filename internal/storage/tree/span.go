package tree

import (
	"bytes"
	"math"

	"github.com/dgraph-io/badger/v2/y"
)

// span is a range of keys without versions. It includes from and excludes to. A nil bound is open.
type span struct{ from, to []byte }

// newestOf returns the position before all versions of key.
func newestOf(key []byte) []byte { return y.KeyWithTs(key, math.MaxUint64) }

// of moves it to the first entry of s, and returns an iterator that ends with s.
func (s span) of(it y.Iterator) y.Iterator {
	if s.from == nil {
		s.from = []byte{0}
	}
	it.Seek(newestOf(s.from))
	if s.to == nil {
		return it
	}
	return &bounded{it, s.to}
}

// bounded is an iterator that ends before a key.
type bounded struct {
	y.Iterator
	to []byte
}

func (b *bounded) Valid() bool {
	return b.Iterator.Valid() && bytes.Compare(y.ParseKey(b.Key()), b.to) < 0
}

// without moves it to its first entry outside the spans, and returns an iterator that skips them. The spans must be in
// order, and have both bounds.
func without(it y.Iterator, spans []span) y.Iterator {
	s := &skipping{span{}.of(it), spans}
	s.skip()
	return s
}

type skipping struct {
	y.Iterator
	ahead []span
}

func (s *skipping) Next() {
	s.Iterator.Next()
	s.skip()
}

func (s *skipping) skip() {
	for len(s.ahead) > 0 && s.Valid() && bytes.Compare(y.ParseKey(s.Key()), s.ahead[0].from) >= 0 {
		s.Seek(newestOf(s.ahead[0].to))
		s.ahead = s.ahead[1:]
	}
}
