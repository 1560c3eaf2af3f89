package mvcc

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// Versions are images of one commit, which may be of different data sets. They share their reader.
type Versions []*Image

// EachKey calls visit, in the order of the keys, for each key that at least one version has. recs has the key's record
// in each version, or nil, and is valid until visit returns. EachKey calls open again every RefreshAfter.
func EachKey(
	ctx context.Context, open func() (Versions, error), visit func(v Versions, key string, recs []*Record) error,
) error {
	for start := ""; ; {
		v, err := open()
		if err != nil {
			return err
		}
		start, err = v.each(ctx, start, visit)
		v[0].Close()
		if err != nil || start == "" {
			return err
		}
	}
}

// each visits the keys from start on for RefreshAfter. rest is the start of the remaining keys, or "" at the end.
func (v Versions) each(
	ctx context.Context, start string, visit func(Versions, string, []*Record) error,
) (rest string, err error) {
	opened := time.Now()
	heads := make([]head, len(v))
	for i, im := range v {
		heads[i] = head{scan: im.Scan(kv.Range{Start: start}, false), used: true}
		defer heads[i].scan.Close()
	}
	recs := make([]*Record, len(v))
	for {
		key, err := nextKey(heads, recs)
		if err != nil || key == "" {
			return "", err
		}
		if err := cmp.Or(visit(v, key, recs), ctx.Err()); err != nil {
			return "", err
		}
		if time.Since(opened) > RefreshAfter {
			return key + "\x00", nil
		}
	}
}

// head is the next record of a scan.
type head struct {
	scan *RecordScan
	key  string
	rec  *Record // nil at the end
	used bool
}

// nextKey returns the smallest unused key of the scans, or "" at their end. It puts the key's records into recs.
func nextKey(heads []head, recs []*Record) (key string, err error) {
	for i := range heads {
		h := &heads[i]
		if h.used {
			h.key, h.rec, err = h.scan.Next()
			if err != nil {
				return "", err
			}
		}
		if h.rec != nil && (key == "" || h.key < key) {
			key = h.key
		}
	}
	clear(recs)
	for i := range heads {
		h := &heads[i]
		h.used = h.rec != nil && h.key == key
		if h.used {
			recs[i] = h.rec
		}
	}
	return key, nil
}
