package replica

import (
	"context"
	"slices"
	"strings"

	"github.com/settkv/sett/kv"
)

// checkPreferredLeaders rejects a change that adds a preferred leader which is not a voter. The ids in force pass, so
// that a client can write back the settings that it has read.
func (s *Session) checkPreferredLeaders(ctx context.Context, c kv.SettingsChange) error {
	ids := c.Apply(kv.ClusterSettings{}).PreferredLeaderIDs()
	if len(ids) == 0 {
		return nil
	}
	if _, err := s.allow(ctx, has(kv.PermissionMembers)); err != nil {
		return notApplied(err)
	}
	if err := s.r.catchUpToWrite(ctx); err != nil {
		return err
	}
	var voters []string
	for _, m := range s.r.cluster.Members(ctx) {
		if m.Voter {
			voters = append(voters, m.ID)
		}
	}
	known := slices.Concat(voters, s.r.Settings().PreferredLeaderIDs())
	for _, id := range ids {
		if !slices.Contains(known, id) {
			return kv.NotApplied(kv.CodeInvalidArgument, "%q is not a voter, so it can't be a preferred leader; "+
				"the voters are %s", id, strings.Join(voters, ", "))
		}
	}
	return nil
}
