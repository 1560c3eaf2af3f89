package client

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestSlowLineIsNoSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		s := &lineStream{lines: newLineReader(r), cancel: func() { _ = r.Close() }}
		go func() {
			for range 10 {
				<-time.After(watchIdle / 2)
				if _, err := w.Write(make([]byte, lineBufferBytes)); err != nil {
					return
				}
			}
			_, _ = w.Write([]byte("\n"))
		}()
		if _, err := s.next(t.Context(), watchIdle); err != nil {
			t.Errorf("a slow line: %v", err)
		}
		if _, err := s.next(t.Context(), watchIdle); err == nil {
			t.Error("silence is no error")
		}
	})
}
