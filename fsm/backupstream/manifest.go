package backupstream

import (
	"cmp"
	"crypto/sha256"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// Manifest returns the manifest of an open full backup.
func (o *Opener) Manifest(b kv.Backup) (manifest.Manifest, error) {
	im, err := o.r.HeldImage(b.Header().Revision)
	if err != nil {
		return manifest.Manifest{}, err
	}
	defer im.Close()
	m, err := manifestOf(im, o.r.State())
	return m, o.r.FailIfCorrupt(err)
}

// manifestOf returns the manifest of im's revision, without ticks.
func manifestOf(im *mvcc.Image, s State) (manifest.Manifest, error) {
	setup := s.setup()
	for i := range setup.Tokens {
		// The hash of a user with a password signs its logins. A reader of the backup must not be able to sign one.
		if t := &setup.Tokens[i]; t.Password != "" {
			t.Hash = [sha256.Size]byte{}
		}
	}
	return dated(manifest.Manifest{Setup: setup, SetupSum: setup.Sum()}, im, s)
}

// setup returns a copy of the setup, with all its secrets.
func (s State) setup() *manifest.Setup {
	a := s.Access
	setup := &manifest.Setup{
		Settings: s.Settings.Portable(), Closed: a.Enabled(), Policies: a.Policies(), Tokens: a.Tokens(),
	}
	for _, q := range s.Quotas() {
		setup.Quotas = append(setup.Quotas, manifest.Quota{Directory: []byte(q.Directory), Quota: q.Quota})
	}
	return setup
}

// dated adds the time of im's revision to m, and the log index of s.
func dated(m manifest.Manifest, im *mvcc.Image, s State) (manifest.Manifest, error) {
	m.Time, m.Applied = codec.TimeOf(im.State.Clock), s.Applied
	if im.Newest() {
		return withCorrections(m, s.Corrections), nil
	}
	blocks := im.ReadBlocks(im.Rev + 1)
	defer blocks.Close()
	next, err := blocks.Next()
	if next == nil {
		return m, cmp.Or(err, mvcc.ErrMissing(im.Rev+1))
	}
	m.Time = next.Arrival(im.Rev + 1).Time
	return withCorrections(m, s.Corrections), nil
}

// withCorrections adds the corrections up to m's time. Their skew counts as a part of the setup, so that an idle
// cluster saves a change of it too.
func withCorrections(m manifest.Manifest, all clock.Corrections) manifest.Manifest {
	m.Corrections = all.Until(m.Time)
	m.SetupSum += uint64(m.Corrections.Skew())
	return m
}
