package gate

import (
	"context"
	"log/slog"
	"strconv"
	"strings"

	"github.com/settkv/sett/kv"
)

// rosterBackend is a Backend that knows members by their numbers.
type rosterBackend interface {
	Roster(ctx context.Context, level kv.Consistency) ([]kv.RosterEntry, error)
	ChangeRoster(ctx context.Context, c kv.RosterChange, w *kv.Trace) ([]kv.RosterEntry, error)
}

func (c *Call) roster() (b rosterBackend, unsupported error) {
	if b, ok := c.backend.(rosterBackend); ok {
		return b, nil
	}
	return nil, kv.Errorf(kv.CodeNotFound, "this server does not support the operation")
}

// Roster returns the servers and the unstarted members.
func (s Session) Roster(ctx context.Context, level kv.Consistency) ([]kv.RosterEntry, error) {
	b, unsupported := s.c.roster()
	if unsupported != nil {
		return nil, unsupported
	}
	return b.Roster(s.c.bound(ctx), level)
}

// ChangeRoster changes the member with a number, and returns the members afterwards.
func (s Session) ChangeRoster(ctx context.Context, c kv.RosterChange) ([]kv.RosterEntry, error) {
	b, invalid := s.c.roster()
	if invalid == nil {
		invalid = c.Check()
	}
	return run(s.write, strconv.FormatUint(c.Member.Number, 16), invalid, func() ([]kv.RosterEntry, error) {
		if urls := c.Member.PeerURLs; len(urls) > 0 {
			s.c.record.subject = slog.String("peer_urls", strings.Join(urls, ","))
		}
		return b.ChangeRoster(s.c.bound(ctx), c, &s.c.Trace)
	})
}
