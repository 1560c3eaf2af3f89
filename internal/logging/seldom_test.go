package logging

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimiter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Limiter{Every: time.Second}
		for range 3 {
			l.Allow("a")
		}
		if l.Allow("a") || !l.Allow("b") {
			t.Error("the limit is not that of a kind")
		}
		<-time.After(time.Second)
		if ok, skipped := l.Count("a"); !ok || skipped != 3 {
			t.Errorf("%v after %d messages, want true after 3", ok, skipped)
		}
	})
}

func TestLimiterForgetsOldKinds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := Limiter{Every: time.Second}
		for i := range maxKinds {
			l.Allow(strconv.Itoa(i))
		}
		if l.Allow("new") {
			t.Errorf("more than %d kinds", maxKinds)
		}
		<-time.After(time.Second)
		if !l.Allow("new") || len(l.kinds) != 1 {
			t.Errorf("%d kinds, want only the new one", len(l.kinds))
		}
	})
}
