package gate

import (
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	// window is the least time over which rates are measured. A Recorder stops if nobody has asked it for idleAfter.
	window    = time.Second
	idleAfter = 15 * time.Second
	// Each time that a window has taken samplesPerStep samples, it takes half as many of the following uses.
	samplesPerStep = 2048
	maxSteps       = 20
	// bigBytes is the size from which every use is counted. Such uses are rare, and a sample would misjudge their bytes.
	bigBytes = 32 << 10
	// maxNameBytes bounds the name of a row.
	maxNameBytes = 256
)

// TopScope says what the Key of a Use means.
type TopScope uint8

// The scopes.
const (
	NoKey    TopScope = iota // the use counts only for its client
	OneKey                   // it counts for the key, and for its prefixes
	KeyRange                 // it counts for the prefixes of Key, which is the start of a range
)

// TopUse is an operation, or further bytes of its response.
type TopUse struct {
	Client, Key          string
	Scope                TopScope
	Reads, Writes, Bytes int
}

// TopRecorder counts the uses of one node. The zero value is ready for use. It is safe for concurrent use.
type TopRecorder struct {
	stride atomic.Uint32 // one of so many uses is counted; 0 while nobody asks

	mu            sync.Mutex
	current, last *tally
	idle          *time.Timer
}

// tally has the counts of one window.
type tally struct {
	began         time.Time
	seconds       float64 // set when the window ends
	samples       int
	total         kv.TopRow
	keys, clients table
	prefixes      [kv.MaxTopDepth]table
}

// On reports whether r counts. If it doesn't, the caller need not call Add.
func (r *TopRecorder) On() bool { return r.stride.Load() != 0 }

// Add counts u. It keeps no reference to the strings of u.
func (r *TopRecorder) Add(u TopUse) {
	stride := r.stride.Load()
	if u.Bytes >= bigBytes {
		stride = min(stride, 1)
	}
	if stride == 0 || rand.Uint32N(stride) != 0 {
		return
	}
	weight := float64(stride)
	counts := kv.TopRow{Reads: weight * float64(u.Reads), Writes: weight * float64(u.Writes), Bytes: weight * float64(u.Bytes)}
	r.mu.Lock()
	defer r.mu.Unlock()
	t := r.current
	if t == nil {
		return
	}
	if u.Bytes < bigBytes {
		t.samples++
		r.stride.Store(1 << min(t.samples/samplesPerStep, maxSteps))
	}
	add(&t.total, counts)
	t.clients.count(clipName(u.Client), counts)
	key := clipName(u.Key)
	if u.Scope == OneKey {
		t.keys.count(key, counts)
	}
	if u.Scope != NoKey {
		for level, prefix := range prefixesOf(key) {
			t.prefixes[level].count(prefix, counts)
		}
	}
}

func clipName(name string) string { return name[:min(len(name), maxNameBytes)] }

// prefixesOf returns the prefix of key at each depth. A key with fewer levels repeats its longest one.
func prefixesOf(key string) (prefixes [kv.MaxTopDepth]string) {
	end := len(key) - len(strings.TrimPrefix(key, "/"))
	for level := range prefixes {
		end += strings.IndexByte(key[end:], '/') + 1
		prefixes[level] = key[:end]
	}
	return prefixes
}

// Report returns the rates of the last window, with the prefixes of that depth, and makes r count for idleAfter. The lists are
// unordered. The result has 0 Seconds until r has counted for a window.
func (r *TopRecorder) Report(depth int) kv.Top {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle == nil {
		r.idle = time.AfterFunc(idleAfter, r.stop)
	}
	r.idle.Reset(idleAfter)
	if now := time.Now(); r.current == nil || now.Sub(r.current.began) >= window {
		if r.last = r.current; r.last != nil {
			r.last.seconds = now.Sub(r.last.began).Seconds()
		}
		r.current = &tally{began: now}
		r.stride.Store(1)
	}
	t := r.last
	if t == nil {
		return kv.Top{}
	}
	return kv.Top{
		Seconds: t.seconds, Total: perSecond(t.total, t.seconds), Keys: t.keys.rates(t.seconds), Clients: t.clients.rates(t.seconds),
		Prefixes: t.prefixes[min(max(depth, 1), kv.MaxTopDepth)-1].rates(t.seconds),
	}
}

func (r *TopRecorder) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stride.Store(0)
	r.current, r.last = nil, nil
}
