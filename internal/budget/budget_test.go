package budget

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
)

const mib = 1 << 20

// fill returns a hold that has taken the whole account of values. Its value is shared, so it counts for all others.
func fill(t *testing.T, b *Budget, token string) *Hold {
	t.Helper()
	h := new(b.Hold(token))
	if !h.Try(Value{Bytes: b.values.capacity + 1, Shared: [32]byte{0xff}}) {
		t.Fatal("the account is in use")
	}
	return h
}

func TestOversizedResponseLeavesTheAccountToOthers(t *testing.T) {
	b := New(64 * mib)
	slow := b.Hold("")
	if err := slow.Keep(57 * mib); err != nil {
		t.Fatal(err)
	}
	for i := range 5 { // lists that grow as far as they can, and then keep their parts
		h := b.Hold("")
		for h.TryKeep(8 << 10) {
		}
		if want := int64(24*mib) >> i; h.kept != want {
			t.Errorf("list %d got %d bytes, want %d", i, h.kept, want)
		}
	}
	if get := b.Hold(""); !get.TryKeep(500_000) || !slow.TryKeep(mib) {
		t.Errorf("rejected while %d bytes are held", b.ResponseBytes())
	}
}

func wantEmpty(t *testing.T, b *Budget) {
	t.Helper()
	if b.ResponseBytes() != 0 || len(b.shared)+len(b.values.byToken)+len(b.small.byToken)+len(b.streamed.byToken)+b.Waiting() != 0 {
		t.Errorf("%d bytes, %d shared values and %d waiters are left", b.ResponseBytes(), len(b.shared), b.Waiting())
	}
}

func TestBigResponsesStarveNobodyElse(t *testing.T) {
	b := New(64 * mib)
	hog := fill(t, b, "hog")
	for _, tt := range []struct {
		token  string
		bytes  int64
		stream bool
		want   bool
	}{
		{"hog", mib, false, false}, {"", mib, false, false}, {"other", 8 * mib, false, true},
		{"hog", SmallBytes, false, true}, {"hog", SmallBytes, true, true}, {"hog", SmallBytes + 1, true, false},
	} {
		h := b.Hold(tt.token)
		if tt.stream {
			h.Stream(t.Context())
		}
		if got := h.Try(Value{Bytes: tt.bytes}); got != tt.want {
			t.Errorf("%+v: admitted is %v", tt, got)
		}
		h.Release()
	}
	if used := b.Requests.Used(); used != 0 {
		t.Errorf("responses hold %d bytes of the requests' account", used)
	}
	hog.Release()
	wantEmpty(t, b)
}

func TestSmallValuesOfStreamsStarveNoShortResponse(t *testing.T) {
	b := New(64 * mib)
	fill(t, b, "")
	for admitted := true; admitted; {
		h := b.Hold("")
		h.Stream(t.Context())
		admitted = h.Try(Value{Bytes: SmallBytes})
	}
	if h := b.Hold(""); h.Keep(SmallBytes) != nil || b.streamed.Used() != b.streamed.capacity {
		t.Errorf("streams hold %d bytes, and short responses %d", b.streamed.Used(), b.small.Used())
	}
}

func TestUnreadShortResponsesAreBounded(t *testing.T) {
	b := New(64 * mib)
	for h := b.Hold(""); h.TryKeep(SmallBytes); h = b.Hold("") {
		if b.ResponseBytes() > 64*mib+SmallBytes {
			t.Fatalf("short responses hold %d bytes", b.ResponseBytes())
		}
	}
	if b.small.Used() != b.small.capacity || b.values.Used() < b.values.capacity {
		t.Errorf("rejected with %d bytes in its share and %d in the next", b.small.Used(), b.values.Used())
	}
}

func TestGrownResponseLeavesTheSmallAccount(t *testing.T) {
	b := New(64 * mib)
	h := b.Hold("")
	err := errors.Join(h.Keep(SmallBytes), h.Keep(1))
	if err != nil || b.small.Used() != 0 || b.values.Used() != SmallBytes+1 {
		t.Errorf("%d small bytes, %d others: %v", b.small.Used(), b.values.Used(), err)
	}
}

func TestSharedValueCountsOnce(t *testing.T) {
	b := New(4 * mib)
	v := Value{Bytes: 8 * mib, Shared: [32]byte{1}}
	holds := make([]Hold, 100)
	for i := range holds {
		if holds[i] = b.Hold(""); !holds[i].Try(v) {
			t.Fatalf("reader %d was rejected", i)
		}
	}
	if page := b.Hold(""); !errors.Is(page.Next(v), kv.ErrOverloaded) {
		t.Error("a response that is no stream shares the value")
	}
	for i := range holds {
		if got := b.ResponseBytes(); got != v.Bytes {
			t.Fatalf("%d readers hold %d bytes", len(holds)-i, got)
		}
		holds[i].Drop()
	}
	wantEmpty(t, b)
}

func TestStreamsWaitInOrderAndWithABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := New(4 * mib)
		hog := fill(t, b, "")
		ctx, cancel := context.WithCancel(t.Context())
		var holds [3]Hold
		var errs [3]chan error
		for i, ctx := range []context.Context{ctx, t.Context(), t.Context()} {
			holds[i], errs[i] = b.Hold(""), make(chan error, 1)
			holds[i].Stream(ctx)
			go func() { errs[i] <- holds[i].Next(Value{Bytes: 8 * mib}) }()
			synctest.Wait()
		}
		began := time.Now()
		cancel()
		if err := <-errs[0]; !errors.Is(err, context.Canceled) {
			t.Errorf("a stream that has ended: %v", err)
		}
		hog.Release()
		if err := <-errs[1]; err != nil {
			t.Errorf("the oldest stream: %v", err)
		}
		if err := <-errs[2]; !errors.Is(err, kv.ErrOverloaded) || time.Since(began) != patience {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		holds[1].Release()
		wantEmpty(t, b)
	})
}

// Streams whose values are bigger than the whole account all finish, and the account is exceeded by one value at most.
func TestStreamsNeverDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const biggest = 8 * mib
		b := New(4 * mib)
		var all sync.WaitGroup
		for seed := range uint64(30) {
			all.Go(func() {
				rng, h := rand.New(rand.NewPCG(seed, 0)), b.Hold("")
				defer h.Release()
				h.Stream(t.Context())
				for range 100 {
					v := Value{Bytes: rng.Int64N(biggest)}
					if id := rng.IntN(8); id < 4 {
						v = Value{Bytes: biggest >> id, Shared: [32]byte{1, byte(id)}}
					}
					if err := h.Next(v); err != nil || b.values.Used() > b.values.capacity+biggest {
						t.Errorf("seed %d: %d bytes are held: %v", seed, b.ResponseBytes(), err)
						return
					}
					<-time.After(time.Millisecond)
				}
			})
		}
		all.Wait()
		wantEmpty(t, b)
	})
}

// Responses that each hold a part when the account is full all finish, also those that have used a token's reserve.
func TestGrowingResponsesTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const items = 40
		b := New(64 * mib)
		var all sync.WaitGroup
		for i := range 30 {
			all.Go(func() {
				h := b.Hold(string(rune('a' + i)))
				defer h.Release()
				h.Within(t.Context())
				for range items {
					if err := h.Keep(mib); err != nil || b.values.Used() > b.values.capacity*5/4+items*mib {
						t.Errorf("%d bytes are held: %v", b.ResponseBytes(), err)
						return
					}
					<-time.After(time.Millisecond)
				}
			})
		}
		all.Wait()
		wantEmpty(t, b)
	})
}

func TestWaitingResponsesAreRejectedInTimeAndHoldUpNoSmallOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, began := New(64*mib), time.Now()
		stalled := fill(t, b, "")
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Second)
		defer cancel()
		var lists sync.WaitGroup
		for range 300 {
			lists.Go(func() {
				h := b.Hold("")
				defer h.Release()
				h.Within(ctx)
				var err error
				for err == nil {
					err = h.Keep(FreeBytes)
				}
				if !errors.Is(err, kv.ErrOverloaded) || time.Since(began) != 3*time.Second {
					t.Errorf("after %v: %v", time.Since(began), err)
				}
			})
			synctest.Wait()
		}
		get := b.Hold("")
		if !get.TryKeep(SmallBytes) {
			t.Errorf("%d waiting lists keep out a small response", b.Waiting())
		}
		lists.Wait()
		get.Release()
		stalled.Release()
		wantEmpty(t, b)
	})
}

func TestSmallResponsesAllocateNothing(t *testing.T) {
	b := New(64 * mib)
	if n := testing.AllocsPerRun(100, func() {
		h := b.Hold("token")
		if h.Keep(4<<10) != nil || b.ResponseBytes() != 0 {
			t.Error("a small response needs an account")
		}
		h.Release()
	}); n > 1 { // the hold, which a front end keeps in its request
		t.Errorf("%v allocations", n)
	}
}
