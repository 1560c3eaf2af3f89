package mvcc

import (
	"fmt"
	"testing"
)

type lender struct{ lent int64 }

func (*lender) CacheBytes() int64         { return 80 << 10 }
func (l *lender) BorrowCache(bytes int64) { l.lent += bytes }

func TestHotValuesBorrowTheirMemory(t *testing.T) {
	var h HotValues
	var l lender
	h.Reset(&l, 1)
	for i := range 500 {
		r, fresh := &Record{Mod: 2}, Fresh{}
		fresh.Store(r, fmt.Appendf(nil, "%*d", 600+i, i), nil, 2, 0)
		h.Replace(nil, r, fresh)
		h.Replace(r, r, fresh)
		if i%3 == 0 {
			h.Replace(r, nil, nil)
		}
	}
	var held int64
	for _, v := range h.values {
		held += int64(cap(v)) + hotOverheadBytes
	}
	if held != l.lent || held > 50<<10 || held < 40<<10 {
		t.Errorf("the values take %d bytes and have borrowed %d; the limit is 50 KiB", held, l.lent)
	}
	h.Reset(&lender{}, 3)
	if l.lent != 0 {
		t.Errorf("%d bytes were not given back", l.lent)
	}
}
