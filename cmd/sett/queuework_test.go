package main

import (
	"context"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueWorkCountsSignals(t *testing.T) {
	for _, test := range []struct {
		second os.Signal
		after  time.Duration
		counts bool
	}{
		{syscall.SIGTERM, echoTime / 2, false},
		{syscall.SIGTERM, echoTime, true},
		{syscall.SIGINT, 0, true},
		{syscall.SIGHUP, time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			signals := make(chan os.Signal, 1)
			time.AfterFunc(test.after, func() { signals <- test.second })
			if got := awaitSecondSignal(ctx, signals, syscall.SIGTERM); got != test.counts {
				t.Errorf("%v, %v after SIGTERM: got %t", test.second, test.after, got)
			}
		})
	}
}
