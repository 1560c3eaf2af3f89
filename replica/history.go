package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// History returns a page of the changes of a key. admit is called before each change is read.
func (s *Session) History(ctx context.Context, q kv.HistoryQuery, admit kv.Admit, w *kv.Trace) (kv.History, error) {
	if err := s.prepare(ctx, func(s *Session) error { return s.on(kv.PermissionRead, q.Key) }, q.ReadOptions, w); err != nil {
		return kv.History{}, err
	}
	start := time.Now()
	h, err := s.r.fsm.History(q, admit)
	w.Read = time.Since(start)
	return h, err
}
