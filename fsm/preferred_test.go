package fsm

import (
	"testing"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/state/backupstream"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/kv"
)

func TestPreferredLeadersStayInTheirCluster(t *testing.T) {
	t.Parallel()
	l, prefer := newStandby(t), EncodeSettings(kv.SettingsChange{PreferredLeaders: new("own")})
	if level := CommandLevel(prefer); level != feature.Level5 {
		t.Errorf("the setting needs level %d", level)
	}
	l.must(EncodeLevel(feature.Level5), prefer)
	l.rejects(kv.CodeStandby, EncodeSettings(kv.SettingsChange{}),
		EncodeSettings(kv.SettingsChange{PreferredLeaders: new("other"), MaxKeyBytes: new(uint64(99))}))
	source := kv.ClusterSettings{MaxKeyBytes: 100}
	l.must(l.stepOf(command.StandbySettings, codec.EncodeJSON(source)))
	if got := l.Info().Settings; got.PreferredLeaders != "own" || got.Portable() != source {
		t.Errorf("the standby has the settings %+v", got)
	}

	opened, err := l.Backups().Open(backupstream.Options{Since: l.state.Rev, Journal: true})
	check.Must(t, err)
	journal := opened.WithManifest()
	defer journal.Close()
	if got := journal.Manifest.Setup.Settings; got != source {
		t.Errorf("a backup has the settings %+v", got)
	}
}
