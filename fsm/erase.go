package fsm

import (
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/command"
	"github.com/settkv/sett/kv"
)

// EncodeErase encodes the command that compacts all history that no pin holds. Unlike EncodeCompact, it also discards
// the values that the newest revision has replaced, which a watch could read. It needs feature level 4.
func EncodeErase() []byte { return command.OfNumbers(command.KindErase) }

func (b *batch) erase(struct{}) Result {
	rev := b.f.state.Rev
	r := b.compact(rev)
	b.forgetReplaced(rev)
	if r.Compaction.To == rev {
		b.f.metadata.erased = rev
		b.set(metaErased, codec.EncodeJSON(rev))
	}
	return r
}

// isErased reports whether the values that the oldest revision has replaced are discarded.
func (f *FSM) isErased(oldest kv.Revision) bool { return f.pub.Load().erased == oldest }
