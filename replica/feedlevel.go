package replica

import (
	"time"

	"github.com/settkv/sett/internal/base/feature"
	format "github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/internal/state/setup"
	"github.com/settkv/sett/kv"
)

// CheckLevel implements pair.Feed. Versions without feature.BigMetadata accept a big record, and then stop.
func (f *feed) CheckLevel(known uint64) error {
	if known >= feature.BigMetadata || !f.HasSetup() {
		return nil
	}
	tooBig := func(kind, name string) error {
		return kv.NotApplied(kv.CodeConflict, "the %s %q has more than %d KiB in JSON, which needs feature level %d; "+
			"upgrade all nodes of the standby, or make it smaller",
			kind, name, format.MaxMetadataBytes>>10, feature.BigMetadata)
	}
	for _, c := range setup.Changes(f.file.Manifest.Setup, time.Now()) {
		switch {
		case format.IsBig(c.SetPolicy):
			return tooBig("policy", c.SetPolicy.Name)
		case format.IsBig(c.SetToken):
			return tooBig("token", c.SetToken.Name)
		}
	}
	return nil
}
