package testcluster

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

func TestLeadershipReturnsToAPreferredLeader(t *testing.T) {
	t.Parallel()
	c := startSteady(t, 3, seedOf(t))
	ctx, other := within(t, 3*time.Minute), c.Leader()
	prefer := func(ids string) error {
		_, err := own(other).SetSettings(ctx, kv.SettingsChange{PreferredLeaders: &ids}, &request.Trace{})
		return err
	}
	a, b := c.except(other)[0], c.except(other)[1]
	if err := prefer(a.ID + ",n9"); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("an unknown id: %v", err)
	}
	must(t, prefer(a.ID))
	c.until(time.Minute, "the preferred node to lead", func() bool { return leadsReady(a) })

	must(t, prefer(a.ID+", "+b.ID))
	must(t, a.Stop())
	c.until(time.Minute, "the second preferred node to lead", func() bool { return leadsReady(b) })

	must(t, changeMembers(ctx, own(other), replica.MemberChange{Remove: a.ID}))
	must(t, prefer(a.ID+","+b.ID)) // a client may write back the settings that it has read
	must(t, prefer(""))
	if err := prefer(a.ID); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("a removed node: %v", err)
	}
}
