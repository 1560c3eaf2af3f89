package fsm

import (
	"testing"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

func TestPreferredLeadersStayInTheirCluster(t *testing.T) {
	t.Parallel()
	l, prefer := newStandby(t), EncodeSettings(kv.SettingsChange{PreferredLeaders: new("own")})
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
