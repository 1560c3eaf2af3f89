package fsm

import (
	"errors"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

func TestReadsDoNotWaitForApply(t *testing.T) {
	m := newMachine(t)
	rev := m.mustTxn(put("a", "1")).Revision
	m.mu.Lock() // as during a delivery
	defer m.mu.Unlock()

	done := make(chan error, 1)
	go func(rd *Reader) {
		waitErr := rd.WaitRevision(t.Context(), rev)
		_, _, getErr := rd.Get("a", rev, nil)
		_, viewErr := rd.View(kv.Txn{Then: []kv.Op{{Kind: kv.OpGet, Key: "a"}}}, 0, nil)
		s, scanErr := rd.Scan(kv.Scan{}, 0)
		if scanErr == nil {
			for s.Next() {
			}
			scanErr = s.Err()
		}
		done <- errors.Join(waitErr, getErr, viewErr, scanErr)
	}(m.Reader)
	select {
	case err := <-done:
		if err != nil {
			t.Fatal(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("a read waits for the mutex of Apply")
	}
}
