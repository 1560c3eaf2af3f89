package expiry

import (
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv/jobkey"
)

// maxLanes bounds the directories that have a lane. The keys of further ones share a lane for each sort.
const maxLanes = 32

// group identifies the keys of a lane.
type group struct {
	sort      string // jobkey.Idle for delays, jobkey.Held for claims, or "" for all other keys
	directory string // "*" in a shared lane
}

// groupsOf returns the group of a key's directory, and the shared one of its sort.
func groupsOf(key string) (own, shared group) {
	_, sort, _ := jobkey.Split(key)
	if sort != jobkey.Idle && sort != jobkey.Held {
		sort = ""
	}
	return group{sort, key[:strings.LastIndexByte(key, '/')+1]}, group{sort, "*"}
}

type lane struct {
	group
	first, last mvcc.Expiry
}

// Lanes is the leader's memory of one backlog. The zero value is ready. It is not safe for concurrent use.
type Lanes struct {
	turns []*lane // the next one first
	swept uint64  // the keys that expire before this time were given to lanes
}

// Next returns at most limit expired keys, fewer only if the lanes have no more. A key may occur twice. A later call
// returns the keys again unless they were deleted.
func (ls *Lanes) Next(im *mvcc.Image, limit int) (keys []string, err error) {
	if err := ls.sweep(im); err != nil {
		return nil, err
	}
	for n := len(ls.turns); n > 0 && len(keys) < limit && err == nil; n-- {
		l, before := ls.turns[0], len(keys)
		end := mvcc.Expiry{Time: l.last.Time, Key: l.last.Key + "\x00"}
		err = im.EachExpiry(l.first, end, func(e mvcc.Expiry) bool {
			if own, shared := groupsOf(e.Key); l.group == own || l.group == shared {
				if len(keys) == before {
					l.first = e
				}
				keys = append(keys, e.Key)
			}
			return len(keys) < limit
		})
		ls.turns = ls.turns[1:]
		if len(keys) > before {
			ls.turns = append(ls.turns, l)
		}
	}
	return keys, err
}

// sweep gives the keys that have expired since the last sweep to their lanes. It goes by the clock of the image,
// because a write in flight may still add a key that expires before the leader's time.
func (ls *Lanes) sweep(im *mvcc.Image) error {
	from, to := mvcc.Expiry{Time: ls.swept}, mvcc.Expiry{Time: im.State.Clock}
	ls.swept = to.Time
	return im.EachExpiry(from, to, func(e mvcc.Expiry) bool {
		g, shared := groupsOf(e.Key)
		l := ls.find(g)
		if l == nil && len(ls.turns) >= maxLanes {
			g, l = shared, ls.find(shared)
		}
		if l == nil {
			l = &lane{group: g, first: e}
			ls.turns = append(ls.turns, l)
		}
		l.last = e
		return true
	})
}

func (ls *Lanes) find(g group) *lane {
	if i := slices.IndexFunc(ls.turns, func(l *lane) bool { return l.group == g }); i >= 0 {
		return ls.turns[i]
	}
	return nil
}
