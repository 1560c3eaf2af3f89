package fsm

import (
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

// EncodeErase encodes the command that compacts all history that no pin holds. Unlike EncodeCompact, it also discards
// the values that the newest revision has replaced, which a watch could read. It needs feature level 4.
func EncodeErase() []byte { return command.OfNumbers(command.KindErase) }

func (b *batch) erase(struct{}) Result { return b.eraseTo(b.f.state.Rev) }

// eraseTo discards the values that the revisions up to rev have replaced.
func (b *batch) eraseTo(rev kv.Revision) Result {
	r := b.compact(rev)
	if r.Err != nil || rev < b.f.metadata.erased {
		return r
	}
	b.forgetReplaced(rev)
	b.f.forgetValues()
	if r.Compaction.To >= rev {
		b.f.metadata.erased = rev
		b.set(metaErased, codec.EncodeJSON(rev))
	}
	return r
}

// forgetValues empties the cache of values. A write drops the value that it replaces, but an older reader may add it
// again. It is called with mu held.
func (f *FSM) forgetValues() { f.hot.Reset(f.store.Engine(), f.state.Rev) }

// isErased reports whether the values that the oldest revision has replaced are discarded.
func (rd *Reader) isErased(oldest kv.Revision) bool { return rd.pub.Load().erased == oldest }

// Erased returns the revision of the last erasure, and the first revision of the current data set. It is for this
// module.
func (rd *Reader) Erased() (rev, base kv.Revision) {
	p := rd.pub.Load()
	return p.erased, p.Base
}
