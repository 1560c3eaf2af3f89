package logging

import (
	"bytes"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// gated is a reader that stalls until open is closed.
type gated struct {
	open chan struct{}
	bytes.Buffer
}

func (g *gated) Write(line []byte) (int, error) {
	<-g.open
	return g.Buffer.Write(line)
}

func TestStalledReaderDelaysOneLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out, counted := &gated{open: make(chan struct{})}, 0
		w := &Writer{Out: out, Dropped: func() { counted++ }}
		w.Resumed = func(dropped int) { fmt.Fprintln(w, "dropped", dropped) }
		const lineBytes, extra = 1024, 5
		kept, start := 1+maxQueuedBytes/lineBytes, time.Now()
		var want strings.Builder
		for i := range kept + extra {
			fmt.Fprintf(w, "%*d\n", lineBytes-1, i)
			if i < kept {
				fmt.Fprintf(&want, "%*d\n", lineBytes-1, i)
			}
		}
		if waited := time.Since(start); waited != patience || counted != extra {
			t.Errorf("waited for %s of simulated time, and dropped %d lines", waited, counted)
		}
		close(out.open)
		synctest.Wait()
		fmt.Fprintln(w, "written before Write returns")
		if got := strings.TrimPrefix(out.String(), want.String()); got != "dropped 5\nwritten before Write returns\n" {
			t.Errorf("the log goes on with %.200q", got)
		}
	})
}

// slow is a reader that takes a second for each line.
type slow struct{ bytes int }

func (s *slow) Write(line []byte) (int, error) {
	<-time.After(time.Second)
	s.bytes += len(line)
	return len(line), nil
}

func TestPatientWriterDropsNothingForASlowReader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const writers, lines, lineBytes = 16, 3, maxQueuedBytes / 4
		out := new(slow)
		w := &Writer{Out: out, Patience: 2 * time.Second, Resumed: func(int) {}}
		var wg sync.WaitGroup
		for range writers {
			wg.Go(func() {
				for range lines {
					_, _ = w.Write(make([]byte, lineBytes))
				}
			})
		}
		wg.Wait()
		if want := writers * lines * lineBytes; out.bytes != want {
			t.Errorf("the reader has %d of %d bytes", out.bytes, want)
		}
	})
}
