package gate

import (
	"context"
	"log/slog"
	"strconv"
	"strings"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Roster returns the servers and the unstarted members.
func (s Session) Roster(ctx context.Context, level kv.Consistency) ([]roster.Entry, error) {
	return s.c.replica.Roster(s.c.bound(ctx), level)
}

// ChangeRoster changes the member with a number, and returns the members afterwards.
func (s Session) ChangeRoster(ctx context.Context, c roster.Change) ([]roster.Entry, error) {
	return run(s.write, strconv.FormatUint(c.Member.Number, 16), c.Check(), func() ([]roster.Entry, error) {
		if urls := c.Member.PeerURLs; len(urls) > 0 {
			s.c.record.subject = slog.String("peer_urls", strings.Join(urls, ","))
		}
		res, err := s.c.replica.ChangeMembers(s.c.bound(ctx), replica.MemberChange{Roster: &c}, &s.c.Trace)
		return res.Roster, err
	})
}
