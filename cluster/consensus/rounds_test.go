package consensus

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
)

// TestReadSharesQuestionSentAfterItCame: the reads of a batch come together, and may ask one after the other.
func TestReadSharesQuestionSentAfterItCame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent atomic.Uint64
		s := NewRounds()
		go s.Run(t.Context(), func(int) (uint64, error) {
			<-time.After(time.Second) // delays the response
			return sent.Add(1), nil
		})
		came := time.Now()
		<-time.After(time.Millisecond)
		first := time.Now()
		go func() { _, _, _ = s.JoinAfter(t.Context(), came) }()
		<-time.After(100 * time.Millisecond)
		if question, asked, err := s.JoinAfter(t.Context(), came); err != nil || question != 1 || !asked.Equal(first) {
			t.Errorf("the read got question %d, sent %v after the first: %v", question, asked.Sub(first), err)
		}
	})
}

// TestReadersUseNoEarlierQuestion: the response to a question that was sent before a read came may miss writes
// that the read must see.
//
// Invariant (confirmed reads): a read uses only the response to a question that was sent after the read came.
func TestReadersUseNoEarlierQuestion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var committed, sent, shared atomic.Uint64
		s := NewRounds()
		go s.Run(t.Context(), func(readers int) (uint64, error) {
			sent.Add(1)
			shared.Add(uint64(readers))
			index := committed.Load()
			<-time.After(time.Second) // delays the response
			return index, nil
		})
		var readers sync.WaitGroup
		read := func(n int) {
			must, came := committed.Load(), time.Now()
			for range n {
				readers.Go(func() {
					index, asked, err := s.JoinAfter(t.Context(), time.Now())
					if err != nil || index < must || asked.Before(came) {
						t.Errorf("a read of entry %d got index %d, from a question sent %v earlier: %v", must, index, came.Sub(asked), err)
					}
				})
			}
		}
		committed.Store(1)
		read(1)
		for range 3 {
			<-time.After(100 * time.Millisecond)
			committed.Add(1)
			read(50)
		}
		readers.Wait()
		if sent.Load() != 2 || shared.Load() != 151 {
			t.Errorf("%d questions for %d readers; all readers after the first could share one", sent.Load(), shared.Load())
		}
	})
}

func TestReadersEndWithTheirContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewRounds()
		life, end := context.WithCancel(t.Context())
		go s.Run(life, func(int) (uint64, error) {
			<-time.After(time.Minute)
			return 0, nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		_, _, err := s.JoinAfter(ctx, time.Now())
		if !errors.Is(err, kv.ErrTimeout) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		end()
		if _, _, err := s.JoinAfter(t.Context(), time.Now()); !errors.Is(err, kv.ErrNoLeader) {
			t.Errorf("after the end: %v", err)
		}
	})
}
