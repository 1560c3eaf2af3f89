package fsm

import (
	"bytes"
	"encoding/hex"
	"slices"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
)

// These names of the metadata need feature.RollingRecord.
const (
	metaRolling  = "rolling"
	metaLastUndo = "last-undo"
)

// Restores describes the cluster's restores. The caller must not change the result's Rolling.
func (rd *Reader) Restores() kv.Restores {
	p := rd.pub.Load()
	r := kv.Restores{InFlight: p.restore != nil, LastUndo: p.lastUndo, RollingRecord: p.rolling}
	if n := len(p.restored); n > 0 {
		last := p.restored[n-1]
		r.Last = kv.LastRestore{Revision: last.Revision, Keys: last.Keys, SHA256: hex.EncodeToString(last.SHA256[:])}
		r.Last.Origin = last.Origin
	}
	return r
}

// recordRolling stores r if it is the next version. A retry succeeds until the record changes again.
func (b *batch) recordRolling(r kv.RollingRecord) Result {
	m, encoded := b.f.metadata, codec.EncodeJSON(r)
	if r.Version != m.rolling.Version+1 && !bytes.Equal(encoded, codec.EncodeJSON(m.rolling)) {
		return rejected(kv.CodeConflict, "the record of the rolling restore has changed; read it again")
	}
	m.rolling = r
	b.set(metaRolling, encoded)
	return Result{}
}

// noteUndo stores the newest revision if an undo makes it. The history names undos only until it is compacted.
func (b *batch) noteUndo() {
	if s := &b.f.state; b.author.Cause == kv.CauseUndo && s.Level >= feature.RollingRecord {
		b.f.metadata.lastUndo = s.Rev
		b.set(metaLastUndo, codec.EncodeJSON(s.Rev))
	}
}

// noteOrigin stores where the data of a complete restore is from, unless another restore has followed it.
func (b *batch) noteOrigin(c command.Restore) {
	m := b.f.metadata
	if n := len(m.restored); n > 0 && m.restored[n-1].ID == c.ID {
		m.restored = slices.Clone(m.restored) // readers hold the old one
		m.restored[n-1].Origin = kv.RestoreOrigin{ClusterID: c.ClusterID, Revision: c.Rev}
		b.set(metaRestored, codec.EncodeJSON(m.restored))
	}
}
