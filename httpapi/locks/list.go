package locks

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

// maxSearchedKeys is the number of keys beyond which List doesn't search a lease for claims.
const maxSearchedKeys = 1000

// Lock is a queue with its name.
type Lock struct {
	Name string
	Queue
}

// List returns the locks that a page of the caller's leases hold or wait for, ordered by name. after and limit select the page
// as in Session.Leases. next continues the list, and is 0 at its end. Locks that the caller may not read are left out.
func List(ctx context.Context, s gate.Session, after kv.LeaseID, limit int) (list []Lock, next kv.LeaseID, err error) {
	leases, more, err := s.Leases(ctx, after, limit)
	if err != nil {
		return nil, 0, err
	}
	names := map[string]bool{}
	for i, l := range leases {
		if len(names) >= maxSearchedKeys {
			leases, more = leases[:i], true
			break
		}
		if err := addClaimed(ctx, s, l, names); err != nil {
			return nil, 0, err
		}
	}
	claims := 0
	for _, name := range slices.Sorted(maps.Keys(names)) {
		q, err := Read(ctx, s, name)
		switch claims += len(q.Holders) + len(q.Waiters); {
		case errors.Is(err, kv.ErrForbidden), errors.Is(err, kv.ErrTooLarge): // the caller can't use this name as a lock
		case err != nil:
			return nil, 0, err
		case claims > kv.MaxTouchedKeys:
			return nil, 0, kv.Errorf(kv.CodeTooLarge, "the locks of these leases have more than %d holders and waiters; use a lower limit", kv.MaxTouchedKeys)
		case len(q.Holders) > 0:
			list = append(list, Lock{name, q})
		}
	}
	if more {
		next = leases[len(leases)-1].ID
	}
	return list, next, nil
}

// addClaimed adds the names of the locks that l claims to names.
func addClaimed(ctx context.Context, s gate.Session, l kv.Lease, names map[string]bool) error {
	if l.KeyCount == 0 || l.KeyCount > maxSearchedKeys {
		return nil
	}
	return s.Step(func(s gate.Session) error {
		now, err := s.Lease(ctx, l.ID, true)
		if errors.Is(err, kv.ErrNotFound) { // it has ended meanwhile
			return nil
		}
		for _, key := range now.Keys {
			if name, ok := strings.CutSuffix(key, Key("", l.ID)); ok && name != "" {
				names[name] = true
			}
		}
		return err
	})
}
