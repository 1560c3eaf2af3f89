package mvcc

import (
	"cmp"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/codec"
)

// EachExpired calls fn with the keys that expire before cluster time now, oldest first, at most limit of them.
func (im *Image) EachExpired(now uint64, limit int, fn func(key string, expires uint64) error) error {
	start := im.State.Set.key(spaceExpiry, 0)
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: im.State.Set.ExpiryKey(now, ""), KeysOnly: true})
	defer it.Close()
	for ; limit > 0 && it.Next(); limit-- {
		ms, key, err := SplitTime(it.Key()[len(start):])
		if err == nil {
			err = fn(key, ms)
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

// FirstTimes returns when the first key expires, and when the oldest stored result was decided. Either may be
// codec.Never.
func (im *Image) FirstTimes() (key, result uint64, err error) {
	key, keyErr := im.firstTime(im.State.Set.key(spaceExpiry, 0), im.State.Set.end(spaceExpiry))
	result, err = im.firstTime([]byte{SpaceResultTimes}, []byte{SpaceResultTimes + 1})
	return key, result, cmp.Or(keyErr, err)
}

// firstTime returns the earliest time in an index by time, or codec.Never. All keys of the index begin with start.
func (im *Image) firstTime(start, end []byte) (uint64, error) {
	it := im.Reader.Scan(engine.ScanOptions{Start: start, End: end, KeysOnly: true})
	defer it.Close()
	if !it.Next() {
		return codec.Never, it.Err()
	}
	ms, _, err := SplitTime(it.Key()[len(start):])
	return ms, err
}
