package fsm

import (
	"fmt"
	"testing"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func (l *leader) restoreKeys(marks ...[]byte) {
	l.must(EncodeRestoreBegin(7, 0))
	for _, mark := range marks {
		l.must(mark)
	}
	l.must(encodeSwitch(7, 0, 9, [32]byte{1}))
}

func (l *leader) forceSwitch() { l.must(l.stepOf(command.StandbyForce, []byte{0})) }

func (l *leader) admitStandby() {
	r, _, _ := l.Standby()
	r.Standbys = []role.Standby{{ID: "west"}}
	l.must(l.stepOf(command.StandbyChange, codec.EncodeJSON(r)))
}

func (l *leader) followWithCopy() {
	l.enterPhases(kv.StandbyFollowing)
	l.must(l.copyOf(10, sourceKey("a", 5, 5))...)
}

func TestOnlyAStandbyOrASwitchMakesAClusterActive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		steps func(*leader)
		want  bool
	}{
		"new":                   {func(*leader) {}, false},
		"restored":              {func(l *leader) { l.restoreKeys() }, false},
		"restored and forced":   {func(l *leader) { l.restoreKeys(); l.forceSwitch() }, true},
		"a source":              {(*leader).admitStandby, true},
		"a restored source":     {func(l *leader) { l.admitStandby(); l.restoreKeys() }, true},
		"fenced":                {func(l *leader) { l.admitStandby(); l.enterPhases(kv.StandbyFenced) }, false},
		"unfenced":              {func(l *leader) { l.enterPhases(kv.StandbyFenced, kv.StandbyNone) }, true},
		"a standby":             {(*leader).followWithCopy, false},
		"promoted":              {func(l *leader) { l.followWithCopy(); l.promote() }, true},
		"forced":                {func(l *leader) { l.followWithCopy(); l.forceSwitch() }, true},
		"forced without a copy": {func(l *leader) { l.enterPhases(kv.StandbyFollowing); l.forceSwitch() }, false},
	} {
		l := newLeader(t)
		l.must(EncodeLevel(feature.ActiveBit))
		c.steps(l)
		if l.Active() != c.want {
			t.Errorf("%s: active is %t", name, l.Active())
		}
	}
}

func TestUpgradeKeepsAClusterActiveOrInactive(t *testing.T) {
	t.Parallel()
	ofStandby := command.Restore{Step: command.RestoreOfStandby, ID: 7}.Encode()
	for name, c := range map[string]struct {
		steps         func(*leader)
		before, after bool
	}{
		"empty":              {func(*leader) {}, false, false},
		"an empty source":    {(*leader).admitStandby, false, true},
		"used":               {func(l *leader) { l.restoreKeys() }, true, true},
		"a restored standby": {func(l *leader) { l.restoreKeys(ofStandby) }, false, false},
		"a standby":          {(*leader).followWithCopy, false, false},
		"forced":             {func(l *leader) { l.followWithCopy(); l.forceSwitch() }, true, true},
	} {
		l := newLeader(t)
		l.must(EncodeLevel(feature.Level5))
		c.steps(l)
		r, _, _ := l.Standby()
		before := l.Active()
		l.must(EncodeLevel(feature.ActiveBit))
		l.restart()
		if r.Active || before != c.before || l.Active() != c.after {
			t.Errorf("%s: active is %t and then %t; the bit at level 5 is %t", name, before, l.Active(), r.Active)
		}
	}
}

func TestActiveRecordIsGolden(t *testing.T) {
	t.Parallel()
	l := newLeader(t)
	l.must(EncodeLevel(feature.Level6))
	l.admitStandby()
	check.Must(t, l.reading(func(im *mvcc.Image) error {
		value, _, err := im.Reader.Get(mvcc.MetadataKey(metaStandby))
		checkGolden(t, "standby6.golden", fmt.Appendf(nil, "stored %s: %q\n", metaStandby, value))
		return err
	}))
}
